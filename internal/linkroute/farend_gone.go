package linkroute

import (
	"cmp"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A far end can end from either side, and its link may or may not depend on it. These ends go
// through finish, which tells the link unless the link has disowned the far end before:
//
//	cause                              entry             the link hears of it
//	the broker detaches                HandleDetach      at once
//	the broker ends the session        Dropped           at once
//	the connection ends or fails       handleBrokerGone  at once, unless another attempt is left
//	the router awaits the last frames  detach            when the broker has answered
//	the router has no more use for it  abandon           never
//
// If the far end was vital, the client's link ends too (link.handleEndGone). If a connection with
// a vital, attached far end is lost, the client's whole connection is closed (broker.Closed).

// HandleDetach handles the broker's detach, or its answer to the router's detach.
func (far *farEnd) HandleDetach(d *wire.Detach) {
	far.isEndedByBroker = !far.isDetaching
	if !far.isDisowned() && far.role() == currentEnd { // The client answers this detach.
		far.link.handleBrokerDetach(&wire.Detach{Closed: d.Closed, Error: withoutHost(d.Error)})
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
		isAsked := far.isDetaching || far.isDisowned()
		far.isEndedByBroker = far.isEndedByBroker || !isAsked
		far.finish(cmp.Or(far.session.endError, errorOf(err), newError(wire.CondDetachForced, "the broker has ended the link")))
	}
}

// handleBrokerGone handles the end of the broker connection, or the failure of its dial.
func (far *farEnd) handleBrokerGone(cause error) {
	b := far.broker
	far.detail = cause
	switch {
	case far.isDisowned() || far.isAttached || far.isDetaching:
		// Only a far end that still waits for its answer tries again.
		far.isDown = b.failureKind.isUnreachable()
		far.finish(b.failure)
	case b.hasPredecessor() && far.role().isMove() && far.link.move.isRenewal:
		// The connection with the fresh token has failed, so the link stays on the old one.
		far.finish(nil)
	case b.hasPredecessor(), b.refusals.next != nil:
		// The same broker has another connection: the old one, or one to its next address.
		far.tried--
		far.leaveBroker()
		far.connect()
	case !b.mayBeSkipped():
		// The broker has refused this client, which must not get around that.
		far.isDown = false
		far.finish(b.failure)
	case far.tried < len(far.candidates):
		far.isDown = far.isDown || b.failureKind.isUnreachable()
		far.leaveBroker()
		far.connect()
	default:
		far.isDown = far.isDown || b.failureKind.isUnreachable()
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
		l.left = except(l.left, far)
		far.former = nil
		defer l.pump() // Messages may have waited for this end; see mayOvertake.
	}
	if l := far.link; l != nil {
		wasVital := far.isVital()
		far.failure = why
		far.failedAt = time.Now()
		far.disown()
		l.handleEndGone(far, wasVital)
	}
}

// disown separates the far end from its link.
func (far *farEnd) disown() {
	far.link.ends = except(far.link.ends, far)
	far.link = nil
}

// isDisowned reports whether the far end has ended, or its link has given it up.
func (far *farEnd) isDisowned() bool { return far.link == nil }

// isVital reports whether the client's link cannot go on without the far end.
func (far *farEnd) isVital() bool {
	switch {
	case far.isDisowned() || far.isDetaching:
		return false
	case far.role().isMain():
		return true
	case far.open > 0:
		return true // Its deliveries would never get an outcome.
	}
	// A broker may end a shared far end for one message's address, and drop the pre-settled messages
	// to the others.
	return far.isShared && far.presettles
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
	if !far.isDisowned() {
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

// mayOvertake reports whether a message on far could overtake a pre-settled message that an earlier
// far end has carried. Only the answer to its detach shows that a broker has read such messages.
func (l *link) mayOvertake(far *farEnd) bool {
	if l.session.unit.move.awaitsOldSenders() { // Two hops may lead to the same queue.
		return true
	}
	return slices.ContainsFunc(l.left, func(x *farEnd) bool {
		eitherIsAnonymous := x.address == "" || far.address == ""
		return x.key == far.key && (x.address == far.address || eitherIsAnonymous)
	})
}
