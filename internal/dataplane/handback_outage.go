package dataplane

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// A copy whose hop is down is not handed back, so the previous router sees only a message without an answer. It
// is told why in the properties of a flow frame, once a second, and tells the router before it in turn. These
// notices change no message's fate. They only let the status of each router on the way show the wait.

const outageNoticeEvery = time.Second

// outageAhead is what a send queue knows of a hop that is down: its own, or one behind it. The queue's lock guards it.
type outageAhead struct {
	lack   lackShown
	latest *wire.State // the next router's notice, until it is passed on
	reason string
	toldAt int64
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
		x.latest = state
		x.reason = peerText(state.Error.Description)
		x.lack.note(first.delivery.plan.addressOf(&first.delivery.Message), now())
	}
}

// findOutage returns the notice that is due at a tick, which may have no copies. The caller holds the lock.
func (q *sendQueue) findOutage(at int64) (notice outageNotice) {
	if q.peer == nil || q.leadsToMember() {
		return notice
	}
	isListed := map[*inboundLink]bool{}
	list := func(c *Copy) {
		if l := c.delivery.link; l != nil && l.handBack.takesBack && !c.droppable && !isListed[l] {
			isListed[l] = true
			notice.copies = append(notice.copies, refTo(c))
		}
	}
	switch x := q.outage; {
	case q.waiting.count > 0 && q.peer.down.Load() && (x == nil || at-x.toldAt >= int64(outageNoticeEvery)):
		q.ensureOutage().toldAt = at
		for i := range q.waiting.count {
			list(q.waiting.at(i))
		}
		notice.properties = cause.Notice(cause.ReleasedFor(masked(q.hop.Text)+" is down"), q.node.name)
	case x != nil && x.latest != nil && q.link != nil:
		q.link.Unsettled(func(sent *engine.OutDelivery) {
			if c, ok := sent.Context.(*Copy); ok {
				list(c)
			}
		})
		notice.properties = cause.Notice(x.latest, q.node.name)
		x.latest = nil
	}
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
