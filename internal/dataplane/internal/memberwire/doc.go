// Package memberwire encodes the annotation by which one member tells another who gets a copy. Read [Entry]
// first.
//
// The router where a message enters does all the routing. So a copy for a member has to say which
// receivers there should get it, and by which options. It does so in a delivery annotation, whose
// value is binary: one byte of sender flags, and then an entry for each interest. For example:
//
//	02           FlagPulled
//	07           the interest 7
//	00           required, without competitors, and with its route's own timeout
//	b0 ea 01     a timeout of 30,000 ms
//	00           no limit on retries
//
// Members of different releases read each other's annotations, so a member gets only what its release
// can read or ignores.
package memberwire
