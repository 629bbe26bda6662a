package forwarder

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Two kinds of hop look a message up again: the adapter that handles a name, and a neighbour. Such
// a hop takes over responsibility for a durable message. It accepts the attempt at the point where
// it would acknowledge a sender of its own. From then on that hop does the retries, so its other
// subscribers get the message only once.

// handoverKey is the delivery annotation that asks a neighbour to take a message over.
const handoverKey = "x-opt-fingerpost-durable"

// Retry returns the value that an adapter should pass to [Inlet.SendDurable] when it forwards this
// message.
func (m *Message) Retry() Retry {
	if role := &m.extras().durable; role.isAttempt {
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
// asks for that. The message is then routed pre-settled. A placeholder delivery holds the link's
// credit until the receipt has an answer. While the outbox is full the message is not persisted, so
// the answer is late and the missing credit slows the neighbour. The caller holds the lock.
func (l *inboundLink) storeForNeighbour(d *delivery) {
	if !d.senderWaits() || d.stream != nil || d.isOpaque() || !hasAnnotation(d.scan.DeliveryAnnotations.Of(d.Payload), handoverKey) {
		return
	}
	c := l.conn
	o := l.conn.node.outbox
	d.setPayload(withHandoverKey(d.Payload, nil))
	p, table := l.planAndTable(&d.Message)
	isAllowed := c.mayUse(l, d, p)
	isFull := l.isOutboxFull(l.target, p)
	var deposits []*Receipt
	if id, retry := d.extras().identity.stamp, RetryAll; isAllowed && id != (stamp{}) {
		if isFull {
			retry = RetryBackPressure
		}
		deposits, _ = c.node.logForMesh(l.retainedNames(l.target, p), id, &d.Message, retry, table)
		d.extra.durable.setPlan(p)
	}
	r := o.add(l.target, d.Payload, RetryAll, isAllowed && p.hasTarget((*planTarget).isBroker) && !isFull)
	r.await(deposits)

	waiting := d.passSenderOn()
	d.Settled = true
	l.credit.inFlight++
	d.extra.durable.setReceipt(r)
	d.extra.onOutcome.set(r.endUnrouted)
	r.thenLater(func(Outcome) {
		c.lock()
		defer c.release()
		waiting.accept()
	})
}

// An adapter may itself send an acknowledged message to a hop that no route leads to, such as a
// linked router that is unreachable. The adapter then deposits the message in the outbox, which
// stores it, counts it and answers its sender. The outbox does not route a deposit: the adapter
// sends and settles it.

// Deposit adds a message for a hop to the outbox, which stores it but does not route it. The
// adapter sends the message itself, and then calls [Receipt.Settle]. The payload must be a
// well-formed AMQP message, and must not change.
func (n *Node) Deposit(hop string, payload []byte, retry Retry) *Receipt {
	r := n.outbox.add(hop, payload, retry, true)
	r.charge(hop)
	return r
}

// SetDepositor registers restore for a scheme. [Node.OpenOutbox] calls it, oldest first, for each
// deposit that an earlier run has left for a hop of that scheme.
func (n *Node) SetDepositor(scheme string, restore func(hop string, payload []byte, r *Receipt)) {
	n.outbox.mu.Lock()
	defer n.outbox.mu.Unlock()
	n.outbox.depositors[scheme] = restore
}

// IsHopFull reports whether further deposits for a hop have to wait at their senders.
func (n *Node) IsHopFull(hop string) bool { return n.outbox.isHopFull(hop) }

// Settle removes a deposit from the outbox. Its sender gets the outcome, unless it has already been
// answered. Call it once.
func (r *Receipt) Settle(o Outcome) { r.endUnrouted(o) }

// await keeps the receipt open until each deposit is answered. The caller must not have released the receipt yet.
func (r *Receipt) await(deposits []*Receipt) {
	for _, deposit := range deposits {
		r.outbox.mu.Lock()
		r.open++
		r.outbox.mu.Unlock()
		deposit.thenLater(r.endUnrouted)
	}
}

func (r *Receipt) charge(hop string) {
	r.outbox.mu.Lock()
	defer r.outbox.mu.Unlock()
	r.charged = append(r.charged, hop)
	r.outbox.addBacklog(hop, r.size())
}

// returnDeposit reports whether a restored message is a deposit, and if so gives it back to its
// adapter. A deposit whose adapter is missing stays stored. It must not be routed, because its
// address names a hop, and a catch-all route would match that.
func (o *outbox) returnDeposit(r *Receipt) bool {
	scheme, _, hasScheme := strings.Cut(r.address, ":")
	o.mu.Lock()
	restore := o.depositors[scheme]
	isName := !hasScheme || o.inlets[strings.ToLower(scheme)] != nil
	o.mu.Unlock()
	switch {
	case restore != nil:
		r.charge(r.address)
		restore(r.address, r.payload, r)
	case isName:
		return false
	default:
		o.node.log.Warn("a stored message stays in the outbox: no adapter takes its address", "address", peerText(r.address))
	}
	return true
}
