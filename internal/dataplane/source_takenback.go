package dataplane

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// A broker may put a message back into its queue because it has been unsettled for too long, while
// the link lives on. The message may then go to another consumer, so the source must not deliver its
// own copy too. If the message is held, it is dropped. If it has copies, those that are unsent are
// withdrawn.

// TakenBack settles a source's message that its broker has put back into the queue. A new link would
// do too, but would cost all other unsettled messages a redelivery.
func (c *conn) TakenBack(in *engine.InDelivery) {
	l, _ := in.Link().Context.(*inboundLink)
	d, isKnown := in.Context.(*delivery)
	s := l.source()
	if s == nil {
		// A member has recalled it, and still awaits the outcome. Only a source can repeat a part of a fan-out.
		if isKnown && l.kind == memberLink && (d.keeper() == keptByMemberSource || d.hasOneRequiredCopy()) {
			d.takeBack()
		}
		return
	}
	detachDelivery(in)
	in.GiveBack()
	s.noteError(problem.Finding{Reason: "the broker has taken back a message that was unsettled for too long"})
	if isKnown {
		s.forget(d)
	} else {
		s.abandoned = max(s.abandoned-1, 0)
	}
	l.scheduleCredit()
}

// forget does for one message what the end of the link does for all. The caller holds the lock.
func (s *source) forget(d *delivery) {
	delete(s.missingAtHops, d.seq)
	s.window.forgetPassable(d)
	s.window.endAttempt(d)
	s.attempts.Forget(d.seq)
	s.forgetKey(d)
	if i := slices.IndexFunc(s.held(), func(h heldMessage) bool { return h.delivery == d }); i >= 0 {
		s.noteReturned(s.held()[i])
		d.link.unhold(d)
		d.fail(cause.SenderGone, nil)
		return
	}
	d.takeBack()
}

// takeBack has the message's unsent copies withdrawn. The caller holds the lock.
func (d *delivery) takeBack() {
	d.settledBy.CompareAndSwap(settledByNobody, takenBackBySender)
	d.conn.node.clock.scheduleWithdrawal()
}

func (d *delivery) hasOneRequiredCopy() bool {
	first, _ := d.outerRequiredCopies()
	return first != nil && d.isOnlyRequired(first)
}
