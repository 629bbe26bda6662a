// Package failover keeps the health of each address of a hop, and chooses the address to dial.
//
// An address whose dial has failed is tried last. It is asked for an AMQP header every 5 s until it
// answers, so no later client waits for it. Among the others, a dial prefers the address that is in use,
// so that senders and consumers stay together. The dials of a spread hop take them in turn.
//
// Read first: (*Tracker).Attempts in tracker.go. The tracker's lock is a leaf.
//
// Clients of other protocols also go to the address that is in use, but their connections alone do
// not put an address in use.
//
// An address is also down if it hangs up within a second, as a proxy does whose broker has stopped.
// When a failed address answers again, the status stops reporting it within 15 s. That also holds for
// a hop with one address, as long as a route names it.
package failover
