package dataplane

import (
	"fmt"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

// An operator can remove a router from its cluster while it runs. The members then refuse its
// logins, so it can neither reach their receivers nor tell them of a gap. If it went on accepting
// messages, those receivers would miss them in silence. It therefore routes only replies, and the
// pre-settled messages that it cannot hold (memberCase.verdict). It leaves its clients and its sources'
// queues to the members. Management keeps working, so that an operator can make it join again.
//
// The router has two ways to learn of its removal:
//
//  1. The cluster gives it an empty list of members (listing).
//  2. It is cut off from the cluster's log, and a member refuses its login (member.noteLogin). That
//     member's own list may be stale, so a refusal counts only while no member is connected.
//
// A joining router gets the same answers until the cluster has added it. So the router is first only
// unlisted, and counts as removed after removedAfter. Only an empty list that follows a list with
// members leaves no doubt, and removes it at once:
//
//	noList --- a list with members ---> onList <--- a list with members ---+
//	   |                                   |                               |
//	   | an empty list:                    | an empty list:                |
//	   | unlisted for 3 s, then removed    v removed                       |
//	   +-------------------------------> offList --------------------------+

// enrolment says whether the cluster lists this router. A greater value is worse.
type enrolment uint8

const (
	listed   enrolment = iota // messages are routed
	unlisted                  // messages wait
	removed                   // messages are released, and clients are disconnected
)

// removedAfter is how long a joining router may be unlisted before it counts as removed.
const removedAfter = 3 * time.Second

// listState is what the latest list of members says about this router.
type listState uint8

const (
	noList  listState = iota // no list has come, or only an empty one that was not awaited
	onList                   // the list is not empty, and so includes this router
	offList                  // the list is empty, after AwaitMembers
)

// listing follows the lists of members that the node is given. Only its methods change it, under
// cluster.mu.
type listing struct {
	state     listState
	awaitedAt int64 // when AwaitMembers was called; if 0, the router is never removed
	giveUpAt  int64 // in noList: when the node stops waiting for a list, and routes alone
	listedAt  int64 // when the state last became onList
	removedAt int64 // in offList: when the router stops being unlisted, and is removed
}

// await begins to wait for a list.
func (l *listing) await(at, giveUpAt int64) {
	l.state = noList
	l.awaitedAt = at
	l.giveUpAt = giveUpAt
}

// noteListed records the first of a series of lists that are not empty.
func (l *listing) noteListed(at int64) {
	l.state = onList
	l.listedAt = at
}

// noteEmpty records an empty list.
func (l *listing) noteEmpty(at int64) {
	switch {
	case l.awaitedAt == 0: // The program does not use AwaitMembers, so this only means "no others".
		l.state = noList
	case l.state == onList: // A member has been removed.
		l.state = offList
		l.removedAt = at
	case l.state == noList: // A joining router may not have been added yet.
		l.state = offList
		l.removedAt = at + int64(removedAfter)
	}
}

// isWaiting reports whether the node still waits for its first list.
func (l *listing) isWaiting(at int64) bool { return l.state == noList && at < l.giveUpAt }

// enrolmentAt computes the router's enrolment. The caller holds x.mu.
func (x *cluster) enrolmentAt(at int64) enrolment {
	switch {
	case x.list.awaitedAt == 0:
		return listed
	case x.list.state == offList && at < x.list.removedAt:
		return unlisted
	case x.list.state == offList:
		return removed
	}
	worst := listed
	for _, m := range x.members {
		if m.connected {
			return listed
		}
		worst = max(worst, m.ourEnrolment)
	}
	return worst
}

// noteLogin records whether the member has refused the latest login as unlisted. The caller holds
// cluster.mu.
func (m *member) noteLogin(isUnlisted bool) {
	switch {
	case !isUnlisted:
		m.ourEnrolment = listed
	case m.ourEnrolment == listed:
		m.ourEnrolment = unlisted
		m.unlistedSince = now()
	case now()-m.unlistedSince >= int64(removedAfter):
		m.ourEnrolment = removed
	}
}

// dismissIfRemoved makes a removed router disconnect its clients. Each heartbeat repeats this, for
// clients that were busy or have connected since. The caller holds x.mu.
func (x *cluster) dismissIfRemoved() {
	isRemoved := x.enrolmentAt(now()) == removed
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

// dismissForRemoval disconnects the clients that use the address space. Receivers of copies are told
// of a gap.
func (x *cluster) dismissForRemoval() {
	why := fmt.Sprintf("the member %s is not on its cluster's list, and takes no messages: connect to another member",
		x.membership.Load().Self)
	x.node.tellGap(x.originsOfCopies(now()), why)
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
