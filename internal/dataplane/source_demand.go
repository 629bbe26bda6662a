package dataplane

import (
	"cmp"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A source pulls as many messages as their destination can have at once, which is its demand:
//
//	hop                         demand
//	an attached receiver        its credit, plus the copies that it has
//	a broker, router, adapter   the pace (pull.Pace), or twice what a later router reports as taken
//	consumers at a member       the same, but at most their announced window and the pace's headroom
//	null                        unlimited
//
// A source whose messages all share one plan asks that plan. Any other source cannot know where the
// next message will go, and asks the plans of its recent messages (source_destination.go).

// demand is how many messages a hop can have at once (total), and how many more it could accept now
// (spare).
type demand struct{ total, spare int }

// surveyDestinations returns the smallest demand of any destination, since the next messages may
// all go there. If messages can go to different destinations, others is the most that any of them
// could accept now. atReceivers is the largest number of unsettled messages at one destination.
func (s *source) surveyDestinations() (least, others, atReceivers int) {
	w := &s.window
	if p := s.onlyPlan(); p != nil {
		return w.recentDemandOf(p), 0, 0
	}
	if w.othersWait {
		others = lookahead
	}
	for i, x := range w.destinations {
		d := w.demandOf(x.plan)
		if i == 0 || d.total < least {
			least = d.total
		}
		atReceivers = max(atReceivers, d.total-d.spare)
		if len(w.destinations) > 1 {
			others = max(others, d.spare)
		}
	}
	return least, others, atReceivers
}

// onlyPlan returns the plan that all messages of the source share, or nil if each message needs its
// own lookup.
func (s *source) onlyPlan() *plan {
	if s.config.To == "" {
		return nil
	}
	if p := s.node.plans.find(cmp.Or(s.link, s.idleLink), &s.blank); !p.tested && p.declined == 0 {
		return p
	}
	return nil
}

// demandOf returns the demand of a plan.
func (w *pullWindow) demandOf(p *plan) demand {
	return demand{
		total: w.totalDemandOf(p),
		spare: p.measure(p.roots, unlimited, func(t *planTarget) int { return w.demandOfHop(t).spare }),
	}
}

// totalDemandOf reads every worker of a pool, so its cost grows with the pool.
func (w *pullWindow) totalDemandOf(p *plan) int {
	return p.measure(p.roots, unlimited, func(t *planTarget) int { return w.demandOfHop(t).total })
}

// recentDemand is the total demand of a plan, and how long that is reused. Each job causes a review of the
// source's credit, but hardly changes the total. If each review read the whole pool, a pool would cost the
// square of its size.
type recentDemand struct {
	plan  *plan
	total int
	until int64

	isAwaited bool // awaitCredit has asked the plan's receivers since the total was found
}

// workersPerMillisecond says how long a total is reused: 30 ms for 3,000 workers, and not at all for 99.
const workersPerMillisecond = 100

// recentDemandOf is totalDemandOf, unless it has a recent result.
func (w *pullWindow) recentDemandOf(p *plan) int {
	if x := &w.recent; x.plan == p && now() < x.until {
		return x.total
	}
	workers := p.countTargets()
	w.recent = recentDemand{plan: p, total: w.totalDemandOf(p), until: now() + int64(workers/workersPerMillisecond)*millisecond}
	return w.recent.total
}

// noteAwaited reports whether the receivers of the recent plan have yet to be asked to report more credit.
func (w *pullWindow) noteAwaited() (isFirst bool) {
	isFirst = !w.recent.isAwaited
	w.recent.isAwaited = true
	return isFirst
}

func (w *pullWindow) demandOfHop(t *planTarget) demand {
	switch q := t.queue; {
	case t.isNull:
		return demand{unlimited, unlimited}
	case q == nil || q.peer != nil || (q.toSite() && !q.competes): // A site does not pass on its subscribers' credit.
		width := max(w.pace.Width(), 2*w.taken)
		if t.member != nil && t.member.first.window.Load() > 0 {
			width = min(width, int(t.member.first.window.Load())+w.pace.Headroom())
		}
		if !t.present() {
			return demand{total: width}
		}
		return demand{width, max(width+1-t.busy(), 0)}
	case q.gone.Load():
		return demand{}
	default:
		spare := int(q.spareCredit.Load())
		if !q.competes && !q.tracksCredit.Load() && spare > 0 {
			spare = max(spare-q.Busy(), 0)
		}
		return demand{max(spare+q.Busy(), 0), max(spare, 0)}
	}
}

// awaitsHop reports whether a hop that every message needs is not connected yet, and starts
// dialling it. Until it is connected, the node cannot know whether it is down.
func (s *source) awaitsHop() bool {
	p := s.onlyPlan()
	if p == nil {
		return false
	}
	isDialling := func(t *planTarget) bool { return t.queue != nil && t.queue.peer != nil && !t.queue.peer.up.Load() }
	if p.missingTarget(p.roots, func(t *planTarget) bool { return t.present() && !isDialling(t) }) == nil {
		return false
	}
	for _, t := range p.targets {
		if isDialling(t) && t.present() && !t.optional {
			s.node.clock.schedule(t.queue.connect)
			break
		}
	}
	return true
}

// connect starts dialling the queue's hop. The caller holds no lock.
func (q *sendQueue) connect() {
	q.mu.Lock()
	q = q.current()
	defer q.unlock()
	if !q.retired {
		q.used = true
		q.peer.ensureConnected()
	}
}

// awaitCredit arranges a review of the link's credit when one of its receivers gives more credit.
func (s *source) awaitCredit() {
	await := func(t *planTarget) bool {
		if t.queue.peer == nil {
			t.queue.level.block(s.link)
		}
		return false
	}
	if p := s.onlyPlan(); p != nil {
		if s.window.noteAwaited() { // Otherwise the next tick makes up for a report that is missed.
			p.hasQueue(await)
		}
		return
	}
	for _, x := range s.window.destinations {
		x.plan.hasQueue(await)
	}
}

// A router cannot pass its receivers' credit on to an earlier router's source. Instead, at each
// tick it reports which pulled messages its receivers hold unsettled, using the state received
// (AMQP 1.0 part 3, 3.4.1). The source then pulls twice that many, so a receiver that settles in
// batches gets its whole batch.

// receivedState is the state received, encoded.
var receivedState = (&wire.State{Kind: wire.Received}).Append(nil)

// reportTaken tells an earlier router's source, once, that a receiver has the copy. The caller holds the lock.
func (q *sendQueue) reportTaken(cp *Copy) {
	if !cp.delivery.isPulled() || !q.isClientReceiver() || cp.droppable {
		return
	}
	isPulledElsewhere := cp.delivery.link.source() == nil
	if isPulledElsewhere && !cp.extras().isReported {
		cp.ensureExtras().isReported = true
		w := q.conn.deferred()
		w.progress = append(w.progress, progress{refTo(cp), receivedState})
	}
}

// noteTaken handles a later router's report that a receiver has the message. The caller holds the
// lock.
func (s *source) noteTaken(d *delivery) {
	if x := &d.extra.pull; !x.isTaken {
		x.isTaken = true
		s.window.taken++
		d.link.scheduleCredit()
	}
}
