// Package admin is the management endpoint of a router, and the only writer of its table. It
// authorises commands, commits them, and answers AMQP Management requests. Read Core.commit first.
//
// # The path of one command
//
// `routectl add COLOSSUS amqp://host` sends a message to $management.
//
//  1. The data plane takes the message off the data path and calls Core.AnswerAll (answerall.go).
//  2. decodeRequest (message.go) reads the operation and its arguments, and parseEdit (table.go)
//     makes a Command of them (command.go).
//  3. Core.commit (commit.go) checks the Caller's role (role.go) and hands the command to the table.
//  4. Under the table's writer lock, the command's plan method turns it into ops. A plan is pure:
//     it reads one snapshot. Core.plan (scope.go) holds the ops of a scoped operator to the scope.
//  5. The table applies the ops as one change, writes the journal, and publishes the new snapshot.
//     Watches (watch.go) and the data plane learn of it through Table.OnChange.
//  6. replyWith (handle.go) encodes the answer, which the data plane routes to the reply address.
//
// Every other change joins at step 3, through Core.Do or Core.DoAll. An attach becomes Subscribe, a
// detach becomes Withdraw, a changed table file becomes LoadFiles, and an edit of component objects
// becomes Renew. Requests that are not plain edits go from step 2 to Core.handle (handle.go). Other
// packages add entity types with Core.Register (provider.go). node.go lists what a Core asks of the node.
//
// Every edit of a client, made or refused, writes one line to the audit log (audit.go).
//
// Traces (trace.go) passes records of messages from the data plane to readers. trace_feed.go is the
// reader for $management.
//
// Survey (survey.go) reports what passed links have done, at this router or in its cluster. Edits
// and their dry runs get warnings from it (moves.go).
//
// In a cluster, step 3 passes edits of the shared table to the cluster's Log (shared.go), and their
// changes come back through Mirror. AskMembers (askmembers.go) puts questions to the other members,
// from whose answers cluster_routes.go sums the figures of routes.
//
// The package opens no socket, leaves no goroutine running, and takes its clock from Options.
// Core.mu is a leaf lock.
//
// # The figures of a cluster
//
// A member gives figures only for the routes that have had messages in the last 10 s, or failures in
// the last hour. If a route has failed at only some members and its traffic then stops, its failed
// share is soon that of those members alone.
//
// If a [Gathering] is local, the problems use states of the members that are up to 5 s old.
//
// # Summaries of the history
//
// A change in the history has no summary if it concerns more than 100 routes, if one of its patterns
// has more than 100, or if the history can no longer restore the tables before and after it. With
// more than 40,000 routes, the older summaries may come only with a later request.
//
// # Records of a trace
//
// A dead letter is shown with the copy that failed, and also as a message of its own. An event that
// comes from an AMQP sender or from a Rembus publish has two records: its arrival, and its copies.
package admin
