package dataplane

import (
	"cmp"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// A message that fails for the missing routes of a fan-out gets a dead letter for each of them, as it
// would if that route were alone. The letters come first:
//
//	each is accepted                   the message is routed again, and the other routes get their copies
//	one fails, or its route has none   the sender gets the failure, and no other route gets a copy
//
// The link's later messages do not wait for the letters, so they may overtake at the other routes.

// deadLetterMissing sends the dead letters of the awaited routes, and then goes on with the message or
// ends it. The caller holds the lock of d.conn.
func (d *delivery) deadLetterMissing(awaited []missingRoute, why cause.Cause, o Outcome) {
	pending := 1 // A letter may end at once, and d must outlast the loop.
	accepted := 0
	d.awaitCopy(roleRequired)
	endOne := func() {
		pending--
		if pending > 0 {
			return
		}
		d.releaseCopy(roleRequired)
		if accepted == len(awaited) && d.senderWaits() {
			d.resumeWithout(awaited)
		} else {
			d.giveUp(why, o)
		}
	}
	for _, m := range awaited {
		x := d.letterForMissing(m, why, o)
		if x == nil {
			continue
		}
		pending++
		d.extra.letter.sent = x
		d.sendDeadLetter(x, func() {
			if x.accepted {
				accepted++
			}
			endOne()
		})
	}
	endOne()
}

// letterForMissing returns the dead letter of a missing route, or nil if it has none.
func (d *delivery) letterForMissing(m missingRoute, why cause.Cause, o Outcome) *deadLetter {
	name := d.conn.node.deadLetterName(m.deadLetter)
	waitsInQueue := d.isPulled() && m.declined == 0
	if name == "" || waitsInQueue || d.isDeadLetter() || d.isFromAdapter() || d.hasUncheckedNames() {
		return nil
	}
	p := d.extra.fanOut.plan
	if why == cause.NoRoute { // The sender's error names only the first missing route.
		o.State = cause.Rejection(o.State.Error.Condition, d.link.noRouteText(d, p.alone(m)))
	}
	return &deadLetter{
		name:     name,
		cause:    why,
		address:  p.addressOf(&d.Message),
		hop:      m.hop.Text,
		problem:  cmp.Or(errorText(o), cause.Unselected.Rule().LetterText),
		original: o,
	}
}

// resumeWithout gives the other routes their copies, after the letters of some routes were accepted.
func (d *delivery) resumeWithout(lettered []missingRoute) {
	x := &d.extra.fanOut
	x.noteLettered(lettered)
	if x.plan.hasReceiver() {
		d.link.hold(heldMessage{delivery: d, why: heldInOrder})
	} else {
		d.accept()
	}
}
