package forwarder

import (
	"iter"
	"time"

	"github.com/fingerpost/fingerpost/internal/pick"
)

// What becomes of a copy that came back released, and when waiting is over (DESIGN §5, waiting and retrying, failures).

// retryStep is what a released copy does next.
type retryStep uint8

const (
	retryEnded      retryStep = iota
	retryResend               // to an outlet
	retryAwaitRoute           // the whole message, for a row
	retryMerged               // it is over: another's outcome is its own
)

// A copy of an all group that a receiver released is tried again after that, doubled each time.
const (
	firstBackOff = 100 * time.Millisecond
	lastBackOff  = time.Second
)

// nextStep says what a copy does that came back released; copies that it makes beside it are added to more. Called under the lock of d.conn.
func (d *delivery) nextStep(c *Copy, more *[]*Copy) retryStep {
	if c.reason == endedYielded {
		d.moveToRival(c)
		return retryResend
	}
	if c.reason == endedLate || c.reason == endedExpired || d.Settled && c.state == copySent {
		return retryEnded
	}
	if t := c.extras().reader; t != nil && !t.mayBegin() {
		return retryEnded
	}
	picked := false // some group picked one of its rows for the copy
	for gi, tried := range c.enclosingGroups() {
		if d.plan.groups[gi].rule.All() {
			continue
		}
		picked = true
		switch s := d.tryNextRoute(c, gi, tried, more); s {
		case retryEnded:
		case retryMerged:
			return retryEnded
		default:
			return s
		}
	}
	if !picked && c.reason == endedByReceiver && c.state == copySent && d.retry(c) {
		return retryResend
	}
	if c.reason == endedGone && d.waitAgain(c) {
		return retryAwaitRoute
	}
	return retryEnded
}

// enclosingGroups gives the copy's group and the rows of it that were tried, and then those around it: of a name that is nothing but the copy's way to its
// hop, the group that it is a row of.
func (c *Copy) enclosingGroups() iter.Seq2[int32, pick.Tried] {
	return func(yield func(int32, pick.Tried) bool) {
		groups := c.in.plan.groups
		gi, tried := c.group, c.extras().tried.With(c.target)
		for yield(gi, tried) && groups[gi].isOnly {
			o := groups[gi].outer
			gi, tried = o.group, c.triedIn(o.group).With(o.target)
		}
	}
}

// triedGroup is the rows of a group around the copy's own that were tried.
type triedGroup struct {
	group int32
	tried pick.Tried
}

func (c *Copy) triedIn(group int32) pick.Tried {
	for _, x := range c.extras().triedAround {
		if x.group == group {
			return x.tried
		}
	}
	return 0
}

func (c *Copy) noteTried(group int32, tried pick.Tried) {
	x := c.ensureExtras()
	for i := range x.triedAround {
		if x.triedAround[i].group == group {
			x.triedAround[i].tried = tried
			return
		}
	}
	x.triedAround = append(x.triedAround, triedGroup{group, tried})
}

// tryNextRoute sends a copy on to another row of its group, or of one around it.
func (d *delivery) tryNextRoute(c *Copy, gi int32, tried pick.Tried, more *[]*Copy) retryStep {
	g := &d.plan.groups[gi]
	ti := d.choose(g, nil, tried)
	if ti < 0 {
		return retryEnded
	}
	t := &g.targets[ti]
	if t.outlet == nil {
		c.noteTried(gi, tried.With(int32(ti)))
		return d.tryName(c, t, more)
	}
	if other := d.copyTo(t.outlet); other != nil && other != c {
		d.mergeCopy(c, other, t.optional)
		return retryMerged
	}
	d.move(c, targetRef{gi, int32(ti)}, tried)
	return retryResend
}

// move has a copy that came back go to another target.
func (d *delivery) move(c *Copy, to targetRef, tried pick.Tried) {
	t := to.in(d.plan)
	d.conn.tally(c.route).released++
	c.group, c.target, c.route = to.group, to.target, t.route
	c.ensureExtras().tried = tried
	c.reason = endedByReceiver
	c.clearDelay()
	if c.state == copySent {
		c.acquired, c.expires = true, d.expiry(now(), t)
	}
	c.state = copyQueued
	d.countCopy(t)
	d.retainPayload()
}

// clearDelay has the copy tried again at once.
func (c *Copy) clearDelay() {
	if c.extra != nil {
		c.extra.due = 0
	}
}

// targetRef is a target that is no name, in its group.
type targetRef struct{ group, target int32 }

func (x targetRef) in(p *plan) *planTarget { return p.at(x.group, x.target) }

// leaves adds to all the hops that the groups of a name pick.
func (d *delivery) leaves(all []targetRef, groups []int32) []targetRef {
	for _, gi := range groups {
		g := &d.plan.groups[gi]
		from, to := 0, len(g.targets)
		if !g.rule.All() {
			from = d.choose(g, nil, 0)
			to = from + 1
		}
		for ti := from; ti < to; ti++ {
			if t := &g.targets[ti]; t.outlet == nil {
				all = d.leaves(all, t.inner)
			} else {
				all = append(all, targetRef{gi, int32(ti)})
			}
		}
	}
	return all
}

// tryName sends a copy on to a row that is a name: to the first hop that it leads to. The others get copies of their own.
func (d *delivery) tryName(c *Copy, name *planTarget, more *[]*Copy) retryStep {
	d.conn.countMatches(name.lookup, 1)
	s := retryEnded
	var lender *Copy
	for _, to := range d.leaves(nil, name.inner) {
		t := to.in(d.plan)
		switch other := d.copyTo(t.outlet); {
		case other != nil && other != c:
			lender = other
		case s == retryEnded:
			d.move(c, to, 0)
			s = retryResend
		case d.stream == nil && other == nil && len(d.copies) < cap(d.copies):
			d.addCopy(to.group, to.target, now())
			x := &d.copies[len(d.copies)-1]
			x.tap = x.tap || c.tap
			if d.pending++; !x.tap {
				d.counting++
			}
			x.timed, x.droppable = x.tap || d.counting > 1, x.tap || d.isUnthrottled()
			*more = append(*more, x)
		}
	}
	if s == retryEnded && lender != nil {
		d.mergeCopy(c, lender, name.optional)
		return retryMerged
	}
	return s
}

// lend: the hop that a copy would go to has another one already, whose outcome counts for this one too.
func (d *delivery) mergeCopy(c, other *Copy, optional bool) {
	if !c.tap && !optional && other.tap {
		other.tap = false
		if !other.ended {
			d.counting++
		}
	}
	if !c.tap {
		c.tap = true
		d.counting--
	}
}

// retry has a copy tried again at the same hop, behind later ones.
func (d *delivery) retry(c *Copy) bool {
	t := c.plannedTarget()
	at, x := now(), c.ensureExtras()
	if x.releases == 0 {
		c.expires = d.expiry(at, t)
	}
	if t.retry >= 0 && int(x.releases) >= t.retry || d.conn.node().draining.Load() {
		return false
	}
	x.due = at + int64(min(firstBackOff<<min(x.releases, 10), lastBackOff))
	if x.due >= c.expires && c.expires != d.expiresAt { // one whose life ends first waits for that, and is told so
		return false
	}
	x.releases++
	c.acquired, c.state = true, copyQueued
	return true
}

// expiry is when a copy that is not sent is given back.
func (d *delivery) expiry(from int64, t *planTarget) int64 {
	at := from + int64(t.timeout)
	if d.expiresAt != 0 && d.expiresAt < at {
		at = d.expiresAt
	}
	return at
}

// waitAgain puts a message of a targeted link whose only hop went away, and that nobody has seen, back among those that wait for a row
// (DESIGN §4).
func (d *delivery) waitAgain(c *Copy) bool {
	l, q := d.link, c.plannedTarget().queue
	if q == nil || q.peer != nil { // what else says that it is gone may say so again
		return false
	}
	if l == nil || d.in == nil || !l.hasTarget || l.kind == managementLink || l.l == nil || l.l.Gone() || d.answered || len(d.copies) != 1 || c.inDoubt {
		return false
	}
	d.conn.countEnded(c)
	if d.stream != nil {
		d.stream.forgetReaders()
	}
	clear(d.copies)
	d.copies, d.pending, d.counting = d.copies[:0], 0, 0
	l.waitForRouteInOrder(d)
	return true
}

// hasAlternative tells whether another row of the copy's group, or of one around it, could take it now.
func (c *Copy) hasAlternative() bool {
	for gi, tried := range c.enclosingGroups() {
		g := &c.in.plan.groups[gi]
		if g.rule.All() {
			continue
		}
		for i := range g.targets {
			if !tried.Has(i) && c.in.plan.reaches(&g.targets[i]) {
				return true
			}
		}
	}
	return false
}

// reaches tells whether a target is a hop that is present, or a name that leads to one.
func (p *plan) reaches(t *planTarget) bool {
	if t.outlet != nil {
		return t.outlet.Present()
	}
	for _, gi := range t.inner {
		for i := range p.groups[gi].targets {
			if p.reaches(&p.groups[gi].targets[i]) {
				return true
			}
		}
	}
	return false
}
