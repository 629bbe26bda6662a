package dataplane

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/routetable"
)

// planCache holds the plans of one link, by address. A hit saves the lookup and its allocations.
type planCache struct {
	byTo map[string]*plan
	last *plan // the plan of the latest message that was routed
	noTo *plan // the plan of messages without an address of their own

	changed bool // the two latest messages had different plans

	echo *echoCache // see loop_echo.go

	mayFollowReceiver bool // a receiver that attaches may take over waiting copies: see retry_order.go

	// A plan from the decision tree does not record its address, so these fields do.
	lastName []byte // the address for which last was found
	current  bool   // the table has not changed since then

	selective atomic.Bool // predicates have chosen among the required hops of the link's messages

	generation uint64 // the table's generation at the latest lookup
	sweptAt    int64
}

const (
	maxPlans    = 16 << 10  // the most plans in one link's cache
	allPlans    = 128 << 10 // the most in all caches; beyond it a link keeps only fewPlans
	fewPlans    = 16
	maxPlanName = 1 << 10 // a longer address, in bytes, is looked up for each message
	maxNames    = 32      // the most entries in planDeps.names

	// planSweepInterval is how often invalid plans are removed. They keep closed connections in
	// memory.
	planSweepInterval = 10 * time.Second
)

// handleTableChange notes a new generation of the table, and now and then sweeps the link's cache.
func (l *inboundLink) handleTableChange(s *routetable.Snapshot) {
	l.plans.generation = s.Generation()
	l.plans.current = false
	if at := l.conn.clock(); at-l.plans.sweptAt > int64(planSweepInterval) {
		l.plans.sweptAt = at
		l.sweepPlans(s)
	}
}

// noteRouted records the plan of a message that was just looked up and is routed.
func (c *planCache) noteRouted(p *plan, m *Message) {
	if p.whole != nil { // The link's next message may have other echoes.
		p = p.whole
	}
	c.changed = p != c.last
	if c.changed {
		c.last = p
		c.mayFollowReceiver = c.mayFollowReceiver || p.hasFallback || p.hasDefaultHop || p.hops.hub
	}
	// If the plan is repeated and serves only one address, lastName already holds that address.
	if !p.isByAnswers() || (!c.changed && !p.anyName && c.current) {
		return
	}
	name, _ := m.lookupName()
	c.current = len(name) <= maxPlanName
	if !c.current {
		name = nil
	}
	c.lastName = append(c.lastName[:0], name...)
	if p.selective && !c.selective.Load() {
		c.selective.Store(true)
	}
}

// repeatsLast reports whether a message has the same address as the link's previous one, whose plan was
// cached and has tested no property.
func (l *inboundLink) repeatsLast(to []byte, hasTo bool) bool {
	c := &l.plans
	switch p := c.last; {
	case p == nil || p.tested:
		return false
	case !hasTo:
		return p == c.noTo
	case p.anyName:
		return c.current && string(to) == string(c.lastName)
	case p.isShared:
		return p.key == string(to) && l.sharesByAddress()
	default:
		return p.isInLink && len(to) > 0 && p.name == string(to)
	}
}

// latest returns the plan of the latest routed message if the same message would get it again, or
// else nil.
func (c *planCache) latest(n *Node) *plan {
	p := c.last
	s := n.table.Snapshot()
	isCurrent := c.current && c.generation == s.Generation()
	if p == nil || (p.isByAnswers() && !isCurrent) || !p.isValid(n, s) {
		return nil
	}
	return p
}

// cachePlan adds a plan to the link's cache, which is emptied when it is full.
func (l *inboundLink) cachePlan(p *plan, hasTo bool) {
	x := &l.plans
	if !hasTo {
		x.noTo = p
		return
	}
	defer l.countPlans(len(x.byTo))
	if x.byTo == nil || len(x.byTo) >= maxPlans || (len(x.byTo) >= fewPlans && l.conn.node.plans.inLinks.Load() >= allPlans) {
		x.byTo = map[string]*plan{}
	}
	x.byTo[p.name] = p
}

// sweepPlans removes the plans that are no longer valid.
func (l *inboundLink) sweepPlans(s *routetable.Snapshot) {
	x := &l.plans
	defer l.countPlans(len(x.byTo))
	maps.DeleteFunc(x.byTo, func(_ string, p *plan) bool { return !p.isValid(l.conn.node, s) })
	if x.noTo != nil && !x.noTo.isValid(l.conn.node, s) {
		x.noTo = nil
	}
}

// dropPlans empties the link's cache.
func (l *inboundLink) dropPlans() {
	defer l.countPlans(len(l.plans.byTo))
	l.plans.byTo = nil
}

// countPlans updates planSet.inLinks. Inlets are not counted, since nothing reports their end.
func (l *inboundLink) countPlans(before int) {
	if l.link != nil {
		l.conn.node.plans.inLinks.Add(int64(len(l.plans.byTo) - before))
	}
}

// isValid reports whether makePlan would make the same plan from s or from a later table, given
// the same answers.
func (p *plan) isValid(n *Node, s *routetable.Snapshot) bool {
	if (p.hops.dialled || p.hops.member) && p.deps.pruned != n.hops.pruned.Load() {
		return false
	}
	return p.generation.Load() >= s.Generation() || p.hasSameRoutes(n, s)
}

// hasSameRoutes is isValid without regard to the send queues of dialled hops, which may have been
// replaced.
func (p *plan) hasSameRoutes(n *Node, s *routetable.Snapshot) bool {
	known := p.generation.Load()
	if known == s.Generation() {
		return true
	}
	if p.deps.volatile {
		return false
	}
	for _, name := range p.deps.names {
		if n.plans.changedSince(s, known, name) {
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

// hasChangedSince reports whether a message of the plan may have had another one in an earlier generation of
// the table. Unlike hasSameRoutes, it also asks about the names that only this message has looked up.
func (p *plan) hasChangedSince(d *delivery, table *routetable.Snapshot, generation uint64) bool {
	hasChanged := func(name string) bool { return d.conn.node.plans.changedSince(table, generation, name) }
	if generation == table.Generation() {
		return false
	}
	return p.deps.volatile || slices.ContainsFunc(p.appendNames(make([]string, 0, 8), &d.Message), hasChanged)
}

// appendNames appends to an empty slice the names that a message of the plan is routed by, or through. They may
// be views of the message.
func (p *plan) appendNames(names []string, m *Message) []string {
	if !p.anyName {
		return append(names, p.deps.names...)
	}
	names = append(names, p.nameOf(m))
	for _, q := range p.deps.questions { // A question's position is that of its name.
		var captured []byte
		if q.kind == askCaptured {
			captured, _ = q.route.AppendName(nil, names[q.of])
		}
		names = append(names, view(captured))
	}
	return append(names, p.deps.common...)
}

// planDeps records what a plan was made from. The plan is valid until one of these inputs changes.
type planDeps struct {
	pruned    uint64       // hopSet.pruned
	names     []string     // the names that were looked up
	queues    []*sendQueue // receivers and neighbours that may leave while their route stays
	common    []string     // with anyName, the names that all its messages look up
	questions []question   // the lookups that each message of a plan with anyName repeats
	volatile  bool         // the plan is valid for one generation of the table only
}

// add records that a name was looked up. A plan with too many names, or a very long one, becomes
// volatile.
func (d *planDeps) add(name string) {
	switch {
	case d.volatile || slices.Contains(d.names, name):
	case len(d.names) == maxNames, len(name) > maxPlanName:
		d.volatile = true
		d.names = nil
	default:
		d.names = append(d.names, name)
	}
}
