package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/routeby"
	"github.com/fingerpost/fingerpost/routetable"
)

// A message may name one address in its "to", and its link another. The message is never changed, so "to"
// is often old: a worker sends a received message on, or an earlier router's route names a new target.
// The link's target therefore decides if it has a route (routetable.Snapshot.TargetDecides), and
// otherwise the message's own address does. The rule is the same for clients and for routers.
//
//	ListenOptions.RouteBy    the target decides
//	""                       if it has a route; otherwise status warns: see noteDetour
//	"target"                 also if it has only a fallback, and then at the next routers too
//	"to"                     only if the message's own address has no route
//
// If the target decides, and its route leads to a bare host, the link to that host has the same target.
// The next router then applies the rule to the same two names.

// lookupOrder says which of a message's two addresses its link tries first.
type lookupOrder uint8

const (
	toFirst lookupOrder = iota
	targetFirst
	targetInsists // RouteBy is "target"
)

// linkLookup is the part of inboundLink that this file writes.
type linkLookup struct {
	order        lookupOrder
	notesDetours bool

	// These save a lookup of the target for each message.
	isDecisive bool
	checkedAt  uint64 // 1 plus the table's generation for which isDecisive holds
}

// chooseOrder sets the order of a link that a peer attaches.
func (l *inboundLink) chooseOrder(link *engine.Link) {
	if l.kind != senderLink || !l.hasTarget {
		return
	}
	switch c := l.conn; c.client.routeBy {
	case routeby.Target:
		l.lookup.order = targetInsists
	case "":
		// A Messenger means its "to" to be looked up again. It gives both ends of its link the same address.
		source := link.Remote().Source
		isMessenger := source != nil && source.Address == l.target && !c.claimsRouter()
		l.lookup.order = targetFirst
		l.lookup.notesDetours = !isMessenger
	}
}

// putTargetFirst lets the link's target outrank the message's own address, if the target decides. It is
// called before a message's plan is looked up. The caller holds the lock.
func (l *inboundLink) putTargetFirst(d *delivery) {
	if l.isTargetFirst(&d.Message) {
		d.ensureExtras().naming.preferTarget(l.target, l.lookup.order == targetInsists)
	}
}

// isTargetFirst reports whether the link's target decides in place of another address of the message.
func (l *inboundLink) isTargetFirst(m *Message) bool {
	if l.lookup.order == toFirst {
		return false
	}
	to, hasTo := m.routedTo()
	if !hasTo || string(to) == l.target {
		return false
	}
	// The table forgets that a receiver has left when the next one comes. If that happens during the
	// check, the first answer has seen neither of them.
	if !l.checkTarget() {
		return l.checkTarget()
	}
	return true
}

// checkTarget brings isDecisive up to date with the table, and returns it.
func (l *inboundLink) checkTarget() bool {
	x := &l.lookup
	s := l.conn.node.table.Snapshot()
	if x.checkedAt == 0 || s.ChangedSince(x.checkedAt-1, l.target) {
		x.isDecisive = l.isTargetDecisive(s)
	}
	x.checkedAt = 1 + s.Generation()
	return x.isDecisive
}

// isTargetDecisive adds what only the node and the link know to the table's answer. For example, the table
// does not notice that a name has lost its receivers while a tap or a fallback of that name remains.
func (l *inboundLink) isTargetDecisive(s *routetable.Snapshot) bool {
	last := l.plans.last
	hasLostReceiver := last != nil && last.address == l.target && last.hasLostReceiver()
	return s.TargetDecides(l.target) || hasLostReceiver || l.targetNeedsNoRoute() ||
		(l.lookup.order == targetInsists && l.targetHasRoute())
}

// noteDetour records a detour, of which status warns. A message makes a detour if its link's target has no
// route, and its plan p is for another name. It is called only for sampled messages. The caller holds the
// lock.
func (l *inboundLink) noteDetour(d *delivery, p *plan) {
	address := p.addressOf(&d.Message)
	if p.isFound() && targetFor(address, "") != l.target && address != l.target {
		l.conn.node.observer.detours.Note(l.target, address, l.conn.senderName().String())
	}
}
