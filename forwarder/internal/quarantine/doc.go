// Package quarantine decides whether a message is to blame when a broker ends a link.
//
// Some brokers answer one bad message by ending the link, the session or the connection. All copies
// in flight are then in doubt, and the forwarder sends them again one at a time, as probes.
// [RefusalOf] reads a broker's error.
package quarantine
