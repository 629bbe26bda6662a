package dataplane

import (
	"context"
	"time"
)

// A requester at the member a attaches a receiver for its reply, and sends its request. The receiver's
// announcement and the request reach b on different connections. If the request came first, a quick reply
// would find no route.
//
// So before a member delivers another's message, it knows the receivers that had attached there before.
// Interests are numbered in order, and both copies and announcements carry the number of the next one:
//
//	a                                    b
//	a copy, with the next id 8     --->  knows the ids below 7, so the copy's link waits
//	the interest 7, next id 8      --->  adds the route, and delivers the copy
//
// While no new interest appears, a copy costs one comparison.
//
// A client may also tell a sender at b, in some other way, that its receiver is there. So the answer to an attach
// waits until the other members have applied the announcement (receiver_edits.go).

// maxCatchUp bounds both waits, since the announcements' connection may have failed alone. Usually the wait is
// at most one round trip.
const maxCatchUp = 2 * time.Second

// mustCatchUp reports whether a member's message has to wait for the interests below nextID. The caller holds
// the lock.
func (c *conn) mustCatchUp(d *delivery, nextID uint64) bool {
	if nextID == 0 || nextID <= c.member.caughtUpTo {
		return false
	}
	isFirst := c.member.caughtUpTo == 0
	if c.clock()-d.receivedAt < int64(maxCatchUp) && c.node.cluster.expectsInterests(c.member.name, nextID, isFirst) {
		return true
	}
	c.member.caughtUpTo = nextID
	return false
}

// expectsInterests reports whether a member has yet to announce an interest below nextID.
//
// A member that is not connected is awaited only by the first message of its own connection. After a
// start or a reset both members dial, and the connection for announcements may be the slower one.
func (x *cluster) expectsInterests(name string, nextID uint64, isFirstMessage bool) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	m := x.members[name]
	switch {
	case m == nil:
		return false
	case m.connected:
		return m.nextID < nextID
	}
	return isFirstMessage
}

// noteCaughtUp takes the NextID of a complete announcement, after its routes were added.
func (m *member) noteCaughtUp(nextID uint64) {
	x := &m.node.cluster
	x.mu.Lock()
	defer x.mu.Unlock()
	if nextID != m.nextID {
		m.node.clock.scheduleRecheck()
	}
	m.nextID = nextID
}

// isKnown reports whether the other members know this router's interests below nextID. It is true outside a cluster.
func (x *localInterests) isKnown(nextID uint64) bool {
	isKnown := true
	x.with(func(s *interestSet) { isKnown = s.IsKnown(nextID) })
	return isKnown
}

// awaitKnown waits until the present interests are known. A silent member is awaited only once. One goroutine may
// call it at a time.
func (x *localInterests) awaitKnown(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxCatchUp)
	defer cancel()
	for nextID := x.nextID.Load(); !x.isKnown(nextID); {
		select {
		case <-x.applied:
		case <-ctx.Done():
			x.with(func(s *interestSet) { s.GiveUpWaiting(nextID) })
		}
	}
}
