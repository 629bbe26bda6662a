package amqp

import (
	"maps"
	"slices"
	"time"
)

// Doubts recognises the messages that were accepted just before a broker ended the connection. Their outcomes may have
// been under way, and a queue then delivers them again.
//
// Most of them are gone, so an equal message must not be taken for one. A repeat has to have a message-id or count as
// redelivered, and no two of the accepted messages may be equal. The zero value has none, and the link's lock guards it.
type Doubts struct {
	recent    []uint64 // the digests of the latest accepted messages
	digests   map[uint64]int
	strangers int
	askedAt   time.Time // when a new link first had credit
}

const (
	// maxDoubts is more than a consumer accepts in a round trip while its link has no credit.
	maxDoubts = 4096

	// doubtTime is how long a broker has to deliver those messages, once it has credit.
	doubtTime = 10 * time.Second
)

// Note takes a message that is accepted after Token.LastCall, unless it is a subscription's.
func (x *Doubts) Note(payload []byte) {
	if len(x.recent) == 2*maxDoubts {
		x.recent = slices.Delete(x.recent, 0, maxDoubts)
	}
	x.recent = append(x.recent, Digest(payload))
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
	digests := map[uint64]int{}
	for _, digest := range x.recent {
		digests[digest] = 1
	}
	if len(digests) < len(x.recent) {
		clear(digests)
	}
	if x.AreOpen() && (x.askedAt.IsZero() || time.Since(x.askedAt) < doubtTime) {
		if len(x.recent) == 0 {
			return
		}
		maps.Copy(digests, x.digests)
	}
	*x = Doubts{digests: digests}
}

// AreOpen reports whether the new link may yet deliver such a message. They are at the head of their queue.
func (x *Doubts) AreOpen() bool { return len(x.digests) > 0 && x.strangers < maxStrangers }

// Repeats takes a whole message of the new link that is no other return, and reports whether it was accepted before.
func (x *Doubts) Repeats(payload []byte) bool {
	if !x.AreOpen() {
		return false
	}
	isIdentified := hasMessageID(payload) || headerOf(payload).DeliveryCount > 0
	if isIdentified && takeOne(x.digests, Digest(payload)) {
		return true
	}
	x.strangers++
	return false
}
