package linkroute

import (
	"cmp"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Either side may detach a link while its messages still wait in the router. A detach that overtook
// them would lose them, so it is only noted here, and link.pump forwards it once the queue is empty.
//
//	event                       toBroker            toClient
//	the client detaches         the client's frame
//	the broker detaches                             the broker's frame
//	the router fails the link   a detach            a detach with the error
//
// The other side's answer then fills the empty column, and the link is forgotten when both sides
// are gone. A closing detach deletes a durable subscription, so a detach that the router makes up
// for a link that belongs to its broker is not a closing one. If the whole session ends, no link is
// detached (session.advanceEnd).

// detaches holds the detach that each side is to get. Both are nil while the link is in use, and
// neither changes once it is set.
type detaches struct{ toBroker, toClient *wire.Detach }

func (x *detaches) oweBroker(d *wire.Detach) { x.toBroker = cmp.Or(x.toBroker, d) }
func (x *detaches) oweClient(d *wire.Detach) { x.toClient = cmp.Or(x.toClient, d) }

// isClosedByClient reports whether the client began the end of the link, with a closing detach.
func (x *detaches) isClosedByClient() bool {
	return x.toClient == nil && x.toBroker != nil && x.toBroker.Closed
}

// HandleDetach handles the client's detach, or its answer to the broker's detach.
func (l *link) HandleDetach(d *wire.Detach) {
	l.detaches.oweBroker(new(*d))
	l.pump()
}

// Dropped is called when the client's link is gone. If the session is ending, the far ends end with
// the session.
func (l *link) Dropped(err error) {
	l.client.links--
	if l.detaches.toBroker == nil && !l.session.isEnding() {
		l.detaches.oweBroker(&wire.Detach{Closed: !l.belongsToBroker(), Error: errorOf(err)})
	}
	l.pump()
}

func (l *link) handleBrokerDetach(d *wire.Detach) {
	l.detaches.oweClient(d)
	l.pump()
}

// fail detaches the link at both sides.
func (l *link) fail(e *wire.Error) {
	l.detaches.oweClient(&wire.Detach{Closed: true, Error: e})
	l.detaches.oweBroker(&wire.Detach{Closed: !l.belongsToBroker()})
	l.pump()
}

func (l *link) isClosing() bool {
	return l.detaches.toBroker != nil || l.detaches.toClient != nil || l.session.isEnding()
}

// hasNoReceiver reports whether the link's messages have nowhere to go any more.
func (l *link) hasNoReceiver() bool {
	switch x := &l.detaches; {
	case l.isSender: // The receiver is the broker.
		return x.toClient != nil
	case l.engine.Gone():
		return true
	case l.takesLateMessages(): // The client has detached, so only its remaining credit can be used.
		return !l.engine.HadCredit() && !l.engine.IsSending()
	default: // If the broker has detached too, the client still gets what came before that.
		return x.toBroker != nil && x.toClient == nil
	}
}

// takesLateMessages reports whether a receiver that has detached still gets the pre-settled
// messages that its broker has sent in the meantime. That is the case if the client is another
// router, which detaches a link to move it while its own client stays attached.
func (l *link) takesLateMessages() bool {
	return l.detaches.toBroker != nil && !l.isSender && len(pathOf(l.client.conn.Engine.Remote())) > 0
}

// advanceDetach forwards a detach after the frames that preceded it.
func (l *link) advanceDetach() {
	switch {
	case !l.queue.isEmpty(), l.heldStates > 0:
		return // Transfers or dispositions have to go first.
	case l.session.isEnding(), l.client.farewell.isDue():
		return // The link ends with its session or its connection.
	}
	l.cancelMove()
	l.dropStandby() // This comes first, since detachAtBrokers would close the standby's subscription.
	main := l.main()
	l.detachAtBrokers(main)
	l.detachAtClient(main)
	if l.engine.Gone() && len(l.ends) == 0 {
		l.forget()
	}
}

// detachAtBrokers passes the client's detach to the main far end, and closes all others.
func (l *link) detachAtBrokers(main *farEnd) {
	for _, far := range slices.Clone(l.ends) {
		if far != main {
			far.detach(true, nil)
		} else if d := l.detaches.toBroker; d != nil {
			far.detach(d.Closed, d.Error)
		}
	}
}

// detachAtClient sends the client its detach, once no far end has more to tell it.
func (l *link) detachAtClient(main *farEnd) {
	isBusyOther := func(far *farEnd) bool {
		mayStillDeliver := far.presettles && l.takesLateMessages()
		return far != main && (far.open > 0 || mayStillDeliver)
	}
	switch d := l.detaches.toClient; {
	case d != nil && !slices.ContainsFunc(l.ends, isBusyOther):
		l.engine.SendDetach(d.Closed, d.Error)
	case d == nil && len(l.ends) == 0: // No broker is left to answer the client's detach.
		l.engine.SendDetach(l.detaches.toBroker.Closed, nil)
	}
}

// forget removes the link. Its remaining far ends end with their session.
func (l *link) forget() {
	l.clearQueue()
	l.cancelMove()
	l.session.unit.move.removeRetiring(l)
	for _, far := range slices.Clone(l.ends) {
		far.disown()
		if far.engine == nil {
			far.leaveBroker()
		}
	}
	delete(l.client.temporary, l.created)
	l.unshareCreated()
	l.session.links.Delete(l)
	l.surveyEnd()
	l.noteChange()
}
