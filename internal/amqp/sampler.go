package amqp

import (
	"hash/maphash"
	"math/rand/v2"
	"strconv"
	"time"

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

// hasMessageID needs a payload only as far as its properties.
func hasMessageID(payload []byte) bool {
	var sections wire.Sections
	var properties wire.Properties
	if wire.ScanHead(payload, &sections) != nil || !sections.Properties.Present() {
		return false
	}
	_, err := properties.Parse(sections.Properties.Of(payload))
	return err == nil && properties.MessageID != nil
}

// sampler is the engine.Relay of a link that takes messages for their Digest, and never settles them. It is done
// when its credit is used up, or it has all that it seeks.
type sampler struct {
	IdleRelay
	owner  samplerOwner
	engine *engine.Link
	head   []byte // the beginning of its message
	rest   *maphash.Hash

	taken []uint64       // the digests of its messages
	seeks map[uint64]int // counts what it has yet to find; nil unless it seeks

	askedAt    time.Time
	attachTime time.Duration

	isIdentified                  bool // its latest message has a message-id
	presettles, isDrained, isDone bool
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
	l := &sampler{owner: owner, askedAt: time.Now()}
	var err error
	if l.engine, err = s.session.AttachRelayed(&a, l); err != nil {
		return nil
	}
	return l
}

func (l *sampler) take(credit int, drains bool) {
	l.isDone = false
	l.engine.SetCredit(uint32(credit), drains)
}

func (l *sampler) seek(digests []uint64, credit int) {
	l.seeks = map[uint64]int{}
	for _, digest := range digests {
		l.seeks[digest]++
	}
	l.take(credit, true)
}

func (l *sampler) hasFound() bool { return l.seeks != nil && len(l.seeks) == 0 }

func (l *sampler) detach() {
	l.isDone = true
	l.engine.SendDetach(true, nil)
}

func (l *sampler) HandleAttach(a *wire.Attach) {
	l.attachTime = time.Since(l.askedAt)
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
		l.rest, payload, l.isIdentified = new(maphash.Hash), bareOf(l.head), hasMessageID(l.head)
		l.rest.SetSeed(digestSeed)
	}
	if l.rest.Write(payload); t.More && !t.Aborted {
		return
	}
	if digest := l.rest.Sum64(); !t.Aborted {
		l.taken = append(l.taken, digest)
		takeOne(l.seeks, digest)
	}
	if l.head, l.rest = nil, nil; l.engine.Credit() == 0 || l.hasFound() {
		l.finish()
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
