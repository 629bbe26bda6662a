package forwarder

import (
	"hash/maphash"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/health"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// plan is the cached result of a table lookup, with each hop resolved to its outlet. It saves each
// message from following names and searching for outlets. A plan is cached by its address, which
// saves the lookup too, or by the routes that apply (planquestions.go). Links share plans, so only
// the atomics change once a plan is cached.
//
// Every message reads the fields up to target. They fill few cache lines, which matters because
// with many addresses no plan stays in the processor's cache.
type plan struct {
	generation  atomic.Uint64                 // the table generation up to which the plan is known to be valid
	allowed     atomic.Pointer[admin.Account] // the latest account that was found to be allowed to use it
	unreachable int32                         // counts routes whose address cannot be reached
	maxCopies   int32                         // the largest number of copies that a message can have

	result planResult // what becomes of the messages: see planresult.go

	single    bool // every message gets one copy, for target, through one or two routes
	isShared  bool // the plan is, or was, in planSet.shared
	tested    bool // the plan depends on the message's properties
	anyName   bool // the plan serves every address with the same routes, so name is empty
	byOwnName bool // anyName is set and the message's own address matched, so address is empty
	selective bool // a route that is not optional has a predicate, which may or may not hold
	hasRivals bool // the sending member has other competing consumers
	isLarge   bool // a group picks one of more than pick.MaxSmall targets: see planread.go
	hops      hopKinds

	hasOptional bool // an optional route takes part: see receivertap.go

	declined routetable.Selective // if no route counts, the kinds of route whose predicates failed

	key    string  // the key in a sharedPlans
	scheme string  // InletOptions.Own of the links that a plan in planSet.shared serves
	branch *branch // set if this is not a plan, but an inner node of planSet.byAnswers

	shortKey [32]byte // backs key, if key fits

	only   targetRef   // if single is set, the position of target
	via    *routeCount // if single is set, the route that led to the target's route, or nil
	target planTarget

	name        string // the message's own address: see nameOf
	address     string // the name that was looked up and found: see addressOf
	hasFallback bool   // a fallback route takes part
	temporary   bool   // the plan hit a limit of peers or of names, so it is not cached

	// chosen lists the targets at dialled hops that are $management or have a scheme, where the
	// sender chose them and not the route. They need the sender's own permission.
	chosen []string

	composed []string // targets at dialled hops into which the sender has put further names

	retained []string // the names that a durable message is retained for: see outboxretained.go

	groups   []planGroup
	roots    []int32     // the groups of the first lookup
	fixed    []fixedCopy // the copies that every message gets; their hops are distinct
	picking  []int32     // the groups that pick one target, after the fixed copies are made
	lookup   lookup      // the routes that every message counts as matched
	straight bool        // see Inlet.SendStraight

	// deadLetter is the first dead-letter name among the routes, for a message that fails before it
	// has copies.
	deadLetter string

	hidden *routetable.Snapshot // set only if a link route hides the plan's routes: see hiddenPlan

	problem planProblem
	deps    planDeps
}

// nameOf returns the own address of a message of the plan. The result may be a view of the payload.
func (p *plan) nameOf(m *Message) string {
	if p.anyName {
		name, _ := m.lookupName()
		return view(name)
	}
	return p.name
}

// addressOf returns the name that a message of the plan is routed by. The result may be a view of the
// payload.
func (p *plan) addressOf(m *Message) string {
	if p.byOwnName {
		return p.nameOf(m)
	}
	return p.address
}

// isByAnswers reports whether the plan belongs in the decision tree, and not under its address.
func (p *plan) isByAnswers() bool { return p.tested || p.anyName }

// hopKinds says which kinds of hop a plan leads to.
type hopKinds struct {
	receiver  bool // a client's link, which gets no router annotations
	dialled   bool // a broker or a router, which gets x-opt-via
	neighbour bool // a router of the mesh, which gets a stamp
	topic     bool // a topic, which other routers may lead the message to as well
	replyLink bool // a router's link for replies
	foreign   bool // an adapter's outlet, which takes only whole AMQP messages
	member    bool // a member of the cluster, which is told the receivers
	onward    bool // a hop that may look the message's address up again
	byAddress bool // a dialled hop whose route has no name, so it gets the message's address
	byOwnName bool // a dialled hop that may route by the message's own address
}

// fixedCopy is a target that is reached only through groups with pick=all.
type fixedCopy struct {
	targetRef
	to *planTarget
}

// planGroup is a group of routes. Target i is member i of the rule.
type planGroup struct {
	targets  []planTarget
	rule     pick.Group
	outer    targetRef // the target whose name led to this group
	byCredit bool      // least-busy prefers local consumers that have credit: see membertarget.go
	isOnly   bool      // the outer name leads only to one hop of this group

	// reusable lists the targets whose copy by another route serves this group too: see
	// pick.Group.ReusesCopies.
	reusable []int32
}

// planTarget is one route in a plan. It has either a hop's outlet or, for a name, the groups that the
// name leads to. The fields that every message reads come first.
type planTarget struct {
	outlet         Outlet
	queue          *sendQueue    // the outlet, if that is a send queue
	route          *routeCount   // nil if the hop comes from no route
	timeout        time.Duration // the delivery timeout; 0 for a name that sets none
	optional       bool
	isNull         bool
	inPickOneGroup bool   // a group above it picks one target, so it may get no copy
	isShard        bool   // queue is the shard of the link that made the plan: see queueFor
	hash           uint32 // the hash of outlet

	member   *memberTarget // nil unless the hop is at a member of the cluster
	consumer *receiver     // nil unless the hop is a competing consumer
	interest uint64        // a hash of the interest of the hop, or 0 unless that is a receiver of this router

	hop   *routetable.Hop
	topic *routetable.Hop // the last topic that routes have led to on the way here, or nil
	inner []int32
	retry int // how often a copy may be sent again; -1 means no limit
	// lookup lists the routes that count as matched if this name is followed. It is set only for a
	// name with inPickOneGroup.
	lookup *lookup

	deadLetter string // the route's dead-letter name; empty means the node's

	// onlyTaps marks a name that leads to optional routes alone, as an event name without a
	// subscriber does. A group treats it as a hop that is down.
	onlyTaps bool

	hasNodesTimeout bool // no route has set timeout: see Copy.postponeTimeout
}

// ensureTimeout gives the target the node's delivery timeout, unless a route has set one.
func (t *planTarget) ensureTimeout(nodes time.Duration) {
	if t.timeout == 0 {
		t.timeout = nodes
		t.hasNodesTimeout = true
	}
}

func (t *planTarget) setOutlet(o Outlet) {
	t.outlet = o
	t.hash = uint32(maphash.Comparable(planSeed, o))
	t.queue, _ = o.(*sendQueue)
	t.isShard = t.queue != nil && t.queue.isShard()
}

// setOnlyHop makes the plan lead to one hop that comes from no route.
func (p *plan) setOnlyHop(o Outlet, hop *routetable.Hop, timeout time.Duration) {
	t := planTarget{hop: hop, retry: -1}
	t.ensureTimeout(timeout)
	t.setOutlet(o)
	p.groups = []planGroup{{targets: []planTarget{t}}}
	p.roots = []int32{0}
	p.prepareCopies()
}

// present reports whether the target can be expected to take a copy.
func (t *planTarget) present() bool {
	if t.queue != nil {
		return t.queue.Present()
	}
	if t.outlet == nil {
		return !t.onlyTaps
	}
	return t.outlet.Present()
}

// isUp reports whether a group may pick the target. A name is down if all its hops are, not counting
// the hops of optional routes.
func (p *plan) isUp(t *planTarget) bool {
	if t.outlet != nil || t.onlyTaps {
		return t.present()
	}
	isUp := true // The name may lead to null alone.
	p.eachHop(t, func(hop *planTarget) bool {
		if hop.optional != t.optional {
			return true
		}
		isUp = hop.present()
		return !isUp
	})
	return isUp
}

func (t *planTarget) busy() int {
	if t.outlet == nil {
		return 0
	}
	if t.isShard { // The hop's load is the sum over all its shards.
		return int(t.queue.peer.busyShards.Load())
	}
	if t.queue != nil {
		return t.queue.Busy()
	}
	return t.outlet.Busy()
}

// at returns a target by its position.
func (p *plan) at(group, target int32) *planTarget {
	if p.single && p.only == (targetRef{group, target}) {
		return &p.target
	}
	return &p.groups[group].targets[target]
}

// targets yields every target of the plan, with its group.
func (p *plan) targets(yield func(*planGroup, *planTarget) bool) {
	for i := range p.groups {
		for j := range p.groups[i].targets {
			if !yield(&p.groups[i], &p.groups[i].targets[j]) {
				return
			}
		}
	}
}

// hasQueue reports whether f holds for any target of the plan that has a send queue.
func (p *plan) hasQueue(f func(*planTarget) bool) bool {
	for _, t := range p.targets {
		if t.queue != nil && f(t) {
			return true
		}
	}
	return false
}

// hasFastHop reports whether some hop that counts is not slow.
func (p *plan) hasFastHop() bool {
	return p.hasQueue(func(t *planTarget) bool { return !t.optional && !t.queue.is(health.Slow) })
}
