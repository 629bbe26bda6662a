// Package pick decides which of the routes that match a message get a copy of it.
//
// The table finds the routes: it matches patterns, tests `when` against the properties that its
// caller supplies, and adds fallback routes where nothing else matched. It returns them in groups.
// This package is the only code that reads a group's `pick`, `balance`, `hash-key`, `weight` and
// `order`. It does no I/O, and learns from its caller which hops are up and how busy they are.
//
// Read [Group.Choose] first. The data plane keeps a [Group] in each cached plan and calls Choose for
// every message, without allocating. Callers that have no plan use a [Resolver], which makes the
// same choice at each name that a message is routed through.
//
// A least-busy choice does not ask every member: see search.go, and for large groups large.go and signal.go.
//
// [Links.Lead] says where the table routes a passed link. It takes drained hops into account: see
// drain.go.
//
// [Roles] tells operators what each route does: a copy, a share, a standby. See role.go.
//
// A new route column that affects the choice is read in [New] and used in Choose and [Shares].
//
// # Roles that differ from the traffic
//
// In a list, a route with a selector has its role for the messages which the selector takes. An
// explanation gives the roles for one message, and none to a route that this message would not use,
// unless it is a fallback.
//
// A list shows 0% for a route of a plain name that another route outranks, as a link route does. For a
// pattern with wildcards, only an explanation can tell.
//
// A hop that has not been dialled or checked counts as up. So does, in a list, an address whose host
// or name comes from a capture.
//
// With --file only the table is known, so no hop is down unless the file has drained it.
//
// # Large groups
//
// With more than 32 competing consumers at one router, least-busy does not compare them all. It takes
// the next idle consumer with credit, or else the least busy of the next 32 that have ever given
// credit, or else of all. So a backlog is shared evenly, whatever each consumer's prefetch. An
// explanation does not look at credit, and may name another consumer. Hops that are not competing
// consumers are always compared one by one, and so are the consumers of other members.
//
// If a consumer joins a large group, it may get none of the messages that the router has already read
// from the network. It takes part from the next read on.
//
// # Rotations
//
// A message that passes one rotating group under two names takes two turns.
package pick
