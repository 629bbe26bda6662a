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
// A [Prediction] tells them what becomes of a message; the data plane makes it.
//
// A new route column that affects the choice is read in [New] and used in Choose and [Shares].
//
// A list of roles shows 0% for a route of a plain name that another route outranks, as a link route
// does. For a pattern with wildcards, only an explanation can tell. An explanation gives no role to a
// route that its message would not use, unless that is a fallback or a link-standby route.
//
// A message that passes one rotating group under two names takes two turns.
package pick
