// Package messenger is an AMQP 1.0 client that sends to abstract names, in the style of Qpid Proton's
// Messenger. A route table of its own says where each name is.
//
// A message to COLOSSUS is looked up when it is put, and a copy goes to every match. The message keeps
// its address, so the node that it reaches can translate it again.
//
//	m, err := messenger.New(messenger.Options{})
//	m.Routes().Add("COLOSSUS", "amqp://127.0.0.1:7001")
//	m.Routes().Add("COLOSSUS", "amqp://127.0.0.1:7002")
//	tracker, err := m.Put(ctx, &messenger.Message{Address: "COLOSSUS", Body: []byte("hello")})
//	outcome, err := tracker.Wait(ctx)
//
// Start from these names:
//
//   - [New] makes a [Messenger], which is safe for concurrent use and reconnects by itself.
//   - [Messenger.Routes] is its table, which may be edited while messages flow.
//   - [Messenger.Put] sends, and a [Tracker] tells what has become of the copies.
//   - [Messenger.Subscribe] and [Messenger.Listen] bring messages in. [Messenger.Get] returns each as a
//     [Delivery], which stays unsettled until the application accepts, rejects, releases or modifies it.
package messenger
