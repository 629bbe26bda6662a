package messenger

import (
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/loopmark"
	"github.com/fingerpost/fingerpost/internal/amqp/product"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/net/backoff"
	"github.com/fingerpost/fingerpost/routetable"
)

// A broker discards a message that is rejected, or that comes back too often. A queue's message that
// cannot be forwarded therefore gets no outcome. It is kept, unsettled, and forwarded again.

// forwarding is one call of Forward. The messenger's worker owns it once the first attempt is made.
type forwarding struct {
	messenger *Messenger
	delivery  *Delivery

	tracker *Tracker // the current attempt; nil during a pause
	served  servedHops
	pauses  backoff.Backoff
	timer   *time.Timer // ends the pause; nil unless the delivery is kept
	reason  string      // why the latest attempt has failed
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

// isQueue reports whether a link takes messages out of a queue. A broker's answer need not repeat
// the capabilities that were asked for.
func isQueue(peer *wire.Open, asked, granted *wire.Source) bool {
	isKnownBroker := product.Of(peer) != ""
	mayBeQueue := isKnownBroker || amqp.NamesQueue(asked) || amqp.NamesQueue(granted)
	return mayBeQueue && !namesTopic(asked) && !namesTopic(granted)
}

func namesTopic(s *wire.Source) bool {
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(s.Address, prefix) }
	return slices.Contains(s.Capabilities, "topic") || slices.ContainsFunc([]string{"topic://", "/topic/", "/exchange/"}, hasPrefix)
}

// endsForwarding reports whether an outcome leaves nothing for another attempt to do.
func endsForwarding(s *wire.State) bool {
	condition := fromWire(s.Error).Condition
	return s.Kind == wire.Accepted || condition == loopmark.Condition || condition == errExpired.Condition
}

// handleOutcome settles the delivery after an attempt, or schedules the next one. err says why the
// attempt has failed.
func (f *forwarding) handleOutcome(state *wire.State, err error) {
	if !f.mayKeep(state) {
		f.settle(state)
		return
	}
	isKept := f.keep(err.Error())
	if !isKept {
		f.settle(&wire.State{Kind: wire.Released})
		return
	}
	f.noteServed()
	f.tracker = nil
	f.messenger.kept[f] = struct{}{}
	f.timer = time.AfterFunc(f.pauses.Next(), f.retry)
}

func (f *forwarding) mayKeep(state *wire.State) bool {
	return f.delivery.link.isQueue && !endsForwarding(state) && !f.delivery.Settled()
}

// keep registers the delivery with its link. It returns false after a stop, or if the broker has the
// message back.
func (f *forwarding) keep(reason string) bool {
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
		f.messenger.log.Warn("message not forwarded; it is kept and tried again", "source", l.address, "error", reason)
	}
	f.reason = reason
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
