package dataplane

import (
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// A lookup is too slow to be made for each message, and so are following its names and finding its
// outlets. A plan keeps the result of all three. For the address orders, the table
//
//	orders  --> route:billing
//	billing --> amqp://a/billing ; pick=first
//	billing --> amqp://b/billing ; pick=first
//
// gives this plan:
//
//	roots       [0]
//	groups[0]   pick=all     targets[0]  the name billing, with inner [1]
//	groups[1]   pick=first   targets[0]  the send queue to a
//	                         targets[1]  the send queue to b
//	fixed       []           no hop gets every message
//	picking     [1]          each message asks this group for one target
//	maxCopies   1
//	result      planRouted
//
// A copy names its target by position, such as group 1, target 0. If a releases the copy, it moves to
// target 1 of the same plan, without a new lookup.
//
// planner.go makes a plan, plan_copies.go derives fixed and picking, and dispatch.go makes a message's
// copies from them. A plan is cached by its address (planset.go), or by the routes that apply
// (plan_questions.go). It is valid until the routes of a name that it has looked up change, or one of
// its send queues is replaced (plan_cache.go).

// plan is the cached result of a table lookup, with each hop resolved to its outlet. Links share
// plans, so only the atomics change once a plan is cached.
//
// Every message reads the fields up to target. They fill few cache lines, which matters because
// with many addresses no plan stays in the processor's cache.
type plan struct {
	generation  atomic.Uint64                  // the table generation up to which the plan is known to be valid
	allowed     atomic.Pointer[access.Account] // the latest account that was found to be allowed to use it
	unreachable int32                          // counts routes whose address cannot be reached
	maxCopies   int32                          // the largest number of copies that a message can have

	result planResult // what becomes of the messages: see plan_result.go

	single         bool // every message gets one copy, for target, through one or two routes
	isShared       bool // the plan is, or was, in planSet.shared
	isInLink       bool // the plan is, or was, in the caches of links
	tested         bool // the plan depends on the message's properties
	anyName        bool // the plan serves every address with the same routes, so name is empty
	byOwnName      bool // anyName is set and the message's own address matched, so address is empty
	selective      bool // a route that is not optional has a predicate, which may or may not hold
	hasCompetitors bool // the cluster member that sent the message knows other competing consumers for it
	isMembers      bool // the plan is for the messages of a cluster member: see member_plan.go
	isLarge        bool // a group picks one of more than pick.MaxSmall targets: see plan_read.go
	hops           hopKinds

	hasOptional bool // an optional route takes part: see optional.go
	hasFallback bool // a fallback route takes part
	hasNames    bool // a configured route leads to a name: see stats_names.go
	awaitsJoin  bool // see join
	hasMissing  bool // a route of a fan-out leads to no receiver: see fanout.go

	declined routetable.Selective // if no required route applies, the kinds of route whose predicates failed

	key    string  // the key in a sharedPlans
	scheme string  // the planScope of the links that a plan in planSet.shared serves
	branch *branch // set if this is not a plan, but an inner node of planSet.byAnswers

	shortKey [32]byte // backs key, if key fits

	only   targetRef   // if single is set, the position of target
	via    *routeCount // if single is set, the route that led to the target's route, or nil
	target planTarget

	name              string // the message's own address: see nameOf
	address           string // the name that was looked up and found: see addressOf
	hasHashGroup      bool   // see planTarget.inHashGroup
	mayGetCompetitors bool   // isMembers is set: see memberwire.Entry
	lacksLeg          bool   // isMembers is set, and all receivers of one leg have left
	temporary         bool   // the plan hit a limit of peers or of names, so it is not cached

	// chosen lists the targets at dialled hops that are $management or have a scheme, where the
	// sender chose them and not the route. They need the sender's own permission.
	chosen []string

	composed []string // targets at dialled hops into which the sender has put further names

	retained []string // the names that a durable message is retained for: see outbox_retained.go

	groups   []planGroup
	roots    []int32     // the groups of the first lookup
	fixed    []fixedCopy // the copies that every message gets; their hops are distinct
	picking  []int32     // the groups that pick one target, after the fixed copies are made
	lookup   lookup      // the routes that every message counts as matched
	straight bool        // see Inlet.SendStraight

	// deadLetter is the first dead-letter name among the routes, for a message that fails before it
	// has copies.
	deadLetter string

	dialledHops     []dialledHop
	whole           *plan // set only if the plan leaves echoes out: see loop_echo.go
	isFallback      bool  // only fallbacks lead to its required hops
	skipsOptional   bool  // the plan leaves the optional routes out: see optional.go
	hasOwnReceivers bool  // a name has required receivers of its own
	hasOwnSelectors bool  // a name has receivers whose selectors may have declined the message
	hasDefaultHop   bool  // a route with the pattern * leads to a dialled hop
	hasFixedNull    bool  // a required route to null takes every message, without a copy

	hidden *routetable.Snapshot // set only if a link route hides the plan's routes: see hiddenPlan

	join    planJoin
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
	dynamic   bool // such a link that receives from a dynamic address
	dialled   bool // a broker or a router, which gets x-opt-via
	neighbour bool // a router of the mesh, which gets a stamp
	topic     bool // a topic, which other routers may lead the message to as well
	replyLink bool // a router's link for replies
	foreign   bool // an adapter's outlet, which takes only whole AMQP messages
	member    bool // a member of the cluster, which is told the receivers
	hub       bool // the hub of this site, by a route of the join
	onward    bool // a hop that may look the message's address up again
	byAddress bool // a dialled hop whose route has no name, so it gets the message's address
	byOwnName bool // a dialled hop that may route by the message's own address
}

// fixedCopy is a target that is reached only through groups with pick=all.
type fixedCopy struct {
	targetRef
	to *planTarget
}

// planGroup is a group of routes. The rule that picks among them knows each target by its index.
type planGroup struct {
	targets []planTarget
	rule    pick.Group
	id      groupID
	outer   targetRef // if isInner is set, the target whose name led to this group
	sharing *sharing  // nil unless least-busy chooses for a cluster: see member_compete.go
	isInner bool
	isOnly  bool // the outer name leads only to this group, which takes one target

	hidesMissing bool // a route is missing behind one of the targets: see planner_fanout.go

	// reusable lists the targets whose copy by another route serves this group too: see
	// pick.Group.ReusesCopies.
	reusable []int32

	pattern string
	name    string // the name that was looked up to find the group

	loads []*pick.Load // the loads of the targets that are consumers: see pick.Input.Loads
}

// setOnlyHop makes the plan lead to one hop that comes from no route.
func (p *plan) setOnlyHop(o Outlet, hop *routetable.Hop, timeout time.Duration) {
	t := planTarget{hop: hop, retry: noRetryLimit}
	t.ensureTimeout(timeout)
	t.setOutlet(o)
	p.groups = []planGroup{{targets: []planTarget{t}}}
	p.roots = []int32{0}
	p.prepareCopies()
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

// countTargets returns the number of targets in all groups of the plan.
func (p *plan) countTargets() (targets int) {
	for i := range p.groups {
		targets += len(p.groups[i].targets)
	}
	return targets
}
