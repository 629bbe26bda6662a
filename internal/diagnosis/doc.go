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
// join.go describes a site's hub, and a hub's sites.
//
// # What a line says
//
// routectl fits a problem's line into 30 words, apart from an error's own text, and prints the facts
// that do not fit below it. It never cuts the first clause, so a reason has to be short.
//
// Only the names that have had messages count as affected. The totals, such as messages outcomes, get
// no line while a named cause explains them, nor for a minute after it.
//
// If a member stops, and a name had workers only there, the member and the name each get a line.
//
// Some problems are judged by the last minute, so a recorded end can be later than the repair.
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
