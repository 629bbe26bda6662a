package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/pick"
)

// A plan lists where a message may go, and this file decides where one message does go. Suppose that
// the plan has a fixed copy for the hop audit, and a group that picks a or b:
//
//	fixed     audit    every message gets this copy, with no decision
//	picking   a, b     the group's rule picks one, by their state and load at this moment
//
// The message gets two copies. If the group were "audit or b" with pick=any, the fixed copy would
// serve that group too, and be the only one. No hop ever gets two copies of a message.
//
// The copies go into a batch, which the caller hands to the outlets after it has released the lock
// (batch.go).

// makeCopies adds to b a copy for each hop that the plan picks, and returns the number of copies. The
// caller holds the lock of d.conn, if there is one.
//
//go:noinline
func (n *Node) makeCopies(d *delivery, p *plan, b *batch) int {
	d.plan = p
	b.messages++
	if p.hops.neighbour {
		d.stampForNeighbours()
	}
	// The batch points into d.copies, so the slice must never grow afterwards.
	if most := int(p.maxCopies); cap(d.copies) < most {
		d.copies = make([]Copy, 0, most)
	}
	d.copies = d.copies[:0]
	at := d.conn.clock()
	d.conn.countPlanUse(p)
	if p.single {
		d.makeCopy(&p.target, p.only.group, p.only.target, at)
	} else {
		for _, x := range p.fixed {
			d.makeCopy(x.to, x.group, x.target, at)
		}
		for _, gi := range p.picking {
			d.copyToGroup(gi, b, at)
		}
	}
	if p.hasNames { // shareCopy may change a copy's target, so this comes after all picks.
		for i := range d.copies {
			d.conn.countMadeForNames(d.copies[i].plannedTarget())
		}
	}

	moved := 0
	if d.extra != nil {
		moved = d.reviseCopies(b)
	}

	// The set of copies is final. Outlets see none of them before the batch is delivered.
	copies := d.copies
	for i := range copies {
		d.awaitCopy(copies[i].role)
	}
	if p.maxCopies > 1 && d.pending > 0 {
		d.charge(int64(p.maxCopies) * copyBytes)
	}
	d.classifyCopies(at)
	if d.counting < d.pending || d.stream != nil {
		// Allocate the extras now. The delivery can fail before its copies end, and their queues
		// read the pointer without holding the delivery's lock.
		d.ensureExtras()
	}
	if p.hops.member || p.isMembers {
		d.noteMemberCopies(at)
	}
	if d.stream != nil {
		d.stream.makeReaders(d)
	}
	made := len(copies) + moved
	b.fanOut = made
	for i := range copies {
		b.add(&copies[i])
	}
	if d.counting == 0 && made > 0 {
		d.finish() // All copies are optional, so the sender waits for none.
	}
	return made
}

// reviseCopies removes the new copies for hops that have had the message, and moves those that the
// outbox must keep to deliveries of their own. It returns the number of copies that the outbox has
// taken out.
func (d *delivery) reviseCopies(b *batch) (moved int) {
	if history := d.extra.pull.history; history != nil { // The message is routed again.
		d.dropServedCopies()
		if history.doubts > 0 {
			d.markResent()
		}
	}
	if d.extra.pull.attempt.needsOneTaker && len(d.copies) > 1 {
		d.relaxNeed()
	}
	if d.extra.hasMeshID() { // The mesh may bring the message by several paths.
		d.dropRepeatedTranslations()
		d.dropRepeatedCopies()
	}
	if d.extra.durable.receipt != nil {
		return d.splitDurable(b)
	}
	return 0
}

// copyToGroup makes the copies of a group: one for each target, or one for the target that it picks.
func (d *delivery) copyToGroup(gi int32, b *batch, at int64) {
	g := &d.plan.groups[gi]
	if g.rule.All() {
		for ti := range g.targets {
			d.copyToTarget(gi, int32(ti), b, at)
		}
		return
	}
	// The group needs no pick if another route has made a copy for one of its hops.
	for _, ti := range g.reusable {
		// A required group must not reuse an optional copy in place of its own pick.
		if c := d.copyTo(g.targets[ti].outlet); c != nil && (c.counts() || d.plan.isOptionalGroup(gi)) {
			d.shareCopy(c, targetRef{gi, ti}, at)
			return
		}
	}
	ti, isPicked := pickOfGroup(d.extras().fanOut.picks, gi)
	if !isPicked {
		ti, isPicked = pickOfGroup(d.extras().pull.attempt.keyPicks, gi)
	}
	if !isPicked {
		ti = d.pickTarget(g, b)
	}
	d.copyToTarget(gi, ti, b, at)
}

// pickTarget returns the target that a group picks for a new message. The batch may be nil.
func (d *delivery) pickTarget(g *planGroup, b *batch) int32 {
	return int32(g.passOverTaps(d.chooseFirst(d.plan, g, b, d.served())))
}

// passOverTaps corrects a group's pick. It picks a name with only taps when all its targets are down.
// The message then waits for the first target that has a required hop.
func (g *planGroup) passOverTaps(ti int) int {
	if t := &g.targets[ti]; t.outlet == nil && t.onlyTaps {
		for i := range g.targets {
			if !g.targets[i].onlyTaps {
				return i
			}
		}
	}
	return ti
}

// chooseFirst is choose for an attempt that has tried no target of the group yet. It repeats a pick in
// earlier, which may be nil.
func (d *delivery) chooseFirst(p *plan, g *planGroup, b *batch, earlier *served) int {
	if picked := earlier.pickedTarget(g); picked >= 0 {
		return picked
	}
	return d.choose(p, g, b, pick.Tried{})
}

// copyToTarget makes a copy for a hop, or the copies for a name. A hop that already has a copy gets
// no second one, but its copy becomes required if this target is required.
func (d *delivery) copyToTarget(gi, ti int32, b *batch, at int64) {
	t := &d.plan.groups[gi].targets[ti]
	if t.outlet == nil {
		d.conn.countFollowed(t)
		for _, inner := range t.inner {
			d.copyToGroup(inner, b, at)
		}
		return
	}
	if c := d.copyTo(t.outlet); c != nil {
		d.shareCopy(c, targetRef{gi, ti}, at)
		return
	}
	d.addCopy(d.plan, gi, ti, at)
}

// shareCopy lets a new copy serve a second target with the same hop. If only the second target is
// required, that target's options and group decide how the copy is handled.
func (d *delivery) shareCopy(c *Copy, to targetRef, at int64) {
	t := to.in(d.plan)
	if c.counts() || t.optional {
		c.isShared = c.isShared || (!t.optional && t.member == nil)
		if !t.optional && !t.isDefaultHop && c.plannedTarget().isDefaultHop {
			c.ensureExtras().servesNamedRoute = true
		}
		return
	}
	c.role = roleRequired
	if t.member == nil { // A member's target also lists the receivers there, so it is not replaced.
		c.setTarget(to)
		c.expires = d.expiry(at, t)
	}
}

// copyTo returns the copy that goes to an outlet, or nil. It skips an optional copy whose outcome
// was released.
func (d *delivery) copyTo(o Outlet) *Copy {
	if o == nil {
		return nil
	}
	for i := range d.copies {
		if c := &d.copies[i]; c.outlet() == o && !c.isGivenUp() {
			return c
		}
	}
	return nil
}

// addCopy makes a copy and counts it for its route. It is used for copies that vary among the
// messages of a plan, which countPlanUse does not count.
func (d *delivery) addCopy(p *plan, group, target int32, at int64) {
	t := p.at(group, target)
	d.makeCopy(t, group, target, at)
	d.countCopy(t)
}

func (d *delivery) makeCopy(t *planTarget, group, target int32, at int64) {
	queue := d.queueFor(t)
	route := t.route
	n := len(d.copies)
	d.copies = d.copies[:n+1] // makeCopies reserved the element, and recycle zeroed it.
	c := &d.copies[n]
	c.delivery = d
	c.queue = queue
	c.route = route
	c.group = group
	c.target = target
	c.role = roleOf(t)
	c.expires = d.expiry(at, t)
}

// countCopy counts a copy for the route of a target, unless the route discards.
func (d *delivery) countCopy(t *planTarget) {
	if !t.isNull {
		d.conn.tally(t.route).copied++
	}
}

// choose returns the index of the target that gets the message in a group with pick=any or
// pick=first, or -1 if every usable target has been tried. The batch may be nil. The caller holds
// the lock of d.conn.
func (d *delivery) choose(p *plan, g *planGroup, b *batch, tried pick.Tried) int {
	in := pick.Input{
		Up: func(i int) bool { return p.isUp(&g.targets[i]) },
		Busy: func(i int) (int, bool) {
			t := &g.targets[i]
			if !p.isUp(t) {
				return 0, false
			}
			return t.busy() + b.count(t), true
		},
		Property: func(name string) (string, bool) {
			return d.conn.inquire(d.conn.node.table.Snapshot(), &d.Message).readProperty(name)
		},
		Tried:       tried,
		Loads:       g.loads,
		BusyPerCopy: 1,
	}
	var i int
	if g.sharing != nil {
		i = d.chooseInCluster(p, g, b, in)
	} else {
		i = g.rule.Choose(&in)
	}
	if i >= 0 && g.rule.ByLoad() {
		b.choose(&g.targets[i])
	}
	return i
}

// prefersFirst reports whether an outlet wants requests to go to the first of equally busy hops.
func prefersFirst(o Outlet) bool {
	a, ok := o.(Asked)
	return ok && a.IsAsked()
}
