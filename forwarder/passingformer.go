package forwarder

import (
	"slices"
	"sync"

	"github.com/fingerpost/fingerpost/routetable"
)

// A message is given to the message routes when its first frame arrives, and is routed when more of it has. An
// edit in between may pass its link, and remove the routes that it came for. Such a message is routed by the table
// as it was, like those just before it.

// formerTables keeps the last revisions of a table that has link routes, for the delivery timeout.
type formerTables struct {
	mu        sync.Mutex // guards what follows; a leaf
	latest    *routetable.Snapshot
	earlier   []*routetable.Snapshot // the newest first
	changedAt int64
}

// maxFormerTables allows for the edits of a script.
const maxFormerTables = 4

// note takes the table after a change, and returns the revisions before it.
func (x *formerTables) note(table *routetable.Snapshot) []*routetable.Snapshot {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch old := x.latest; {
	case old != nil && table.Generation() <= old.Generation():
		return x.earlier
	case !table.HasLinkRoutes():
		x.earlier = nil
	case old != nil && old.Revision() != table.Revision():
		x.earlier, x.changedAt = slices.Concat([]*routetable.Snapshot{old}, x.earlier[:min(len(x.earlier), maxFormerTables-1)]), now()
	}
	x.latest = table
	return x.earlier
}

// forget lets go of the earlier revisions if the latest is older than a time.
func (x *formerTables) forget(before int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.changedAt < before {
		x.earlier = nil
	}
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
	earlier := c.n.former.note(table)
	if len(earlier) == 0 || !c.n.links.ClaimsSender(table, c.home(), address) {
		if c.client.front != nil && (len(earlier) == 0 || l.hasTarget) { // Other links get this from ClaimTransfer.
			l.unclaimedAt = table.Revision() + 1
		}
		return nil
	}
	for _, former := range earlier {
		if !c.n.links.ClaimsSender(former, c.home(), address) {
			p, _ := c.n.makePlan(c.inquire(former, &d.Message), l, string(to), hasTo)
			if p.former = former; p.hasReceiver() {
				return p
			}
		}
	}
	return nil
}
