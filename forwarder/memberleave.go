package forwarder

import (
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
