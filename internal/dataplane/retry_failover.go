package dataplane

import (
	"iter"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/pick"
)

// A copy that comes back from a group that picks one route goes to another route of that group. When
// the group has none left, the next outer group is asked:
//
//	orders --> route:east      ; pick=first
//	orders --> amqp://c/orders ; pick=first
//	east   --> amqp://a/orders ; pick=any
//	east   --> amqp://b/orders ; pick=any
//
// A copy that a releases goes to b, and then to c. It remembers the routes that it has tried, and goes
// to none of them twice. It climbs to an outer group only if it is the only copy that the name has
// made: were east to send to both a and b, the failure of one copy would be no failure of the name.
//
// A route that is down when the copy leaves it does not count as tried. A hop that was never dialled
// counts as up, so the copy may find the next route down too, and the first may be the one that returns.
//
// All this happens within the copy's plan, without a new lookup, and under the lock of the sender's
// connection. If the new hop already has a copy of the message, retry_merge.go takes over.

// failoverState is what a copy remembers of its moves. It is part of copyExtras.
type failoverState struct {
	tried       pick.Tried   // the targets of its group that it has left
	triedAround []triedGroup // the same for outer groups
	standIn     *Copy        // the copy that counts in place of this merged copy: see standsInFor
	renewals    int32        // how often a move has given it a new timeout
	lateOffers  uint8        // how often tryNewConsumers has moved it

	// hasMoved reports that the copy has left one route of its group for another.
	hasMoved bool

	// refusal is the undeliverable-here that has moved the copy. It is the answer if the next route is an echo.
	refusal *wire.State

	// madeFor is the target that the copy had before takePlaceOf gave it that of a merged copy. It is
	// nil before that, and again after the copy's next move.
	madeFor *planTarget
}

// triedGroup records the tried targets of an outer group.
type triedGroup struct {
	group int32
	tried pick.Tried
}

// forgetTried is for a copy whose plan has changed, since the tried targets are known by their positions.
func (x *failoverState) forgetTried() {
	x.tried = pick.Tried{}
	x.triedAround = nil
}

func (x *failoverState) inheritTried(from *failoverState) {
	x.tried = from.tried
	x.triedAround = from.triedAround
	x.hasMoved = from.hasMoved
}

// triedIn returns the tried targets of an outer group.
func (x *failoverState) triedIn(group int32) pick.Tried {
	for _, g := range x.triedAround {
		if g.group == group {
			return g.tried
		}
	}
	return pick.Tried{}
}

func (x *failoverState) setTriedIn(group int32, tried pick.Tried) {
	for i := range x.triedAround {
		if x.triedAround[i].group == group {
			x.triedAround[i].tried = tried
			return
		}
	}
	x.triedAround = append(x.triedAround, triedGroup{group, tried})
}

// tryOtherRoutes moves a copy to an untried route of the innermost group that has one. picked
// reports whether any enclosing group picks a single route.
func (d *delivery) tryOtherRoutes(c *Copy, more *[]*Copy) (step retryStep, picked bool) {
	for from, tried := range c.enclosingGroups() {
		if c.plan().groups[from.group].rule.All() {
			continue
		}
		if from.group != c.group && d.tryNewConsumers(c) { // The name's own consumers come before another name.
			return retryResend, true
		}
		step = d.tryNextRoute(c, from, tried, more)
		picked = true
		if step != retryEnded {
			break
		}
	}
	return step, picked
}

// enclosingGroups yields the copy's place in its group, and then in each outer group whose route is a
// name that leads only to this copy. With each place come the targets of that group that were tried,
// including the present one.
func (c *Copy) enclosingGroups() iter.Seq2[targetRef, pick.Tried] {
	return func(yield func(targetRef, pick.Tried) bool) {
		groups := c.plan().groups
		at := c.place()
		tried := c.extras().tried
		for yield(at, c.withBarred(at.group, tried.With(at.target))) && groups[at.group].isOnly {
			at = groups[at.group].outer
			tried = c.extras().triedIn(at.group)
		}
	}
}

// tryNextRoute moves a copy from one route of a group to an untried one.
func (d *delivery) tryNextRoute(c *Copy, from targetRef, tried pick.Tried, more *[]*Copy) retryStep {
	gi := from.group
	g := &c.plan().groups[gi]
	ti := d.choose(c.plan(), g, nil, tried)
	if ti < 0 {
		return retryEnded
	}
	c.ensureExtras().hasMoved = true
	if !c.plan().isUp(from.in(c.plan())) {
		tried = tried.Without(from.target)
	}
	t := &g.targets[ti]
	if t.outlet == nil {
		c.ensureExtras().setTriedIn(gi, tried.With(int32(ti))) // The copy leaves gi for an inner group.
		return d.tryName(c, t, more)
	}
	if other := d.copyToSameHop(t); other != nil && other != c {
		return d.mergeCopy(c, other, targetRef{gi, int32(ti)})
	}
	if earlier := d.served(); earlier != nil && earlier.taken && t.isAmong(earlier.hops) {
		return d.endAtServed(c, targetRef{gi, int32(ti)})
	}
	d.move(c, targetRef{gi, int32(ti)}, tried)
	return retryResend
}

// endAtServed ends a copy that fails over to a hop which has accepted an earlier attempt.
func (d *delivery) endAtServed(c *Copy, to targetRef) retryStep {
	d.move(c, to, pick.Tried{})
	c.end(cause.Accepted, nil)
	return retryMerged
}

// move gives a returned copy a new target. tried lists the targets of the new group that it must not
// go to afterwards.
func (d *delivery) move(c *Copy, to targetRef, tried pick.Tried) {
	t := to.in(c.plan())
	d.conn.tally(c.route).released++
	d.conn.countFailedCopy(c.route, c)
	d.conn.countMoveForNames(c, t)
	c.setTarget(to)
	c.route = t.route
	c.ensureExtras().tried = tried
	c.extra.madeFor = nil
	c.extra.due = 0
	if c.state == copySent {
		c.extra.acquired = true
		d.renewTimeout(c)
	}
	c.state = copyQueued
	d.countCopy(t)
	d.copyPayload()
}

// renewTimeout gives a copy that its former hop has seen a full timeout at the new one. A message that
// crashes its hops in turn must not go round for ever, so there is one renewal for each route at most.
func (d *delivery) renewTimeout(c *Copy) {
	if int(c.extra.renewals) < c.plan().countTargets() {
		c.extra.renewals++
		c.expires = d.expiry(now(), c.plannedTarget())
	}
}

// tryName moves a copy to a name, which may lead to several hops. The copy goes to the first needed
// hop that has no copy yet, and the further hops get new copies. A needed hop that already has a copy
// keeps it, and the sender waits for that copy too. If all needed hops have copies, c is merged.
func (d *delivery) tryName(c *Copy, name *planTarget, more *[]*Copy) retryStep {
	d.conn.countFollowed(name)
	d.extras().fanOut.notePicked(name)
	hops := d.leaves(c.plan(), nil, name.inner, d.served())
	if earlier := d.served(); earlier != nil {
		isNeeded := func(to targetRef) bool { return to.in(c.plan()).optional == name.optional }
		unserved := slices.DeleteFunc(slices.Clone(hops), func(to targetRef) bool { return earlier.covers(c.plan(), to) })
		if slices.ContainsFunc(unserved, isNeeded) {
			hops = unserved
		} else if i := slices.IndexFunc(hops, isNeeded); i >= 0 && earlier.taken {
			return d.endAtServed(c, hops[i])
		}
	}
	hasMoved := false
	var existing *Copy // the latest copy that was found at a needed hop, for c to be merged with
	var existingAt targetRef
	for _, to := range hops {
		t := to.in(c.plan())
		isNeeded := t.optional == name.optional // False for an optional route behind a required name.
		switch other := d.copyToSameHop(t); {
		case isNeeded && other != nil && other != c:
			d.relyOn(existing, c)
			existing = other
			existingAt = to
		case isNeeded && !hasMoved:
			d.move(c, to, pick.Tried{})
			hasMoved = true
		case other == nil && len(d.copies) < cap(d.copies): // Outlets point into d.copies, so it cannot grow.
			*more = append(*more, d.addCopyBeside(c, to))
		}
	}
	switch {
	case hasMoved:
		d.relyOn(existing, c)
		return retryResend
	case existing != nil:
		return d.mergeCopy(c, existing, existingAt)
	}
	return retryEnded
}

// addCopyBeside makes a further copy for a name that c has moved to. It counts only if both its route
// and c do. Its limits are those of dispatch_classify.go.
func (d *delivery) addCopyBeside(c *Copy, to targetRef) *Copy {
	d.addCopy(c.plan(), to.group, to.target, now())
	added := &d.copies[len(d.copies)-1]
	added.setPlan(c.plan())
	d.conn.countMadeForNames(added.plannedTarget())
	if added.role == roleRequired {
		added.role = c.role
	}
	d.awaitCopy(added.role)
	added.timed = !added.counts() || d.counting > 1
	added.droppable = !added.counts() || d.isUnthrottled()
	if d.stream != nil {
		d.stream.addReader(added)
	}
	return added
}

// leaves appends the hops that the groups of a name pick. They repeat the picks in earlier, which may be nil.
func (d *delivery) leaves(p *plan, all []targetRef, groups []int32, earlier *served) []targetRef {
	for _, gi := range groups {
		g := &p.groups[gi]
		from := 0
		to := len(g.targets)
		if !g.rule.All() {
			from = d.chooseFirst(p, g, nil, earlier)
			to = from + 1
		}
		for ti := from; ti < to; ti++ {
			if t := &g.targets[ti]; t.outlet == nil {
				d.extras().fanOut.notePicked(t)
				all = d.leaves(p, all, t.inner, earlier)
			} else {
				all = append(all, targetRef{gi, int32(ti)})
			}
		}
	}
	return all
}

// hasAlternative reports whether another route of an enclosing group could take the copy now.
func (c *Copy) hasAlternative() bool {
	for t := range c.alternatives {
		if t.present() {
			return true
		}
	}
	return false
}

// alternatives yields the hops of the untried routes of the enclosing groups, present or not.
func (c *Copy) alternatives(yield func(*planTarget) bool) {
	for at, tried := range c.enclosingGroups() {
		g := &c.plan().groups[at.group]
		if g.rule.All() {
			continue
		}
		for i := range g.targets {
			t := &g.targets[i]
			yieldIfNeeded := func(hop *planTarget) bool {
				if hop.optional != t.optional { // An optional route behind a required name is no alternative.
					return true
				}
				return yield(hop)
			}
			if !tried.Has(i) && !c.plan().eachHop(t, yieldIfNeeded) {
				return
			}
		}
	}
}
