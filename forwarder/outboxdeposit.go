package forwarder

import "strings"

// An adapter may itself carry an acknowledged message to a hop that no route leads to, such as a linked router that
// is unreachable. It deposits the message in the outbox, which stores it, counts it and answers its sender. The
// outbox does not route it: the adapter sends it, and settles it.

// Deposit adds a message for a hop to the outbox. The payload is a well-formed AMQP message, and must not change.
func (n *Node) Deposit(hop string, payload []byte, retry Retry) *Receipt {
	r := n.outbox.add(hop, payload, retry, true)
	r.charge(hop)
	return r
}

// SetDepositor has restore called by OpenOutbox, oldest first, for each deposit that an earlier run has left for a hop
// of a scheme.
func (n *Node) SetDepositor(scheme string, restore func(hop string, payload []byte, r *Receipt)) {
	n.outbox.mu.Lock()
	defer n.outbox.mu.Unlock()
	n.outbox.depositors[scheme] = restore
}

// IsHopFull reports whether further deposits for a hop have to wait at their senders.
func (n *Node) IsHopFull(hop string) bool { return n.outbox.isHopFull(hop) }

// Settle removes a deposit from the outbox. Its sender gets the outcome, unless it has been answered. Call it once.
func (r *Receipt) Settle(o Outcome) { r.endUnrouted(o) }

// await keeps the receipt open until each deposit is answered. The caller must not have released the receipt yet.
func (r *Receipt) await(deposits []*Receipt) {
	for _, deposit := range deposits {
		r.o.mu.Lock()
		r.open++
		r.o.mu.Unlock()
		deposit.thenLater(r.endUnrouted)
	}
}

func (r *Receipt) charge(hop string) {
	r.o.mu.Lock()
	defer r.o.mu.Unlock()
	r.charged = append(r.charged, hop)
	r.o.addBacklog(hop, r.size())
}

// returnDeposit gives a restored message to its adapter, and reports whether it is a deposit. One
// whose adapter is missing stays stored. Its address is that of a hop, which a route for all names
// would match.
func (o *outbox) returnDeposit(r *Receipt) bool {
	scheme, _, hasScheme := strings.Cut(r.address, ":")
	o.mu.Lock()
	restore, isName := o.depositors[scheme], !hasScheme || o.inlets[strings.ToLower(scheme)] != nil
	o.mu.Unlock()
	switch {
	case restore != nil:
		r.charge(r.address)
		restore(r.address, r.payload, r)
	case isName:
		return false
	default:
		o.n.log.Warn("a stored message stays in the outbox: no adapter takes its address", "address", peerText(r.address))
	}
	return true
}
