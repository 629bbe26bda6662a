package dataplane

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
)

// A member that shuts down disconnects its clients as soon as it can, so that they fail over to the
// other members. Node.Stop repeats dismissClients until nothing is in flight, and then calls
// dismissMembers. What a client's connection gets depends on its links:
//
//	nothing in flight    it is closed, which makes client libraries fail over
//	some links are busy  it stays open, and only its idle receivers are detached
//
// A receiver that gets a copy of every message (not a competing consumer) must miss none while its
// link is open. So it keeps its routes until it is detached. Under steady traffic it would never
// become idle, so new messages for it wait meanwhile, up to their delivery timeout.

// condLeaving is the error condition with which a stopping member closes the connections of the
// other members. They then remove its routes at once.
const condLeaving = wire.Symbol("fingerpost:member:leaving")

const shuttingDown = "this router is shutting down: connect to another member of its cluster"

// awaitsDetach reports whether a member's message is for a receiver of copies that is about to be detached.
func (x *cluster) awaitsDetach(p *plan) bool {
	isDismissing := x.node.draining.Load() && x.membership.Load() != nil // A single site serves its receivers to the end.
	return isDismissing && p.hasQueue(func(t *planTarget) bool { return !t.optional && !t.queue.competes && !t.queue.gone.Load() })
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

// IsBusy reports whether messages are in flight, other than on links that are passed to a broker.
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
		case c.node.cluster.isShared(r.pattern()) && !r.toSite(): // A site would detach its receivers.
			idle = append(idle, l)
		}
	})
	return isBusy, idle
}

// dismiss closes a client's connection, or detaches its idle receivers if it is busy. The caller holds
// the lock.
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
