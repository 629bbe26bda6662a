// Package diagnosis finds what is wrong with a router now, for its console, its health page and routectl status.
//
// Read [Finder.find] first. origin.go traces each problem to its cause, cause.go groups them for one line,
// and cut.go bounds the list. record.go remembers when each cause began and ended, and ended.go joins the
// members' records. harm.go says when a cause's problem ends because another begins.
//
// fold.go removes the consequences of an outage from the list. hop.go judges a hop's health, and judge.go decides when
// another entity is a problem. split.go watches the survey for split addresses, and waiting.go
// watches for moves that no routectl is running. recent.go judges the counters of the last minute.
// typo.go finds the name that an unrouted sender may have meant. cluster.go joins the lists of all members.
//
// # What a line says
//
// A line of the status has at most 30 words, apart from names and an error's own text. Further facts
// stand below it after a dash, and then what to do. Only that advice is indented without a dash.
//
// Only the names that have had messages count as affected. The totals, such as messages outcomes, get
// no line while a named cause explains them, nor for a minute after it.
//
// If a destination that has failed some messages begins to fail most, or takes none, that problem
// ends and another begins. So it is in the other direction.
//
// A worker that releases its prefetch and stops is no problem. A member reports on its own workers,
// so their failures do not count against the hop to that member.
//
// If two hops are down, and either could explain a warning, status does not guess: it gives that
// warning a line of its own. If a member stops, and a name had workers only there, the member and the
// name each get a line.
//
// A problem's recorded end can be later than the repair.
//
// A route that is both skipped and down is called down. The log has a line at the first skipped
// message, and then at most one a minute.
//
// A name is suggested for an address that has never had a route, if it differs from that only by case
// or by one letter. Names that differ in a digit are not suggested.
//
// If the members describe a problem differently, it has one member's reason and counts, and says
// whose.
//
// # When a problem begins and ends
//
// A problem that returns within a minute is the same one, so its end is logged a minute late.
//
// The status names the sender of a message that waits for a route once that has waited 10 s, or the
// delivery timeout if that is shorter. If the address looks mistyped, it does so after 5 s.
//
// The warning of an address without a route lasts for a minute, or until the address has a route.
//
// # Adding a problem
//
//  1. Choose its type in the package problem. A new type needs a constant there, and an entry in
//     problem.Types, which gives it a metric series from the start.
//  2. If a rising counter shows the problem, add a rule to [CounterRules]. The counter must be one
//     of App.watchedCounters. Otherwise write a function that returns the present problems. Call it
//     in [Finder.find], or pass it to [Register] if the node does not know of them.
//  3. If a hop's outage would explain the problem, set Problem.Needs. If another problem can have the same
//     cause, add a case to originOf.
//     Keep its reason short. A peer's text, a client, further facts and advice have fields of their own.
//  4. If its reason may quote a file or the configuration, list the type in Topology.problems of
//     package web, which keeps such reasons out of /health.
package diagnosis
