// Package sim searches for lost messages. It runs real nodes on a simulated clock and an in-memory
// network, among scripted clients and brokers, injects faults, and checks what those peers saw against
// the promises of the manual. CONTRIBUTING.md says how to run it and how to read a failure.
//
// Read [Run] in world.go first.
//
//	scenario.go, steps.go     a scenario, its text form and its verbs
//	generate.go, shrink.go    a seed becomes a scenario, and a failing one becomes small
//	world.go, network.go      the clock and the connections
//	silence.go                dead and mute peers
//	spread.go                 a hop with two addresses, one of which settles nothing
//	node.go                   a router and its operator
//	cluster.go, generate_cluster.go    members, their faults, and their scenarios
//	conn.go, sender.go, consumer.go, receiver.go, broker.go    the scripted peers
//	tokens.go                 logins that expire, so that connections are renewed
//	sources_members.go        sources that several members have
//	topic.go                  sources that read a subscription
//	carriers.go               sources that carry a queue to another broker
//	poison.go                 brokers that end a source's link in place of sending a message
//	takeback.go               brokers that requeue what a source has not settled
//	publisher.go              an adapter whose messages are durable
//	closedhop.go              a hop that takes only the messages of another system
//	patience.go               how long a copy waits for a hop that works
//	stores.go                 senders with a store of their own, and their promise
//	history.go                what they saw
//	wiretap.go                what nodes have told each other
//	model.go                  where the tables lead; it shares no code with the router
//	fanout.go, generate_fanout.go    strict and lenient fan-outs, their promise, and their scenarios
//	echo.go, onewait.go, generate_network.go    routes that lead back, the wait in a network, and its scenarios
//	newconsumer.go            when a new competing consumer may take a waiting copy
//	gaps.go                   what a member may not know of another's receivers
//	join.go, generate_join.go    a hub and its sites, and their scenarios
//	join_gaps.go              what they may not know of each other, and whom an outage may close
//	path.go                   the connections on a copy's way, and their faults
//	check.go, outcomes.go, duplicates.go, sources.go, recovery.go    the promises
//	tally.go                  how often an excuse switches each check off
//	optional.go               the promise of optional routes, which compares two runs, and its scenarios
//
// The scenarios of link routes share the clock, the network and the nodes, and have the rest to themselves:
//
//	link_world.go, generate_links.go    their verbs, history and seeds
//	link_broker.go, link_client.go, link_listener.go    peers that see frames and transactions
//	link_table.go, link_follow.go       where the tables lead a link, and by when it has to be there
//	link_standby.go                    which far ends are standbys, and what they promise
//	link_path.go                       which faults lie on a link's path
//	link_outage.go                     what waits for a broker that is down, and for how long
//	link_shutdown.go                   clients that are closed in turn
//	link_check.go, link_transactions.go, link_tokens.go    the promises
//
// So do the workloads, which play workers behind a source:
//
//	workload.go, generate_workload.go    the jobs, the expected result, and the seeds
//	workload_table.go                    the shapes of the table
//	workload_worker.go                   a worker that may have threads or answer late, stops and crashes
//	workload_outage.go                   a time in which every job fails
//	workload_deadly.go                   how many workers a deadly job may kill
//	workload_aside.go                    bad jobs that can have no dead letter
//	workload_pause.go                    a name that is drained
//	workload_order.go                    the order of the queue, and of each key
//	workload_status.go                   status has no error during ordinary work
//
// And so do the calls, which play requests and their replies to dynamic addresses:
//
//	calls.go, generate_calls.go    the nodes, the promise, and the seeds
//	calls_peers.go                 callers that receive late, and a service that replies before it accepts
//	calls_broker.go                a service at a broker, which replies to temporary queues
//
// So do the sites that only dial out, and pull their jobs from a hub:
//
//	pulling.go    their source, the promise, and the seeds
//
// A seed fixes the scenario, but not the interleaving of the nodes' goroutines.
//
// # Scenarios
//
// Three seeds in 32 have publishes. Their acknowledgement counts as accepted, for dialled hops only.
// Most such scenarios have an outbox, and restart while it has a backlog. A crash loses the records
// that were not yet written.
//
// Three seeds in 16 are clusters: three members with one table and a state directory each, and no NATS. Its faults
// are partitions in one or both dialling directions, ports that refuse or hang up, cuts, restarts and replaced
// members. Its table is drawn and edited like a single node's, but has no route to a node. The model treats the cluster
// as one router.
//
// Every sixteenth seed is a network: a hub with two sites, a chain of three, or a ring. The hub may be a cluster of two.
// A site has a default route, as a fallback or not, or an ordinary one, and its bytes take up to 300 ms. Receivers restart
// or change site under traffic. "-seed 12 -stride 16" plays only these. In a quarter of them the sites only dial out, and
// pull from the hub: "-seed 60 -stride 64".
//
// Every eighth seed has a fan-out to names whose receivers restart: at one node, at the second of two, or in a cluster.
// Splits, failovers and fallbacks lie above and below it. A quarter of the nodes are lenient, so members often differ.
//
// Every fourth seed plays link routes: one node or a chain of two, brokers with queues and transactions, and clients
// with several sessions. Edits, rollbacks, drains and renewals of tokens move their links. Brokers refuse links,
// declares and commits, keep durable subscriptions, and end logins. Clients' own logins and filters are not played.
//
// Joins have seeds of their own, which are written j1, j2 and so on. The clients of one router are
// spread over a hub and up to four sites, each of which may be a cluster of two. The hub has the table
// and the sources, and the sites list every name. Bytes take up to 300 ms on a line. The even seeds
// also cut and freeze lines, and freeze, stop and kill nodes. A site's own routes, unlisted names,
// logins and the match mode "first" are not played.
//
// Workloads have seeds of their own, which are written w1, w2 and so on. One router or three members, with default
// settings, pull jobs of a millisecond to an hour for one to five workers. Those stop, crash, are replaced, and scale
// from zero. Some have threads, or answer late as Proton does. In an outage they answer every job with modified, release it, or
// crash. The table has the shapes of the data plane's crossed test: a split or a failover, with an audit beside or behind it;
// a standby that is written as a hop or as a name; a wildcard or selectors in front. It may also have a hash group, and
// any name may be paused. The table may lack a dead letter, and a second source may replay dead letters to the same pool.
// The routers, the broker and the network do not fail.
// The scenarios stay within the limits of docs/reference/sources.md: an outage hits every job and meets
// new ones, a deadly job is followed by others, and a worker that needs isolation answers within a minute.
//
// # Promises
//
//   - One outcome: an unsettled message gets an outcome within its timeouts, unless its link ends, its receiver
//     does not answer it, or that receiver works on others. The default timeout does not end such a wait.
//   - Accepted is true: every required receiver accepted the message, or a dead letter was accepted for each that
//     did not, or it was discarded on purpose. A receiver that has left without an answer has not accepted.
//     A sender that lists no outcomes is told each failure as a rejection.
//   - Every match gets its copy: for a source's messages, and for the senders of a strict node, a configured, required
//     route fares as it would alone. While it has no receiver, no other required route gets the message, unless
//     each such route has its dead letter. A source's message waits instead. Otherwise a fan-out skips the route and
//     keeps flowing, but only if one router's table would have led nowhere. No subscriber accepts the jobs of workers that restart.
//   - A network is like one router: a route that only leads back is no receiver, except for a copy that has come by
//     the pattern * from a router whose own receivers have the message. A message on a link with a target has its whole
//     route wait, and only one wait. It keeps its place while a receiver restarts, once the routers know each other's ids.
//     A message that has left a router by a fallback may come back to it.
//   - It does not matter who has dialled: a worker's failure at a site that pulls reaches the sender, a cut of the line
//     fails no job, and no source pauses.
//   - Released is true: no required receiver has kept it, or may have.
//   - Failures have causes: a rejection has the error of a hop, or says what is true of the table or the time to
//     live. Modified and released need a fault or an answer on the message's own path.
//     The only copy of a streamed message outlasts a silence that is shorter than the delivery timeout.
//   - Nothing is made up: the bare message is unchanged, and goes only where a table led during its flight. A hop
//     gets one copy, and one more for each break on the way to it, or failed transfer to a router before it.
//     Changes of order have a documented cause.
//   - Edits re-route: where a scenario says so with "got" or "accepted", a waiting message has followed an edit at once.
//   - Senders with a store wait: only a limit that an operator has set, a selector or a shutdown releases a small
//     message on a link with a target. After the last fault, such a message waits only if it has no way to go.
//   - Queues are safe: a source takes only what its receivers can take, and ends its link only for a reason. A message
//     leaves its queue only if it was accepted, or has expired. No router accepts a job that every selector declines, or
//     makes a dead letter of one that only waits. A carrier's message leaves it only for another broker,
//     without a loop mark, and the carrier has no link while its name leads to none.
//     A source stops asking a broker that has ended three links in a row at their first credit.
//     Restarts of the broker do not stop it. After the last fault, one of the members that have a source runs it.
//   - Tokens are renewed: a broker that takes a new token gets it in time. At others, hops and sources on declared
//     queues change connections when nothing is unsettled, unless they have keepConnections. Other sources stay.
//     No sender sees the rejections of a broker that keeps a connection beyond its token.
//   - Gaps are told: in a cluster, a receiver of copies that misses an accepted message loses its link once the
//     members have met again. The gap is reported only if the named member may have routed a message without that
//     receiver, or was replaced or removed. A removed router accepts nothing.
//   - A join is like one router: all these promises hold, wherever a client is. After an outage, a
//     subscriber has each accepted message or is told of a gap, unless a site has restarted while it
//     was alone. Such a site may skip the hub's other routes. No gap is told to a worker, a tap, or a
//     subscriber of a plain name that only its site has, unless a route leads to that name or the hub
//     is a lenient cluster. A fault of up to 3 s closes nobody whom the hub has known, unless the hub
//     crashes or one of its members restarts.
//     A site that moves to another member may have a gap for any other name. A subscriber that changes site
//     faster than the line's delay may get its first messages out of order.
//   - Work is shared: where a scenario says so with "got", a competing consumer has had its share, at whichever member.
//   - Optional routes change nothing: every sixteenth seed is played with and without its optional routes and taps.
//     Senders are told the same, at the same time.
//   - Accepted replies arrive: a reply is accepted whether or not its caller receives yet. It then reaches that
//     caller once, or the caller has left and the loss is counted. A cut between nodes excuses only repeats and failures.
//     Only a caller's own unread replies excuse a refusal. A reply returns through a broker, whose temporary queues end
//     with their callers.
//   - Faults leave no trace: a minute after the last fault, healthy receivers get everything. When the clients have
//     left, no memory, link or goroutine remains.
//
// Link routes promise this:
//
//   - Outcomes are the broker's, except for an anonymous message that cannot be passed, and inside a transaction
//     that then fails. Message routes settle a closed link's messages without an outcome; passed links do not.
//   - Bytes, tags and order are unchanged. Brokers get no more credit than the client has given.
//   - Each message and each acknowledgement arrives once, also across a move, unless a break on its own path may
//     have swallowed it. Only its client's closing detach deletes a durable subscription.
//   - A committed transaction is whole at one broker, and any other leaves nothing. An edit rolls none back,
//     even if a link joins it afterwards, or if it spans sessions that have shared one before.
//   - Each error that a client sees has a cause at a broker on its path, or in the table. A broker that is down
//     refuses nothing: new links and anonymous messages wait, and their client is closed after the delivery timeout.
//   - A session that is idle and has a clear path follows the present table, and so do its later messages. A minute
//     after the last fault, brokers have no unused connection.
//   - A subscription's standby has no credit, and stays while its route does. Its subscriber switches to it only after
//     it has had the old subscription's backlog.
//   - A client that a shutdown closes within its grace has the outcome of each message that has
//     reached a broker.
//   - Only sessions of senders and declared queues follow a fresh token. No client sees a broker refuse an expired one.
//
// A workload expects what its workers would get at their broker, and has no excuses:
//
//   - The rejected and the deadly jobs are the dead letters, whatever the outages. All others are done, reach the audit,
//     and leave the queue. A standby queue may take a job instead, but not because a worker has failed it.
//   - A deadly job kills at most 12 workers while its pool works, and at most 15 in all if every job is quick.
//     Otherwise it kills at most 100, and at most 23 in quick succession while no job is done.
//   - A bad job that can have no dead letter is set aside, and is done once it is mended and its source resumed.
//   - A job is begun again only if its worker failed it or died with it. That holds for a competing audit too.
//   - An only worker gets the queue's order, also in a cluster, until a job fails or a receiver comes
//     or goes. So does each key of a hash group whose names have one worker each. If one router pulls the jobs, a key
//     keeps its order through restarts, crashes and pauses too, except for a job that has failed or met three crashes.
//   - No job arrives at a paused name.
//
// # Adding a feature
//
// To add a feature, give it a verb or an option in steps.go, and let generate.go choose it. If it
// changes where messages go, describe it in model.go. An excuse is a condition under which a check
// tolerates a deviation. Add one only if the manual states it, and only for a fault on the path of
// the message in question. If it switches the check off, count that in the [Tally].
//
// A mutant in testdata/mutants is a deliberate bug, given as a text replacement in one file. "make
// sim-mutants" builds each mutant with "go test -overlay". It fails if the search does not find the
// bug within two minutes or 1,200 scenarios, whichever takes longer. A mutant that only passed
// links can reveal has a name that begins with "link-". One whose name begins with "workers-" is
// searched for in workloads, one with "network-" in networks, and one with "join-" in joins.
// When you change the text that a mutant replaces, put the same bug into
// the new code.
package sim
