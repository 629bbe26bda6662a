// Package relay speaks the relay protocol over WebSocket. Servers serve topics, clients send
// requests to topics, and the active server of a topic responds. A message is a list of operations
// (ops), each of which the broker answers.
//
// Only the route table knows who serves a topic. A serve op subscribes the route
// relay:<domain>/<topic> → relay-conn:C, with pick first and the origin relay:C. An unserve op
// unsubscribes it, and the end of the connection withdraws the origin. roles.go follows the table
// and tells each server whether it is the active one. silence.go passes over a server that has
// fallen silent. To notice that, it pings a server that is quiet for 2 s, if the server has requests or
// shares a topic.
//
// Read Conn.do in op.go first. This is the path of an op:
//
//	conn.go       Conn.run reads a message, and scan.go slices the ops out of its text
//	op.go         Conn.do checks each op; keys.go says who may do what
//	pass.go       passes it on, by the next three files
//	plan.go       finds the server for a request, cached until the table changes
//	address.go    finds the client for a response, by an address that is checked once
//	sendqueue.go  holds the frame for the destination, under that connection's lock
//	batch.go      writes once to each destination after the read, and answers the senders
//
// An op is answered, in order, once the destination's socket has accepted it. Whatever the socket
// does not accept at once is written frame by frame in the background, so that Conn.expire can
// still fail unstarted ops as busy. Under TLS, up to 32 KiB count as accepted before the socket has
// them. When 16 MiB are in flight to one connection, each sender may have only one message in
// flight to it.
//
// bridge.go is the data plane's outlet for relay-conn: hops. It turns messages of other protocols
// into requests, and sends the responses to their reply-to.
//
// Each connection has one lock, Conn.mu. It is a leaf lock, and only non-blocking writes happen
// under it. No goroutine holds the locks of two connections, so the answers that result from a
// write are collected in a batch and delivered after unlocking. Broker.mu is a leaf too, and is
// never taken under Conn.mu.
//
// The data of an op is scanned only to find its end. It is kept only while in transit, and never
// appears in a log or an error.
package relay
