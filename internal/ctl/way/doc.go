// Package way follows a message from router to router. It is pure: a [Network] says what each router
// does with a name, from a table file or by asking the router. Read [Walk] first.
//
// The walk knows only what lies between two tables. With these routes, and a sender at east,
//
//	east, west    * --> amqp://hub ; fallback
//	hub           A --> amqp://west/B
//
// the message reaches the hub as A, and west as B. It has two names there, its own and its link's
// target, and the walk says which of them decides. West's route to the hub is then an echo, because the
// hub has routed the message by the same name. So the way ends at west, which needs a receiver of B.
//
// A fallback serves nobody. So if the hub led A to east, that would be no echo: the way would end at east, which
// does not take its fallback again.
package way
