package amqp

import (
	"hash/maphash"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A changeover replaces a receiving link by one on another connection. At a queue, the new link goes on where the old
// one has ended. At a topic it is a second subscription, which has exactly what is published after its attach.
// Many brokers do not say which of the two an address is. So a changeover needs one of two proofs:
//
//   - The old link is empty. The new link is attached without credit, and the old one is then drained. It has
//     delivered nothing since that attach was sent, and gets no message back. This holds at a queue and at a topic.
//   - The address is a queue, by its attach or by a QueueProbe. That is for a backlog, which is never empty.
//
// No message is ever dropped as a duplicate. A link without a proof stays where it is.

const (
	// ChangeoverTries is how often in a row a link is drained, since a message may arrive during any one try.
	ChangeoverTries = 16

	// TriesBeforeProbe spares the queue of a receiver that keeps up the redelivery which a probe causes.
	TriesBeforeProbe = 3

	// ChangeoverPause lets the old link deliver what has arrived during a try.
	ChangeoverPause = 10 * time.Millisecond
)

// DrainTimeout is how long a broker that does not answer a drain has to be silent before a link counts as empty.
func (t Token) DrainTimeout() time.Duration { return min(t.RetryDelay(), 5*time.Second) }

// RoundEnd returns when a round of tries that begins now is over, if its probe is. The operator is then warned, and
// the next round has a new probe, both before the token expires.
func (t Token) RoundEnd() time.Time { return time.Now().Add(t.RetryDelay()) }

// NamesQueue reports whether a source can only be a queue: by its capability, or by RabbitMQ's form of address.
// The distribution mode "move" does not tell, since Artemis repeats it for a topic.
func NamesQueue(s *wire.Source) bool {
	return slices.Contains(s.Capabilities, "queue") || strings.HasPrefix(s.Address, "/queues/")
}

// NamesTopic reports whether a source says that each link gets its own copies.
func NamesTopic(s *wire.Source) bool {
	return s.DistributionMode == "copy" || slices.Contains(s.Capabilities, "topic")
}

// QueueProbe finds out whether an address with a backlog is a queue. One link after another takes one message, and
// is detached without settling it. Only a queue gives such a message to a link that was attached later.
//
// The probe's session has its lock. The caller's own link must have no credit meanwhile, or it would overtake.
type QueueProbe struct {
	session *engine.Session
	attach  wire.Attach
	links   []*probeLink
	seen    []uint64 // the digests of the messages that the links have had

	isQueue, isOver bool
}

// probeLinks allows for a broker that is slow to take a message back, and for other consumers that get it first.
const probeLinks = 4

// ProbeQueue begins a probe with links like a receiver's.
func ProbeQueue(s *engine.Session, name string, source wire.Source) *QueueProbe {
	source.DefaultOutcome = (&wire.State{Kind: wire.Released}).Append(nil)
	p := &QueueProbe{session: s}
	p.attach = wire.Attach{Name: name, Role: wire.RoleReceiver, SndSettleMode: wire.SenderUnsettled, Source: &source, Target: &wire.Target{}}
	p.addLink()
	return p
}

// IsOver reports whether the probe has its result, and the broker has its messages back.
func (p *QueueProbe) IsOver() bool {
	return p.isOver && !slices.ContainsFunc(p.links, func(l *probeLink) bool { return !l.engine.Gone() })
}

// Stop ends the probe, and reports whether it has shown a queue.
func (p *QueueProbe) Stop() (isQueue bool) {
	p.isOver = true
	for _, l := range p.links {
		l.engine.SendDetach(true, nil)
	}
	return p.isQueue
}

// addLink attaches the next link, unless there is nothing more to learn.
func (p *QueueProbe) addLink() {
	if p.isQueue || p.isOver || len(p.links) == probeLinks || len(p.links) > 0 && len(p.seen) == 0 {
		p.Stop()
		return
	}
	l, a := &probeLink{p: p}, p.attach
	a.Name += "/probe/" + strconv.FormatUint(rand.Uint64(), 36)
	var err error
	if l.engine, err = p.session.AttachRelayed(&a, l); err != nil {
		p.Stop()
		return
	}
	p.links = append(p.links, l)
}

// probeLink is the engine.Relay of one link of a probe.
type probeLink struct {
	IdleRelay
	p      *QueueProbe
	engine *engine.Link
	head   []byte // the beginning of its message
	rest   *maphash.Hash
	isDone bool
}

// HandleAttach returns the previous message and asks for one in the same write, so that other consumers seldom get
// in between.
func (l *probeLink) HandleAttach(a *wire.Attach) {
	if a.Source == nil || a.SndSettleMode == wire.SenderSettled || l.p.isOver { // A pre-settled message would not return.
		l.p.Stop()
		return
	}
	for _, earlier := range l.p.links[:len(l.p.links)-1] {
		earlier.engine.SendDetach(true, nil)
	}
	l.engine.SetCredit(1, true)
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
		p, digest := l.p, l.rest.Sum64()
		p.isQueue, p.seen = p.isQueue || !t.Aborted && slices.Contains(p.seen, digest), append(p.seen, digest)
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
		l.p.addLink()
	}
}

func (l *probeLink) HandleDetach(*wire.Detach) {
	if l.engine.SendDetach(true, nil); !l.isDone {
		l.p.Stop()
	}
}

func (l *probeLink) Dropped(error) { l.p.isOver = l.p.isOver || !l.isDone }
