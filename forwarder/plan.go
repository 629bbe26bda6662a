package forwarder

import (
	"hash/maphash"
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

// maxCopies returns the largest number of copies that a message can have.
func (p *plan) maxCopies() int {
	if p.single {
		return 1
	}
	n := 0
	for i := range p.groups {
		n += len(p.groups[i].targets)
	}
	return n
}

// hasQueue reports whether f holds for any target of the plan that has a send queue.
func (p *plan) hasQueue(f func(*planTarget) bool) bool {
	for i := range p.groups {
		for j := range p.groups[i].targets {
			if t := &p.groups[i].targets[j]; t.queue != nil && f(t) {
				return true
			}
		}
	}
	return false
}

// hasFastHop tells whether a hop that counts is not slow.
func (p *plan) hasFastHop() bool {
	return p.hasQueue(func(t *planTarget) bool { return !t.optional && !t.queue.slow.Load() })
}
