package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/product"
	"github.com/fingerpost/fingerpost/internal/amqp/routeby"
	"github.com/fingerpost/fingerpost/routetable"
)

// A message may name one address in its "to", and its link another. The message is never changed, so "to"
// is often old: a worker sends a received message on, a shovel brings one back, or an earlier router's route
// names a new target.
//
// On an application's link the target therefore decides, and replaces "to" at later routers. A router or a
// Messenger has chosen its link by a route such as COLOSSUS --> amqp://b/in, and may mean "to" to be
// looked up again. So its target decides only if that has a route (routetable.Snapshot.TargetDecides).
//
// If such a target decides, and its route leads to a bare host, the link to that host has the same target.
// The next router then applies the rule to the same two names.

// lookupOrder says when a link's target outranks the own address of its messages.
type lookupOrder uint8

const (
	toFirst       lookupOrder = iota // never: the link has no target, or RouteBy is "to"
	targetFirst                      // if it has a route: the sender is a router or a Messenger
	targetInsists                    // RouteBy is "target": a fallback counts too, and later routers follow
	targetOnly                       // always, and later routers follow: the sender is an application
)

// linkLookup is the part of inboundLink that this file writes.
type linkLookup struct {
	order lookupOrder

	// These save a lookup of the target for each message.
	isDecisive bool
	checkedAt  uint64 // 1 plus the table's generation for which isDecisive holds
}

// chooseOrder sets the order of a link that a peer attaches.
func (l *inboundLink) chooseOrder(link *engine.Link) {
	switch c := l.conn; {
	case l.kind != senderLink, !l.hasTarget, c.client.routeBy == routeby.To:
		l.lookup.order = toFirst
	case !c.claimsRouter() && !product.HasTable(c.transport.Engine.Remote(), link.Remote()):
		l.lookup.order = targetOnly
	case c.client.routeBy == routeby.Target:
		l.lookup.order = targetInsists
	default:
		l.lookup.order = targetFirst
	}
}

// putTargetFirst lets the link's target outrank the message's own address, if the target decides. It is
// called before a message's plan is looked up. The caller holds the lock.
func (l *inboundLink) putTargetFirst(d *delivery) {
	mayHaveAddress := d.scan.HasTo || d.extra != nil
	if mayHaveAddress && l.isTargetFirst(&d.Message) {
		d.ensureExtras().naming.preferTarget(l.target, l.lookup.order != targetFirst)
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
	if l.lookup.order == targetOnly || l.checkTarget() {
		return true
	}
	// The table forgets that a receiver has left when the next one comes. If that happens during the
	// check, the first answer has seen neither of them.
	return l.checkTarget()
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
