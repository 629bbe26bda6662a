package amqp

import (
	"hash/maphash"
	"math/rand/v2"
	"strconv"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

var digestSeed = maphash.MakeSeed()

// Digest hashes the bare message, since a broker may change the rest at a redelivery. It holds within one process.
func Digest(payload []byte) uint64 { return maphash.Bytes(digestSeed, bareOf(payload)) }

// bareOf returns a payload from its bare message on, or whole if it has another format.
func bareOf(payload []byte) []byte {
	var sections wire.Sections
	if wire.ScanHead(payload, &sections) != nil {
		return payload
	}
	return payload[sections.Bare:]
}

// sampler is the engine.Relay of a link that takes messages for their Digest, and never settles them. It is done
// when its credit is used up, or a message has the digest that it seeks.
type sampler struct {
	IdleRelay
	owner  samplerOwner
	engine *engine.Link
	head   []byte // the beginning of its message
	rest   *maphash.Hash
	digest uint64 // of its latest message
	seeks  uint64

	presettles, hasMessage, isDrained, isDone bool
}

type samplerOwner interface {
	handleAttached(*sampler) // gives it credit
	handleDone(*sampler)     // it has what it was to take, or has been drained
	handleLost()             // it has ended before that
}

// samplers makes links like a receiver's.
type samplers struct {
	session *engine.Session
	name    string
	source  wire.Source
}

// attach returns nil if the session takes no further link.
func (s samplers) attach(owner samplerOwner) *sampler {
	s.source.DefaultOutcome = (&wire.State{Kind: wire.Released}).Append(nil)
	a := wire.Attach{
		Name: s.name + "/probe/" + strconv.FormatUint(rand.Uint64(), 36),
		Role: wire.RoleReceiver, SndSettleMode: wire.SenderUnsettled, Source: &s.source, Target: &wire.Target{},
	}
	l := &sampler{owner: owner}
	var err error
	if l.engine, err = s.session.AttachRelayed(&a, l); err != nil {
		return nil
	}
	return l
}

func (l *sampler) detach() {
	l.isDone = true
	l.engine.SendDetach(true, nil)
}

func (l *sampler) HandleAttach(a *wire.Attach) {
	if l.presettles = a.SndSettleMode == wire.SenderSettled; a.Source != nil && !l.isDone { // A refusal is followed by a detach.
		l.owner.handleAttached(l)
	}
}

// maxHead is enough for the sections before the bare message.
const maxHead = 64 << 10

func (l *sampler) HandleTransfer(_ *engine.InDelivery, t *wire.Transfer, payload []byte) {
	if l.isDone {
		return
	}
	if l.rest == nil {
		if l.head = append(l.head, payload...); t.More && !t.Aborted && len(l.head) < maxHead {
			return
		}
		l.rest, payload = new(maphash.Hash), bareOf(l.head)
		l.rest.SetSeed(digestSeed)
	}
	if l.rest.Write(payload); !t.More || t.Aborted {
		l.digest, l.hasMessage, l.head, l.rest = l.rest.Sum64(), !t.Aborted, nil, nil
		if l.engine.Credit() == 0 || l.digest == l.seeks {
			l.finish()
		}
	}
}

func (l *sampler) HandleFlow(*wire.Flow) {
	if l.engine.Draining() && l.engine.Credit() == 0 && !l.engine.IsReceiving() {
		l.isDrained = true
		l.finish()
	}
}

func (l *sampler) finish() {
	if !l.isDone {
		l.isDone = true
		l.owner.handleDone(l)
	}
}

func (l *sampler) HandleDetach(*wire.Detach) {
	l.engine.SendDetach(true, nil)
	l.Dropped(nil)
}

func (l *sampler) Dropped(error) {
	if !l.isDone {
		l.isDone = true
		l.owner.handleLost()
	}
}
