// Package routetable is a live, ordered table of routes in the style of Qpid Messenger. A route maps a
// pattern to an address, and every route that matches gets a copy. The package uses no network.
//
//	t := routetable.New()
//	t.Add("COLOSSUS", "amqp://5.6.7.8:1234")
//	t.Add("COLOSSUS", "amqp://5.6.7.9:1234")
//	for _, group := range t.Lookup("COLOSSUS") {
//		for _, match := range group.Matches {
//			if match.Hop == nil { // The route's address is not valid with these captures.
//				fmt.Println(match.Problem)
//				continue
//			}
//			fmt.Println(match.Hop.Text)
//		}
//	}
//
// # Where to start
//
//   - [New] and [Load] make a table in memory, and [Table.Store] writes one as a file. [Open] keeps a
//     table in a directory.
//   - [Table.Add], [Table.Replace], [Table.Delete] and [Table.Clear] edit it. [Table.Apply] makes several
//     edits as one. Columns such as [WithPick] and [WithTimeout] say how a route is used.
//   - [Table.Lookup] returns the routes for an address, and [Snapshot.Explain] says why.
//   - [ValidatePattern] describes patterns, and [Hop] addresses.
//
// Any goroutine may use a Table. A lookup reads one immutable [Snapshot], so it sees all of an edit or
// none of it. A Route, Group or Match that the table returns is shared and must not be changed.
//
// Each route belongs to an origin: an operator, a table file, or the connection that subscribed. Some
// exported names and error texts call a route a row.
//
// # Names for the router itself
//
// These groups are exported for the router's own packages. They stay compatible, but a program that
// only edits a table and looks addresses up can skip them:
//
//   - The packed forms, such as [PackedDiff], [Snapshot.PackedFile] and [Table.OnPackedChange], save
//     memory when a very large table is loaded or compared.
//   - [Snapshot.Mirror] and [Change.Mirror] keep a member's table in step with that of its cluster.
//   - [Matcher] and [Matched] are the lookup on the router's message path.
//   - [AppendOps], [ReadOps] and [Format] encode edits for a cluster's log.
//
// # Differences from Qpid Messenger
//
// Patterns, expansion and address parsing follow Apache Qpid Proton's Messenger 0.37, whose observed
// behaviour is in testdata/messenger. Under match first, Explain gives the same translations, with
// these intended differences:
//
//   - In a pattern "\" escapes "*", "%" and "\". In an address "${1}" is a group.
//   - A group number that overflows names no group; in Messenger it wraps.
//   - ParseHop refuses more addresses, including service names as ports and "@", "[" or "]" in a host.
//   - Scheme, host and port are normalised: AMQPS is TLS, and 05672 is 5672.
//   - A reserved scheme wins over host and port: topic:5672 is a name.
//   - A null route discards; Messenger sends to the last address used.
package routetable
