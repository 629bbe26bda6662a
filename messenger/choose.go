package messenger

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// A copy that its hop cannot take chooses again by one rule: its message is looked up in the current
// table, and the groups that the message's other copies serve keep their choice. With the routes
//
//	orders --> amqp://a ; pick=first
//	orders --> amqp://b ; pick=first
//
// a copy that waits for a, which is down, moves to b if that is up. If another copy of the same message
// already goes to b, this one ends, so that b does not get the message twice.
//
// The callers of the functions here hold the lock of the copy's send queue, unless a comment says
// otherwise.

// A fate is what becomes of a copy that has chosen again.
type fate uint8

const (
	copyStays    fate = iota // no alternative is up
	copyMoves                // the alternatives replace the copy
	copyIsServed             // the copy ends, because another one already goes to the chosen hop
)

// alternatives returns the destinations that would replace the copy's own, even if they are down.
// The caller also holds the tracker's lock.
func (c *outCopy) alternatives(isDryRun bool) (found []destination, _ fate) {
	if c.to.route == nil {
		return nil, copyStays // The table has not chosen its hop.
	}
	others := slices.DeleteFunc(slices.Clone(c.tracker.copies), func(other *outCopy) bool { return other == c })
	found, hasRoute := c.lookUpAgain(others, isDryRun)
	if len(found) == 0 || slices.ContainsFunc(found, c.to.hasHopOf) {
		return nil, copyStays
	}
	isOfOwnGroup := func(to destination) bool { return to.outer.Pattern == c.to.outer.Pattern }
	hasOtherChoice := hasRoute && slices.ContainsFunc(found, isOfOwnGroup)
	found = slices.DeleteFunc(distinct(found), func(to destination) bool {
		// A null route that only stands beside or behind the copy's own is no reason to discard the copy.
		isNullBeside := to.isNull() && (hasRoute || to.route.Fallback) && !to.isPicked()
		return isServedBy(others, to) || isNullBeside
	})
	isUsable := func(to destination) bool { return c.tracker.lookup.isUp(to) && !slices.Contains(c.tried, to.hop.Key) }
	switch {
	case slices.ContainsFunc(found, isUsable):
		return found, copyMoves
	case len(found) == 0 && hasOtherChoice && c.doubt == nil: // A copy in doubt stays, to report that doubt.
		return nil, copyIsServed
	}
	return found, copyStays
}

// lookUpAgain returns what the current table chooses for the copy's message, among the routes that are
// optional or required as the copy is. hasRoute says whether the copy's own route still matches.
func (c *outCopy) lookUpAgain(others []*outCopy, isDryRun bool) (found []destination, hasRoute bool) {
	x := &c.tracker.lookup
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
	return found, hasRoute
}

// isServedBy reports whether one of the copies goes to a destination's hop. An optional copy may be
// dropped, so it does not serve a required destination.
func isServedBy(copies []*outCopy, to destination) bool {
	return slices.ContainsFunc(copies, func(c *outCopy) bool { return c.to.hasHopOf(to) && (to.optional || !c.to.optional) })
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

// moveIfDisplaced is move for a copy whose hop is up. It leaves only if an edit has taken its route.
func (q *sendQueue) moveIfDisplaced(c *outCopy) bool {
	if c.to.route == nil {
		return false
	}
	table := q.messenger.routes.Snapshot()
	isPresent := func(r *routetable.Route) bool {
		now := table.Row(r.ID)
		return now != nil && now.Address == r.Address
	}
	return !(isPresent(c.to.route) && isPresent(c.to.outer)) && q.move(c)
}

// moveWaiting lets the waiting copies choose again if the endpoint is down, or their route is gone. It
// takes the lock.
func (ep *endpoint) moveWaiting(isEdited bool) {
	ep.mu.Lock()
	defer ep.mu.Unlock()
	for _, q := range ep.queues {
		switch {
		case ep.down.Load():
			q.waiting.removeIf(q.move)
			if ep.messenger.closing.Load() {
				q.giveUpIf(func(c *outCopy) bool { return c.to.optional }, ErrClosed)
			}
		case isEdited:
			q.waiting.removeIf(q.moveIfDisplaced)
		}
	}
}

// refuse moves the waiting copies after the peer has refused their link or login, and fails those
// that have no alternative.
func (q *sendQueue) refuse(err error) {
	q.waiting.removeIf(q.moveForGood)
	q.giveUpIf(everyCopy, err)
}
