package forwarder

import (
	"slices"

	"github.com/fingerpost/fingerpost/routetable"
)

// The routes of a router that the mesh cannot reach are not in the table, so no plan has a hop for it. The mesh
// replays its retention log to such a router when it returns. So a durable message is retained for each topic that
// it passes, whether or not that has routes. A neighbour retains it under the same id, and so knows a repeat.

// Retainer stores a durable message for a name before it is routed. id is the same at every router. It reports
// whether it has stored the message. It may run under a lock of the node, and must not call the node.
type Retainer func(name string, id [16]byte, m *Message) bool

// retainer is the node's Retainer, and the scheme of the names that it is called for.
type retainer struct {
	scheme string
	retain Retainer
}

// SetRetainer has f called for each name of a scheme that a durable message passes. Call it before the node listens.
func (n *Node) SetRetainer(scheme string, f Retainer) { n.outbox.retainer = retainer{scheme, f} }

// noteRetained adds a name that a required route leads to to the plan, if it is of the retainer's scheme. A name
// that a group may pick counts only if it has no routes, and the message would reach nothing else.
func (b *planner) noteRetained(t *planTarget, varies bool) {
	if t.optional || t.hop.Scheme != b.n.outbox.retainer.scheme {
		return
	}
	if varies {
		b.depends.bind()
	}
	switch name := t.hop.LookupName(); {
	case !t.maybe && !slices.Contains(b.p.retained, name):
		b.p.retained = append(b.p.retained, name)
	case t.maybe && t.onlyTaps && b.lastResort == "":
		b.lastResort = name
	}
}

// retain gives a durable message to the retainer for its address, and for the names of its plan. It reports whether
// any has stored it.
func (n *Node) retain(address string, p *plan, id stamp, m *Message) (isStored bool) {
	x := &n.outbox.retainer
	if scheme, _ := routetable.ReservedScheme(address); x.retain != nil && scheme == x.scheme {
		isStored = x.retain(address, id, m)
	}
	for _, name := range p.retained {
		isStored = name != address && x.retain(name, id, m) || isStored
	}
	return isStored
}

// retain is Node.retain for a message of SendDurable. It returns the message's stamp, or zero if it needs none.
func (in *Inlet) retain(address string, p *plan, payload []byte) stamp {
	n := in.c.n
	if scheme, _ := routetable.ReservedScheme(address); n.outbox.retainer.retain == nil || len(p.retained) == 0 &&
		(scheme != n.outbox.retainer.scheme || in.l.inlet.own != "") { // The mesh has retained its own publish.
		return stamp{}
	}
	id, m := n.newStamp(), &Message{}
	m.setPayload(payload)
	m.ensureExtras().source = in.l.inlet.source
	if !n.retain(address, p, id, m) {
		return stamp{}
	}
	return id
}
