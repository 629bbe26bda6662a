package messenger

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/net/backoff"
	"github.com/fingerpost/fingerpost/routetable"
)

// A broker discards a message that is rejected, or that comes back too often. A queue's message that
// cannot be forwarded therefore gets no outcome. It is kept, unsettled, and forwarded again.
// If a hop refuses it, and the route names a dead letter, the next attempt sends that: see deadletter.go.

// forwarding is one call of Forward. The messenger's worker owns it once the first attempt is made.
type forwarding struct {
	messenger *Messenger
	delivery  *Delivery

	tracker *Tracker // the current attempt; nil during a pause
	served  servedHops
	pauses  backoff.Backoff
	timer   *time.Timer // ends the pause; nil unless the delivery is kept
	reason  string      // why the latest attempt has failed
	letter  *deadLetter // what the current or next attempt sends in place of the message, or nil

	// isRefused says that the latest attempt has failed for good. The lock of the delivery's connection guards it.
	isRefused bool
}

// servedHops lists the hops that get no further copy of a message. An optional entry may not have
// arrived, so it does not stand for a required copy.
type servedHops []destination

func (s servedHops) has(to *destination) bool {
	return slices.ContainsFunc(s, func(served destination) bool {
		return served.hasHopOf(*to) && (to.optional || !served.optional)
	})
}

func (s servedHops) hasMatch(match *routetable.Match) bool {
	return slices.ContainsFunc(s, func(served destination) bool { return served.comesFrom(match) })
}

// keptDeliveries is those of one link. The lock of its connection guards it.
type keptDeliveries struct {
	all map[*Delivery]*forwarding

	// These fields say what was logged since all was last empty.
	lastReason string
	wasFull    bool
}

// awaitHop reports whether messages would be stranded if the link ended now: a kept one whose hop may
// return, or those that find no room in the prefetch.
func (k *keptDeliveries) awaitHop(prefetch int) bool {
	for _, f := range k.all {
		if !f.isRefused {
			return true
		}
	}
	return len(k.all) >= prefetch
}

// endsForwarding reports whether an outcome leaves nothing for another attempt to do.
func endsForwarding(s *wire.State) bool {
	return s.Kind == wire.Accepted || fromWire(s.Error).Condition == errExpired.Condition
}

// handleOutcome settles the delivery after an attempt, or schedules the next one. err says why the
// attempt has failed.
func (f *forwarding) handleOutcome(state *wire.State, err error) {
	if f.letter != nil {
		f.handleLetterOutcome(state, err)
		return
	}
	if !f.mayKeep(state) {
		f.settle(state)
		return
	}
	f.noteServed()
	f.letter = f.tracker.dueLetter()
	if f.letter != nil {
		f.tryAgain(0, "message rejected; it goes to its dead letter", err.Error(), false)
		return
	}
	isRefused := state.Kind == wire.Rejected && !f.tracker.hasOutage()
	f.tryAgain(f.pauses.Next(), keptText, err.Error(), isRefused)
}

const keptText = "message not forwarded; it is kept and tried again"

// tryAgain keeps the delivery, and makes the next attempt after a pause. If it may not be kept, it is released.
func (f *forwarding) tryAgain(pause time.Duration, logText, reason string, isRefused bool) {
	if !f.keep(logText, reason, isRefused) {
		f.settle(&wire.State{Kind: wire.Released})
		return
	}
	f.tracker = nil
	f.messenger.kept[f] = struct{}{}
	f.timer = time.AfterFunc(pause, f.retry)
}

func (f *forwarding) mayKeep(state *wire.State) bool {
	return f.delivery.link.isQueue && !endsForwarding(state) && !f.delivery.Settled()
}

// keep registers the delivery with its link. It returns false after a stop, or if the broker has the
// message back.
func (f *forwarding) keep(logText, reason string, isRefused bool) bool {
	l := f.delivery.link
	l.conn.transport.Lock()
	defer l.conn.transport.Mutex().Unlock()
	if f.delivery.lost || l.isDraining() || f.messenger.closing.Load() {
		return false
	}
	if len(l.kept.all) == 0 {
		l.kept = keptDeliveries{all: map[*Delivery]*forwarding{}}
	}
	l.kept.all[f.delivery] = f
	if reason != f.reason && reason != l.kept.lastReason {
		l.kept.lastReason = reason
		f.messenger.log.Warn(logText, "source", l.address, "error", reason)
	}
	f.reason = reason
	f.isRefused = isRefused
	if len(l.kept.all) >= l.prefetch && !l.kept.wasFull {
		l.kept.wasFull = true
		f.messenger.log.Warn("kept messages fill the prefetch; no others are received", "source", l.address, "prefetch", l.prefetch)
	}
	return true
}

// noteServed adds the hops of the current attempt that have accepted, or are optional.
func (f *forwarding) noteServed() {
	f.tracker.mu.Lock()
	defer f.tracker.mu.Unlock()
	for _, c := range f.tracker.copies {
		hasArrived := c.outcome.State == Accepted || c.outcome.State == Settled
		if (hasArrived || c.to.optional) && !f.served.has(c.to) {
			to := *c.to
			to.optional = !hasArrived
			f.served = append(f.served, to)
		}
	}
}

// hasOutage reports whether a required copy has failed although its hop has not refused it for good.
func (t *Tracker) hasOutage() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.copies, func(c *outCopy) bool { return !c.to.optional && c.outcome.Err != nil && !c.isRefused })
}

// retry runs on the timer, since the worker must not wait for a slot.
func (f *forwarding) retry() {
	m := f.messenger
	if err := m.takeSlot(m.ctx); err != nil {
		return // Close releases the delivery.
	}
	m.worker.do(func() {
		if f.timer == nil {
			m.releaseSlot()
			return
		}
		if f.letter != nil {
			f.sendLetter()
			return
		}
		f.attempt()
	})
}

// stop releases a kept delivery, once the copies that were sent have their outcomes.
func (f *forwarding) stop() {
	if f.tracker != nil {
		f.tracker.withdraw()
		return
	}
	f.settle(&wire.State{Kind: wire.Released})
}

// settle gives the delivery its outcome. If its link has closed, the sender has it back already.
func (f *forwarding) settle(s *wire.State) {
	if f.timer != nil {
		f.timer.Stop()
		f.timer = nil
		delete(f.messenger.kept, f)
	}
	d := f.delivery
	d.link.conn.transport.Lock()
	defer d.link.release()
	delete(d.link.kept.all, d)
	_ = d.settleLocked(s)
}

// releaseKept releases the link's kept deliveries. It takes the endpoint's lock.
func (l *subLink) releaseKept() {
	l.endpoint.mu.Lock()
	defer l.endpoint.mu.Unlock()
	if l.receiver == nil {
		return
	}
	for _, f := range l.receiver.kept.all {
		f.messenger.worker.do(f.stop)
	}
}

// releaseKept releases the deliveries that a closing messenger keeps. It runs on the worker.
func (m *Messenger) releaseKept() {
	for f := range m.kept {
		if s := f.delivery.sub; s.messenger == m && !s.isDraining.Load() {
			s.drain() // Otherwise the messages would come again at once.
		}
		f.stop()
	}
}
