package dataplane

import (
	"cmp"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// Every message ends here, whether its copies were accepted or it never had any. Who is
// told depends on where it came from:
//
//	an unsettled transfer             the sender gets a disposition
//	a source                          likewise, unless the source keeps the message for a retry
//	an inlet, or a dead letter        its outcomeCallback runs
//	a pre-settled transfer            nobody
//
// The message then frees its credit. Its delivery is recycled now, or else after the last of the copies
// that do not count (delivery.endCopy). outcome.go decides what the outcome is.

// settle gives the sender its outcome and frees the message's credit. Only copies that do not count
// may still be in flight. A message that was not delivered comes here through fail.
//
//go:noinline
func (d *delivery) settle(o Outcome) {
	d.conn.assertLocked()
	if d.stream != nil && d.stream.delayOutcome(o) {
		return // The stream calls settle again.
	}
	if d.senderWaits() && d.link.owner != nil {
		d.link.owner.handleOutcome(d, o) // A source may keep the message, and withhold this outcome.
	}
	if d.traced {
		d.traceOutcome(o)
	}
	d.answered = true
	d.relieveSender()

	keepsCredit := false
	switch {
	case d.senderWaits():
		d.conn.countOutcome(d.link, o.Kind)
		keepsCredit = d.sendDisposition(o)
		if o.Kind != wire.Accepted && d.extras().identity.arrival != (arrivalKey{}) {
			d.conn.node.repeats.Remove(d.extra.identity.arrival) // The sender's next attempt is no duplicate.
		}
		d.forgetSender()
	case o.Kind == wire.Accepted && d.isFromAdapter():
		d.conn.countOutcome(d.link, o.Kind)
	}
	if o.Kind != wire.Accepted && !d.Settled {
		d.forgetServed()
	}
	if x := d.extra; x != nil && x.onOutcome.isSet() {
		x.onOutcome.callOnce(o)
	}

	if d.uncredited {
		d.link.credit.uncredited--
		if d.extras().reply.unread != nil {
			d.uncountReply()
		}
	}
	if d.link != nil && !keepsCredit {
		d.link.returnCredit()
	}
	if d.pending == 0 {
		d.recycle()
	}
}

// isFromAdapter reports whether the delivery is one that an adapter has sent, and not a further attempt
// that the outbox has made of it.
func (d *delivery) isFromAdapter() bool {
	return d.link != nil && d.link.kind == inletLink && d.keeper() != keptByOutbox
}

// sendDisposition sends the outcome. It returns true if the delivery keeps its credit until the
// sender settles it (receiver settle mode second).
func (d *delivery) sendDisposition(o Outcome) (keepsCredit bool) {
	d.incoming.Context = nil
	if d.incoming.Link().ReceiverMode() == engine.ReceiverSecond {
		d.incoming.Context = d.link
		keepsCredit = true
	}
	if d.link.kind == memberLink && (o.Kind == wire.Released || (o.Kind == wire.Modified && d.keeper() == keptByMemberSource)) {
		d.conn.node.stats.count.handedBack.Add(1)
	}
	switch {
	case o.Kind == wire.Accepted:
		d.incoming.SettleAs(o.Kind)
	case o.Kind == wire.Released && d.extras().pull.releasedBy != nil:
		d.incoming.Settle(cause.TellReleased(d.extra.pull.releasedBy))
	case o.Kind == wire.Released && d.link.kind == memberLink && d.unseenCondition() != "":
		// A member must learn why, and released cannot carry a reason.
		d.incoming.Settle(cause.Rejection(d.unseenCondition(), ""))
	case o.Kind != wire.Rejected && d.conn.rejectsFailures(d.link.readsFailures):
		d.incoming.Settle(d.asRejection(o))
	case o.Kind == wire.Released:
		if state := d.reasonedRelease(o); state != nil {
			d.tellRouter(state)
		} else {
			d.incoming.SettleAs(o.Kind)
		}
	case d.conn.claimsRouter():
		d.tellRouter(o.State)
	default:
		d.incoming.Settle(o.State)
	}
	return keepsCredit
}

// tellRouter sends a failure to another router, with its cause, and its place unless that is a member.
func (d *delivery) tellRouter(state *wire.State) {
	why := d.extra.failure.cause
	var rejectedAt string
	if d.link.kind != memberLink {
		rejectedAt = d.conn.node.name
		state = why.Locate(state, rejectedAt)
	}
	for c := range d.countedCopies {
		if c.ended && c.cause == why {
			rejectedAt = cmp.Or(c.extras().rejectedAt, rejectedAt)
			break
		}
	}
	d.incoming.Settle(why.Tell(d.withTicket(cause.WithRejectedAt(state, rejectedAt))))
}

// outcomeCallback passes the outcome of a message to a sender inside the process, such as an inlet.
// The function runs under the lock of the delivery's connection.
type outcomeCallback struct{ f func(Outcome) }

func (x *outcomeCallback) isSet() bool { return x.f != nil }

func (x *outcomeCallback) set(f func(Outcome)) { x.f = f }

func (x *outcomeCallback) callOnce(o Outcome) {
	x.f(o)
	x.f = nil
}
