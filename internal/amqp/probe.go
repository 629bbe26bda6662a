package amqp

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Probe finds out what an address with a backlog is. Its links never settle, so the broker gets their messages back.
// In a round, one link takes a sample of one message, and others look for that:
//
//   - A twin, which was attached with the taker. Only a topic gives it the sample while the taker has it.
//   - Later links, before and after the taker has returned the sample. Only a queue gives it to them. The caller's own
//     link should have no credit meanwhile, or it would overtake.
//
// If both find it, the address has equal messages, and the next round counts them. Its taker waits, and then takes all
// that it can get. That empties a queue for the twin, and is more than a topic gathers for a later link.
//
// The probe's connection has its lock.
type Probe struct {
	samplers
	c *Conn

	links  []*sampler // of all rounds
	twin   *sampler
	taker  *sampler
	later  []*sampler
	size   int // of the sample that the round asks for
	rounds int

	timer   *time.Timer
	slowest time.Duration // the longest life of a later link, up to the end of its search

	isQueue, isTopic, isStopped bool
	hasWaited                   bool // a taker has found the address empty
}

const (
	// laterLinks allows for a broker that is slow to take a message back. Artemis may then end a drain too early.
	laterLinks = 4

	// probeRounds allows for other consumers that get a returned sample first, and for a count that is close.
	probeRounds = 3

	// twinLead allows for messages that are published between the attaches of the twin and the taker.
	twinLead = 32

	// largeSample is the most messages that are counted. An address that gives a new link as many at once is a queue.
	largeSample = 1024
)

// NewProbe begins a probe with links like a receiver's, in a session of c.
func NewProbe(c *Conn, s *engine.Session, name string, source wire.Source) *Probe {
	p := &Probe{samplers: samplers{s, name, source}, c: c}
	p.beginRound(1)
	return p
}

// IsQueue reports whether the probe, which may be nil, has shown a queue, and the broker has its messages back.
func (p *Probe) IsQueue() bool { return p != nil && p.isQueue && p.IsAtRest() }

// IsTopic reports whether the probe, which may be nil, has shown a topic.
func (p *Probe) IsTopic() bool { return p != nil && p.isTopic }

// IsIdle reports whether the probe, which may be nil, has found the address empty and has no result yet. A backlog is
// then that of a subscription, or of a queue that serves one consumer at a time.
func (p *Probe) IsIdle() bool { return p != nil && p.hasWaited && !p.isStopped }

// HasFinishedDrain reports whether the broker has answered a drain of the probe, which may be nil.
func (p *Probe) HasFinishedDrain() bool {
	return p != nil && slices.ContainsFunc(p.links, func(l *sampler) bool { return l.isDrained })
}

// IsAtRest reports whether the probe has no message, and has ended or waits for one.
func (p *Probe) IsAtRest() bool {
	return (p.isStopped || p.hasWaited) && !slices.ContainsFunc(p.links, func(l *sampler) bool { return len(l.taken) > 0 && !l.engine.Gone() })
}

// Stop ends the probe, which may be nil.
func (p *Probe) Stop() {
	if p != nil {
		p.isStopped = true
		p.after(0, nil)
		p.giveBack(nil)
	}
}

// giveBack detaches the round's links except one, which may be nil. The taker comes last, for a broker that puts each
// returned message at the head of its queue.
func (p *Probe) giveBack(except *sampler) {
	for _, l := range slices.Concat([]*sampler{p.twin}, p.later, []*sampler{p.taker}) {
		if l != nil && l != except {
			l.detach()
		}
	}
}

func (p *Probe) beginRound(size int) {
	p.giveBack(nil)
	p.size, p.rounds, p.later = size, p.rounds+1, nil
	p.twin = p.addLink()
	p.taker = p.addLink()
}

// addLink returns nil, and stops the probe, if the session takes no further link.
func (p *Probe) addLink() *sampler {
	if p.isStopped {
		return nil
	}
	p.after(0, nil)
	l := p.attach(p)
	if l == nil {
		p.Stop()
		return nil
	}
	p.links = append(p.links, l)
	return l
}

// after replaces what the timer does. If f is nil, it does nothing.
func (p *Probe) after(wait time.Duration, f func()) {
	if p.timer != nil {
		p.timer.Stop()
	}
	if p.timer = nil; f == nil {
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(wait, func() {
		p.c.Do(func() {
			if p.timer == timer {
				f()
			}
		})
	})
	p.timer = timer
}

// awaitDrain ends the step at a broker that answers no drain, when messages only trickle for several of its round trips.
func (p *Probe) awaitDrain(l *sampler) {
	const leastWait = 100 * time.Millisecond
	trickle := 3
	if len(p.later) > 1 { // What was returned comes at once, and a topic would take long to use up the credit.
		trickle = twinLead
	}
	wait, before := max(2*l.attachTime, leastWait), len(l.taken)+len(p.twin.taken)
	if p.HasFinishedDrain() {
		wait = p.c.Token().DrainTimeout()
	}
	p.after(wait, func() {
		if len(l.taken)+len(p.twin.taken) > before+trickle || l.engine.IsReceiving() || p.twin.engine.IsReceiving() {
			p.awaitDrain(l)
			return
		}
		l.isDone, p.twin.isDone = true, true
		p.handleDone(l)
	})
}

func (p *Probe) handleAttached(l *sampler) {
	switch {
	case l.presettles: // Its messages would not return.
		p.Stop()
	case len(p.later) > 0:
		p.search(l)
	case !p.twin.engine.IsUsable() || !p.taker.engine.IsUsable():
	case p.size == 1:
		p.takeSample()
	default:
		p.after(4*p.slowest, p.takeSample)
	}
}

func (p *Probe) takeSample() {
	p.taker.take(p.size, true)
	p.awaitDrain(p.taker)
}

// search has a later link look for the sample. The first does so together with the twin. The second gets its credit in
// the same write that returns the sample, so that other consumers seldom get in between. The others come a round trip
// after that. A broker may deliver the returned messages in any order, so their credit is for all of them.
func (p *Probe) search(l *sampler) {
	sample, lead := p.taker.taken, twinLead
	if p.taker.isIdentified && p.rounds == 1 { // That spares a queue, and other messages are seldom equal to this one.
		lead = 0
	}
	if len(p.later) == 1 {
		l.seek(sample, len(sample))
		p.twin.seek(sample, len(sample)+lead)
	} else {
		p.giveBack(l)
		l.seek(sample, 3*len(sample)+lead)
	}
	p.awaitDrain(l)
}

func (p *Probe) handleDone(l *sampler) {
	switch {
	case len(p.later) > 0:
		if l = p.later[len(p.later)-1]; l.isDone && p.twin.isDone {
			p.slowest = max(p.slowest, time.Since(l.askedAt))
			p.conclude(p.twin.hasFound(), l.hasFound())
		}
	case len(l.taken) == 0:
		p.hasWaited = true
		p.after(0, nil)
		l.take(1, false)
	default:
		l.engine.SetCredit(0, false)
		p.addLater()
	}
}

func (p *Probe) addLater() {
	if len(p.later) > 1 {
		p.giveBack(nil)
	}
	if l := p.addLink(); l != nil {
		p.later = append(p.later, l)
	}
}

// conclude takes the results of the twin and of the latest link.
func (p *Probe) conclude(isShared, isFoundLater bool) {
	switch {
	case !isFoundLater && len(p.later) < laterLinks:
		p.addLater()
	case isShared != isFoundLater || isShared && len(p.taker.taken) == largeSample:
		p.isQueue, p.isTopic = isFoundLater, !isFoundLater
		p.Stop()
	case p.rounds == probeRounds:
		p.Stop()
	case isShared:
		p.beginRound(largeSample)
	default:
		p.beginRound(p.size)
	}
}

func (p *Probe) handleLost() { p.Stop() }
