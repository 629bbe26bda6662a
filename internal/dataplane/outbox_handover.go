package dataplane

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Two kinds of hop look a message up again: the adapter that handles a name, and a neighbour. Such
// a hop takes over responsibility for a durable message. It accepts the attempt at the point where
// it would acknowledge a sender of its own. From then on that hop does the retries, so its other
// subscribers get the message only once.
//
// A neighbour splits the message that it takes over into two deliveries:
//
//	attempt with handoverKey --+--> the message: pre-settled, and routed with a Receipt of this router
//	                           +--> a placeholder: holds the link's credit, and is accepted when that
//	                                Receipt has any answer
//
// The receipt has its answer when it is on disk, or else when its hops have answered.

// handoverKey is the delivery annotation that asks a neighbour to take a message over.
const handoverKey = "x-opt-fingerpost-durable"

// Retry returns the value that an adapter should pass to [Inlet.SendDurable] when it forwards this
// message.
func (m *Message) Retry() Retry {
	if role := &m.extras().durable; m.extras().keeper == keptByOutbox {
		return role.receipt.retry
	}
	return RetryBackPressure
}

// PostponedText is the error text that every protocol gives a sender whose message is refused
// because [Inlet.MustWait] is true.
const PostponedText = "too many messages wait for an AMQP hop: send it again later"

// Postponed returns the outcome for a copy that an adapter cannot take over because
// [Inlet.MustWait] is true. The outbox resends the copy later, and makes the original sender wait.
func Postponed() Outcome { return Rejected(wire.CondResourceLimitExceeded, PostponedText) }

// takesOver reports whether the target is a required hop that looks messages up again.
func (t *planTarget) takesOver() bool {
	return !t.optional && (t.isNeighbour() || (t.outlet != nil && t.hop.IsName()))
}

func (t *planTarget) isNeighbour() bool {
	return t.queue != nil && t.queue.peer != nil && t.queue.peer.neighbour != nil
}

// withHandoverKey returns a copy of a well-formed message with an encoded value for handoverKey. Nil removes it.
func withHandoverKey(payload, value []byte) []byte {
	var s wire.Sections
	wire.ScanHead(payload, &s)
	section := appendWith(nil, s.DeliveryAnnotations.Of(payload), wire.CodeDeliveryAnnotations, handoverKey, value)
	return slices.Concat(s.Header.Of(payload), section, s.MessageAnnotations.Of(payload), payload[s.Bare:])
}

// storeForNeighbour makes a neighbour's message a durable message of this node, if the neighbour
// asks for that. The caller holds the lock.
func (l *inboundLink) storeForNeighbour(d *delivery) {
	if !d.asksForHandover() {
		return
	}
	d.setPayload(withHandoverKey(d.Payload, nil))
	r := l.addHandover(d)

	placeholder := d.passSenderOn()
	d.Settled = true
	l.credit.inFlight++
	d.extra.durable.receipt = r
	d.extra.onOutcome.set(r.endUnrouted)
	c := l.conn
	r.thenLater(func(Outcome) {
		c.lock()
		defer c.release()
		placeholder.accept()
	})
}

// asksForHandover reports whether a message has handoverKey, and is one that the outbox can hold.
func (d *delivery) asksForHandover() bool {
	canBeTaken := d.senderWaits() && d.stream == nil && !d.isOpaque()
	return canBeTaken && hasAnnotation(d.scan.DeliveryAnnotations.Of(d.Payload), handoverKey)
}

// addHandover retains a neighbour's message for the mesh, and adds it to the outbox. While the
// outbox is full the message is taken all the same, but is not persisted. The answer is then late,
// and the missing credit slows the neighbour.
func (l *inboundLink) addHandover(d *delivery) *Receipt {
	n := l.conn.node
	p, table := l.planAndTable(&d.Message)
	isAllowed := l.conn.mayUse(l, d, p)
	isFull := l.isOutboxFull(l.target, p)
	var deposits []*Receipt
	if identity := &d.extras().identity; isAllowed && identity.hasStamp() {
		retry := RetryAll
		if isFull {
			retry = RetryBackPressure // Such deposits are not persisted either.
		}
		deposits, _ = n.logForMesh(l.retainedNames(l.target, p), identity.stamp, &d.Message, retry, table)
		d.extra.durable.plan = p
	}
	mayStore := isAllowed && p.hasTarget((*planTarget).isBroker) && !isFull
	r := n.outbox.add(l.target, d.Payload, RetryAll, mayStore)
	r.await(deposits)
	return r
}
