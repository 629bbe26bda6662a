package dataplane

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// A source or the outbox sends a failed message again, but only to the hops that have not accepted it
// (retry_served.go). At a site, all those hops may lie behind the hub. So the hub remembers them, and
// gives the site a ticket with the failure. The next attempt brings the ticket back.

// ticketKey is the annotation of that failure, and the delivery annotation of that attempt.
const ticketKey = "x-opt-fingerpost-ticket"

// maxTickets bounds the failures that the hub remembers. A forgotten one may cost some hops a second copy.
const maxTickets = 10_000

// withTicket returns the state that a site gets for a failed message. The caller holds the lock.
func (d *delivery) withTicket(state *wire.State) *wire.State {
	keeper := d.keeper()
	isSentAgain := keeper == keptByEarlierSource || keeper == keptByEarlierStore
	if !isSentAgain || state.Kind != wire.Modified || !d.conn.isOfSite() {
		return state
	}
	var history pullHistory
	if earlier := d.served(); earlier != nil {
		history.served = earlier.clone()
	}
	history.noteCopies(d)
	if len(history.hops) == 0 {
		return state
	}
	ticket := randomID(16)
	x := &d.conn.node.sites
	x.mu.Lock()
	defer x.mu.Unlock()
	x.tickets.Put(ticket, history.served)
	told := *state
	told.Annotations = append(slices.Clip(state.Annotations), wire.KV{Key: wire.Symbol(ticketKey), Value: ticket})
	return &told
}

func (x *served) clone() served { return served{slices.Clone(x.hops), slices.Clone(x.picks), x.taken} }

// readTicket gives a site's message the history of its earlier attempts. The caller holds the lock.
func (l *inboundLink) readTicket(d *delivery, section []byte) {
	raw, ok, err := wire.LookupAnnotation(section, ticketKey)
	if !ok || err != nil {
		return
	}
	ticket, _ := textOf(raw)
	x := &l.conn.node.sites
	x.mu.Lock()
	defer x.mu.Unlock()
	if earlier, ok := x.tickets.Get(string(ticket)); ok {
		d.ensureExtras().pull.history = &pullHistory{served: earlier.clone(), owed: true}
	}
}

// keepTicket keeps the ticket in the hub's answer to a copy, if there is one. The caller holds the
// lock of d.conn.
func (d *delivery) keepTicket(c *Copy) {
	value, _ := c.outcome.State.Annotations.Get(ticketKey)
	ticket, _ := value.(string)
	switch {
	case ticket == "" || !c.plannedTarget().isHub:
	case d.keeper() == keptByOutbox:
		d.extra.durable.receipt.ticket.Store(&ticket)
	case d.link.source() != nil:
		d.ensureHistory().ticket = ticket
	}
}

// ticket returns what a copy for the hub brings back, or "". Any holder of the copy may call it.
func (c *Copy) ticket() string {
	switch x := c.delivery.extras(); {
	case !c.plannedTarget().isHub:
	case x.durable.receipt != nil:
		if ticket := x.durable.receipt.ticket.Load(); ticket != nil {
			return *ticket
		}
	case c.delivery.link.source() != nil && x.pull.history != nil:
		return x.pull.history.ticket
	}
	return ""
}

// planForHub returns a plan that leads a name to the hub, although the site's receivers now get its
// messages directly. The outbox sends a message again only to a hop, and the hub sends it back to
// them. The caller holds the lock.
func (l *inboundLink) planForHub(d *delivery, name string) *plan {
	n := l.conn.node
	table := n.table.Snapshot()
	b := n.plans.newPlanner(l.conn.inquire(table, &d.Message), l, name, true, omissions{})
	b.plan.address = name
	b.under = askedName{text: name}
	routes := table.RoutesFor(name)
	if i := slices.IndexFunc(routes, (*routetable.Route).IsOfJoin); i >= 0 {
		hub := routetable.Match{Route: routes[i], Hop: &n.hub.Load().peer.endpoint}
		b.planGroups([]routetable.Group{{Pattern: hub.Route.Pattern, Matches: []routetable.Match{hub}}})
	}
	return b.plan
}
