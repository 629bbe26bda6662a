package forwarder

import (
	"hash/maphash"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// plan is what the table says of one address, with the hops' outlets at hand. It holds until one of the names that were looked up for
// it leads elsewhere. Links share it.
//
// What every message asks comes first: all of it is in few lines of a processor's cache, as the messages of many addresses find none there.
type plan struct {
	generation  atomic.Uint64                 // of the table: up to here it is known to hold
	allowed     atomic.Pointer[admin.Account] // the last one whose client was found to be free to send by it
	unreachable int32                         // rows whose address cannot be reached

	found       bool // some row counts: the message goes somewhere, or is discarded
	discarded   bool // a null row, or a topic without a subscriber, and nothing else
	quiet       bool // discarded, and no null row: it counts as unrouted
	dialled     bool // some hop is another node: it gets x-opt-via
	toNeighbour bool // some hop is a neighbour: it gets a stamp
	toReplyLink bool // some hop is a node's link for replies
	toReceiver  bool // some hop is a receiver
	foreign     bool // some hop is neither a link of ours nor null
	tapsOnly    bool // all targets are optional: copies go, but the message counts as unrouted
	volatile    bool // holds for its generation only
	refuses     bool // with problem: no copy goes
	perMessage  bool // a predicate was asked, or there are too many peers: it holds for its message only

	isShared bool // it is among sharedPlans, or was
	single   bool // one row makes one copy in any case: target says where it goes

	name   string // the message's own address
	scheme string // shared: the scheme of the adapter's hops whose messages it is for
	target planTarget

	address string // the name that was looked up and found

	onward bool     // some hop is dialled by its address, or is a space that may lead to one: the message may be looked up afresh
	chosen []string // targets at such hops that are the door or of a scheme, by the sender's choice and not by a row's

	roots  []int32 // the groups of the first lookup
	groups []planGroup
	lookup lookup // the rows that every message uses

	fixed   []fixedCopy // the copies that go in any case; their hops are distinct
	picking []int32     // the groups that pick one row, which they do when it is known which hops have a copy

	straight  bool   // see Inlet.SendStraight
	problem   string // what the sender is told where the rows lead nowhere for a reason
	condition wire.Symbol
	unread    string // a hop that a row leads to and that is not there; empty: none
	unserved  string // a name that a row leads to and that no row matches, a topic not counted; empty: none

	// What it was made of, and so how long it holds.
	pruned uint64       // Node.pruned
	names  []string     // looked up; more than maxNames of them make it brief
	queues []*sendQueue // receivers that a row of somebody else's leads to, and neighbours
}

// fixedCopy is a row that a plan reaches by groups with pick all alone.
type fixedCopy struct {
	targetRef
	to *planTarget
}

// planGroup is a group of routes. Target i is member i of the rule.
type planGroup struct {
	targets []planTarget
	rule    pick.Group
	outer   targetRef // the row, a name, that led here
	isOnly  bool      // what that row leads to is one hop of this group
}

// planTarget is a row: a hop's outlet, or a name with the groups that it leads to. What every message asks comes first.
type planTarget struct {
	outlet   Outlet
	queue    *sendQueue    // the outlet, where it is one
	route    *routeCount   // nil: no row of the table
	timeout  time.Duration // of a name, 0: none of its own
	optional bool
	isNull   bool   // it discards
	maybe    bool   // beneath a row of an any or first group: it may get no copy
	isShard  bool   // line is the lane of the link that made the plan: see lineTo
	hash     uint32 // of the outlet

	hop    *routetable.Hop
	inner  []int32
	retry  int     // times that a copy is tried again; -1 no limit
	lookup *lookup // of a name that is maybe followed: the rows that are used with it
}

// setOutlet gives the target its outlet.
func (t *planTarget) setOutlet(o Outlet) {
	t.outlet, t.hash = o, uint32(maphash.Comparable(planSeed, o))
	t.queue, _ = o.(*sendQueue)
	t.isShard = t.queue != nil && t.queue.isShard()
}

// setOnlyHop makes the plan one of a single hop that is no row of the table.
func (p *plan) setOnlyHop(o Outlet, hop *routetable.Hop, timeout time.Duration) {
	t := planTarget{hop: hop, timeout: timeout, retry: -1}
	t.setOutlet(o)
	p.groups = []planGroup{{targets: []planTarget{t}}}
	p.roots = []int32{0}
	p.collectCopies(p.roots)
}

// present tells whether the target can be expected to take a copy; a name always is.
func (t *planTarget) present() bool {
	if t.queue != nil {
		return t.queue.Present()
	}
	return t.outlet == nil || t.outlet.Present()
}

func (t *planTarget) busy() int {
	if t.outlet == nil {
		return 0
	}
	if t.isShard { // the hop is busy with what all senders gave it
		return int(t.queue.peer.busyShards.Load())
	}
	if t.queue != nil {
		return t.queue.Busy()
	}
	return t.outlet.Busy()
}

// planCache are the plans of one link, by address.
type planCache struct {
	byTo map[string]*plan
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
	shares := hasTo && !l.hasTarget && !l.c.direct && l.inside == ""
	if shares {
		if p := l.lastPlan; p != nil && p.isShared && p.name == string(to) && p.isValid(n, s) {
			return p
		}
		if p := n.shared.get(n, s, l.own, to); p != nil {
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
		n.shared.put(l.own, p)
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
	if p.dialled && p.pruned != n.pruned.Load() {
		return false
	}
	known := p.generation.Load()
	if known == s.Generation() {
		return true
	}
	if p.volatile {
		return false
	}
	for _, name := range p.names {
		if n.changedSince(s, known, name) {
			return false
		}
	}
	for _, q := range p.queues {
		if q.gone.Load() {
			return false
		}
	}
	if known < s.Generation() {
		p.generation.CompareAndSwap(known, s.Generation())
	}
	return true
}

// dependOn notes that a name was looked up.
func (p *plan) dependOn(name string) {
	switch {
	case p.volatile || slices.Contains(p.names, name):
	case len(p.names) == maxNames:
		p.volatile, p.names = true, nil
	default:
		p.names = append(p.names, name)
	}
}

// dependOnFirstLookup notes the names of the first lookup (routetable.Snapshot.Route): those that come before the one found, and all where
// none was or fallback rows were.
func (p *plan) dependOnFirstLookup(to string, hasTo bool, l *inboundLink, groups []routetable.Group, found bool) {
	for i := range groups {
		found = found && !groups[i].Fallback
	}
	if hasTo {
		p.dependOn(to)
		if found && p.address == to {
			return
		}
		if _, rest, ok := strings.Cut(to, "://"); ok {
			if _, name, ok := strings.Cut(rest, "/"); ok { // of an amqp URL; a name too many does no harm
				p.dependOn(name)
				if found && p.address == name {
					return
				}
			}
		}
	}
	if l.hasTarget {
		p.dependOn(l.target)
	}
}

// targetHasRoute tells whether any row fits the link's target. Called under the lock.
func (l *inboundLink) targetHasRoute() bool {
	if o, _ := l.c.n.owned(l.target, l.inside); o != nil {
		return true
	}
	s := l.c.n.table.Snapshot()
	if !l.c.n.changedSince(s, l.unmatched, l.target) {
		return false
	}
	_, _, ok := s.Route(nil, "", false, l.target, true, func(string) (string, bool) { return "", false })
	if !ok {
		l.unmatched = s.Generation()
	}
	return ok
}

// makePlan makes the plan of an address.
func (n *Node) makePlan(s *routetable.Snapshot, to string, hasTo bool, l *inboundLink, property func(string) (string, bool), scratch *[]routetable.Group) *plan {
	n.count.plans.Add(1)
	p := &plan{name: to, condition: wire.CondNotFound, pruned: n.pruned.Load()}
	p.generation.Store(s.Generation())
	if n.ownedPlan(p, l, to, hasTo) {
		return p
	}
	if s.HasWhen() {
		asked := property
		property = func(name string) (string, bool) {
			p.perMessage = true
			return asked(name)
		}
	} else {
		property = nil
	}
	groups, address, found := s.Route((*scratch)[:0], to, hasTo, l.target, l.hasTarget, property)
	p.address = address
	p.dependOnFirstLookup(to, hasTo, l, groups, found)
	if !found && len(groups) == 0 { // taps alone are groups that do not count
		n.direct(p, l, to, hasTo)
		return p
	}
	b := planner{n: n, s: s, p: p, from: l, hasTo: hasTo, property: property, all: map[Outlet]*planTarget{}}
	p.roots = b.groups(groups, &p.lookup, planTarget{retry: -1}, 1)
	b.conclude()
	p.refuses = p.problem != "" && !p.tapsOnly
	p.collectCopies(p.roots)
	p.findSingle()
	p.straight = p.isStraight(l.own)
	*scratch = groups[:0]
	return p
}

// collectCopies adds what groups lead to, to the certain copies and the groups that pick.
func (p *plan) collectCopies(groups []int32) {
	for _, gi := range groups {
		g := &p.groups[gi]
		if !g.rule.All() {
			p.picking = append(p.picking, gi)
			continue
		}
		for ti := range g.targets {
			if t := &g.targets[ti]; t.outlet == nil {
				p.collectCopies(t.inner)
			} else {
				p.fixed = append(p.fixed, fixedCopy{targetRef{gi, int32(ti)}, t})
			}
		}
	}
}

// findSingle finds out whether the plan is one row's.
func (p *plan) findSingle() {
	if len(p.groups) != 1 || len(p.roots) != 1 || len(p.lookup.routes) != 1 || len(p.lookup.nulls) != 0 {
		return
	}
	g := &p.groups[0]
	if len(g.targets) == 1 && g.rule.All() && g.targets[0].outlet != nil && g.targets[0].route == p.lookup.routes[0] {
		p.single, p.target = true, g.targets[0]
	}
}

// at is a row in its group.
func (p *plan) at(group, target int32) *planTarget {
	if p.single {
		return &p.target
	}
	return &p.groups[group].targets[target]
}

// planner makes one plan.
type planner struct {
	n        *Node
	s        *routetable.Snapshot
	p        *plan
	from     *inboundLink
	hasTo    bool
	property func(string) (string, bool)

	all      map[Outlet]*planTarget // targets of all groups that get a copy in any case: one for each distinct hop
	termini  map[hopTarget]terminus // of the dialled targets so far
	counted  int                    // targets that are not optional
	optional int
	nulls    int      // rows that discard and are not optional
	quiet    int      // topics without a subscriber, likewise
	through  []uint64 // the ids of the routes that led to the name being looked up
	deep     bool
	lookups  int
	problem  string
}

// groups adds the groups of one lookup and gives their places; their rows are of the lookup used. outer is the row that led here: where
// it has a timeout or is optional, that holds.
func (b *planner) groups(groups []routetable.Group, used *lookup, outer planTarget, depth int) []int32 {
	var at []int32
	for i := range groups {
		g := &groups[i]
		place := int32(len(b.p.groups))
		b.p.groups = append(b.p.groups, planGroup{})
		var targets []planTarget
		members := make([]routetable.Match, 0, 8) // the matches of the targets, if the group picks one
		if pick.All(g) {
			targets = make([]planTarget, 0, len(g.Matches)) // pointed at by b.all: must not move
		}
		routes := b.n.routeCounts.find(g.Matches)
		certain := pick.All(g) && !outer.maybe
		for j := range g.Matches {
			if g.Fallback && slices.Contains(b.through, g.Matches[j].Route.ID) { // not the fallback of the names that it leads to
				continue
			}
			if g.Matches[j].Hop == nil {
				b.p.unreachable++
				b.problem = g.Matches[j].Problem
				continue
			}
			used.routes = append(used.routes, routes[j])
			t, ok := b.target(&g.Matches[j], used, outer, depth, !pick.All(g))
			t.route = routes[j]
			if !ok && t.isNull {
				used.nulls = append(used.nulls, routes[j])
			}
			if !ok || certain && b.merge(&t) {
				continue
			}
			targets = append(targets, t)
			if !pick.All(g) {
				members = append(members, g.Matches[j])
			}
			b.nest(&t, targetRef{place, int32(len(targets) - 1)})
			if certain && t.outlet != nil {
				b.all[t.outlet] = &targets[len(targets)-1]
			}
		}
		if len(targets) == 0 {
			continue
		}
		rule := pick.New(g, members, &routes[0].cursor)
		rule.PreferFirst = !slices.ContainsFunc(targets, func(t planTarget) bool { return !prefersFirst(t.outlet) })
		b.p.groups[place].targets, b.p.groups[place].rule = targets, rule
		at = append(at, place)
	}
	return at
}

// nest notes, with the group that a name alone leads to, where that row is.
func (b *planner) nest(t *planTarget, at targetRef) {
	if len(t.inner) != 1 {
		return
	}
	g := &b.p.groups[t.inner[0]]
	g.outer, g.isOnly = at, !g.rule.All() || len(g.targets) == 1
}

// merge makes one copy of rows that lead to one hop: not optional beats optional, the first row gives the rest.
func (b *planner) merge(t *planTarget) bool {
	old := b.all[t.outlet]
	if t.outlet == nil || old == nil {
		return false
	}
	if old.retry >= 0 && (t.retry < 0 || t.retry > old.retry) {
		old.retry = t.retry
	}
	if old.optional && !t.optional {
		old.optional = false
		b.optional--
		b.counted++
	}
	return true
}

// target makes a row's target; false where the row leads nowhere.
func (b *planner) target(m *routetable.Match, used *lookup, outer planTarget, depth int, picksOne bool) (planTarget, bool) {
	t := planTarget{hop: m.Hop, optional: m.Route.Optional || outer.optional, timeout: m.Route.Timeout, retry: m.Route.Retry}
	t.maybe = outer.maybe || picksOne
	if outer.timeout != 0 {
		t.timeout = outer.timeout
	}
	if outer.retry >= 0 {
		t.retry = outer.retry
	}
	switch scheme := m.Hop.Scheme; {
	case scheme == "null":
		t.outlet, t.isNull = discard{b.n}, true
		if !t.optional {
			b.nulls++
		} else if picksOne {
			b.optional++
		}
		return t, picksOne
	case scheme == "link":
		if r := b.n.receiver(m.Hop.Name); r != nil {
			t.outlet = &r.sendQueue
			if r.toRouter {
				b.p.dialled, b.p.toReplyLink = true, true
			} else {
				b.p.toReceiver = true
			}
			if m.Route.Origin != "link:"+m.Hop.Name { // else the row goes with the receiver
				b.p.queues = append(b.p.queues, &r.sendQueue)
			}
		}
	case scheme == "amqp" || scheme == "amqps":
		if capturesPeer(m.Route.Address) && !b.n.mayChoose(m.Hop) {
			b.p.unreachable++
			b.p.perMessage = true
			break
		}
		q := b.dialled(m)
		if t.outlet = q; !m.Route.DynamicHost {
			q.peer.named.Store(true)
		}
		b.p.dialled, b.p.onward = true, true
		if outer.hop == nil || m.Hop.Name != outer.hop.Text { // else the row that led here has written it
			b.p.noteTarget(m.Hop.Name, m.Route.Address)
		}
	case m.Hop.IsName():
		if t.outlet, _ = b.n.owned(m.Hop.Text, b.from.inside); t.outlet == nil {
			b.through = append(b.through[:depth-1], m.Route.ID)
			t, ok := b.name(t, used, depth)
			b.through = b.through[:depth-1]
			return t, ok
		}
		b.p.foreign, b.p.onward = true, true
	default:
		if s := b.n.schemes[m.Hop.Scheme]; s != nil {
			name := b.p.address
			if outer.hop != nil {
				name = outer.hop.LookupName()
			}
			if q := b.neighbour(s, m.Hop, name); q != nil {
				t.outlet = q
				break
			}
			t.outlet = s.Outlet(m.Hop, m.Route, name)
			b.p.foreign = true
		} else {
			b.p.unreachable++
			b.problem = "this node has no outlet for " + m.Hop.Scheme + ":"
		}
	}
	if t.outlet == nil {
		b.p.volatile, b.p.unread = true, m.Hop.Text // nothing tells when there is one
		return t, false
	}
	if t.timeout == 0 {
		t.timeout = b.n.options.DeliveryTimeout
	}
	t.setOutlet(t.outlet)
	b.tally(&t)
	return t, true
}

// hopTarget is a target at a dialled hop.
type hopTarget struct {
	peer *peer
	key  queueKey
}

// dialled returns the send queue of a route to an amqp: hop. Of several routes to one target, the
// first gives the terminus, so that the target gets one copy.
func (b *planner) dialled(m *routetable.Match) *sendQueue {
	key := b.from.queueKeyFor(m.Hop, b.p, b.hasTo)
	target := hopTarget{b.n.peerFor(m.Hop), key}
	var seen bool
	if key.terminus, seen = b.termini[target]; !seen {
		key.terminus = terminus{m.Route.Capabilities, m.Route.Durability}
		if b.termini == nil {
			b.termini = map[hopTarget]terminus{}
		}
		b.termini[target] = key.terminus
	}
	return b.n.queueFor(m.Hop, key)
}

// neighbour gives the line to a hop that is one, nil for others. What its own adapter sends goes by its outlet.
func (b *planner) neighbour(s Scheme, hop *routetable.Hop, name string) *sendQueue {
	x, ok := s.(Neighbourly)
	if !ok || b.from.own == hop.Scheme {
		return nil
	}
	nb, lookedUp := x.Neighbour(hop, name)
	if nb == nil {
		return nil
	}
	q := nb.queueFor(hop, lookedUp)
	if q != nil {
		b.p.dialled, b.p.toNeighbour = true, true
		b.p.queues = append(b.p.queues, q)
	}
	return q
}

func (b *planner) tally(t *planTarget) {
	if t.optional {
		b.optional++
	} else {
		b.counted++
	}
}

// maxLookups bounds the names that one address leads through: a small table can name a great many.
const maxLookups = 256

// name looks up a row that names another name.
func (b *planner) name(t planTarget, outer *lookup, depth int) (planTarget, bool) {
	if b.lookups++; depth > routetable.MaxDepth || b.lookups > maxLookups {
		b.deep = true
		return t, false
	}
	b.p.dependOn(t.hop.LookupName())
	used := outer
	if t.maybe {
		used = &lookup{}
		t.lookup = used
	}
	t.inner = b.groups(b.s.Inner(nil, t.hop, b.property), used, t, depth+1)
	if len(t.inner) == 0 {
		if t.maybe { // it is never picked: what was looked up is known now
			outer.routes = append(outer.routes, used.routes...)
		}
		switch {
		case routetable.AllowsNoSubscriber(t.hop.Scheme) && t.optional: // says nothing of the message
		case routetable.AllowsNoSubscriber(t.hop.Scheme):
			b.quiet++
		case b.p.unserved == "":
			b.p.unserved = t.hop.LookupName()
		}
		return t, false
	}
	return t, true
}

// conclude says what the targets amount to.
func (b *planner) conclude() {
	p := b.p
	if b.lookups > 0 {
		p.lookup.dedupe()
	}
	if b.lookups > maxLookups {
		p.roots = nil
		p.found, p.problem, p.condition = true, "the address leads through too many names", condLoop
		return
	}
	switch {
	case b.counted > 0 || b.optional == 0 && len(p.roots) > 0:
		p.found = true
	case b.optional > 0 && b.nulls+b.quiet > 0:
		p.found = true // discarded, but for the taps
	case b.optional > 0:
		p.found, p.tapsOnly, p.problem = true, true, "no route that counts matches the address "+p.address
	case b.nulls > 0 || b.quiet > 0:
		p.found, p.discarded, p.quiet = true, true, b.nulls == 0
	case b.deep:
		p.found, p.problem, p.condition = true, "the address leads through more than 8 names", condLoop
	}
}

// discard is the outlet of null rows.
type discard struct{ n *Node }

func (discard) Present() bool { return true }
func (discard) Busy() int     { return 0 }

// Deliver accepts everything.
func (o discard) Deliver(batch []*Copy) (int, error) {
	o.n.count.discarded.Add(uint64(len(batch)))
	for _, c := range batch {
		c.outcome = Outcome{Kind: wire.Accepted}
	}
	o.n.settle(append([]*Copy(nil), batch...))
	return len(batch), nil
}
