package forwarder

import (
	"fmt"
	"math"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

// A router that the cluster does not list cannot reach the receivers at the members, and cannot
// report a gap to them. It therefore accepts no messages except replies, and leaves its clients and
// its sources' queues to the members. Management keeps working, so that an operator can make it
// join again.
//
// The router learns of its removal from its own list of members. If it cannot follow the cluster's
// log, it learns from a member that refuses its login. That member may have a stale list, so a
// refusal counts only while no other member is connected.

// standing says whether the cluster lists this router.
type standing uint8

const (
	listed   standing = iota // the router is listed, as far as it knows
	unlisted                 // a newcomer is briefly unlisted, so messages wait
	removed
)

// removedAfter is how long a router must be unlisted to count as removed, unless it has left its own list.
const removedAfter = 3 * time.Second

// standingAt computes the router's standing. It is always listed without AwaitMembers. The caller holds x.mu.
func (x *cluster) standingAt(at int64) (s standing) {
	switch hasEmptyList := x.listUntil == math.MaxInt64; {
	case x.awaitedAt == 0:
		return listed
	case hasEmptyList && at < x.removedAt:
		return unlisted
	case hasEmptyList:
		return removed
	}
	for _, m := range x.members {
		if m.connected {
			return listed
		}
		s = max(s, m.says)
	}
	return s
}

// noteEmptyList records that the router is not on the list that it was given. The caller holds x.mu.
func (x *cluster) noteEmptyList() {
	if x.listUntil == math.MaxInt64 {
		return
	}
	x.listUntil = math.MaxInt64
	x.removedAt = now()
	if !x.isListed {
		x.removedAt += int64(removedAfter)
	}
}

// noteLogin records whether the member has refused the latest login as unlisted. The caller holds cluster.mu.
func (m *member) noteLogin(isUnlisted bool) {
	switch {
	case !isUnlisted:
		m.says = listed
	case m.says == listed:
		m.says = unlisted
		m.unlistedSince = now()
	case now()-m.unlistedSince >= int64(removedAfter):
		m.says = removed
	}
}

// dismissIfRemoved makes a removed router disconnect its clients. Each heartbeat repeats this, for
// clients that were busy or have connected since. The caller holds x.mu.
func (x *cluster) dismissIfRemoved() {
	isRemoved := x.standingAt(now()) == removed
	if x.isRemoved.Swap(isRemoved) != isRemoved {
		x.node.clock.schedule(x.node.sources.sync)
		if isRemoved {
			x.node.log.Error("this router is not on its cluster's list of members: it accepts no messages, stops its sources, and disconnects senders and receivers")
		} else {
			x.node.log.Info("this router no longer counts as removed from its cluster")
		}
	}
	if isRemoved {
		x.node.clock.schedule(x.dismissForRemoval)
	}
}

func (x *cluster) dismissForRemoval() {
	why := fmt.Sprintf("the member %s is not on its cluster's list, and takes no messages: connect to another member",
		x.membership.Load().Self)
	closeForGap(x.connsOfCopies(now()), why)
	for _, c := range x.node.connections() {
		c.transport.Do(func() {
			if c.isOpenClient() && c.usesAddressSpace() {
				c.dismiss(why)
			}
		})
	}
}

// usesAddressSpace reports whether a connection has a sender, or a receiver that belongs to the
// cluster's address space. The caller holds the lock.
func (c *conn) usesAddressSpace() (uses bool) {
	c.transport.Engine.Links(func(l *engine.Link) {
		switch x := l.Context.(type) {
		case *receiver:
			uses = uses || c.node.cluster.isShared(x.pattern())
		case *inboundLink:
			uses = uses || x.kind == senderLink
		}
	})
	return uses
}
