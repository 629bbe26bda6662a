// Package quarantine decides whether a message is to blame when a broker ends a link.
//
// Some brokers answer one bad message by ending the link, the session or the connection. All copies
// in flight are then in doubt, and the data plane sends them again one at a time, as probes.
// [RefusalOf] reads a broker's error, [Group.Pick] chooses the copy to probe, and [Group.Judge] gives
// the verdict. Read Judge first.
//
// An outage looks like a bad message, and must not become a rejection. A copy is therefore rejected
// only if it causes an error twice while alone in flight, and the target accepted another message
// right before the second time. If there is no other message to compare with, the copy must keep
// failing for [LoneAfter] instead. A user-id that the hop denies needs no comparison.
//
// The package is pure. Times are nanoseconds of the caller's clock, and 0 means never.
package quarantine
