package amqp

import (
	"math"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

// A broker may choose a message's subscriptions when it is sent, and deliver it when its transaction commits. An old
// subscription can therefore be empty, and still be owed messages that the new one will never get. No broker reports
// such messages. So after its proof, a subscription that cannot be shared is read ahead for some more time, and is then
// drained once more:
//
//	old      a b | c d e f      c and d were sent before the new link's attach, and committed after it
//	new          |     e f g
//
// The Overlap lists these messages like the others. The new link can take over at any moment of the wait, and
// only the late commits are missed then.

const (
	// maxCommitWait is shorter where the token leaves less time.
	maxCommitWait = 30 * time.Second

	// The broker keeps the messages of the wait for the new link too, and sends them twice. These bounds end the wait.
	maxWaitMessages = 10_000
	maxWaitBytes    = 16 << 20
)

// commitWait is the part of an Overlap that follows its proof.
type commitWait struct {
	until           time.Time // zero before the wait
	messages, bytes int       // that have arrived during it
	isCutShort      bool
	owesDrain       bool
	drainBy         time.Time // zero before the last drains
}

// AwaitCommits begins the wait of a subscription that has its proof, unless it has had one or the token leaves no time.
// o is nil or still searching if the proof was an empty link. AwaitCommits returns the link's Overlap from now on.
func AwaitCommits(o *Overlap, t Token) (_ *Overlap, hasBegun bool) {
	wait := min(maxCommitWait, time.Until(t.Expiry)/2, time.Until(t.LastCall()))
	if wait <= 0 || o.IsJoined() && !o.wait.until.IsZero() {
		return o, false
	}
	if !o.IsJoined() {
		o.Abandon()
		o = &Overlap{state: joined, isExact: true, isWitnessed: true, certain: map[uint64]int{}, lowest: math.MaxUint8}
	}
	o.wait = commitWait{until: time.Now().Add(wait), owesDrain: true}
	return o, true
}

// AwaitsCommits reports whether the old link must still be read, and until when at the latest. o may be nil.
func (o *Overlap) AwaitsCommits() (awaits bool, until time.Time) {
	if !o.IsJoined() {
		return false, until
	}
	return !o.wait.isCutShort && time.Now().Before(o.wait.until), o.wait.until
}

// IsStale reports whether the wait has long been over, and the token leaves time for another. o may be nil.
func (o *Overlap) IsStale(t Token) bool {
	return o.IsJoined() && !o.wait.until.IsZero() && time.Since(o.wait.until) > maxCommitWait && !t.IsLate()
}

// note counts a message of the old link. One that can expire at the new link and has no message-id ends the wait,
// because a later equal one would be dropped in its place.
func (w *commitWait) note(payload []byte) {
	w.messages, w.bytes = w.messages+1, w.bytes+len(payload)
	w.isCutShort = w.isCutShort || w.messages >= maxWaitMessages || w.bytes >= maxWaitBytes || headerOf(payload).HasTTL && !hasMessageID(payload)
}

// finishWait is Advance after the wait. It drains the old link until that leaves credit unused, so that no late commit
// stays in its backlog. The links stay joined if that takes too long.
func (o *Overlap) finishWait(old *engine.Link, room *ReadAhead, t Token) (isOver bool, again time.Time) {
	w := &o.wait
	if w.drainBy.IsZero() {
		w.drainBy, o.usedUpAt = time.Now().Add(t.DrainTimeout()), 0
	}
	switch isDrained := old.Credit() == 0 && !old.IsReceiving(); {
	case isDrained && len(o.list) < o.usedUpAt || !time.Now().Before(w.drainBy) || room.IsFull():
		w.owesDrain = false
	case isDrained:
		credit := room.Credit(0)
		o.usedUpAt = len(o.list) + credit
		old.SetCredit(uint32(credit), true)
	}
	return !w.owesDrain, w.drainBy
}
