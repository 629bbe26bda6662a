package linkroute

// A subscription that a renewal has left lingers until the client has settled its messages, so that the broker can
// dead-letter those that are rejected. It has no credit, and its end means nothing to the client.

const (
	// maxOvertakers ends the wait for a message that the client holds while it goes on with later ones, because the
	// broker keeps all of those for the old subscription too.
	maxOvertakers = 10_000

	// maxBrokersToLinger keeps the renewals of a stalled client from using up its connections.
	maxBrokersToLinger = maxBrokers / 2
)

// leave has the router stand in for the receiver's far end before a renewal, which lingers if it can.
func (l *link) leave(old *farEnd) {
	isOpen := old.broker != nil && old.broker.conn.Engine.IsOpen()
	if old.isSubscription && old.open > 0 && !old.presettles && isOpen && len(l.c.brokers) < maxBrokersToLinger {
		old.leavesAt = l.consumed + maxOvertakers
	} else {
		l.leaveMessages(old)
	}
	old.isLeft, l.outlasters = true, l.outlasters+old.open
	for _, m := range l.kept {
		if m.again != nil && m.unsettledAt == old { // The client has no delivery for that.
			l.outlasters--
		}
	}
}

func (far *farEnd) lingers() bool { return far.leavesAt > 0 && far.broker != nil && !far.isDetaching }

// endLingering detaches the far ends that have lingered long enough.
func (l *link) endLingering() {
	for _, far := range l.ends {
		if far.lingers() && (far.open == 0 || l.consumed > far.leavesAt) {
			defer far.detach(true, nil) // That may change l.ends.
		}
	}
}
