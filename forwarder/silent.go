package forwarder

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/forwarder/internal/health"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/product"
	"github.com/fingerpost/fingerpost/internal/net/silence"
	"github.com/fingerpost/fingerpost/internal/pick"
)

// The clock judges every dialled hop and source, and the receivers that have work, by the rule of
// package silence. This file notices a silent peer, closes it, and finds other ways for its copies.

// peerSilence is the clock's latest judgement of a dialled peer. The peer's lock guards it.
type peerSilence struct {
	// verdict stays silent after the connection has ended, until another one opens.
	verdict  silence.Verdict
	judgedAt int64

	hasStandby  bool // another route has answered since the latest judgement
	isReplacing bool // a goroutine runs peer.replace
}

// checkSilence judges a hop or the broker of a source. The caller holds the lock.
func (p *peer) checkSilence(at int64) {
	x := &p.silence
	if p.conn == nil || (at-x.judgedAt < int64(silence.Every) && !x.hasStandby) {
		return
	}
	c := p.conn.transport
	v := c.Judge()
	switch {
	case v.IsSilent() && !x.verdict.IsSilent():
		p.node.log.Warn("hop silent", "hop", endpointText(&p.endpoint), "for", time.Since(v.Since).Round(time.Second))
	case x.verdict.IsSilent() && !v.IsSilent():
		p.node.log.Info("hop no longer silent", "hop", endpointText(&p.endpoint), "after", time.Since(x.verdict.Since).Round(time.Second))
	}
	address := p.conn.dialledBy.Address
	if v.IsSilent() != x.verdict.IsSilent() {
		p.node.hops.addresses.SetSilent(endpointText(&p.endpoint), address, v.IsSilent())
	}
	hasStandby := x.hasStandby
	x.hasStandby = false
	x.verdict = v
	x.judgedAt = at
	if v.IsSilent() && !x.isReplacing && c.MayCloseEarly(v, p.isBroker()) {
		x.isReplacing = p.node.start(func() { p.replace(c, address, v, hasStandby) })
	}
}

// isBroker reports whether the connected peer is known to be a broker or a router. The caller holds
// the lock.
func (p *peer) isBroker() bool {
	isKnownProduct := product.IsBroker(p.conn.transport.Engine.Remote())
	return p.nodeID != "" || isKnownProduct || p.node.passing.links.HasPassedTo(endpointText(&p.endpoint))
}

// replace closes the connection to a silent peer, if another route or another of the peer's
// addresses answers.
func (p *peer) replace(c *amqp.Conn, address string, v silence.Verdict, hasStandby bool) {
	var addresses []amqp.DialOptions
	if !hasStandby {
		addresses, _ = p.node.hops.dialOptions(&p.endpoint) // After an error there is none to try.
	}
	next := c.FindReplacement(p.node.ctx, addresses)
	if (hasStandby || next >= 0) && c.ConfirmSilence(p.node.ctx, v) {
		hop := endpointText(&p.endpoint)
		p.node.hops.addresses.Note(hop, address, amqp.SilenceError(v))
		if next >= 0 {
			p.node.hops.addresses.Note(hop, addresses[next].Address, nil)
		}
		c.AbortSilent(v)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.silence.isReplacing = false
}

// watchAfterWork is how long a competing consumer is watched after its last copy. A pre-settled copy
// leaves no other trace, and a dead host is late by then.
const watchAfterWork = 4 * time.Second

// queueSilence is what a send queue remembers between ticks. The queue's lock guards it.
type queueSilence struct {
	standby  *planTarget // the route that has answered in place of the silent peer, or nil
	workedAt int64       // the latest tick at which a receiver had work
}

// judge returns the verdict on the queue's peer at a tick, and whether its copies should look for
// other ways. The caller holds the lock.
func (q *sendQueue) judge(at int64) (v silence.Verdict, needsStandby bool) {
	if q.peer != nil {
		v = q.peer.silence.verdict
		needsStandby = v.IsSilent()
	} else {
		v = q.judgeReceiver(at)
		// The standby must be watched before TCP's next try: see Verdict.IsStillDeadBeside.
		needsStandby = v.State != silence.Answering
	}
	if !v.IsSilent() || q.conn == nil {
		q.silence.standby = nil
		q.setAvoidance(0)
	}
	return v, needsStandby
}

// judgeReceiver judges a client's receiver if that has work, and keeps its queue on the clock for
// as long as there is doubt.
func (q *sendQueue) judgeReceiver(at int64) (v silence.Verdict) {
	isClient := !q.gone.Load() && q.conn.client.accepted && q.conn.member == nil
	isWaitedFor := q.Busy() > 0 && q.is(health.SlowToSettle|health.Stuck)
	if isWaitedFor || (q.competes && q.sent != q.sentAtTick) {
		q.silence.workedAt = at
	}
	if !isClient || at-q.silence.workedAt > int64(watchAfterWork) {
		q.setState(health.Watched, 0)
		return v
	}
	q.setState(health.Watched, health.Watched)
	v = q.conn.transport.Judge()
	if v.State != silence.Answering {
		q.silence.workedAt = at
	}
	return v
}

// watchConsumer puts a competing consumer that gets a copy on the clock. The caller holds the lock.
func (q *sendQueue) watchConsumer() {
	q.setState(health.Watched, health.Watched)
	q.node.clock.activate(q)
}

// closeDeadReceiver closes the connection of a receiver whose standby answers, unless its listener
// has an idle timeout of its own. The caller holds no lock.
func (q *sendQueue) closeDeadReceiver(v, standby silence.Verdict) {
	listener := q.conn.client.listener
	if v.IsStillDeadBeside(standby) && (listener == nil || listener.IdleTimeout == 0) {
		q.node.log.Warn("receiver disconnected", "connection", q.conn.id, "from", q.conn.transport.RemoteAddr().String(), "reason", amqp.SilenceError(v))
		q.conn.transport.AbortSilent(v)
	}
}

// A silent peer may only be pausing, so a copy leaves it only for a hop that answers now. A sent
// copy stays until the connection ends. It then waits in the queue again, and leaves like the others.

// strandedCopy is a copy whose peer is silent, with the hops that could take it.
type strandedCopy struct {
	copyRef
	alternatives []*planTarget // the other routes of its groups
	routeChange

	hasStandby bool        // one of the alternatives answers
	successor  *planTarget // the first of the added routes that answers, or nil
	moveTo     *sendQueue  // the successor's queue, if the copy can go straight there
}

// routeChange says how the table has changed for a copy since its message was looked up.
type routeChange struct {
	isRemoved bool          // the table no longer leads to the copy's hop
	added     []*planTarget // the hops that have replaced that hop, or joined its group
}

// avoid finds other ways for the copies of a peer that does not answer. Only the clock calls it,
// without a lock.
func (q *sendQueue) avoid(v silence.Verdict) {
	q.mu.Lock()
	refs, stranded := q.strandedCopies()
	previous := q.silence.standby
	q.mu.Unlock()
	findRouteChanges(refs, stranded)

	search := standbySearch{answers: map[Outlet]bool{}}
	for _, x := range stranded {
		x.hasStandby = search.first(x.alternatives) != nil
		x.successor = search.first(x.added)
	}
	if previous != nil { // A queue that groups avoid gets no copies that would show its standby.
		search.first([]*planTarget{previous})
	}
	if !v.IsSilent() {
		return
	}
	eachLive(refs, func(d *delivery, c *Copy) { stranded[c].prepareToLeave(q) })

	q.mu.Lock()
	returned, redirected := q.takeLeaving(stranded)
	q.noteSearch(&search, len(refs) > 0)
	q.unlock()
	q.node.settle(returned)
	for _, cp := range redirected {
		cp.queue = stranded[cp].moveTo
		q.node.deliverAgain(cp)
	}
	if q.peer == nil && search.standby != nil {
		q.closeDeadReceiver(v, search.verdict)
	}
}

// strandedCopies lists the unsettled and the waiting copies. The caller holds the lock.
func (q *sendQueue) strandedCopies() (refs []copyRef, stranded map[*Copy]*strandedCopy) {
	type position struct {
		target *planTarget
		tried  pick.Tried
	}
	known := map[position][]*planTarget{} // Most copies have the same alternatives.
	stranded = map[*Copy]*strandedCopy{}
	add := func(c *Copy) {
		at := position{c.plannedTarget(), c.extras().tried}
		if _, ok := known[at]; !ok {
			known[at] = slices.Collect(c.alternatives)
		}
		refs = append(refs, refTo(c))
		stranded[c] = &strandedCopy{copyRef: refTo(c), alternatives: known[at]}
	}
	if q.link != nil {
		q.link.Unsettled(func(d *engine.OutDelivery) {
			if c, ok := d.Context.(*Copy); ok {
				add(c)
			}
		})
	}
	for i := range q.waiting.count {
		add(q.waiting.at(i))
	}
	return refs, stranded
}

// findRouteChanges looks the messages of stranded copies up again. The caller holds no lock.
func findRouteChanges(refs []copyRef, stranded map[*Copy]*strandedCopy) {
	type change struct {
		from *planTarget
		to   *plan
	}
	known := map[change]routeChange{}
	eachLive(refs, func(d *delivery, c *Copy) {
		if c.ended || !c.counts() || !d.followsTable() {
			return
		}
		p := d.conn.node.plans.find(d.link, &d.Message)
		if p == d.plan || p.isRefused() || !d.conn.mayUse(d.link, d, p) {
			return
		}
		key := change{c.plannedTarget(), p}
		if _, ok := known[key]; !ok {
			known[key] = p.changeSince(d.plan, key.from)
		}
		stranded[c].routeChange = known[key]
	})
}

// followsTable reports whether an ordinary lookup alone has decided where the message goes.
func (d *delivery) followsTable() bool {
	if d.link == nil || d.link.kind == memberLink {
		return false
	}
	hasOwnPlan := d.extras().durable.plan != nil || d.plan.hidden != nil
	return !hasOwnPlan && !d.isCarried()
}

// changeSince compares the plan with an older plan of the same message, for one of its targets.
func (p *plan) changeSince(old *plan, own *planTarget) routeChange {
	wasThere := map[string]bool{}
	for _, t := range old.targets {
		if t.outlet != nil {
			wasThere[t.hop.Key] = true
		}
	}
	var ownGroup *planGroup
	for g, t := range p.targets {
		if t.outlet != nil && t.hop.Key == own.hop.Key {
			ownGroup = g
		}
	}
	change := routeChange{isRemoved: ownGroup == nil}
	for g, t := range p.targets {
		isNew := t.queue != nil && !t.optional && !wasThere[t.hop.Key]
		standsIn := change.isRemoved || (g == ownGroup && !g.rule.All())
		if isNew && standsIn {
			change.added = append(change.added, t)
		}
	}
	return change
}

// prepareToLeave returns the sender's credit if later messages have another way, and finds the
// queue of the copy's successor. The caller holds the lock of the sender's connection.
func (x *strandedCopy) prepareToLeave(from *sendQueue) {
	d := x.delivery
	hasOtherWay := x.hasStandby || x.isRemoved || x.successor != nil
	holdsCredit := x.copy.counts() && d.link != nil && d.link.rules().hasCredit
	if hasOtherWay && holdsCredit {
		d.releaseCredit()
	}
	if x.successor == nil || d.stream != nil {
		return
	}
	// The copy keeps its plan, which has prepared the message only for the same kind of hop.
	if to := x.successor.queue; from.peer != nil && to.peer != nil && to.peer.isHop() {
		x.moveTo = d.queueFor(x.successor)
	}
}

// takeLeaving removes the waiting copies that go to another route of their group, and those that go
// to the target of an edit. The caller holds the lock.
func (q *sendQueue) takeLeaving(stranded map[*Copy]*strandedCopy) (returned, redirected []*Copy) {
	q.removeIf(nil, func(c *Copy) bool {
		switch x := stranded[c]; {
		case x == nil || c.delivery.serial.Load() != x.serial:
			return false
		case x.hasStandby && c.hasAlternative():
			c.end(cause.Returned, nil)
			returned = append(returned, c)
		case x.moveTo != nil:
			redirected = append(redirected, c)
		default:
			return false
		}
		return true
	})
	return returned, redirected
}

// noteSearch decides what becomes of new copies until the next tick. The caller holds the lock.
func (q *sendQueue) noteSearch(search *standbySearch, hadCopies bool) {
	q.silence.standby = search.standby
	switch {
	case search.standby != nil && q.conn != nil:
		q.setAvoidance(health.Doubted | health.Replaced)
		if q.peer != nil {
			q.peer.silence.hasStandby = true
		}
	case search.isPending || !hadCopies:
		q.setAvoidance(health.Doubted)
	default:
		q.setAvoidance(0)
	}
}

// setAvoidance publishes Doubted and Replaced, and sends the copies that are no longer held back.
// The caller holds the lock.
func (q *sendQueue) setAvoidance(to health.State) {
	wasDoubted := q.is(health.Doubted)
	q.setState(health.Doubted|health.Replaced, to)
	if wasDoubted && q.link != nil {
		q.sendWaiting()
	}
}

// standbySearch asks hops whether they answer now, each at most once.
type standbySearch struct {
	answers   map[Outlet]bool
	standby   *planTarget     // the first hop that has answered, or nil
	verdict   silence.Verdict // the verdict on that hop
	isPending bool            // a hop may answer soon, for example because it is being dialled
}

// first returns the first of the targets that answers, or nil. The caller holds no lock.
func (s *standbySearch) first(targets []*planTarget) *planTarget {
	for _, t := range targets {
		answers, isKnown := s.answers[t.outlet]
		if !isKnown {
			v := t.probe()
			answers = v.State == silence.Answering
			s.answers[t.outlet] = answers
			s.isPending = s.isPending || v.State == silence.Late
			if answers && s.standby == nil {
				s.standby = t
				s.verdict = v
			}
		}
		if answers {
			return t
		}
	}
	return nil
}

// probe returns the verdict on a hop, and dials it if necessary. A hop that is down counts as dead,
// and one that is being dialled as late. The caller holds no lock.
func (t *planTarget) probe() silence.Verdict {
	q := t.queue
	if q == nil {
		if !t.present() {
			return silence.Verdict{State: silence.Dead}
		}
		return silence.Verdict{State: silence.Answering}
	}
	isHop := q.peer != nil && q.peer.isHop()
	if isHop { // The plan's queue may have been retired, since a standby is idle.
		q = q.node.hops.queueFor(q.hop, q.queueKey)
	}
	q.mu.Lock()
	defer q.unlock()
	c := q.conn
	if q.peer != nil {
		c = q.peer.conn
	}
	if isHop && !q.isDrained() {
		q.used = true
		q.peer.lastUse = now()
		q.attach()
		q.peer.ensureConnected()
	}
	if !q.Present() {
		return silence.Verdict{State: silence.Dead}
	}
	if c == nil {
		return silence.Verdict{State: silence.Late}
	}
	v := c.transport.Judge()
	if isHop && (q.attachment.askedIn != nil || q.peer.held) {
		v.State = max(v.State, silence.Late)
	}
	return v
}
