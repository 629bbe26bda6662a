package forwarder

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/health"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A member that shuts down disconnects its clients as soon as it can, so that they fail over to the
// other members. A receiver of copies keeps its routes until it is detached, so no message is
// accepted without reaching that receiver while its link is open. New messages for the receiver
// wait meanwhile, up to their delivery timeout, so that it can finish the messages that it already
// has.

// condLeaving is the error condition with which a stopping member closes the connections of the
// other members. They then remove its routes at once.
const condLeaving = wire.Symbol("fingerpost:member:leaving")

const shuttingDown = "this router is shutting down: connect to another member of its cluster"

// awaitsDetach reports whether a member's message is for a receiver of copies that is about to be detached.
func (x *cluster) awaitsDetach(p *plan) bool {
	return x.node.draining.Load() && p.hasQueue(func(t *planTarget) bool { return !t.optional && !t.queue.competes && !t.queue.gone.Load() })
}

// hasTimeLeft reports whether a message that has waited this long is still within the timeout of a
// required copy.
func (p *plan) hasTimeLeft(waited time.Duration) bool {
	return p.hasQueue(func(t *planTarget) bool { return !t.optional && waited < t.timeout })
}

// dismissClients closes the client connections that have nothing in flight. On the other
// connections it detaches the idle receivers. It does nothing outside a cluster.
func (x *cluster) dismissClients() {
	if x.membership.Load() == nil {
		return
	}
	for _, c := range x.node.connections() {
		c.transport.Do(func() {
			if c.isOpenClient() {
				c.dismiss(shuttingDown)
			}
		})
	}
}

func (c *conn) isOpenClient() bool {
	return c.client.accepted && c.member == nil && c.client.front == nil && c.transport.Engine.IsOpen()
}

// IsBusy reports whether the links that are not passed have messages in flight.
func (c *conn) IsBusy() bool {
	isBusy, _ := c.inspectLinks()
	return isBusy
}

// inspectLinks returns the result of IsBusy. It also returns the links of the receivers that belong
// to the cluster's address space and have nothing in flight.
func (c *conn) inspectLinks() (isBusy bool, idle []*engine.Link) {
	isBusy = c.memory.inFlight > 0 || slices.ContainsFunc(c.memory.sessions, func(s *inboundSession) bool { return s.partialBytes > 0 })
	c.transport.Engine.Links(func(l *engine.Link) {
		switch r, ok := l.Context.(*receiver); {
		case !ok:
		case l.HasUnsettled() || (r.Busy() > 0 && !r.is(health.Stuck)):
			isBusy = true
		case c.node.cluster.isShared(r.pattern()):
			idle = append(idle, l)
		}
	})
	return isBusy, idle
}

func (c *conn) dismiss(why string) {
	isBusy, idle := c.inspectLinks()
	isBusy = isBusy || c.node.management.Busy() > 0 || (c.passed != nil && c.passed.InFlight() > 0)
	if !isBusy { // Client libraries fail over after a close, and not after a detach.
		c.transport.CloseLocked(&engine.ConnectionError{Condition: wire.CondConnectionForced, Text: why})
		return
	}
	for _, l := range idle {
		l.Detach(&engine.LinkError{Condition: wire.CondDetachForced, Text: why})
	}
}

// dismissMembers closes the connections that the other members have opened.
func (x *cluster) dismissMembers() {
	for _, c := range x.node.connections() {
		c.transport.Do(func() {
			if c.member != nil && c.transport.Engine.IsOpen() {
				c.transport.CloseLocked(&engine.ConnectionError{Condition: condLeaving, Text: "this router is shutting down"})
			}
		})
	}
}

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
