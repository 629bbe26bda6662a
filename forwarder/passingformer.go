package forwarder

import (
	"slices"
	"sync"

	"github.com/fingerpost/fingerpost/internal/linkroute"
	"github.com/fingerpost/fingerpost/routetable"
)

// A sender that an edit leads to a link route works where it is until the broker has attached it, and so does a
// message whose first frame came before the edit. Their messages take the message routes that the link route hides.
// If the edit has removed some of those, they are routed by the table as it was.

// formerTables keeps the last revisions of a table that has link routes, and those that senders still need.
type formerTables struct {
	mu      sync.Mutex // guards what follows; a leaf
	latest  *routetable.Snapshot
	earlier []formerTable // the oldest first; only ever appended to, or replaced
}

type formerTable struct {
	*routetable.Snapshot
	endedAt int64
	endedBy uint64 // the revision that came next
	lastID  uint64 // no connection with a higher id has known it

	// precedesClaims is true if the next revision has link routes for other patterns. An anonymous sender learns
	// of those only when it uses one, which may be at any time.
	precedesClaims bool
}

// maxFormerTables allows for the edits of a script.
const maxFormerTables = 16

// noteTable takes the table after a change, and returns the revisions before it.
func (n *Node) noteTable(table *routetable.Snapshot) []formerTable {
	x := &n.former
	x.mu.Lock()
	defer x.mu.Unlock()
	switch old := x.latest; {
	case old != nil && table.Generation() <= old.Generation():
		return x.earlier
	case !table.HasLinkRoutes():
		x.earlier = nil
	case old != nil && old.Revision() != table.Revision():
		x.earlier = append(x.earlier, formerTable{old, now(), table.Revision(), n.nextID.Load(), !old.HasSameLinkPatterns(table)})
	}
	x.latest = table
	return x.earlier
}

// forgetTables lets go of the old revisions that no sender needs. The links have followed the table that is given.
// The caller holds no lock.
func (n *Node) forgetTables(table *routetable.Snapshot) {
	earlier, unused := n.noteTable(table), map[*routetable.Snapshot]bool{}
	retention := max(n.options.DeliveryTimeout, 2*linkroute.HandOverWait)
	claims := 0
	for i, t := range slices.Backward(earlier) {
		isRecent := i >= len(earlier)-maxFormerTables && now()-t.endedAt <= int64(retention)
		if t.precedesClaims && claims < maxFormerTables && n.hasClientUpTo(t.lastID) {
			claims++
		} else if t.Revision() < table.Revision() && !isRecent {
			unused[t.Snapshot] = true
		}
	}
	if len(unused) == 0 {
		return
	}
	n.links.EachRoutedSender(func(home, address string) {
		if n.links.ClaimsSender(table, home, address) {
			delete(unused, n.lastToRoute(earlier, home, address).Snapshot)
		}
	})
	x := &n.former
	x.mu.Lock()
	defer x.mu.Unlock()
	x.earlier = slices.DeleteFunc(slices.Clone(x.earlier), func(t formerTable) bool { return unused[t.Snapshot] })
}

// hasClientUpTo reports whether a client without a home is connected whose connection has at most the given id.
func (n *Node) hasClientUpTo(id uint64) bool {
	return slices.ContainsFunc(n.connections(), func(c *conn) bool { return c.id <= id && c.client.accepted && c.home() == "" })
}

// lastToRoute returns the latest of the revisions that has left a sender to the message routes, or the zero value.
func (n *Node) lastToRoute(earlier []formerTable, home, address string) formerTable {
	for _, t := range slices.Backward(earlier) {
		if !n.links.ClaimsSender(t.Snapshot, home, address) {
			return t
		}
	}
	return formerTable{}
}

// HadMessageRoutes reports whether message routes have served an address at or after a revision.
func (c *conn) HadMessageRoutes(address string, since uint64) bool {
	t := c.n.lastToRoute(c.n.noteTable(c.n.table.Snapshot()), c.home(), address)
	return t.Snapshot != nil && since < t.endedBy && len(t.LookupUncached(nil, address, nil)) > 0
}

// formerPlan returns the plan of a message whose link the table has come to pass, and otherwise nil. The caller holds
// the lock.
func (l *inboundLink) formerPlan(d *delivery) *plan {
	c, table := l.c, l.c.n.table.Snapshot()
	if !table.HasLinkRoutes() || l.unclaimedAt == table.Revision()+1 || !c.client.accepted || l.kind != senderLink {
		return nil
	}
	to, hasTo := d.lookupName()
	address := l.target
	if !l.hasTarget && c.peerID == "" {
		address = string(to)
	}
	earlier := c.n.noteTable(table)
	if len(earlier) == 0 || !c.n.links.ClaimsSender(table, c.home(), address) {
		if c.client.front != nil && (len(earlier) == 0 || l.hasTarget) { // Other links get this from ClaimTransfer.
			l.unclaimedAt = table.Revision() + 1
		}
		return nil
	}
	former := c.n.lastToRoute(earlier, c.home(), address).Snapshot
	if former == nil {
		return nil
	}
	x := c.inquire(table.WithoutLinkRoutesFor(address), &d.Message) // This one knows the receivers of today.
	before := former.LookupUncached(nil, address, x.property)
	if !hasConfiguredRoutes(x.s.LookupUncached(nil, address, x.property), before) {
		x = c.inquire(former, &d.Message)
	}
	p, _ := c.n.makePlan(x, l, string(to), hasTo)
	if p.former = x.s; p.hasReceiver() || len(before) > 0 && c.client.front != nil {
		return p
	}
	return nil
}

// hasConfiguredRoutes reports whether groups have all the configured routes of wanted.
func hasConfiguredRoutes(groups, wanted []routetable.Group) bool {
	ids := map[uint64]bool{}
	for _, g := range groups {
		for _, m := range g.Matches {
			ids[m.Route.ID] = true
		}
	}
	return !slices.ContainsFunc(wanted, func(g routetable.Group) bool {
		return slices.ContainsFunc(g.Matches, func(m routetable.Match) bool { return routetable.Configured(m.Route.Origin) && !ids[m.Route.ID] })
	})
}
