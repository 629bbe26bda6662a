package amqp

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Probe finds out what an address with a backlog is. Its links take a message, and are detached without
// settling it. There are two tests:
//
//  1. One link follows another. Only a queue gives a returned message to a link that was attached later. The caller's
//     own link must have no credit meanwhile, or it would overtake.
//  2. If that shows no queue, two links wait for the next message. Only a topic gives it to both.
//
// The probe's session has its lock.
type Probe struct {
	samplers
	links []*sampler // of the first test
	twins []*sampler // of the second
	seen  []uint64   // the digests of the messages that the links of the first test have had

	isQueue, isTopic, isStopped bool
}

// probeLinks allows for a broker that is slow to take a message back, and for other consumers that get it first.
const probeLinks = 4

// twinLead allows for messages that are published between the attaches of the second test's links.
const twinLead = 32

// NewProbe begins a probe with links like a receiver's.
func NewProbe(s *engine.Session, name string, source wire.Source) *Probe {
	p := &Probe{samplers: samplers{s, name, source}}
	p.addLink(&p.links)
	return p
}

// IsQueue reports whether the probe has shown a queue.
func (p *Probe) IsQueue() bool { return p.isQueue }

// IsTopic reports whether the probe, which may be nil, has shown a topic.
func (p *Probe) IsTopic() bool { return p != nil && p.isTopic }

// IsIdle reports whether no link of the probe, which may be nil, has had a message, although the second test is running.
// A backlog is then that of a subscription, or of a queue that serves one consumer at a time.
func (p *Probe) IsIdle() bool {
	return p != nil && !p.isStopped && len(p.seen) == 0 && len(p.twins) == 2 && !p.twins[1].hasMessage
}

// HasFinishedDrain reports whether the broker has answered a drain of the probe, which may be nil.
func (p *Probe) HasFinishedDrain() bool {
	return p != nil && slices.ContainsFunc(p.links, func(l *sampler) bool { return l.isDrained })
}

// HasTestedQueue reports whether the first test has its result, and the broker has its messages back.
func (p *Probe) HasTestedQueue() bool {
	return (p.isStopped || p.twins != nil) && !slices.ContainsFunc(p.links, func(l *sampler) bool { return !l.engine.Gone() })
}

// EndQueueTest goes on to the second test, unless there is nothing more to learn.
func (p *Probe) EndQueueTest() {
	if p.isQueue {
		p.Stop()
	} else if p.twins == nil {
		detachAll(p.links)
		p.addLink(&p.twins)
		p.addLink(&p.twins)
	}
}

// Stop ends the probe, which may be nil.
func (p *Probe) Stop() {
	if p != nil {
		p.isStopped = true
		detachAll(p.links)
		detachAll(p.twins)
	}
}

func detachAll(links []*sampler) {
	for _, l := range links {
		l.detach()
	}
}

// addLink attaches one more link of a test.
func (p *Probe) addLink(test *[]*sampler) {
	if p.isStopped {
		return
	}
	if l := p.attach(p); l != nil {
		*test = append(*test, l)
	} else {
		p.Stop()
	}
}

// handleAttached gives a new link its credit. In the first test it returns the previous message in the same write, so
// that other consumers seldom get in between. In the second, the later link waits: the earlier one has all that it gets.
func (p *Probe) handleAttached(l *sampler) {
	if l.presettles { // Its message would not return.
		p.Stop()
	} else if p.twins == nil {
		detachAll(p.links[:len(p.links)-1])
		l.engine.SetCredit(1, true)
	} else if p.twins[0].engine.IsUsable() && p.twins[1].engine.IsUsable() {
		p.twins[1].engine.SetCredit(1, false)
	}
}

// handleDone takes the next step when a link has its message, or has been drained without one.
func (p *Probe) handleDone(l *sampler) {
	switch {
	case p.twins == nil:
		if l.hasMessage {
			p.isQueue, p.seen = slices.Contains(p.seen, l.digest), append(p.seen, l.digest)
		}
		if p.isQueue || len(p.links) == probeLinks || len(p.seen) == 0 {
			p.EndQueueTest()
		} else {
			p.addLink(&p.links)
		}
	case l == p.twins[1]:
		p.twins[0].seeks = l.digest
		p.twins[0].engine.SetCredit(twinLead, true)
	default:
		p.isTopic = l.hasMessage && p.twins[1].hasMessage && l.digest == p.twins[1].digest
		p.Stop()
	}
}

func (p *Probe) handleLost() { p.Stop() }
