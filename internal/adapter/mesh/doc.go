// Package mesh is the adapter for Rembus, a publish/subscribe and RPC protocol whose clients are
// called components. It serves components and other routers over WebSocket, TCP and HTTP, and is
// the data plane's outlet for peer: addresses. Read conn.handle in handle.go first.
//
// A conn is one connection. A session is the state of the peer behind it, and outlives the
// connection if the peer has a name. Subscriptions and exposed methods are routes in the table
// (routes.go). Other Fingerpost routers are native peers, which exchange link-state advertisements
// (native.go) and carry AMQP messages over AMQP (neighbour.go). Other Rembus routers are sent
// flooded commands (flood.go). Requests are in request.go and amqprequest.go, and exposers.go
// says which routes they prefer. members.go introduces the links between the members of a cluster.
// translation.go covers routes that rename a topic or method. broker_links.go and broker_patterns.go keep
// another kind of broker from repeating publishes.
// silent.go notices a peer that has fallen silent, and replacement.go decides whether to close it.
//
// A router is identified by its node id, or by its name if it has no state directory. The router
// that dials a link also opens the link's AMQP connection, on the Rembus port. In the state
// directory, mesh/rest holds the retained publishes, mesh/acks the unfinished QoS exchanges,
// mesh/grants the access rights to private topics, and mesh/routers the routers for which publishes
// are held.
//
// Two rules exist for the sake of particular clients. If authentication is required, a client that
// has not identified itself after 500 ms is sent the challenge unasked, as Rembus.jl expects. A
// publish over JSON carries its arguments twice: in params, and in data for rembus.python.
//
// If several components expose a method, a call prefers one that has done so since it last connected.
// At the limit of names, a new one replaces the longest-disconnected name that has no subscription,
// method or unfinished exchange.
//
// As a heartbeat, routers call each other's rid every 5 s, and that of any broker that they dial over
// tcp:// or tls://. Without a replacement, a silent WebSocket ends after 60 to 90 s, and a tcp:// or tls://
// connection when its host has been dead for 80 s.
//
// # The path of one publish
//
//  1. conn.read takes a message from the transport. Package wire parses it, but not its payload.
//  2. handlePublish (publish.go) drops duplicates, appends the publish to the retention log
//     (package retain), and adds it to the connection's batch.
//  3. flushBatch has the node look up topic:T once for the batch. If all routes lead to peers, the
//     batch goes straight to them. Otherwise each publish crosses the node in an envelope.
//  4. subscription.offer (offer.go) writes the frame to the subscriber's connection, or adds it to
//     the send queue behind one that awaits an ack. The ack log persists that queue; then the
//     publisher is acked.
//     If a route leads to an amqp: hop, or to an event: name that may lead to such a hop, that ack
//     also waits for the node's receipt (durable.go).
//  5. When its input is drained, the reader flushes each connection that it has written to.
//
// A subscriber that was offline or slow catches up from the retention log (replay.go). So do one that
// this router's restart has cut off (resume.go), and a native peer that was unreachable (outages.go). Each record in the log has a stamp, its time in
// nanoseconds, and a session's position is the newest stamp that it has been sent. crossing.go also
// retains the messages that routes redirect to a topic. Records in the log expire, so a publish
// that another router forwards to a broker also waits in the node's outbox (handover.go).
// An AMQP message is not retained, and waits in the node while a subscriber's router restarts (lostrouters.go).
//
// Once a second, a cluster member that is linked to all other members sends them the time up to
// which each named subscriber has acknowledged everything. If the subscriber connects to another
// member, that member replays from 5 s before this time. For a subscription without a look-back
// (Rembus's Now), the replay omits publishes that are older than the subscription.
//
// If an operator clears the routes of a linked Fingerpost router, they return at once. Those of
// another broker return when it reconnects.
//
// # Locks
//
// The lock order is session.replacing; Mesh.admitting; takeovers.deciding; then one of
// nameRegistry.mu, nativePeers.mu and autoReactive.mu; Mesh.mu; session.mu; the transport's lock.
// responder.mu is held while a notice is delivered, so it precedes Mesh.mu. All other locks are
// leaves. The mesh takes no lock of the node under Mesh.mu or session.mu, because the node may hold
// one of its own locks when it calls the mesh.
package mesh
