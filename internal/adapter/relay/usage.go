package relay

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

// usedRoutes holds the first and the last route on the way of a request. They differ only after an alias.
type usedRoutes struct{ last, first *routetable.Route }

// usage is a run of a reader's requests that took the same routes. Requests bypass the node, so the
// relay adds them to the node's counters, once for each run.
type usage struct {
	routes   usedRoutes
	requests uint64
	copies   uint64 // the requests that no null route has discarded
}

// countRequest counts the head of a request, after its lookup.
func (b *Broker) countRequest(u *usage, p *plan) {
	if x := b.bridge.Load(); x != nil && p.to == nil && !p.discards {
		x.node.AddUnrouted(p.address, time.Now())
		return
	}
	if u.routes != p.routes {
		b.flushUsage(u)
		u.routes = p.routes
	}
	u.requests++
	if p.to != nil {
		u.copies++
	}
}

func (b *Broker) flushUsage(u *usage) {
	if x := b.bridge.Load(); x != nil && u.routes.last != nil {
		now := time.Now()
		x.node.AddTraffic(u.requests, u.copies)
		x.node.CounterOf(u.routes.last).Add(admin.RowCounters{Matched: u.requests, Copied: u.copies, Delivered: u.requests, LastUsed: now})
		if u.routes.first.ID != u.routes.last.ID {
			x.node.CounterOf(u.routes.first).Add(admin.RowCounters{Matched: u.requests, LastUsed: now})
		}
	}
	*u = usage{}
}
