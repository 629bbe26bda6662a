package dataplane

import (
	"hash/maphash"
	"time"

	"github.com/fingerpost/fingerpost/routetable"
)

// A target of a plan is either a hop or a name, and a group that picks one route must compare both
// kinds. For a group with the routes
//
//	orders --> amqp://a/orders ; pick=first      a hop: outlet is set
//	orders --> route:backup    ; pick=first      a name: outlet is nil, and inner lists its groups
//
// the first is up while its outlet is present, and the second while any hop behind it is.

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

	names nameCounts // the routes to names that count its copies: see stats_names.go

	hop   *routetable.Hop
	topic *routetable.Hop // the last topic that routes have led to on the way here, or nil
	inner []int32
	retry int // how often a copy may be sent again, or noRetryLimit
	// lookup lists the routes that count as matched if this name is followed. It is set only for a
	// name with inPickOneGroup.
	lookup *lookup

	deadLetter string // the route's dead-letter name; empty means the node's

	// onlyTaps marks a name that leads to optional routes alone, as an event name without a
	// subscriber does. A group treats it as a hop that is down.
	onlyTaps bool

	isLearned       bool // the route is a receiver's own, or comes from another router
	hasNodesTimeout bool // no route has set timeout
	givesName       bool // the route has a bare host, which is to route by hop.Name: see nameHost
	isDefaultHop    bool // it is dialled, and only routes with the pattern * lead there
	isHub           bool // its route is one of the join
	isAnnounced     bool // it is a receiver that this site has attached at its hub
	isFallback      bool // its route is a fallback, or lies behind one
	standsInForName bool // it is dialled, as the fallback of a further name that lacks its receiver
	inHashGroup     bool // it is a route of a hash group, or behind one
}

// noRetryLimit is the planTarget.retry of a route that sets none. Its copies are sent again until they
// time out.
const noRetryLimit = -1

func (t *planTarget) hasRetryLimit() bool { return t.retry >= 0 }

// routesRetry returns the retry of the target's routes. A member does the retries of a copy that its receivers
// share, so such a target has none of its own.
func (t *planTarget) routesRetry() int {
	if t.member != nil && !t.inPickOneGroup {
		return t.member.entries[t.member.first].Retry
	}
	return t.retry
}

// targetRef is the position of a target in a plan.
type targetRef struct{ group, target int32 }

func (x targetRef) in(p *plan) *planTarget { return p.at(x.group, x.target) }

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

// present reports whether the target can be expected to take a copy.
func (t *planTarget) present() bool {
	if t.queue != nil {
		return t.queue.Present() && (t.member == nil || !t.isDrainedAtMember())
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

// eachHop yields a target that is a hop, or the hops that a name leads to. It returns false as soon
// as yield does.
func (p *plan) eachHop(t *planTarget, yield func(*planTarget) bool) bool {
	if t.outlet != nil || t.onlyTaps {
		return yield(t)
	}
	for _, gi := range t.inner {
		for i := range p.groups[gi].targets {
			if !p.eachHop(&p.groups[gi].targets[i], yield) {
				return false
			}
		}
	}
	return true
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
