package dataplane

import (
	"math"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/memberwire"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// A waiting copy finds its competitors in its plan (receiver_idle.go), which lacks the consumers that have
// attached since. But a worker is often started, or restarted, while a backlog exists. So a copy also moves
// if the table has an idle new consumer, and then changes to the present plan:
//
//	under the queue's lock    findNewConsumer reads the pool's consumers that have credit (receiver_idleconsumers.go)
//	under the sender's lock   renewPlan finds the copy's target in the new plan
//
// A worker that stops releases its prefetched copies, and leaves its waiting ones. Those look for a new
// consumer too, in tryNewConsumers. The message's other copies keep their plan, since their outlets may be
// reading it.

// findNewConsumer returns the route id of an idle competitor that the plan of a waiting copy lacks, or 0.
// The competitor takes every message that this consumer does. The caller holds the lock.
func (q *sendQueue) findNewConsumer(c *Copy, pool poolCredit) uint64 {
	if !c.plan().isMembers && c.lacksRoute(pool.hubRoute) {
		return pool.hubRoute
	}
	if len(pool.withCredit) == 0 {
		return 0
	}
	own := q.link.Context.(*receiver)
	p := c.plan()
	for _, r := range slices.Backward(pool.withCredit) {
		if r.Pick != routetable.PickAny || r.Optional || (r.Selector != "" && r.Selector != own.selector) {
			continue
		}
		id := r.ID
		if p.isMembers && strings.HasPrefix(r.Origin, routetable.OriginMember) {
			if !p.mayGetCompetitors || p.hasCompetitors {
				continue
			}
			id = math.MaxUint64 // The member that sent the copy knew of no competitor at all.
		}
		if !c.lacksRoute(id) {
			continue
		}
		if t := q.consumerAt(r); t.isIdle() && c.wouldTakeSooner(&t, q.Busy()-1) {
			return id
		}
	}
	return 0
}

// consumerAt returns as much of a target as shows the load of a receiver's route. It is empty for any other
// route.
func (q *sendQueue) consumerAt(r *routetable.Route) planTarget {
	name := strings.TrimPrefix(r.Address, "link:")
	if competitor := q.node.receiver(name); competitor != nil {
		return planTarget{outlet: &competitor.sendQueue, queue: &competitor.sendQueue, consumer: competitor}
	}
	if in := q.node.cluster.remoteInterest(name); in != nil {
		return planTarget{member: &memberTarget{first: in}}
	}
	return planTarget{}
}

// lacksRoute reports whether a route is newer than the copy's group, and a newer plan could bring it in.
func (c *Copy) lacksRoute(id uint64) bool {
	g := &c.plan().groups[c.group]
	return id != 0 && g.rule.ByLoad() && id > g.targets[len(g.targets)-1].route.id && c.delivery.mayRenewPlan()
}

func (d *delivery) mayRenewPlan() bool {
	l := d.link
	return l != nil && (l.kind == senderLink || l.kind == sourceLink || l.kind == memberLink) && !d.extras().letter.isLetter
}

// renewPlan gives a reassigned copy the present plan, if that still has its target. The caller holds the lock
// of d.conn.
func (d *delivery) renewPlan(c *Copy) {
	if p := c.newerPlan(); p != nil {
		if at, ok := p.placeOf(c.plannedTarget()); ok {
			c.changePlan(p, at)
		}
	}
}

// maxLateOffers bounds how often one copy goes to new consumers after a release. A rolling restart needs
// one or two. Without a bound, workers that release a job and attach again would pass it around for ever.
const maxLateOffers = 3

// tryNewConsumers moves a copy to a new consumer if its consumer has released it or has left, and reports
// whether there was one. The caller holds the lock of d.conn.
func (d *delivery) tryNewConsumers(c *Copy) bool {
	wasSeen := c.cause == cause.Released || c.cause == cause.Modified
	switch {
	case !wasSeen && c.cause != cause.Gone && c.cause != cause.NoReceiver:
		return false
	case c.plannedTarget().consumersPattern() == "", c.isShared, d.stream != nil, c.isOrdered():
		return false
	case wasSeen && c.extras().lateOffers >= maxLateOffers:
		return false
	case !c.isJob() && (d.hasReleasedCopyBeside(c) || (wasSeen && d.counting > 1)):
		// If another copy is released too, delivering this one makes the message unsafe to send again.
		return false
	}
	p := c.newerPlan()
	if p == nil {
		return false
	}
	for gi := range p.groups {
		g := &p.groups[gi]
		found, others := c.splitNewConsumers(g)
		if found < 0 {
			continue
		}
		to := targetRef{int32(gi), int32(found)}
		if chosen := d.choose(p, g, nil, others); chosen >= 0 { // Several new consumers take turns.
			to.target = int32(chosen)
		}
		c.changePlan(p, to)
		if wasSeen {
			c.extra.lateOffers++
		}
		c.extra.hasMoved = true
		d.move(c, to, others)
		return true
	}
	return false
}

// hasReleasedCopyBeside reports whether another copy that counts has ended as released.
func (d *delivery) hasReleasedCopyBeside(c *Copy) bool {
	for i := range d.copies {
		other := &d.copies[i]
		if other != c && other.ended && other.counts() && other.outcome.Kind == wire.Released {
			return true
		}
	}
	return false
}

// splitNewConsumers divides the targets of a group of a newer plan. found is any of the new consumers, or
// -1, and others are the targets that are not new consumers.
func (c *Copy) splitNewConsumers(g *planGroup) (found int, others pick.Tried) {
	found = -1
	for i := range g.targets {
		t := &g.targets[i]
		isNew := t.competesWith(c.plannedTarget()) && c.lacksRoute(t.route.id)
		if isNew && t.present() && c.delivery.copyTo(t.outlet) == nil {
			found = i
		} else {
			others = others.With(int32(i))
		}
	}
	return found, others
}

// consumersPattern returns the pattern of a target's competing consumers, or "" if it has none.
func (t *planTarget) consumersPattern() string {
	switch {
	case t.consumer != nil:
		return t.consumer.pattern()
	case t.member != nil && t.member.first.Pick == routetable.PickAny:
		return t.member.first.Pattern
	}
	if h, isSupposed := t.outlet.(*hopView); isSupposed {
		return h.consumes
	}
	return ""
}

// competesWith reports whether the same routes have led to consumers of the same pattern.
func (t *planTarget) competesWith(other *planTarget) bool {
	return t.consumersPattern() == other.consumersPattern() && t.optional == other.optional && slices.Equal(t.names, other.names)
}

// newerPlan returns the present plan of a copy's message if it differs, and the copy may change to it.
func (c *Copy) newerPlan() *plan {
	if !c.delivery.mayRenewPlan() {
		return nil
	}
	if p := c.delivery.presentPlan(); p != c.plan() {
		return p
	}
	return nil
}

// changePlan gives a copy a place in a newer plan.
func (c *Copy) changePlan(p *plan, place targetRef) {
	c.setPlan(p)
	c.setTarget(place)
	c.ensureExtras().forgetTried()
}

// presentPlan returns the plan that the message would get now, or nil if it may not use that.
func (d *delivery) presentPlan() *plan {
	l := d.link
	if l.kind == memberLink {
		receivers, _ := d.receivers()
		_, _, entries := memberwire.Split(receivers)
		return d.conn.planFromMember(l, entries, d.Settled)
	}
	if p := l.findPlan(d, nil); d.conn.mayUse(l, d, p) && !d.isUnreadableFor(p) {
		return p
	}
	return nil
}

// placeOf returns the position of the target that the same routes lead to as to one of an earlier plan.
func (p *plan) placeOf(old *planTarget) (targetRef, bool) {
	for gi := range p.groups {
		for ti := range p.groups[gi].targets {
			t := &p.groups[gi].targets[ti]
			isSame := t.outlet == old.outlet && t.route == old.route && t.optional == old.optional
			if isSame && slices.Equal(t.names, old.names) && (t.member == nil || t.member.hasInterestsOf(old.member)) {
				return targetRef{int32(gi), int32(ti)}, true
			}
		}
	}
	return targetRef{}, false
}
