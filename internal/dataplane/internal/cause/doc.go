// Package cause says why a message or a copy has ended, and what follows from that. Read the table
// called rules in cause.go first. The data plane only names a cause, and takes the outcome, the
// counter and the dead-letter reason from that cause's entry. [Read] and [Cause.Tell] translate
// between causes and the outcomes that peers send.
package cause
