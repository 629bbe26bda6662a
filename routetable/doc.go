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
// # Names for your program
//
//   - Make a [Table]: [New] or [Load] in memory, with an [Option] such as [DynamicHosts]. [Open] keeps one in
//     a directory until [Table.Close]; see [Table.Backup] and [Table.Restore].
//   - Edit it: [Table.Add], [Table.InsertBefore], [Table.InsertAfter], [Table.Replace], [Table.ReplaceAll],
//     [Table.Set], [Table.Delete], [Table.DeletePattern] and [Table.Clear]. Each returns a [Change], perhaps
//     with a [Warning]. [Table.SetMatch] sets the [MatchMode].
//   - Make several edits as one: [Table.Apply] takes an [Op] for each, with a [Verb], a [Route] from
//     [NewRoute] and a [ColumnSet].
//   - Say how a route is used: each With function, such as [WithPick] or [WithTimeout], returns a [Column].
//     Some take a [Pick], [Balance], [Mode], [Durability] or [Encoding].
//   - Write patterns and addresses: [ValidatePattern], [QuotePattern], [Hop], [ParseHop] and [MaskUserinfo].
//   - Look an address up: [Table.Lookup], [Table.LookupInto] and [Snapshot.LookupInto] return each [Match]
//     in its [Group]. [Snapshot.Explain] says why, in an [Explanation] with [Explained] and [Capture].
//   - Read it: [Table.Snapshot], and then [Snapshot.Routes], [Snapshot.Len], [Snapshot.Match],
//     [Snapshot.Revision] and [Snapshot.Lint].
//   - Use files: [Table.Store] writes one. [ReadFile], [ReadTable], [ParseFile] and [Snapshot.File] return a
//     [File], which [Table.LoadFile] applies in a [LoadMode].
//     An [Expect] that does not hold is an [ExpectFailure].
//   - Follow changes: [Table.OnChange], [Table.Revision], [Table.History] for each [Revision], [Table.Diff]
//     for a [Diff] with each [Difference], and [Table.Rollback].
//   - Tell errors apart: [RefusedError], [OpError], [ConflictError], [FileError], [StateError],
//     [DamageError] and [VersionError].
//
// Any goroutine may use a Table. A lookup reads one immutable [Snapshot], so it sees all of an edit or
// none of it. A Route, Group or Match that the table returns is shared and must not be changed.
//
// Each route belongs to an origin: an operator, a table file, or the connection that subscribed. Some
// exported names and error texts call a route a row.
//
// # Names for the router itself
//
// The other types and functions are exported for the router's own packages, and their comments say so.
// Any release may change them. Their main groups are:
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
