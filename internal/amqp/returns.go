package amqp

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

// Returns recognises the messages that a link has left unsettled at a renewal, if their address is a queue and gives
// them to the new link. The receiver has them already, so the new delivery only takes the outcome. A topic gives none
// back, and the wait ends with a Silence.
//
// T is the receiver's record of a message. The zero value awaits nothing, and the link's lock guards it.
type Returns[T any] struct {
	byDigest map[uint64][]T
	missing  int      // counts the records
	silence  *Silence // since the latest return; nil until the link has credit
}

// returnTime is how long a broker has to give a message back, if it is not known to be a queue. It is short, because
// an equal message that is published at a topic meanwhile would be taken for a return.
const returnTime = 250 * time.Millisecond

// Add has a message awaited.
func (r *Returns[T]) Add(payload []byte, record T) {
	if r.byDigest == nil {
		r.byDigest = map[uint64][]T{}
	}
	key := Digest(payload)
	r.byDigest[key], r.missing, r.silence = append(r.byDigest[key], record), r.missing+1, nil
}

// AreAwaited reports whether Add was called since End.
func (r *Returns[T]) AreAwaited() bool { return r.byDigest != nil }

// Credit returns the credit that the new link needs on a connection, and when to ask again at the latest. With a
// credit of 0 the wait is over, and End has to follow.
func (r *Returns[T]) Credit(c *Conn, of *engine.Session, isQueue bool) (credit int, again time.Time) {
	if r.silence == nil || r.silence.c != c {
		wait := returnTime
		if isQueue {
			wait = c.Token().DrainTimeout() / 2
		}
		r.silence = new(c.awaitSilence(of, wait))
	}
	isOver, again := r.silence.IsOver()
	if isOver {
		return 0, again
	}
	return min(r.missing, readAheadCredit), again
}

// Take takes a whole message of the new link, and returns its record if it is a return.
func (r *Returns[T]) Take(payload []byte) (record T, isReturn bool) {
	if r.missing == 0 {
		return record, false
	}
	key := Digest(payload)
	records := r.byDigest[key]
	if len(records) == 0 {
		return record, false
	}
	if r.byDigest[key], r.missing, r.silence = records[1:], r.missing-1, nil; len(records) == 1 {
		delete(r.byDigest, key)
	}
	return records[0], true
}

// End ends the wait, and returns the records of the messages that have not returned.
func (r *Returns[T]) End() (missing []T) {
	for _, records := range r.byDigest {
		missing = append(missing, records...)
	}
	*r = Returns[T]{}
	return missing
}
