package amqp

import (
	"cmp"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Overlap joins two subscriptions of a topic that is never quiet. It lists what the old one delivers after the new one
// was asked for. A third subscription, the witness, is made after the new one, and takes one message:
//
//	old      a b c d e
//	new        b c d e f g
//	witness        d
//
// The old link is read until it has delivered that message. From there on, the list is certain to be in the new
// subscription. So the new link's messages are dropped while they are in the list, until all certain ones have come.
//
// This is exact if the witness's message is listed once. Equal messages hide where the new subscription begins. They
// are joined only after Token.LastCall, and only if the broker may end the login. Some are then repeated, and none is lost.
//
// The links' lock guards an Overlap.
type Overlap struct {
	list    []listed
	state   overlapState
	isExact bool

	witness  *sampler
	deadline time.Time // for the witness's message, and then for the old link's copy of it
	isListed bool      // that copy has come, and deadline is the end of the wait for an equal one
	searched int       // how much of the list has been compared with it
	usedUpAt int       // the length of the list if the latest drain leaves no credit unused; 0 before the first

	drainedAt   time.Time // when the latest drain began
	drainedFrom int       // the length of the list at that time
	isStalled   bool
	wait        commitWait // see commits.go

	// These count, by digest, the listed messages that the new link has yet to deliver.
	uncertain, certain map[uint64]int
	due                int   // is the sum of certain
	isWitnessed        bool  // the new link has delivered the witness's message
	lowest             uint8 // the lowest priority of a certain message
	strangers          int   // counts the messages of at most that priority which were not listed
}

type listed struct {
	digest   uint64
	priority uint8
}

type overlapState uint8

const (
	searching overlapState = iota
	joined
	abandoned
)

const (
	// maxListed bounds the list to 16 MiB.
	maxListed = 1 << 20

	// maxStrangers ends the wait for listed messages that have expired in the new subscription. It allows for
	// publishers whose messages reach two subscriptions in different orders.
	maxStrangers = 64
)

func newListed(payload []byte) listed { return listed{Digest(payload), headerOf(payload).Priority} }

func headerOf(payload []byte) wire.Header {
	var sections wire.Sections
	header := wire.Header{Priority: wire.DefaultPriority}
	if wire.ScanHead(payload, &sections) == nil && sections.Header.Present() {
		header.Parse(sections.Header.Of(payload)) // A bad header has some values too.
	}
	return header
}

// Note lists a whole message of the old link. o may be nil, as for Abandon, IsJoined and IsRepeating.
func (o *Overlap) Note(payload []byte) {
	if o == nil || o.state == abandoned {
		return
	}
	m := newListed(payload)
	if o.list = append(o.list, m); o.state == joined {
		o.certain[m.digest]++
		o.due, o.lowest = o.due+1, min(o.lowest, m.priority)
		o.wait.note(payload)
	}
	if len(o.list) == maxListed {
		o.Abandon()
	}
}

// Abandon gives the overlap up, as is necessary when the old link delivers a message that cannot be listed.
func (o *Overlap) Abandon() {
	if o != nil {
		o.end(abandoned)
	}
}

func (o *Overlap) end(state overlapState) {
	if o.state = state; o.witness != nil {
		o.witness.detach()
	}
}

// Watch attaches the witness, unless that is done. The broker must have answered the attach of the new link.
func (o *Overlap) Watch(s *engine.Session, name string, source wire.Source, t Token) {
	if o.witness == nil && o.state == searching {
		o.drainedAt, o.deadline = time.Now(), time.Now().Add(t.DrainTimeout())
		if o.witness = (samplers{s, name, source}).attach(o); o.witness == nil {
			o.Abandon()
		}
	}
}

func (o *Overlap) handleAttached(l *sampler) { l.engine.SetCredit(1, false) }
func (o *Overlap) handleDone(*sampler)       {}
func (o *Overlap) handleLost()               { o.Abandon() }

// Advance drains the old link again and again, with the credit that its reader has room for. The caller has begun
// the first drain. Advance reports whether the search is over, and else when to call it again at the latest.
//
// The old link may deliver an equal message before the witness's own. So the search goes on until a drain that began
// after the witness had its message ends with credit to spare. Time decides at a broker that answers no drain.
func (o *Overlap) Advance(old *engine.Link, room *ReadAhead, t Token) (isOver bool, again time.Time) {
	if o.state == joined && o.wait.owesDrain {
		return o.finishWait(old, room, t)
	}
	if o.state != searching {
		return true, again
	}
	if !o.isListed && len(o.witness.taken) > 0 {
		if o.isListed = slices.ContainsFunc(o.list[o.searched:], o.isWitness); o.isListed {
			o.deadline = time.Now().Add(t.DrainTimeout() / 2)
		}
		o.searched = len(o.list)
	}
	isDrained, isOverdue := old.Credit() == 0 && !old.IsReceiving(), !time.Now().Before(o.deadline)
	switch {
	case o.isListed && (isOverdue || isDrained && len(o.list) < o.usedUpAt):
		o.join(t)
	case isOverdue || room.IsFull():
		o.isStalled = !isDrained && time.Since(o.drainedAt) > t.DrainTimeout()/2
		o.Abandon()
	case isDrained && (len(o.witness.taken) > 0 || len(o.list) > o.drainedFrom): // A backlog must not wait for the witness.
		credit := room.Credit(0)
		if o.drainedFrom, o.drainedAt = len(o.list), time.Now(); len(o.witness.taken) > 0 {
			o.usedUpAt = len(o.list) + credit
		}
		old.SetCredit(uint32(credit), true)
	}
	return o.state != searching, o.deadline
}

func (o *Overlap) isWitness(m listed) bool { return m.digest == o.witness.taken[0] }

// join divides the list at the last message that may be the witness's. A broker that heeds priorities would deliver an
// uncertain message of a lower one behind all that are certain.
func (o *Overlap) join(t Token) {
	at := len(o.list) - 1
	for !o.isWitness(o.list[at]) {
		at--
	}
	before, from := o.list[:at], o.list[at:]
	o.lowest = slices.MinFunc(from, func(a, b listed) int { return cmp.Compare(a.priority, b.priority) }).priority
	o.isExact = !slices.ContainsFunc(before, func(m listed) bool { return o.isWitness(m) || m.priority < o.lowest })
	if !o.isExact && (t.isOutlived || !t.IsPastLastCall()) {
		o.Abandon()
		return
	}
	o.uncertain, o.certain, o.due = countDigests(before), countDigests(from), len(from)
	o.end(joined)
}

func countDigests(list []listed) map[uint64]int {
	counts := make(map[uint64]int, len(list))
	for _, m := range list {
		counts[m.digest]++
	}
	return counts
}

// IsJoined reports whether the new link may take over.
func (o *Overlap) IsJoined() bool { return o != nil && o.state == joined }

// IsStalled reports whether the search has failed because the broker did not finish a drain. It may be at its limit of
// unsettled deliveries.
func (o *Overlap) IsStalled() bool { return o.isStalled }

// MayRepeat reports whether the subscriptions were joined without an exact proof.
func (o *Overlap) MayRepeat() bool { return o.IsJoined() && !o.isExact }

// InexactJoin is the warning for an Overlap that MayRepeat.
const InexactJoin = "a renewal may repeat a few messages of a subscription, because they are equal and never pause: give each a message-id"

// IsRepeating reports whether the new link has yet to deliver messages that the old one had.
func (o *Overlap) IsRepeating() bool {
	return o.IsJoined() && o.due > 0 && o.strangers < maxStrangers
}

// Credit returns the credit with which the new link gets past its repeats, whatever its receiver has given. o may be nil.
func (o *Overlap) Credit() int {
	if !o.IsRepeating() || o.strangers > 0 {
		return 0
	}
	return min(o.due, readAheadCredit)
}

// Repeats takes a whole message of the new link, and reports whether the old link has delivered it.
func (o *Overlap) Repeats(payload []byte) bool {
	if !o.IsRepeating() {
		return false
	}
	m := newListed(payload)
	o.list, o.isWitnessed = nil, o.isWitnessed || o.isWitness(m)
	if !(o.isWitnessed && o.certain[m.digest] > 0) && takeOne(o.uncertain, m.digest) {
		return true
	}
	if takeOne(o.certain, m.digest) {
		o.due--
		return true
	}
	if m.priority <= o.lowest {
		o.strangers++
	}
	return false
}

func takeOne(counts map[uint64]int, digest uint64) bool {
	n := counts[digest]
	if n > 1 {
		counts[digest]--
	} else {
		delete(counts, digest)
	}
	return n > 0
}
