// Package failover keeps the health of each address of a hop, and chooses the address to dial.
//
// An address whose dial has failed is tried last. It is asked for an AMQP header every 5 s until it
// answers, so no later client waits for it. Among the others, a dial prefers the address that is in use,
// so that senders and consumers stay together. The dials of a spread hop take them in turn.
//
// Read first: (*Tracker).Attempts in tracker.go. The tracker's lock is a leaf.
//
// A failed address is checked even if it is its hop's only one, as long as a route names that hop.
package failover
