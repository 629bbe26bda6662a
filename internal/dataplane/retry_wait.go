package dataplane

// A consumer that restarts should cost its senders nothing. So if a message's only required receiver
// leaves without having seen it, the message does not fail. It returns to the held list of its link
// (held.go), and is looked up again. If no receiver has a route by then, it waits for one, counted from
// now (unrouted.go).
//
// A delivery that is routed again must have no copies, but a tap may still have one. The message then
// moves to a new delivery:
//
//	before    delivery 1: the sender, a copy for the receiver, a copy for the tap
//	after     delivery 1: the tap's copy alone; it ends with that copy
//	          delivery 2: the sender, and no copy; it is routed without optional routes (optional.go)
//
// So the tap gets the message only once.

// waitAgain makes a message wait for a route again, because the receiver of its copy c has gone. It
// reports whether it did. If so, the caller must no longer use d or c. The caller holds the lock.
func (d *delivery) waitAgain(c *Copy) bool {
	if !d.mayWaitAgain(c) {
		return false
	}
	if !d.isAcceptedReply() { // It would count as lost.
		d.conn.countEnded(c)
	}
	if d.stream != nil {
		d.stream.forgetReader(c.extra.reader)
	}
	d.releaseCopy(c.role)
	c.ended = true

	waiting := d
	if len(d.copies) > 1 {
		waiting = d.leaveOptionalCopies()
	}
	clear(waiting.copies)
	waiting.copies = waiting.copies[:0]
	waiting.ensureExtras().unrouted.noteOrphaned(now())
	// The message is looked up again in its turn, and only then waits if it still has no route.
	waiting.link.hold(heldMessage{delivery: waiting, why: heldInOrder})
	return true
}

func (d *delivery) mayWaitAgain(c *Copy) bool {
	l := d.link
	switch q := c.plannedTarget().queue; {
	case q == nil, q.peer != nil && q.peer.member == nil:
		// The hop is no receiver, here or at a member. Its route stays, so it might be found gone
		// again and again.
		return false
	case !c.counts(), d.answered:
		return false // Nobody waits for this copy's outcome.
	case !d.isOnlyRequired(c):
		return false // The other required hops would get the message twice.
	case c.extras().inDoubt:
		return false // A hop may have the message already.
	case d.isAcceptedReply():
		return l.isForTemporaryQueue(d) // Only a queue keeps it for another receiver.
	case !d.senderWaits(), l.link == nil, l.link.Gone():
		return false // The sender wants no outcome, or has left too.
	}
	// A waiting message holds up its link, which on an anonymous link would stop other addresses. A
	// message for a temporary queue holds up nothing.
	return l.rules().waitsAgain && (l.hasTarget || l.isForTemporaryQueue(d))
}

// isOnlyRequired reports whether all other copies of the message are optional.
func (d *delivery) isOnlyRequired(c *Copy) bool {
	for i := range d.copies {
		if other := &d.copies[i]; other != c && other.role != roleOptional && other.role != roleFailed {
			return false
		}
	}
	return true
}

// rerouteState marks the two deliveries of a message that is routed again: see leaveOptionalCopies.
type rerouteState struct {
	hasOptionalCopies bool // an earlier delivery has made the optional copies
	isSuperseded      bool // a later delivery has taken over the sender and the stream
}

func (x *rerouteState) noteOptionalCopies() { x.hasOptionalCopies = true }

func (x *rerouteState) supersede() { x.isSuperseded = true }

// leaveOptionalCopies moves a message that is to be routed again to a new delivery, and returns the
// new delivery. The optional copies keep d, which ends with the last of them. The caller holds the
// lock.
func (d *delivery) leaveOptionalCopies() *delivery {
	next := d.passSenderOn()
	d.answered = true

	// The message's place on the link, its credit and its memory move to the new delivery.
	next.seq = d.seq
	next.uncredited = d.uncredited
	d.uncredited = false
	d.relieveSender()
	next.charge(deliveryBytes + d.bufferBytes())

	next.share(&d.Message)
	next.Settled = d.Settled
	next.settledBy.Store(d.settledBy.Load())
	next.extra.reroute.noteOptionalCopies()
	d.extra.reroute.supersede()
	d.traced = false
	if d.stream != nil {
		d.stream.delivery = next
	}
	if d.pending == 0 {
		d.recycle()
	}
	return next
}

// share makes m the same message as from, whose payload must be owned. Either may outlive the
// other, so the payload's buffer is not reused.
func (m *Message) share(from *Message) {
	from.buf = nil
	m.Payload = from.Payload
	m.owned = true
	m.Format = from.Format
	m.stream = from.stream
	m.scan = from.scan
	m.annotated = from.annotated
	m.onlyAnnotated = from.onlyAnnotated
	m.traced = from.traced
	m.receivedAt = from.receivedAt
	m.expiresAt = from.expiresAt
	m.ttl = from.ttl
	m.priority = from.priority
	m.resent = from.resent
	x := m.ensureExtras()
	*x = *from.ensureExtras()
	x.mesh.unshare()
}
