package dataplane

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
)

// A copy is not handed back if its hop is down, or if its message has other copies. The previous router then sees only
// a message without an answer. So it is told why in the properties of a flow frame, once a second, and tells the router
// before it in turn. Each of them shows the wait, and does not take it for a worker's long job.

const outageNoticeEvery = time.Second

// outageAhead is what a send queue knows of such a wait. The queue's lock guards it.
type outageAhead struct {
	lack   lackShown
	reason *wire.State // the next router's latest notice, or nil
	toldAt int64
}

// isKnown reports whether the next router says that its copies wait. x may be nil.
func (x *outageAhead) isKnown(at int64) bool {
	return x != nil && x.reason != nil && at-x.lack.lastAt <= int64(2*outageNoticeEvery)
}

// outageNotice is a notice for the links of some copies.
type outageNotice struct {
	copies     []copyRef
	properties wire.Map
}

func (q *sendQueue) ensureOutage() *outageAhead {
	if q.outage == nil {
		q.outage = &outageAhead{}
	}
	return q.outage
}

// readOutage takes the properties of a flow from the queue's hop. The caller holds the lock.
func (q *sendQueue) readOutage(properties wire.Map) {
	state := cause.ReadNotice(properties)
	if state == nil || q.link == nil || q.peerKind() != cause.Router {
		return
	}
	var first *Copy
	q.link.Unsettled(func(sent *engine.OutDelivery) {
		if c, ok := sent.Context.(*Copy); ok && first == nil {
			first = c
		}
	})
	if first != nil {
		x := q.ensureOutage()
		x.reason = state
		x.lack.note(first.delivery.plan.addressOf(&first.delivery.Message), now())
	}
}

// describeOutage returns why the queue's copies wait for a hop or a receiver, or nil. The caller holds the lock.
func (q *sendQueue) describeOutage(at int64) *wire.State {
	switch {
	case q.waiting.count > 0 && q.peer.down.Load():
		return cause.ReleasedFor(masked(q.hop.Text) + " is down")
	case q.is(health.HandedBack):
		return q.offers.reason
	case q.outage.isKnown(at):
		return q.outage.reason
	}
	return nil
}

// findOutage returns the notice that is due at a tick, which may have no copies. The caller holds the lock.
func (q *sendQueue) findOutage(at int64) (notice outageNotice) {
	if q.peer == nil || q.leadsToMember() || (q.outage != nil && at-q.outage.toldAt < int64(outageNoticeEvery)) {
		return notice
	}
	reason := q.describeOutage(at)
	if reason == nil {
		return notice
	}
	q.ensureOutage().toldAt = at
	isListed := map[*inboundLink]bool{}
	q.eachCopyLocked(func(c *Copy) {
		if l := c.delivery.link; l != nil && l.handBack.takesBack && !c.droppable && !isListed[l] {
			isListed[l] = true
			notice.copies = append(notice.copies, refTo(c))
		}
	})
	notice.properties = cause.Notice(reason, q.node.name)
	return notice
}

// send tells the previous routers. The caller holds no lock.
func (x outageNotice) send() {
	eachLive(x.copies, func(d *delivery, _ *Copy) {
		if d.senderWaits() {
			d.incoming.Link().SendFlow(&wire.Flow{Properties: x.properties})
		}
	})
}
