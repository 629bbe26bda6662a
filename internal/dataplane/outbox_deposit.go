package dataplane

import "strings"

// An adapter may itself send an acknowledged message to a hop that no route leads to, such as a
// linked router that is unreachable. The adapter then deposits the message in the outbox, which
// stores it, counts it and answers its sender. The outbox does not route a deposit: the adapter
// sends and settles it.
//
// For example, the router B is unreachable when a publish that it needs arrives here. The mesh
// deposits the message for B, and the publisher is answered once that is on disk. If this router
// restarts, returnDeposit gives the message back to the mesh. The mesh calls Receipt.Settle when B
// has it.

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
