package linkroute

import (
	"cmp"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// HandleDetach handles the client's detach, or its answer to the broker's detach.
func (l *link) HandleDetach(d *wire.Detach) {
	if l.toBroker == nil {
		l.toBroker = new(*d)
	}
	l.pump()
}

// Dropped is called when the client's link is gone. If the session is ending, the far ends end with
// the session.
func (l *link) Dropped(err error) {
	l.client.links--
	if l.toBroker == nil && !l.session.isEnding() {
		l.toBroker = &wire.Detach{Closed: !l.belongsToBroker(), Error: errorOf(err)}
	}
	l.pump()
}

func (l *link) handleBrokerDetach(d *wire.Detach) {
	if l.toClient == nil {
		l.toClient = d
	}
	l.pump()
}

// fail detaches the link at both sides.
func (l *link) fail(e *wire.Error) {
	l.toClient = cmp.Or(l.toClient, &wire.Detach{Closed: true, Error: e})
	l.toBroker = cmp.Or(l.toBroker, &wire.Detach{Closed: !l.belongsToBroker()})
	l.pump()
}

func (l *link) isClosing() bool {
	return l.toBroker != nil || l.toClient != nil || l.session.isEnding()
}

// hasNoReceiver reports whether the link's messages have nowhere to go any more.
func (l *link) hasNoReceiver() bool {
	if l.isSender {
		return l.toClient != nil
	}
	if l.takesLateMessages() { // The client has detached, so only its remaining credit can be used.
		return l.engine.Gone() || (!l.engine.HadCredit() && !l.engine.IsSending())
	}
	return (l.toBroker != nil && l.toClient == nil) || l.engine.Gone()
}

// takesLateMessages reports whether a receiver that has detached still gets the pre-settled
// messages that its broker has sent in the meantime. That is the case if the client is another
// router, which detaches a link to move it while its own client stays attached.
func (l *link) takesLateMessages() bool {
	return l.toBroker != nil && !l.isSender && len(pathOf(l.client.conn.Engine.Remote())) > 0
}

// advanceDetach forwards a detach after the frames that preceded it.
func (l *link) advanceDetach() {
	if !l.queue.isEmpty() || l.heldStates > 0 || l.session.isEnding() || l.client.farewell != nil {
		return
	}
	l.cancelMove()
	l.dropStandby()
	main := l.main()
	for _, far := range slices.Clone(l.ends) {
		if far != main {
			far.detach(true, nil)
		} else if l.toBroker != nil {
			far.detach(l.toBroker.Closed, l.toBroker.Error)
		}
	}
	isBusyOther := func(far *farEnd) bool {
		mayStillDeliver := far.presettles && l.takesLateMessages()
		return far != main && (far.open > 0 || mayStillDeliver)
	}
	switch d := l.toClient; {
	case d != nil && !slices.ContainsFunc(l.ends, isBusyOther):
		l.engine.SendDetach(d.Closed, d.Error)
	case d == nil && len(l.ends) == 0:
		l.engine.SendDetach(l.toBroker.Closed, nil)
	}
	if l.engine.Gone() && len(l.ends) == 0 {
		l.forget()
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
