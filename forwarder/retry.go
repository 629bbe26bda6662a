package forwarder

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/pick"
)

// A copy that comes back released has not been consumed, so it may go elsewhere. In a group that
// picks one route it goes to the next route. Otherwise it is sent to the same hop again after a
// delay, until its timeout or the route's retry limit.

// retryStep is what a released copy does next.
type retryStep uint8

const (
	retryEnded      retryStep = iota
	retryResend               // the copy goes to an outlet
	retryAwaitRoute           // the whole message waits for a route
	retryMerged               // the copy ends, and another copy's outcome counts for it
	retryRefused              // the copy ends with its new hop's answer to an optional copy
)

// The delay before a released copy goes to the same hop again doubles between these.
const (
	firstBackOff = 100 * time.Millisecond
	lastBackOff  = time.Second
)

// nextStep decides what a released copy does. Further copies that it makes are added to more. The
// caller holds the lock of d.conn.
func (d *delivery) nextStep(c *Copy, more *[]*Copy) retryStep {
	required := c.standsInFor()
	// Late refers to the optional route's timeout, not the required route's.
	mayGoOn := c.cause.Rule().Reroute || (required != nil && c.cause == cause.Late)
	if !mayGoOn || c.isWithdrawn() {
		return retryEnded
	}
	if c.cause == cause.Yielded {
		if c.mayHandBack() && c.idleRival() == c.target {
			return retryEnded
		}
		d.moveToRival(c)
		return retryResend
	}
	if d.Settled && c.state == copySent {
		return retryEnded
	}
	if t := c.extras().reader; t != nil && !t.mayBegin() {
		return retryEnded
	}
	if required != nil {
		return c.failOverAs(required, more)
	}
	step, picked := d.tryOtherRoutes(c, more)
	if step != retryEnded {
		return step
	}
	if s := d.link.source(); s != nil && c.cause == cause.Released && c.counts() && c.leadsToRouter() {
		s.setAside(d) // Competing consumers there may have declined it.
	}
	if !picked && c.cause == cause.Released && d.retry(c) {
		return retryResend
	}
	if (c.cause == cause.Gone || c.cause == cause.NoReceiver) && d.waitAgain(c) {
		return retryAwaitRoute
	}
	return retryEnded
}

// tryOtherRoutes moves a copy to an untried route of the innermost group that has one. picked
// reports whether any enclosing group picks a single route.
func (d *delivery) tryOtherRoutes(c *Copy, more *[]*Copy) (step retryStep, picked bool) {
	for gi, tried := range c.enclosingGroups() {
		if d.plan.groups[gi].rule.All() {
			continue
		}
		step = d.tryNextRoute(c, gi, tried, more)
		picked = true
		if step != retryEnded {
			break
		}
	}
	return step, picked
}

// findsReceiverGone reports whether a resent copy has found no route at the next router. Its first
// attempt was not rejected, so its receiver has left or that router has restarted. The sender may
// then try again, as if the receiver had been at this router.
func (c *Copy) findsReceiverGone() bool {
	if !c.extras().acquired || !c.isDialled() || c.cause != cause.NoRouteAhead {
		return false
	}
	_, isMixed := c.outcome.State.Error.Info.Get("copies") // Another of that router's copies may have been accepted.
	return !isMixed
}

// enclosingGroups yields the copy's group with the targets that were tried, and then each outer group
// whose route is a name that leads only to this copy.
func (c *Copy) enclosingGroups() iter.Seq2[int32, pick.Tried] {
	return func(yield func(int32, pick.Tried) bool) {
		groups := c.delivery.plan.groups
		gi := c.group
		tried := c.extras().tried.With(c.target)
		for yield(gi, c.withBarred(gi, tried)) && groups[gi].isOnly {
			o := groups[gi].outer
			gi = o.group
			tried = c.triedIn(o.group).With(o.target)
		}
	}
}

// mayMoveTo reports whether a copy may move from its hop to the target next. One copy serves all
// routes to a hop, so every other group that requires the current hop must also be able to pick the
// new hop.
func (c *Copy) mayMoveTo(next *planTarget) bool {
	return c.othersAll(func(g *planGroup) bool { return !g.rule.All() && g.requires(next.outlet) })
}

// othersAll reports whether a condition holds for every other group that may rely on the copy.
func (c *Copy) othersAll(holds func(*planGroup) bool) bool {
	groups := c.delivery.plan.groups
	for gi := 0; c.isShared && gi < len(groups); gi++ {
		if g := &groups[gi]; int32(gi) != c.group && g.requires(c.outlet()) && !holds(g) {
			return false
		}
	}
	return true
}

// requires reports whether a required route of the group leads straight to an outlet.
func (g *planGroup) requires(o Outlet) bool {
	return o != nil && slices.ContainsFunc(g.targets, func(t planTarget) bool { return t.outlet == o && !t.optional })
}

// withBarred adds to tried the targets of a group that the copy may not move to.
func (c *Copy) withBarred(gi int32, tried pick.Tried) pick.Tried {
	targets := c.delivery.plan.groups[gi].targets
	for i := 0; c.isShared && i < len(targets); i++ {
		if !c.mayMoveTo(&targets[i]) {
			tried = tried.With(int32(i))
		}
	}
	return tried
}

// triedGroup records the tried targets of an outer group.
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
	return pick.Tried{}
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

// tryNextRoute moves a copy to an untried route of a group.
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
		return d.mergeCopy(c, other, targetRef{gi, int32(ti)})
	}
	d.move(c, targetRef{gi, int32(ti)}, tried)
	return retryResend
}

// move gives a returned copy a new target.
func (d *delivery) move(c *Copy, to targetRef, tried pick.Tried) {
	t := to.in(d.plan)
	d.conn.tally(c.route).released++
	d.conn.countFailedCopy(c)
	c.group = to.group
	c.target = to.target
	c.route = t.route
	c.ensureExtras().tried = tried
	c.clearDelay()
	if c.state == copySent {
		c.extra.acquired = true
		c.expires = d.expiry(now(), t)
	}
	c.state = copyQueued
	d.countCopy(t)
	d.copyPayload()
}

func (c *Copy) clearDelay() {
	if c.extra != nil {
		c.extra.due = 0
	}
}

// leaves appends the hops that the groups of a name pick.
func (d *delivery) leaves(all []targetRef, groups []int32) []targetRef {
	for _, gi := range groups {
		g := &d.plan.groups[gi]
		from := 0
		to := len(g.targets)
		if !g.rule.All() {
			from = d.choose(g, nil, pick.Tried{})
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

// tryName moves a copy to the first required hop that a name leads to. The name's other hops get
// new copies, unless they already have a copy.
func (d *delivery) tryName(c *Copy, name *planTarget, more *[]*Copy) retryStep {
	d.conn.countFollowed(name)
	s := retryEnded
	var lender *Copy
	var lent targetRef
	for _, to := range d.leaves(nil, name.inner) {
		t := to.in(d.plan)
		isNeeded := t.optional == name.optional // False for an optional route behind a required name.
		switch other := d.copyTo(t.outlet); {
		case other != nil && other != c && isNeeded:
			d.relyOn(lender, c)
			lender = other
			lent = to
		case s == retryEnded && isNeeded:
			d.move(c, to, pick.Tried{})
			s = retryResend
		case other == nil && len(d.copies) < cap(d.copies):
			d.addCopy(to.group, to.target, now())
			x := &d.copies[len(d.copies)-1]
			x.role = cmp.Or(x.role, c.role)
			d.awaitCopy(x.role)
			x.timed = !x.counts() || d.counting > 1
			x.droppable = !x.counts() || d.isUnthrottled()
			if d.stream != nil {
				d.stream.addReader(x)
			}
			*more = append(*more, x)
		}
	}
	if s == retryEnded && lender != nil {
		return d.mergeCopy(c, lender, lent)
	}
	d.relyOn(lender, c)
	return s
}

// relyOn makes the sender's outcome wait for the copy other, because c has failed over to the same
// hop. It does nothing if other is nil or c does not count.
func (d *delivery) relyOn(other, c *Copy) {
	if other == nil || !c.counts() {
		return
	}
	// Two copies now rely on other, so failOverAs must not replace it.
	if merged := other.standsInFor(); merged != nil {
		merged.extra.standIn = nil
	}
	d.setRole(other, roleSharedAfterFailover)
}

// mergeCopy handles a copy c whose new hop already has a copy of the message, given as other. The
// sender's outcome then waits for other instead of c. If other was optional and has failed at that
// hop, c fails too, and so gets its dead letter.
func (d *delivery) mergeCopy(c, other *Copy, to targetRef) retryStep {
	if !c.counts() {
		return retryMerged
	}
	t := to.in(d.plan)
	wasOptional := other.role == roleOptional
	if other.role == roleFailed {
		d.move(c, to, c.extras().tried)
		c.queue = other.queue
		c.state = other.state
		c.end(other.failure())
		return retryRefused
	}
	d.relyOn(other, c)
	if wasOptional && t.member == nil {
		c.ensureExtras().standIn = other
		if c.state == copySent {
			c.expires = d.expiry(now(), t) // See failOverAs.
		}
	}
	d.setRole(c, roleMerged)
	return retryMerged
}

// retry schedules a copy for the same hop, behind later messages, and reports whether it did.
func (d *delivery) retry(c *Copy) bool {
	t := c.plannedTarget()
	at := now()
	x := c.ensureExtras()
	if x.releases == 0 {
		c.expires = d.expiry(at, t)
	}
	if (t.retry >= 0 && int(x.releases) >= t.retry) || d.conn.node.draining.Load() {
		return false
	}
	x.due = at + int64(min(firstBackOff<<min(x.releases, 10), lastBackOff))
	if x.due >= c.expires && c.expires != d.expiresAt { // If the message expires first, it waits and is rejected as expired.
		return false
	}
	x.releases++
	x.acquired = true
	c.state = copyQueued
	return true
}

// expiry returns when an unsent copy times out.
func (d *delivery) expiry(from int64, t *planTarget) int64 {
	at := from + int64(t.timeout)
	if d.expiresAt != 0 && d.expiresAt < at {
		at = d.expiresAt
	}
	return at
}

// waitAgain makes a message wait for a route again, if its link has a target and its only required
// receiver left without seeing it. It reports whether it did.
func (d *delivery) waitAgain(c *Copy) bool {
	l := d.link
	q := c.plannedTarget().queue
	if q == nil || (q.peer != nil && q.peer.member == nil) { // Any other hop might be found gone again and again.
		return false
	}
	isAwaited := c.counts() && d.senderWaits() && !d.answered && l.link != nil && !l.link.Gone()
	if !isAwaited || !d.isOnlyRequired(c) || c.inDoubt {
		return false
	}
	linkAllowsWait := l.rules().waitsAgain && (l.hasTarget || l.isForTemporaryQueue(d))
	if !linkAllowsWait {
		return false
	}
	d.conn.countEnded(c)
	if d.stream != nil {
		d.stream.forgetReader(c.extra.reader)
	}
	d.releaseCopy(c.role)
	c.ended = true
	if len(d.copies) > 1 {
		d = d.leaveOptionalCopies()
	}
	clear(d.copies)
	d.copies = d.copies[:0]
	d.ensureExtras().unrouted.noteOrphaned(now())
	l.hold(heldMessage{delivery: d})
	return true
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
	for gi, tried := range c.enclosingGroups() {
		g := &c.delivery.plan.groups[gi]
		if g.rule.All() {
			continue
		}
		for i := range g.targets {
			t := &g.targets[i]
			skipOptional := func(hop *planTarget) bool { return hop.optional != t.optional || yield(hop) }
			if !tried.Has(i) && !c.delivery.plan.eachHop(t, skipOptional) {
				return
			}
		}
	}
}

// A copy may be sent unsettled although no sender waits for its outcome. Either its sender has
// since settled it (AMQP 1.0 part 2, 2.6.12), or its receiver accepts no pre-settled messages.

// wantsNoOutcome reports whether the sender has settled the message. Any goroutine may call it.
func (m *Message) wantsNoOutcome() bool { return m.Settled || m.settledLate.Load() }

// handleSenderSettled passes the sender's settlement on. Receivers that have the message learn of
// it at once, and the others when they get the message. The caller holds the lock of d.conn.
func (d *delivery) handleSenderSettled() {
	d.settledLate.Store(true)
	for i := range d.copies {
		if cp := &d.copies[i]; !cp.ended && cp.plannedTarget().queue != nil {
			w := d.conn.deferred()
			if w.settled == nil {
				w.settled = map[*sendQueue]int{}
			}
			w.settled[d.queueFor(cp.plannedTarget())]++
		}
	}
}

// walkPerCopy bounds the cost of passSettled: it may scan this many unsettled copies for each copy
// whose sender has settled.
const walkPerCopy = 1024

// noteSenderSettled records that the senders of some copies have settled. A link with many unsettled
// copies is scanned only when enough have collected, or at the next tick. The caller holds no lock.
func (q *sendQueue) noteSenderSettled(copies int) {
	q.mu.Lock()
	q = q.mergedInto()
	defer q.unlock()
	if q.backlog == nil {
		return
	}
	q.toSettle += copies
	if q.toSettle > (q.Busy()-q.waiting.count)/walkPerCopy {
		q.passSettled()
	}
}

// passSettled settles the sent copies whose senders have settled. The caller holds the lock.
func (q *sendQueue) passSettled() {
	if q.link == nil || q.toSettle == 0 {
		return
	}
	q.toSettle = 0
	var settled []*Copy
	q.link.Unsettled(func(d *engine.OutDelivery) {
		if cp, ok := d.Context.(*Copy); ok && cp.delivery.settledLate.Load() && q.link.Whole(d) {
			settled = append(settled, cp)
		}
	})
	for _, cp := range settled {
		cp.out.Settle()
		q.finish(cp, cause.Accepted, nil)
	}
}

// settlesEarly settles a sent copy whose outcome no sender waits for, and reports whether it did.
// It lets the receiver settle a pre-settled message, unless that receiver holds a quarter of a
// fan-out's credit and would slow the other receivers. The caller holds the lock.
func (q *sendQueue) settlesEarly(cp *Copy) bool {
	if from := cp.delivery.link; cp.delivery.Settled {
		if !cp.timed || from == nil || !from.rules().hasCredit || q.busy.Load()+q.arriving <= from.credit.window.Load()/4 {
			return false
		}
		if q.link.ReceiverMode() == engine.ReceiverSecond { // The receiver must answer first. The hard limit bounds what it holds.
			cp.droppable = true
			w := q.conn.deferred()
			w.demoted = append(w.demoted, refTo(cp))
			return false
		}
	}
	cp.out.Settle()
	return true
}
