package forwarder

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/routetable"
)

// planCache holds the plans of one link, by address. A hit saves the lookup and its allocations.
type planCache struct {
	byTo map[string]*plan
	last *plan // the plan of the latest message that was routed
	noTo *plan // the plan of messages without an address of their own

	generation uint64 // the table's generation at the latest lookup
	sweptAt    int64  // Unix nanoseconds
}

const (
	maxPlans    = 16 << 10  // in one link's cache
	allPlans    = 128 << 10 // in all caches; beyond it a link keeps only fewPlans
	fewPlans    = 16
	maxPlanName = 1 << 10 // a longer address, in bytes, is looked up for each message
	maxNames    = 32      // in planDeps.names

	// planSweepInterval is how often invalid plans are removed. They keep closed connections in
	// memory.
	planSweepInterval = 10 * time.Second
)

// findPlan returns the plan for a message's own address or, failing that, for its link's target. It
// tries the link's latest plan, the shared cache and the link's cache before it makes a new one. The
// caller holds the lock.
func (n *Node) findPlan(l *inboundLink, m *Message, scratch *[]routetable.Group) *plan {
	s := n.table.Snapshot()
	if g := s.Generation(); g != l.plans.generation {
		l.plans.generation = g
		if at := l.c.clock(); at-l.plans.sweptAt > int64(planSweepInterval) {
			l.plans.sweptAt = at
			l.sweepPlans(s)
		}
	}
	to, hasTo := m.routedTo()
	if as := m.extras().lookupAs; as != "" {
		to, hasTo = []byte(as), true
	}
	p := l.plans.noTo
	shares := hasTo && !l.hasTarget && !l.c.client.direct && l.inlet.inside == ""
	if shares {
		if p := l.plans.last; p != nil && p.isShared && p.name == string(to) && p.isValid(n, s) {
			return p
		}
		if p := n.shared.get(n, s, l.inlet.own, to); p != nil {
			return p
		}
	}
	if hasTo {
		p = l.plans.byTo[string(to)]
	}
	if p != nil && p.isValid(n, s) {
		return p
	}
	if !hasTo {
		p = n.makePlan(s, "", false, l, m.property, scratch)
		if !p.perMessage {
			l.plans.noTo = p
		}
		return p
	}
	p = n.makePlan(s, string(to), true, l, m.property, scratch)
	switch {
	case p.perMessage, len(to) > maxPlanName:
	case shares && p.found:
		n.shared.put(l.inlet.own, p)
	default:
		l.cachePlan(p)
	}
	return p
}

// cachePlan adds a plan to the link's cache, which is emptied when it is full.
func (l *inboundLink) cachePlan(p *plan) {
	x := &l.plans
	defer l.countPlans(len(x.byTo))
	if x.byTo == nil || len(x.byTo) >= maxPlans || len(x.byTo) >= fewPlans && l.c.n.cachedPlans.Load() >= allPlans {
		x.byTo = map[string]*plan{}
	}
	x.byTo[p.name] = p
}

// sweepPlans removes the plans that are no longer valid.
func (l *inboundLink) sweepPlans(s *routetable.Snapshot) {
	x := &l.plans
	defer l.countPlans(len(x.byTo))
	maps.DeleteFunc(x.byTo, func(_ string, p *plan) bool { return !p.isValid(l.c.n, s) })
	if x.noTo != nil && !x.noTo.isValid(l.c.n, s) {
		x.noTo = nil
	}
}

// dropPlans empties the link's cache.
func (l *inboundLink) dropPlans() {
	defer l.countPlans(len(l.plans.byTo))
	l.plans.byTo = nil
}

// countPlans updates Node.cachedPlans. Inlets are not counted, since nothing reports their end.
func (l *inboundLink) countPlans(before int) {
	if l.l != nil {
		l.c.n.cachedPlans.Add(int64(len(l.plans.byTo) - before))
	}
}

// isValid reports whether makePlan would make the same plan now.
func (p *plan) isValid(n *Node, s *routetable.Snapshot) bool {
	if p.hops.dialled && p.deps.pruned != n.pruned.Load() {
		return false
	}
	known := p.generation.Load()
	if known == s.Generation() {
		return true
	}
	if p.deps.volatile {
		return false
	}
	for _, name := range p.deps.names {
		if n.changedSince(s, known, name) {
			return false
		}
	}
	for _, q := range p.deps.queues {
		if q.gone.Load() {
			return false
		}
	}
	if known < s.Generation() {
		p.generation.CompareAndSwap(known, s.Generation())
	}
	return true
}

// planDeps is what a plan was made from. The plan is valid until one of these changes.
type planDeps struct {
	pruned   uint64       // Node.pruned
	names    []string     // the names that were looked up
	queues   []*sendQueue // receivers and neighbours that may leave while their route stays
	volatile bool         // the plan is valid for one generation of the table only
}

// add records that a name was looked up. A plan with too many names becomes volatile.
func (d *planDeps) add(name string) {
	switch {
	case d.volatile || slices.Contains(d.names, name):
	case len(d.names) == maxNames:
		d.volatile, d.names = true, nil
	default:
		d.names = append(d.names, name)
	}
}

// dependOnFirstLookup records the names that routetable.Snapshot.Route tried, up to the one that it
// found. If it found none, or only fallback routes, the plan depends on all of them.
func (p *plan) dependOnFirstLookup(to string, hasTo bool, l *inboundLink, groups []routetable.Group, found bool) {
	for i := range groups {
		found = found && !groups[i].Fallback
	}
	if hasTo {
		p.deps.add(to)
		if found && p.address == to {
			return
		}
		if _, rest, ok := strings.Cut(to, "://"); ok {
			if _, name, ok := strings.Cut(rest, "/"); ok { // This is the name in an amqp URL. An extra name does no harm.
				p.deps.add(name)
				if found && p.address == name {
					return
				}
			}
		}
	}
	if l.hasTarget {
		p.deps.add(l.target)
	}
}
