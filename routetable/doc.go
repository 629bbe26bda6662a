// Package routetable is the live, ordered table of routes. A route maps a pattern to an address and
// belongs to an origin: an operator, a table file, or the connection that subscribed. Columns such
// as pick and timeout say how the route is used. Some exported names and error texts call a route a row.
//
// Read [Snapshot.LookupInto] first, then [Table.Plan], which every edit goes through. The package
// uses no network. A Route, Group or Match that the table returns is shared and must not be changed.
//
// # Files
//
//	routes     route.go, routecolumns.go, routecolumnvalues.go, routecolumnvalues.go, routecolumnvalues.go; routeexpand.go substitutes "$1" in addresses, and routeexpand.go encodes it
//	lookups    lookupmatcher.go and lookupmatcher.go find routes, lookup.go groups them; lookup.go, snapshot.go;
//	           lookupresolve.go follows names that lead to names; lookuplink.go finds the link routes of an address,
//	           and routestandby.go its standby routes
//	caches     cache.go, cacheroute.go, cachematch.go; cachechanges.go says which entries are still valid
//	indexes    index.go (adding), probes.go (searching), outline.go, filter.go;
//	           indexcompact.go for small tables; indexcrowd.go for many routes of a pattern
//	memory     record.go encodes a route as bytes; recordarena.go holds the records
//	edits      op.go and opverbs.go (the API), table.go, editcommit.go (queue and commit), editdispatch.go (dispatch);
//	           editadd.go, editreplace.go and editdelete.go (the verbs); load.go, loading.go, loadplace.go and load.go (a load);
//	           edit.go, editbulk.go, editslotmap.go, editcycles.go, editlinks.go, editrehearse.go; editobject.go (named texts); snapshotemptied.go (patterns that lost their routes)
//	disk       state.go writes, statereplay.go reads; stateformat.go says which version routes need
//	history    history.go, historycommand.go, historyundo.go, historydiff.go, historyrollback.go
//	packing    filepacked.go, fileyamlpieces.go (reading), editpacked.go (editing), routelist.go, fileexcerpt.go (writing)
//	replicas   opcodec.go (ops as bytes), stateexport.go (a whole table as bytes), statemirror.go (a table that follows another)
//	diagnosis  explain.go, explain.go, lint.go, lintgroups.go
//	files      file.go, filedecode.go, fileform.go, filefield.go, expect*.go, fileexpect.go; arrow*.go, yaml*.go and filecsv.go (the formats);
//	           keep*.go (edits that preserve the rest of a file); filereleased.go (files of release 0.1.0)
//
// routeaddress.go, routepattern.go and routepredicate.go export parts of the sub-packages internal/address (addresses and
// the list of schemes), internal/pattern (the matchers) and internal/predicate (the when and selector columns).
// internal/persistent has the copy-on-write structures of a snapshot.
//
// # A lookup
//
// A lookup reads one immutable [Snapshot]. Every kind of lookup finds its routes with Matcher.findFitting:
//
//  1. index.find hashes parts of the address and collects candidate slots from one multimap. A
//     literal pattern is indexed by its text, a wildcard pattern by its rarest literal part, and the
//     routes of one pattern share a key. Bit filters skip the hashes that have no routes. A small
//     table uses compact.find instead.
//  2. Matcher.trySlots matches each candidate against the address. It uses the Route if the route
//     cache has it, and otherwise reads the record in place. Records hold no pointers, so the garbage
//     collector does not scan them.
//  3. More than eight routes under one key are a crowd, which is compiled at its first lookup. Each
//     of its patterns is matched once, and a predicate.Index says which predicates hold. A crowd stays
//     valid until one of its routes changes. Lookups wait while it is compiled, and take no other lock.
//
// Matcher.testPredicates then tests the routes that fit. [Matcher.Match] stops there, and returns keys
// that identify the routes. The others go on:
//
//  4. Matcher.sortedRoutes decodes the routes that apply, and sorts them in table order (order, then
//     position). Decoded routes are shared through the route cache.
//  5. Matcher.appendGroups applies fallback, the rank of link routes and the match mode, expands
//     addresses, and returns groups.
//
// [Snapshot.LookupInto] first asks the match cache, which has results by address. An entry stays valid
// until a change touches its address (recentChanges.touches). Callers with caches of their own use
// [Snapshot.ChangedSince], or key them by what Match returns.
//
// # An edit
//
//  1. [Table.Plan] queues the request. One caller at a time holds Table.editMu and runs all queued
//     requests as a batch (Table.applyRequest).
//  2. edit.do applies each op to a copy of the newest snapshot. A page is copied at its first write,
//     so published snapshots do not change. edit.finish lists the changes.
//  3. With a state directory, Table.commit writes the batch to the journal and syncs once. If that
//     fails, the table returns to the snapshot that readers have.
//  4. Table.publish makes the new snapshot visible, and the watchers are told.
//
// # Large tables
//
// A compiled Route takes about a kilobyte, and its record 150 bytes. [ScanFile] therefore packs a
// large file: it compiles one route at a time and keeps only the record. The load of such a file
// works on records too, and so does its [Change], which [Change.Lists] reads. Op.Packed asks the same
// of a clear or a rollback. A watcher that is registered with [Table.OnChange] makes the table unpack
// the change; the router uses [Table.OnPackedChange].
//
// A load that writes a quarter of the file's routes or more adopts the file's memory, and the journal
// is written from there. A load therefore holds at most the old and the new records at once.
//
// # The state directory
//
// [Open] keeps a table in a directory. Each change is one journal entry: the records of the changed
// routes, the ids of the removed ones, and the history entry. When the journal outgrows the table
// and 8 MiB, a snapshot file replaces it. Routes of a live connection ([Live]) and system routes are
// not stored. The package internal/base/store/journal does framing, checksums, fsync and repair.
//
// # Adding a column
//
//  1. Add the field to [Route] (route.go).
//  2. In routecolumns.go add a Col constant at the end, and an entry to columns. Table files, JSON, diffs,
//     the history and the verbs then know the column. If the field can hold an invalid value, refuse
//     that in checkColumns. A With function in op.go is optional.
//  3. In record.go add a tag at the end, write it in appendRecord and read it in record.decode. Older
//     routers refuse the tag, so it needs a new format version and fixtures: add it to Route.format
//     (stateformat.go), and raise latestFormatVersion and the journal's lastVersion. Backups then carry the
//     version, and a cluster refuses the column until all its members know it.
//  4. Add a value to sampleValues in routecolumns_test.go, which then checks steps 2 and 3.
//  5. Add the flag to columnFlags (internal/ctl/edit.go), the management attribute to
//     routeKind.reader (internal/admin/route.go), and a line to the manual.
//  6. Use the field where it takes effect: Match.Route has it.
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
//
// # Details
//
// Lookups:
//
//   - A glob: pattern has no groups but $0; $1 in its route is empty and causes a warning.
//   - In match mode first, optional routes are used if they precede the first counting route of the
//     winning pattern.
//   - A route reached through a name is optional if it or an outer route is. An outer timeout,
//     retry or dead-letter overrides the inner one.
//   - Captured text never supplies a reserved scheme or "null", even with dynamic-host.
//   - Caches never change a result. An address of up to 1 KiB is cached at its second miss, unless
//     it meets a predicate. Only published snapshots fill the caches that go by generation.
//
// Edits:
//
//   - An add compares only the columns that it names with an existing route. It inherits the group's
//     balance unless it names one.
//   - A standby route may have the pattern and the address of another route. A set or a delete then
//     means the other, unless it has the standby's mode. A delete that has no mode takes a standby
//     before a route with ModeLink.
//   - An insert takes its anchor's order unless it names one. "After a pattern" means after the
//     pattern's last route.
//   - A replace keeps id, origin, position, note and name, and resets every other unnamed column.
//   - Edits and loads keep a route's origin. New routes of a load without an origin are the operator's.
//   - A load with an origin (file:NAME) replaces only that origin's routes, which stay together in
//     their place. A route that another configured origin has already stays there, with a warning.
//   - Verbs without an origin do not touch system routes.
//   - Positions are unique within one order: a route that would share one goes just after it.
//   - An id is a slot (the low 32 bits) and a serial. A reused slot gets a new serial.
//
// History and state:
//
//   - A rollback restores positions. If routes were renumbered since, or a learned route has taken a
//     position, it renumbers all, and each learned route stays after the configured one before it.
//   - History entries older than 30 days are dropped at the next change.
//   - Author.Marks are stored in the same step as the routes.
//   - A record with a valid checksum but a bad frame, column or wildcard pattern makes Open fail. A
//     record with an unusable address or predicate becomes a route with a Problem.
//   - After a restart the generation continues from the last stored change, so generations that only
//     live routes used occur again.
package routetable
