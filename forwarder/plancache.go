package forwarder

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/routetable"
)

// planCache are the plans of one link, by address.
type planCache struct {
	byTo map[string]*plan
	last *plan // the plan of the latest message that was routed
	noTo *plan // of messages without an address of their own

	generation uint64 // of the table, when a plan was last asked for
	sweptAt    int64  // Unix nanoseconds
}

const (
	maxPlans    = 16 << 10  // of one link
	allPlans    = 128 << 10 // of all links; beyond it each has fewPlans
	fewPlans    = 16
	maxPlanName = 1 << 10 // bytes: a longer address is looked up for each message
	maxNames    = 32      // that a plan remembers

	// planSweepInterval is how often, at most, plans that hold no more are looked for: they keep connections in memory that are over.
	planSweepInterval = 10 * time.Second
)

// findPlan gives the plan of a message that came by l. The address is the message's own, or the link's target. Called under the lock.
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

// cachePlan remembers the plan of an address.
func (l *inboundLink) cachePlan(p *plan) {
	x := &l.plans
	defer l.countPlans(len(x.byTo))
	if x.byTo == nil || len(x.byTo) >= maxPlans || len(x.byTo) >= fewPlans && l.c.n.cachedPlans.Load() >= allPlans {
		x.byTo = map[string]*plan{}
	}
	x.byTo[p.name] = p
}

// sweepPlans lets go of plans that hold no more.
func (l *inboundLink) sweepPlans(s *routetable.Snapshot) {
	x := &l.plans
	defer l.countPlans(len(x.byTo))
	maps.DeleteFunc(x.byTo, func(_ string, p *plan) bool { return !p.isValid(l.c.n, s) })
	if x.noTo != nil && !x.noTo.isValid(l.c.n, s) {
		x.noTo = nil
	}
}

// dropPlans lets go of all.
func (l *inboundLink) dropPlans() {
	defer l.countPlans(len(l.plans.byTo))
	l.plans.byTo = nil
}

// countPlans adds to the node's count what the link has more than before. Inlets, whose end nobody tells, are not counted.
func (l *inboundLink) countPlans(before int) {
	if l.l != nil {
		l.c.n.cachedPlans.Add(int64(len(l.plans.byTo) - before))
	}
}

// isValid tells whether the plan would be made the same way now.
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

// dependOnFirstLookup notes the names of the first lookup (routetable.Snapshot.Route): those that come before the one found, and all where
// none was or fallback rows were.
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
			if _, name, ok := strings.Cut(rest, "/"); ok { // of an amqp URL; a name too many does no harm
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
