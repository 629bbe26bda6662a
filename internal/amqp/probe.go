package amqp

import (
	"hash/maphash"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Probe finds out what an address with a backlog is. Each of its links takes one message, and is detached without
// settling it. There are two tests:
//
//  1. One link follows another. Only a queue gives a returned message to a link that was attached later. The caller's
//     own link must have no credit meanwhile, or it would overtake.
//  2. If that shows no queue, two links wait for the next message. Only a topic gives it to both.
//
// The probe's session has its lock.
type Probe struct {
	session *engine.Session
	attach  wire.Attach
	links   []*probeLink // of the first test
	twins   []*probeLink // of the second
	seen    []uint64     // the digests of the messages that the links of the first test have had

	isQueue, isTopic, isStopped bool
}

// probeLinks allows for a broker that is slow to take a message back, and for other consumers that get it first.
const probeLinks = 4

// NewProbe begins a probe with links like a receiver's.
func NewProbe(s *engine.Session, name string, source wire.Source) *Probe {
	source.DefaultOutcome = (&wire.State{Kind: wire.Released}).Append(nil)
	p := &Probe{session: s}
	p.attach = wire.Attach{Name: name, Role: wire.RoleReceiver, SndSettleMode: wire.SenderUnsettled, Source: &source, Target: &wire.Target{}}
	p.addLink(&p.links)
	return p
}

// IsQueue reports whether the probe has shown a queue.
func (p *Probe) IsQueue() bool { return p.isQueue }

// IsTopic reports whether the probe, which may be nil, has shown a topic.
func (p *Probe) IsTopic() bool { return p != nil && p.isTopic }

// HasTestedQueue reports whether the first test has its result, and the broker has its messages back.
func (p *Probe) HasTestedQueue() bool {
	return (p.isStopped || p.twins != nil) && !slices.ContainsFunc(p.links, func(l *probeLink) bool { return !l.engine.Gone() })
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

func detachAll(links []*probeLink) {
	for _, l := range links {
		l.isDone = true
		l.engine.SendDetach(true, nil)
	}
}

// addLink attaches one more link of a test.
func (p *Probe) addLink(test *[]*probeLink) {
	if p.isStopped {
		return
	}
	l, a := &probeLink{p: p}, p.attach
	a.Name += "/probe/" + strconv.FormatUint(rand.Uint64(), 36)
	var err error
	if l.engine, err = p.session.AttachRelayed(&a, l); err != nil {
		p.Stop()
		return
	}
	*test = append(*test, l)
}

// handleAttached gives a new link its credit. In the first test it returns the previous message in the same write, so
// that other consumers seldom get in between. In the second, the later link waits: the earlier one has all that it gets.
func (p *Probe) handleAttached(l *probeLink) {
	if p.twins == nil {
		detachAll(p.links[:len(p.links)-1])
		l.engine.SetCredit(1, true)
	} else if p.twins[0].engine.IsUsable() && p.twins[1].engine.IsUsable() {
		p.twins[1].engine.SetCredit(1, false)
	}
}

// handleDone takes the next step when a link has its message, or has been drained without one.
func (p *Probe) handleDone(l *probeLink) {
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
		p.twins[0].engine.SetCredit(1, true)
	default:
		p.isTopic = l.hasMessage && p.twins[1].hasMessage && l.digest == p.twins[1].digest
		p.Stop()
	}
}

// probeLink is the engine.Relay of one link of a probe.
type probeLink struct {
	IdleRelay
	p      *Probe
	engine *engine.Link
	head   []byte // the beginning of its message
	rest   *maphash.Hash
	digest uint64

	hasMessage, isDone bool
}

func (l *probeLink) HandleAttach(a *wire.Attach) {
	switch {
	case l.isDone:
	case a.Source == nil || a.SndSettleMode == wire.SenderSettled: // A pre-settled message would not return.
		l.p.Stop()
	default:
		l.p.handleAttached(l)
	}
}

// probeHead is enough for the sections before the bare message.
const probeHead = 64 << 10

var probeSeed = maphash.MakeSeed()

// HandleTransfer hashes the bare message, since a broker may change the rest at a redelivery.
func (l *probeLink) HandleTransfer(_ *engine.InDelivery, t *wire.Transfer, payload []byte) {
	if l.rest == nil {
		if l.head = append(l.head, payload...); t.More && !t.Aborted && len(l.head) < probeHead {
			return
		}
		var sections wire.Sections
		if wire.ScanHead(l.head, &sections) != nil {
			sections.Bare = 0
		}
		l.rest, payload = new(maphash.Hash), l.head[sections.Bare:]
		l.rest.SetSeed(probeSeed)
	}
	if l.rest.Write(payload); !t.More || t.Aborted {
		l.digest, l.hasMessage = l.rest.Sum64(), !t.Aborted
		l.finish()
	}
}

func (l *probeLink) HandleFlow(*wire.Flow) {
	if l.engine.Draining() && l.engine.Credit() == 0 && !l.engine.IsReceiving() {
		l.finish()
	}
}

func (l *probeLink) finish() {
	if !l.isDone {
		l.isDone = true
		l.p.handleDone(l)
	}
}

func (l *probeLink) HandleDetach(*wire.Detach) {
	if l.engine.SendDetach(true, nil); !l.isDone {
		l.p.Stop()
	}
}

func (l *probeLink) Dropped(error) { l.p.isStopped = l.p.isStopped || !l.isDone }
