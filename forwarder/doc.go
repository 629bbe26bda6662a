// Package forwarder is an AMQP 1.0 router that a Go program can embed. It looks up each message's
// address in a [routetable.Table], sends a copy to every match, and gives the sender one outcome
// for all copies. The message is not changed, so the next router can look it up again.
//
//	table := routetable.New()
//	node, err := forwarder.NewNode(table, forwarder.Options{})
//	addr, err := node.Listen("127.0.0.1:5672")
//	table.Add("COLOSSUS", "amqp://127.0.0.1:7001") // takes effect at once
//	node.Stop(ctx)                                 // waits for messages in flight
//
// A client that attaches a receiver becomes a route too, and routectl can manage the node.
//
// Start from these names:
//
//   - [NewNode] starts a [Node], [Node.Listen] accepts clients, and [Node.Stop] shuts it down.
//   - [Options] sets its limits, [Access] says who may connect, and [Hops] says how brokers are
//     dialled.
//   - A [Source] pulls messages from a broker's queue: see [Node.SetSources].
//   - The program itself sends and receives with the package messenger, as a client on loopback.
//
// # Names for the router itself
//
// These groups are exported for the router's own packages. They stay compatible, but a program that
// only embeds a node can skip them:
//
//   - An adapter for another system sends through an [Inlet] or by [Node.Send], and receives as an
//     [Outlet].
//   - [Member], [MemberStreams] and [Node.SetMembers] link the routers of a cluster, and a
//     [Neighbour] is a router that an adapter is connected to.
//   - [Node.OpenOutbox], [Node.Deposit] and [Receipt] belong to the outbox, which stores the messages
//     that an adapter has acknowledged until a broker has them.
//   - [Seats] counts the sockets of the HTTP listener against the limit of connections.
package forwarder
