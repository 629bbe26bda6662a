package dataplane

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	routeaddress "github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable"
)

// If the mesh cannot reach a router, that router's routes are not in the table, so no plan has a
// hop for it. When the router returns, the mesh replays its retention log to it. Until then the
// mesh stores in the outbox (see Node.Deposit) the messages that the router would send to a broker.
// The mesh adapter therefore sees every durable message for each topic that the message passes,
// whether or not the topic has routes. A neighbour retains the message under the same id, and so
// recognises a repeat.
//
// Each router must get either a copy or a deposit, so both are decided by one snapshot of the table.
// For example, B sends topic:news to a broker, and the link to B is lost:
//
//	before the message is planned    Retain finds no route to B, and makes a deposit
//	while the message is held        logForMeshAgain makes a new plan, and the deposit
//	while its attempt is on the way  rescue makes the deposit, and the attempt counts as accepted

// Retainer keeps durable messages for the routers that cannot currently be routed to. Its methods
// may run under a lock of the node, and may call no method of the node except [Node.Deposit] and
// [Node.IsHopFull].
type Retainer interface {
	// Retain stores a message for a name before the message is routed. It returns the deposits (see
	// [Node.Deposit]) that the sender's answer has to wait for, and reports whether it has stored
	// the message in any way. The id is the same at every router.
	//
	// A router needs no deposit if the given table routes the message to it. If table is nil, every
	// router gets a deposit.
	Retain(name string, id [16]byte, m *Message, retry Retry, table *routetable.Snapshot) (deposits []*Receipt, isStored bool)

	// Rescue returns the deposits for a retained message whose routes have changed, or that a neighbour has not confirmed.
	Rescue(name string, id [16]byte, m *Message, retry Retry, table *routetable.Snapshot) []*Receipt

	// IsFull reports whether a deposit for a name would exceed the limit of its hop.
	IsFull(name string) bool
}

// retainer is the node's Retainer, and the scheme of the names that it is called for.
type retainer struct {
	Retainer
	scheme string
}

// SetRetainer registers x to be called for each name of the scheme that a durable message passes
// through. Call it before the node listens.
func (n *Node) SetRetainer(scheme string, x Retainer) { n.outbox.retainer = retainer{x, scheme} }

// noteRetained adds to the plan the name that a required route leads to, if the name has the
// retainer's scheme. A name in a group that picks one route may not get the message, so it is not
// added. If it has no required route, it becomes lastResort, for a message that reaches nothing else.
func (b *planner) noteRetained(t *planTarget, varies bool) {
	if t.hop.Scheme != b.node.outbox.retainer.scheme {
		return
	}
	b.plan.markTopic(t)
	if t.optional {
		return
	}
	if varies {
		b.depends.bind()
	}
	switch name := t.hop.LookupName(); {
	case !t.inPickOneGroup && !slices.Contains(b.plan.retained, name):
		b.plan.retained = append(b.plan.retained, name)
	case t.inPickOneGroup && t.onlyTaps && b.lastResort == "":
		b.lastResort = name
	}
}

// retainedNames returns the names that a durable message of a link is retained for.
func (l *inboundLink) retainedNames(address string, p *plan) []string {
	x := &l.conn.node.outbox.retainer
	scheme, _ := routeaddress.ReservedScheme(address)
	switch {
	case x.Retainer == nil:
		return nil
	case l.inlet.filter != nil: // The member that routed the message has retained it.
		return nil
	case l.inlet.own != "": // The mesh has retained its own publish under its address.
		return p.retained
	case scheme != x.scheme || slices.Contains(p.retained, address): // The address is no topic, or is listed.
		return p.retained
	}
	return append([]string{address}, p.retained...)
}

// planAndTable returns the plan of a message, and a snapshot of the table that has the plan's
// routes. The snapshot is nil if the routes keep changing. The caller holds the lock.
func (l *inboundLink) planAndTable(m *Message) (p *plan, table *routetable.Snapshot) {
	n := l.conn.node
	for range maxPlanAttempts {
		p = n.plans.find(l, m)
		table = n.table.Snapshot()
		if p.hasSameRoutes(n, table) {
			return p, table
		}
	}
	return p, nil
}

// logForMesh gives a durable message to the retainer for each name, and reports whether it is stored for any.
func (n *Node) logForMesh(names []string, id stamp, m *Message, retry Retry, table *routetable.Snapshot) (deposits []*Receipt, isStored bool) {
	for _, name := range names {
		more, ok := n.outbox.retainer.Retain(name, id, m, retry, table)
		deposits = append(deposits, more...)
		isStored = isStored || ok
	}
	return deposits, isStored
}

// logForMesh is Node.logForMesh for a message of SendDurable. It returns the message's stamp, or zero if it needs none.
func (in *Inlet) logForMesh(names []string, payload []byte, retry Retry, table *routetable.Snapshot) (stamp, []*Receipt) {
	n := in.conn.node
	id := n.newStamp()
	m := &Message{}
	m.setPayload(payload)
	m.ensureExtras().origin.source = in.link.inlet.source
	deposits, isStored := n.logForMesh(names, id, m, retry, table)
	if !isStored {
		return stamp{}, nil
	}
	return id, deposits
}

// logForMeshAgain updates the plan of a retained message if its routes have changed while it was held. It deposits the
// message for the routers that the new plan misses. The caller holds the lock.
func (l *inboundLink) logForMeshAgain(d *delivery) {
	n := l.conn.node
	x := d.extras()
	if x.durable.plan == nil || x.durable.plan.isValid(n, n.table.Snapshot()) {
		return
	}
	p, table := l.planAndTable(&d.Message)
	x.durable.plan = p
	r := x.durable.receipt
	if r == nil || !l.conn.mayUse(l, d, p) {
		return
	}
	x.identity.ensureStamp(n)
	for _, name := range l.retainedNames(r.address, p) {
		if deposits := n.outbox.retainer.Rescue(name, x.identity.stamp, &d.Message, r.retry, table); len(deposits) > 0 {
			r.await(deposits)
			// A deposited message needs no receiver here.
			x.onOutcome.set(func(Outcome) { r.endRouting(true) })
		}
	}
}

// rescue deposits the message of an attempt that ended without a neighbour's acceptance or rejection, as when the link
// breaks. It reports whether it has made any deposit.
func (a *delivery) rescue(t *planTarget, o Outcome) bool {
	r := a.extra.durable.receipt
	if r.outbox.retainer.Retainer == nil || !t.isNeighbour() || o.Kind == wire.Accepted || o.Kind == wire.Rejected {
		return false
	}
	deposits := r.outbox.retainer.Rescue(t.queue.target, a.extra.identity.stamp, &a.Message, r.retry, nil)
	r.await(deposits)
	return len(deposits) > 0
}
