package forwarder

import (
	"cmp"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A pulled message that waits in the router is outside the broker's control. Its lock may expire,
// no message of higher priority can overtake it, no other consumer can have it, and the end of the
// link costs it a redelivery. A source therefore pulls only what its receivers can accept:
//
//	credit + unsettled - set aside <= demand + lookahead
//
// The demand of an attached receiver is its credit plus its unsettled copies. The credit of any
// other hop says nothing about the consumers behind it, so its demand is found by trial: see pace.
const (
	// lookahead is how many messages wait for a receiver's next credit. They hide the round trip to
	// the broker, and serve a receiver that only polls.
	lookahead = 4

	// maxHeld bounds the messages that are held while a source continues with other messages.
	maxHeld = 100
)

// pullWindow is what a source knows of the demand for its messages. The source's lock guards it.
type pullWindow struct {
	pace         pace
	destinations []destination // where recent messages went, the latest last

	// aside holds the delivery.seq of each message that no receiver wants now. These messages do
	// not count against the window, so that the messages behind them can flow.
	aside map[uint64]struct{}

	taken int // counts the messages that a later router has given to a receiver: see reportTaken
	// fullSince is when the window became full, if no message has been accepted since. Otherwise it
	// is 0.
	fullSince  int64
	othersWait bool // the window has long been full, and some route has had no message
}

// demand is how many messages a hop can have at once (total), and how many more it could accept now
// (spare).
type demand struct{ total, spare int }

// limitCredit returns the credit that the broker should have. The result may be less than the
// broker's present credit.
func (s *source) limitCredit(have, free int) int {
	credit := s.chooseCredit(have, free)
	if credit > 0 && s.firstCredit.at == 0 {
		s.firstCredit = firstCreditOfLink{at: now(), accepted: s.report.Accepted}
	}
	return credit
}

func (s *source) chooseCredit(have, free int) int {
	l := s.link
	isLinkUsable := s.attached && !s.peer.isRenewing && !s.isRetired()
	isRunning := isLinkUsable && s.pause == nil
	if !isRunning || s.missingForTarget() != "" || s.awaitsHop() {
		s.window.pace = pace{}
		s.window.fullSince = 0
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
	want = min(want, free)
	if want > have && l.hasTarget {
		want = l.limitToCapacity(want, have)
	}
	switch {
	case have > most:
		return max(want, 0)
	case want > have+have/3: // A smaller increase is not worth a flow frame.
		return want
	}
	return have
}

// wantedCredit returns the credit that the broker should have, and the most that it may keep. The two
// differ because outcomes change the demand a moment before they reach the source.
func (s *source) wantedCredit() (want, most int) {
	w := &s.window
	unsettled := s.link.credit.inFlight + s.link.reassembly.unfinished()
	least, others, atReceivers := s.surveyDestinations()
	most = least + lookahead
	want = most - unsettled + len(w.aside)
	if want > 0 {
		w.fullSince = 0
		w.othersWait = false
	} else if w.fullSince == 0 {
		w.fullSince = now()
	}
	others = min(others, maxHeld+atReceivers-unsettled)
	if others > want {
		want = others
		most = max(most, others)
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

// surveyDestinations returns the smallest demand of any destination, since the next messages may
// all go there. If messages can go to different destinations, others is the most that any of them
// could accept now. atReceivers is the largest number of unsettled messages at one destination.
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
		total: p.measure(p.roots, unlimited, func(t *planTarget) int { return w.demandOfHop(t).total }),
		spare: p.measure(p.roots, unlimited, func(t *planTarget) int { return w.demandOfHop(t).spare }),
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
		p.hasQueue(await)
		return
	}
	for _, x := range s.window.destinations {
		x.plan.hasQueue(await)
	}
}

// setAside stops counting a message against the source's window, because no receiver wants it now.
// The caller holds the lock.
func (s *source) setAside(d *delivery) {
	if !d.senderWaits() { // The message is a dead letter, or its link is gone.
		return
	}
	if s.window.aside == nil {
		s.window.aside = map[uint64]struct{}{}
	}
	s.window.aside[d.seq] = struct{}{}
	d.link.scheduleCredit()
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
		x.noteTaken()
		s.window.taken++
		d.link.scheduleCredit()
	}
}
