// Package dataplane is the node that routes AMQP messages: its links, copies, credit and settlement. Read
// inboundLink.route in forward.go first. README.md has the package's words, its parts and its locks.
//
// The router makes its node with [New]. The public package forwarder makes one with [NewNode], and
// documents the fields of [Options] and of the other settings.
//
//   - An adapter for another system sends through an [Inlet] or by [Node.Send], and receives as an
//     [Outlet].
//   - [Member], [MemberStreams] and [Node.SetMembers] link the routers of a cluster, and a
//     [Neighbour] is a router that an adapter is connected to.
//   - [Node.OpenOutbox], [Node.Deposit] and [Receipt] belong to the outbox, which stores the messages
//     that an adapter has acknowledged until a broker has them.
//   - [Seats] counts the sockets of the HTTP listener against the limit of connections.
package dataplane
