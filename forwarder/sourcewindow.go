package forwarder

import (
	"cmp"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// A pulled message that waits in the router is out of the broker's hands: its lock runs out, nothing
// can overtake it, no other consumer can have it, and the end of the link costs it a redelivery. So a
// source takes only what its receivers can take:
//
//	credit + unsettled - set aside <= demand + lookahead
//
// The demand of an attached receiver is its credit and what it has not settled. The credit of any other
// hop says nothing about the consumers behind it, so its demand is found by trial: see pace.
const (
	// lookahead is how many messages wait for a receiver's next credit. They hide the round trip to
	// the broker, and serve a receiver that only polls.
	lookahead = 4

	// maxHeld bounds the messages that wait while a source goes on with others.
	maxHeld = 100
)

// pullWindow is what a source knows of the demand for its messages. The source's lock guards it.
type pullWindow struct {
	pace         pace
	destinations []destination // of recent messages, the latest last

	// aside has the delivery.seq of the messages that nobody wants now. They do not count, so that those
	// behind them can flow.
	aside map[uint64]struct{}

	taken      int   // counts the messages that a later router has given to a receiver: see reportTaken
	fullSince  int64 // since when the window is full and no message was accepted, or 0
	othersWait bool  // it has long been full, and a route leads to none of the destinations
}

// demand is how many messages a hop can have at once, and how many of these it lacks.
type demand struct{ total, spare int }

// limitCredit returns the credit that the broker should have. It may be less than it has.
func (s *source) limitCredit(have, free int) int {
	l := s.link
	if !s.attached || s.isRetired() || s.pause != nil || s.missingForTarget() != "" || s.awaitsHop() {
		s.window.pace, s.window.fullSince = pace{}, 0
		return 0
	}
	if l.held.resuming {
		return have
	}
	want, most := s.wantedCredit()
	if want <= 0 && have == 0 {
		s.awaitCredit()
		want, most = s.wantedCredit() // A receiver may have given credit meanwhile.
	}
	if want = min(want, free); want > have && l.hasTarget {
		want = l.limitToCapacity(want, have)
	}
	switch {
	case have > most:
		return max(want, 0)
	case want > have+have/3: // Less is not worth a flow frame.
		return want
	}
	return have
}

// wantedCredit returns the credit that the broker should have, and the most that it may keep. The two
// differ because outcomes change the demand a moment before they reach the source.
func (s *source) wantedCredit() (want, most int) {
	w, unsettled := &s.window, s.link.credit.inFlight+s.link.reassembly.unfinished()
	least, others, atReceivers := s.surveyDestinations()
	most = least + lookahead
	if want = most - unsettled + len(w.aside); want > 0 {
		w.fullSince, w.othersWait = 0, false
	} else if w.fullSince == 0 {
		w.fullSince = now()
	}
	if others = min(others, maxHeld+atReceivers-unsettled); others > want {
		want, most = others, max(most, others)
	}
	bound := unlimited
	if held := max(len(s.held()), len(w.aside)); held > 0 {
		bound = maxHeld - held
	}
	if s.config.Prefetch > 0 {
		bound = min(bound, s.config.Prefetch-unsettled-s.abandoned)
	}
	return min(want, bound), max(min(most, bound), 0)
}

// surveyDestinations returns the demand of the destination that has the least, since the next messages
// may all be for that one. If messages can go different ways, others is how many the rest could take
// now. atReceivers is the most that one destination has not settled.
func (s *source) surveyDestinations() (least, others, atReceivers int) {
	w := &s.window
	if p := s.onlyPlan(); p != nil {
		return w.demandOf(p).total, 0, 0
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

// onlyPlan returns the plan that all messages of the source have, or nil if each finds its own.
func (s *source) onlyPlan() *plan {
	if s.config.To == "" {
		return nil
	}
	if p := s.n.findPlan(cmp.Or(s.link, s.idleLink), &s.blank); !p.tested && p.declined == 0 {
		return p
	}
	return nil
}

// demandOf returns the demand of a plan.
func (w *pullWindow) demandOf(p *plan) demand {
	return demand{
		total: p.measure(p.roots, func(t *planTarget) int { return w.demandOfHop(t).total }),
		spare: p.measure(p.roots, func(t *planTarget) int { return w.demandOfHop(t).spare }),
	}
}

func (w *pullWindow) demandOfHop(t *planTarget) demand {
	switch q := t.queue; {
	case t.isNull:
		return demand{unlimited, unlimited}
	case q == nil || q.peer != nil:
		width := max(w.pace.width, 2*w.taken)
		if !t.present() {
			return demand{total: width}
		}
		return demand{width, max(width+1-t.busy(), 0)}
	case q.gone.Load():
		return demand{}
	default:
		spare := int(q.spareCredit.Load())
		return demand{max(spare+q.Busy(), 0), max(spare, 0)}
	}
}

// awaitsHop has a hop dialled that every message needs, and reports whether there is one. Until it is
// connected, nobody knows whether it is down.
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
			s.n.runOnClock(t.queue.connect)
			break
		}
	}
	return true
}

// connect has the queue's hop dialled. The caller holds no lock.
func (q *sendQueue) connect() {
	q.mu.Lock()
	q = q.current()
	defer q.unlock()
	if !q.retired {
		q.used = true
		q.peer.ensureConnected()
	}
}

// awaitCredit has the link's credit revised when one of its receivers gives more.
func (s *source) awaitCredit() {
	await := func(t *planTarget) bool {
		if t.queue.peer == nil {
			t.queue.level.block(s.link)
		}
		return false
	}
	if p := s.onlyPlan(); p != nil {
		p.hasQueue(await)
		return
	}
	for _, x := range s.window.destinations {
		x.plan.hasQueue(await)
	}
}

// setAside stops counting a message that nobody wants now. The caller holds the lock.
func (s *source) setAside(d *delivery) {
	if d.in == nil { // It is a dead letter, or its link is gone.
		return
	}
	if s.window.aside == nil {
		s.window.aside = map[uint64]struct{}{}
	}
	s.window.aside[d.seq] = struct{}{}
	d.link.scheduleCredit()
}

// destination is a set of hops that messages have gone to.
type destination struct {
	plan   *plan  // the latest that led there
	hops   uint32 // a hash of them
	usedAt int64

	isStale bool // the plan is invalid, and its copies were withdrawn from competing consumers
}

const (
	// maxDestinations bounds the work of one grant.
	maxDestinations = 32

	// forgetDestinationAfter is how long a destination that gets no messages keeps the source pulling.
	forgetDestinationAfter = 10 * time.Second

	// lookAroundAfter is how long a full window may keep a route waiting that has had no message yet.
	lookAroundAfter = 5 * time.Second
)

// noteDestination records where a message is about to go, and has its receivers publish their credit.
func (w *pullWindow) noteDestination(p *plan, at int64) {
	if n := len(w.destinations); n > 0 && w.destinations[n-1].plan == p {
		w.destinations[n-1].usedAt = at
		return
	}
	x := destination{plan: p, usedAt: at}
	for _, t := range p.targets {
		if !t.optional {
			x.hops += t.hash
		}
		if q := t.queue; q != nil && q.peer == nil && !q.isPulledFor.Load() {
			q.isPulledFor.Store(true)
		}
	}
	all := slices.DeleteFunc(w.destinations, func(y destination) bool { return y.hops == x.hops })
	if len(all) == maxDestinations {
		all = slices.Delete(all, 0, 1)
	}
	w.destinations = append(all, x)
}

// checkWindow forgets the destinations that are out of date. If the window has long been full, it looks
// for a route whose messages may be stuck behind those that wait. The caller holds the lock.
func (s *source) checkWindow(at int64) {
	w, table := &s.window, s.n.table.Snapshot()
	if i := slices.IndexFunc(w.destinations, func(x destination) bool { return !x.isStale && !x.plan.isValid(s.n, table) }); i >= 0 {
		w.destinations[i].isStale = true
		s.n.runOnClock(s.n.withdrawCopies)
	}
	if len(w.destinations) > 1 {
		latest := w.destinations[len(w.destinations)-1]
		w.destinations = slices.DeleteFunc(w.destinations, func(x destination) bool {
			isIdle := at-x.usedAt > int64(forgetDestinationAfter) && w.demandOf(x.plan).spare > 0
			return x != latest && (isIdle || x.isStale)
		})
	}
	if w.fullSince != 0 && at-w.fullSince >= int64(lookAroundAfter) && s.onlyPlan() == nil {
		w.fullSince, w.othersWait = at, s.hasRouteBeside(w.destinations)
	}
}

// maxRoutesAround bounds the routes that hasRouteBeside reads. A table with more is taken to have one.
const maxRoutesAround = 1000

// hasRouteBeside reports whether a later message may have a route that no message to the destinations had.
func (s *source) hasRouteBeside(destinations []destination) bool {
	table, read := s.n.table.Snapshot(), 0
	routes := table.Routes()
	if pattern, ok := routetable.QuotePattern(s.config.To); ok && s.config.To != "" {
		own, _ := table.RowsOf(pattern, maxRoutesAround)
		routes = slices.Values(own)
	}
	for r := range routes {
		uses := func(x destination) bool {
			return slices.ContainsFunc(x.plan.lookup.routes, func(used *routeCount) bool { return used.id == r.ID })
		}
		isForMessages := !r.Optional && !isReplyPattern(r.Pattern) && r.Pattern != s.n.deadLetterName("")
		if read++; read > maxRoutesAround || isForMessages && !slices.ContainsFunc(destinations, uses) {
			return true
		}
	}
	return false
}

// pace is the demand of hops that are not attached receivers. It grows while they accept messages about
// as fast as they do when few are in flight. Beyond that, more messages would only wait behind the hop.
type pace struct {
	width    int
	unloaded time.Duration // the mean time to an acceptance while few messages are in flight
}

// paceSlack keeps the jitter of a fast hop from narrowing the pace.
const paceSlack = 100 * time.Millisecond

// noteAccepted takes the time that a message needed, and how many were in flight when it left.
func (p *pace) noteAccepted(took time.Duration, inFlight int) {
	switch {
	case inFlight > lookahead:
	case p.unloaded == 0:
		p.unloaded = took
	default:
		p.unloaded += (took - p.unloaded) / 4
	}
	switch {
	case took > 2*p.unloaded+paceSlack:
		p.width = max(p.width-1, 0)
	case p.width < 2*inFlight: // A width that is not used is not proven.
		p.width++
	}
}

// A router cannot pass its receivers' credit on. Instead it says at each tick which pulled messages they
// have and have not settled, by the state received (AMQP 1.0 part 3, 3.4.1). The source then takes twice as
// many, so a receiver that settles in batches gets its batch.

// receivedState is that state, encoded.
var receivedState = (&wire.State{Kind: wire.Received}).Append(nil)

// reportTaken tells an earlier router's source, once, that a receiver has the copy. The caller holds the lock.
func (q *sendQueue) reportTaken(cp *Copy) {
	if cp.in.isPulled() && q.isClientReceiver() && !cp.droppable && cp.in.link.source() == nil && !cp.extras().isReported {
		cp.ensureExtras().isReported = true
		w := q.c.deferred()
		w.progress = append(w.progress, progress{refTo(cp), receivedState})
	}
}

// noteTaken takes such a report. The caller holds the lock.
func (s *source) noteTaken(d *delivery) {
	if x := d.extra; !x.isTaken {
		x.isTaken = true
		s.window.taken++
		d.link.scheduleCredit()
	}
}

// drainWait is how long a drain waits for a source to fetch its messages. A client takes a drain that ends
// with credit left for an empty queue.
const drainWait = 100 * time.Millisecond

// awaitPulled keeps a receiver's drain open for drainWait, if a source pulls for it. The caller holds the lock.
func (q *sendQueue) awaitPulled() {
	if !q.isPulledFor.Load() || q.backlog == nil {
		return
	}
	at := q.c.clock()
	q.drainUntil = cmp.Or(q.drainUntil, at+int64(drainWait))
	if q.l.Draining() && q.l.Credit() > 0 && at < q.drainUntil {
		q.setAlarm(q.drainUntil)
	} else {
		q.drainUntil = 0
	}
	q.l.HoldDrain(q.drainUntil != 0)
}
