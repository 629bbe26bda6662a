package linkroute

import (
	"cmp"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// HandleDetach handles the broker's detach, or its answer to the router's detach.
func (far *farEnd) HandleDetach(d *wire.Detach) {
	if l := far.link; l != nil && far == l.far {
		l.handleBrokerDetach(&wire.Detach{Closed: d.Closed, Error: withoutHost(d.Error)})
		return
	}
	if !far.isDetaching {
		far.failure = cmp.Or(withoutHost(d.Error), newError(wire.CondDetachForced, "the broker has detached the link"))
		far.finish(far.failure)
	}
	far.engine.SendDetach(d.Closed, nil)
}

// Dropped is called when the link at the broker is gone. If the connection has ended,
// handleBrokerGone follows.
func (far *farEnd) Dropped(err error) {
	if far.broker != nil && far.broker.conn.Engine.IsOpen() {
		far.finish(cmp.Or(far.session.endError, errorOf(err), newError(wire.CondDetachForced, "the broker has ended the link")))
	}
}

// handleBrokerGone handles the end of the broker connection. If the far end was not attached yet,
// it tries the next address or candidate. If the connection was meant to replace one that is still in
// use, a new link is attached on that older connection.
func (far *farEnd) handleBrokerGone(cause error) {
	b := far.broker
	far.detail = cause
	switch {
	case far.link == nil || far.isAttached || far.isDetaching:
		far.isDown = b.isUnreachable
		far.finish(b.failure)
	case b.hasPredecessor() && far.isMove() && far.link.move.isRenewal:
		far.finish(nil)
	case b.hasPredecessor(), b.refusals.next != nil:
		far.tried--
		far.leaveBroker()
		far.connect()
	case !b.mayBeSkipped():
		far.isDown = false
		far.finish(b.failure)
	case far.tried < len(far.candidates):
		far.isDown = far.isDown || b.isUnreachable
		far.leaveBroker()
		far.connect()
	default:
		far.isDown = far.isDown || b.isUnreachable
		far.finish(b.failure)
	}
}

func (far *farEnd) leaveBroker() {
	if b := far.broker; b != nil {
		b.ends.Delete(far)
		if far.engine != nil && far.session.detaching.Get(far.engine.Name()) == far {
			far.session.detaching.Delete(far.engine.Name())
		}
		far.broker = nil
		if b.hop != nil {
			b.hop.links.Add(-1)
		}
	}
}

// finish ends the far end and notifies its link.
func (far *farEnd) finish(why *wire.Error) {
	far.leaveBroker()
	if l := far.former; l != nil {
		l.left = slices.DeleteFunc(l.left, func(x *farEnd) bool { return x == far })
		far.former = nil
		defer l.pump()
	}
	if l := far.link; l != nil {
		wasVital := far.isVital()
		far.failure = why
		far.failedAt = time.Now()
		far.disown()
		l.handleEndGone(far, wasVital)
	}
}

func (far *farEnd) disown() {
	l := far.link
	l.ends = slices.DeleteFunc(l.ends, func(x *farEnd) bool { return x == far })
	far.link = nil
}

// isVital reports whether the client's link cannot go on without the far end. A broker may end a
// shared far end for one message's address, and drop the pre-settled messages to the others.
func (far *farEnd) isVital() bool {
	l := far.link
	return l != nil && !far.isDetaching && (far == l.main() || far.open > 0 || (far.isShared && far.presettles))
}

// detach detaches the far end at the broker. Its deliveries continue until the broker has answered.
func (far *farEnd) detach(closed bool, e *wire.Error) {
	if far.isDetaching {
		return
	}
	far.noteLeaving()
	far.surveyDetach(closed)
	far.isDetaching = true
	if far.engine != nil && !far.engine.Gone() {
		if far.broker != nil {
			far.session.detaching.Put(far.engine.Name(), far)
		}
		far.engine.SendDetach(closed, e)
	} else if far.engine == nil || far.broker == nil {
		far.finish(nil)
	}
}

// abandon detaches a far end and does not notify its link of the answer.
func (far *farEnd) abandon() {
	if far.link != nil {
		far.noteLeaving()
		far.disown()
		far.detach(true, nil)
	}
}

// noteLeaving records a far end that is about to be detached, if the sender's later messages could
// overtake the messages that it has carried.
func (far *farEnd) noteLeaving() {
	l := far.link
	mayBeOvertaken := l != nil && l.isSender && far.presettles
	if mayBeOvertaken && far.broker != nil && far.former == nil {
		l.left = append(l.left, far)
		far.former = l
	}
}

// mayOvertake reports whether a message on far could overtake a message that an earlier far end has
// carried.
func (l *link) mayOvertake(far *farEnd) bool {
	return !l.session.unit.move.sendersRetireBy.IsZero() || slices.ContainsFunc(l.left, func(x *farEnd) bool {
		return x.key == far.key && (x.address == far.address || x.address == "" || far.address == "")
	})
}
