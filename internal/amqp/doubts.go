package amqp

import (
	"maps"
	"slices"
	"time"
)

// Doubts recognises the messages that were accepted or rejected just before a broker ended the connection. Their outcomes
// may have been under way, and a queue then delivers them again.
//
// Most of them are gone, so an equal message must not be taken for one. A repeat has to have a message-id or count as
// redelivered, and no two of the settled messages may be equal. The zero value has none, and the link's lock guards it.
type Doubts struct {
	recent    []doubt           // the latest settled messages
	outcomes  map[uint64]string // by digest
	strangers int
	askedAt   time.Time // when a new link first had credit
}

type doubt struct {
	digest  uint64
	outcome string
}

const (
	// maxDoubts is more than a consumer settles in a round trip while its link has no credit.
	maxDoubts = 4096

	// doubtTime is how long a broker has to deliver those messages, once it has credit.
	doubtTime = 10 * time.Second
)

// Note takes a message that is settled after Token.LastCall, unless it is a subscription's, and its encoded outcome.
func (x *Doubts) Note(payload []byte, outcome string) {
	if len(x.recent) == 2*maxDoubts {
		x.recent = slices.Delete(x.recent, 0, maxDoubts)
	}
	x.recent = append(x.recent, doubt{Digest(payload), outcome})
}

// NoteCredit is told that the link has credit.
func (x *Doubts) NoteCredit() {
	if x.AreOpen() && x.askedAt.IsZero() {
		x.askedAt = time.Now()
	}
}

// EndLink puts the noted messages in doubt. A link that is detached may also have lost its connection a moment before.
// Earlier doubts stay if the link has had no time to get their messages.
func (x *Doubts) EndLink() {
	outcomes := map[uint64]string{}
	for _, d := range x.recent {
		outcomes[d.digest] = d.outcome
	}
	if len(outcomes) < len(x.recent) {
		clear(outcomes)
	}
	if x.AreOpen() && (x.askedAt.IsZero() || time.Since(x.askedAt) < doubtTime) {
		if len(x.recent) == 0 {
			return
		}
		maps.Copy(outcomes, x.outcomes)
	}
	*x = Doubts{outcomes: outcomes}
}

// AreOpen reports whether the new link may yet deliver such a message. They are at the head of their queue.
func (x *Doubts) AreOpen() bool { return len(x.outcomes) > 0 && x.strangers < maxStrangers }

// Take takes a whole message of the new link that is no other return. It returns the outcome that it has had, or "".
func (x *Doubts) Take(payload []byte) (outcome string) {
	if !x.AreOpen() {
		return ""
	}
	if hasMessageID(payload) || headerOf(payload).DeliveryCount > 0 {
		digest := Digest(payload)
		outcome = x.outcomes[digest]
		delete(x.outcomes, digest)
	}
	if outcome == "" {
		x.strangers++
	}
	return outcome
}
