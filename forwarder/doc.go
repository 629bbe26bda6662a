// Package forwarder is an AMQP 1.0 router that a Go program can embed. It looks the address of each
// message up in a [routetable.Table], sends a copy to every match, and tells the sender one outcome for
// all copies. The message is not changed, so the next router can look it up again.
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
//   - [NewNode] starts a [Node], [Node.Listen] lets clients in, and [Node.Stop] ends it.
//   - [Options] has its limits, [Access] says who may connect, and [Hops] how brokers are dialled.
//   - A [Source] pulls messages from a broker's queue: see [Node.SetSources].
//   - Another protocol sends through an [Inlet], and receives as an [Outlet].
package forwarder
