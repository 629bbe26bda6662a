package messenger

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// A copy that its hop cannot take chooses again by one rule: its message is looked up in the current
// table, and the groups that the message's other copies serve keep their choice. The callers of the
// functions here hold the lock of the copy's send queue, unless a comment says otherwise.

// The pause before a released copy goes to the same hop again doubles between these.
const (
	firstPause = 100 * time.Millisecond
	lastPause  = time.Second
)

// A fate is what becomes of a copy that has chosen again.
type fate uint8

const (
	copyStays    fate = iota // it has no alternative that is up
	copyMoves                // its alternatives replace it
	copyIsServed             // it ends, because another copy already goes to the chosen hop
)

// alternatives returns the destinations that would replace the copy's own, even if they are down.
// The caller also holds the tracker's lock.
func (c *outCopy) alternatives(isDryRun bool) (found []destination, _ fate) {
	if c.to.route == nil {
		return nil, copyStays
	}
	x := &c.tracker.lookup
	others := slices.DeleteFunc(slices.Clone(c.tracker.copies), func(other *outCopy) bool { return other == c })
	hasRoute := false
	found, _ = x.resolve(pick.Resolver{
		Table: x.messenger.routes.Snapshot(), DryRun: isDryRun, KeepsStandby: true,
		Hop: func(match *routetable.Match) pick.Hop {
			hasRoute = hasRoute || c.to.comesFrom(match)
			if slices.Contains(c.tried, match.Hop.Key) {
				return pick.Hop{Status: pick.Down}
			}
			return x.describe(match)
		},
		Keeps: func(match *routetable.Match) bool {
			return slices.ContainsFunc(others, func(other *outCopy) bool { return other.to.comesFrom(match) && !other.movesWith(c) })
		},
	})
	found = slices.DeleteFunc(found, func(to destination) bool { return to.err != nil || to.optional != c.to.optional })
	if len(found) == 0 || slices.ContainsFunc(found, c.to.hasHopOf) {
		return nil, copyStays
	}
	hasOtherChoice := hasRoute && slices.ContainsFunc(found, func(to destination) bool { return to.outer.Pattern == c.to.outer.Pattern })
	found = slices.DeleteFunc(distinct(found), func(to destination) bool {
		isServed := func(other *outCopy) bool { return other.to.hasHopOf(to) && (to.optional || !other.to.optional) }
		// A null route that only stands beside the copy's own is no reason to discard the copy.
		isNullBeside := to.isNull() && hasRoute && !to.isPicked()
		return slices.ContainsFunc(others, isServed) || isNullBeside
	})
	switch {
	case len(found) == 0 && hasOtherChoice && c.doubt == nil:
		return nil, copyIsServed
	case slices.ContainsFunc(found, func(to destination) bool { return x.isUp(to) && !slices.Contains(c.tried, to.hop.Key) }):
		return found, copyMoves
	}
	return found, copyStays
}

// movesWith reports whether the copy waits for a hop that is down, behind the same name as another.
func (c *outCopy) movesWith(other *outCopy) bool {
	return c.to.outer == other.to.outer && c.isUnsent.Load() && !c.tracker.lookup.isUp(*c.to)
}

// move hands a copy over to its alternatives, and reports whether it has moved or is served.
// If so, the caller must remove the copy from the queue.
func (q *sendQueue) move(c *outCopy) bool {
	t := c.tracker
	t.mu.Lock()
	defer t.mu.Unlock()
	found, decided := c.alternatives(false)
	if decided == copyStays {
		return false
	}
	var successors []*outCopy
	for _, to := range found {
		next := &outCopy{tracker: t, encoded: c.encoded, to: &to, expires: c.expires, attempts: c.attempts}
		next.markUnsent()
		successors = append(successors, next)
		q.messenger.worker.do(func() { q.messenger.give(next) })
	}
	q.count(c, -1)
	t.replace(c, successors)
	c.markSent()
	return true
}

// moveForGood is move for a copy that its hop has refused, and that must not return there.
func (q *sendQueue) moveForGood(c *outCopy) bool {
	c.tried = append(slices.Clip(c.tried), c.to.hop.Key)
	return q.move(c)
}

// moveWaiting lets the waiting copies choose again if the endpoint is down. It takes the lock.
func (ep *endpoint) moveWaiting() {
	ep.mu.Lock()
	defer ep.mu.Unlock()
	if !ep.down.Load() {
		return
	}
	for _, q := range ep.queues {
		q.waiting.removeIf(q.move)
		if ep.messenger.closing.Load() {
			q.giveUpIf(func(c *outCopy) bool { return c.to.optional }, ErrClosed)
		}
	}
}

// refuse moves the waiting copies after the peer has refused their link or login, and fails those
// that have no alternative.
func (q *sendQueue) refuse(err error) {
	q.waiting.removeIf(q.moveForGood)
	q.giveUpIf(everyCopy, err)
}

// mayRetry reports whether a copy that was sent falls under its route's retry.
func (c *outCopy) mayRetry() bool {
	isWanted := c.tracker.messenger.ctx.Err() == nil && !c.tracker.isWithdrawn.Load()
	return c.to.retry >= 0 && !c.settled && isWanted
}

// prepareRetry readies a copy that was sent for another attempt. The delivery timeout of all
// retries begins with the first.
func (c *outCopy) prepareRetry(hasFailed bool) {
	if c.retries == 0 {
		c.expires = c.expiry(time.Now())
	}
	c.encoded = c.encoded.redelivered(hasFailed)
}

// retryReleased sends a released copy to the next route of its group, or without such a group to
// the same hop after a pause. It reports whether it did.
func (q *sendQueue) retryReleased(c *outCopy) bool {
	if !c.mayRetry() {
		return false
	}
	c.prepareRetry(false)
	if c.to.isPicked() {
		return q.moveForGood(c)
	}
	pause := min(firstPause<<min(c.retries, 10), lastPause)
	if c.retries >= c.to.retry || time.Until(c.expires) <= pause {
		return false
	}
	c.retries++
	c.markUnsent()
	q.count(c, -1)
	time.AfterFunc(pause, func() { q.messenger.give(c) })
	return true
}

// retryDropped returns the copies that were in flight on a lost link to the front of the queue. It
// ends those that have no retry left.
func (q *sendQueue) retryDropped(cause error) {
	var again []*outCopy
	for _, c := range q.dropped {
		c.doubt = causedBy(ErrInDoubt, cause)
		if !c.mayRetry() || c.retries >= c.to.retry {
			q.finish(c, Outcome{State: Modified, DeliveryFailed: true, Err: c.doubt})
			continue
		}
		q.removeInFlight(c)
		c.prepareRetry(true)
		c.retries++
		c.markUnsent()
		q.watch(c.expires)
		again = append(again, c)
	}
	q.dropped = nil
	q.waiting = fifo[*outCopy]{items: append(again, q.waiting.rest()...)}
}
