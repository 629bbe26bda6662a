// Package events is the event router. It puts all events in one order, retains the recent ones for
// replay, and speaks EDRI's protocol edri.v1 with components over WebSocket.
//
// An event is addressed to event:req/TYPE, or to event:res/TYPE if it has a response. The route
// table says who gets it: a subscription is the route event:req/TYPE → event-conn:NAME.
//
// Read Router.publish in sequencer.go first. This is the path of an event:
//
//	conn.go       reads it from a component; frame.go has the wire format
//	sequencer.go  stamps it and, under the same lock, does the next three steps
//	plan.go       looks up its type, and caches the result until the table changes it
//	ring.go       retains it for replay
//	sendqueue.go  queues the one encoded frame for each subscriber
//
// The subscribers' sockets are flushed when the sender's input is drained. Router.subscribe adds a
// route under the sequencer's lock too, and queues the answer, the replay and the later events in
// that order, with no gap and no duplicate. Replayed frames are encoded only when the socket can
// accept them.
//
// The data plane passes an AMQP message for an event: name to amqp.go without a lookup, and it is
// published like any other event. value.go converts a body that is not JSON. If routes lead to hops
// other than components, Router.sendOn gives the event to the data plane through an inlet. For an
// AMQP receiver with from_time, the data plane calls nameScheme.Replay, which answers the attach
// under the sequencer's lock.
//
// durable.go delays the answer to an event until its amqp: hops have it. It also holds senders back
// while an outbox is full, here or at a linked router. takers.go reports the routers that have such
// hops to package handover, and handover.go sends those routers the events that wait for them.
//
// trace.go records the events that the data plane does not see, for running traces.
//
// health.go checks the components. restart_points.go records the time from which a disconnected
// component or receiver resumes, and restart.go runs the command that starts a component again.
// mailbox.go retains events beyond the replay window for a component that is behind or
// disconnected.
//
// Linked routers (link.go) request event types from each other. Such a request is called a demand,
// and becomes a route to event-conn:@ROUTER. A demand carries the path of routers that it came
// through, so that a cycle of links cannot keep it alive. An event carries its origin, which is the
// first router that it reached, and its sequence number there. seen.go uses both to drop
// duplicates. link_gaps.go reports a router that returns too late for a replay. An outage is no
// gap if no event that the router had asked for has left the window. A router that is reached through
// another one also counts as absent while it has no subscribers.
//
// members.go covers how the links between the members of a cluster differ.
//
// Router.mu, the sequencer's lock, is taken before the lock of a connection, whether a component's
// or the data plane's. No goroutine holds the locks of two connections.
package events
