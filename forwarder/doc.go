// Package forwarder is the router's node. It looks up the address of each message, gives a copy to
// the outlet of each chosen hop, and settles the message with its sender by the outcomes of the
// copies. A program embeds a node with [NewNode].
//
// Read inboundLink.route in forward.go first. These files, in order, are the whole path of a message:
//
//	inboundlink.go  a message arrives on a link and becomes a delivery
//	forward.go      it is screened, looked up (plancache.go) and authorised, or waits in unroutedheld.go
//	dispatch.go     it gets a copy for each hop, which batch.go hands to the outlets
//	sendqueue.go    a copy waits for its receiver's credit, and transmit.go sends it
//	settle.go       its outcome returns to the sender's connection
//	outcome.go      the outcomes are combined, and a message that has failed is ended
//	credit.go       the sender gets new credit
//
// Other protocols enter through an [Inlet] and are reached as an [Outlet]. A [Source] pulls from a broker.
// What their senders must not lose goes through the outbox: see outboxdurable.go and outboxhandover.go.
// A link that is passed to a broker leaves this package in passing.go.
// linkkind.go says how the kinds of inbound link differ. The decisions that need no lock are in the
// packages cause, health, quarantine, interest and memberlogin. members.go introduces the cluster.
//
// # The other files
//
// A prefix says which job a file belongs to:
//
//	node*        the node, its options and its clock
//	listener*    ports; conn* has one connection
//	plan*        the cached answers of the table
//	unrouted*    a message that no route takes, or not yet
//	receiver*    attached receivers, with their filters, taps and replays
//	reply*       replies, which return through routers that do not dial back
//	hop*         dialled hops: connections, outbound links, health and drains
//	retry*       a copy that is released or times out; deadletter* and loop.go follow it
//	quarantine*  a broker that ends a link because of one message
//	stream*      a message of more than 1 MiB, which is sent on while it arrives
//	memory*      the budget
//	source*      messages that are pulled from a queue; read sourceset.go first
//	member*      receivers at other members of a cluster; read members.go first
//	adapter*     the API for other protocols; outbox* stores what their senders must not lose
//	passing*     links and connections that are passed to a broker
//	access*      logins and rights
//	stats*       counters and rates; management* and trace.go show them to operators
//
// # Locks
//
// Each AMQP connection has one lock, and all connections to one dialled hop share the peer's. That
// lock guards the engine, the links and their send queues; "the lock" in a comment means this one.
// A goroutine holds at most one such lock. What it has to do on other connections goes into a
// deferredWork, which runs after the release.
//
// The table is never edited under a connection's lock: see receiveredits.go. The leaf locks (Node.mu,
// queueLevel.mu, stream.mu, outbox.mu) may be taken under it, never the reverse. sourceSet.mu comes before a
// connection's lock. cluster.mu and localInterests.mu come after it, and before Node.mu.
// Deliveries are reused, so a pointer to a copy that outlives the lock of its send queue must be a
// copyRef.
package forwarder
