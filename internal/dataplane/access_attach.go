package dataplane

import (
	"strings"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/route/address"
)

// A link is checked once, when it attaches. A client whose account may receive from orders.* can attach
// a receiver to orders.uk, and is refused one to billing. A sender's target is checked likewise, but
// its messages may have addresses of their own, so access_grants.go checks each of those again.

// mayName returns an error if a sender may not attach to its target.
func (c *conn) mayName(in *inboundLink) *engine.LinkError {
	switch {
	case in.target == managementAddress && c.caller.Role == access.RoleNone:
		admin.AuditNoRole(c.node.core, c.caller)
		return unauthorized("this client has no role at $management: log in as a user who has one, or with a token that has the scope fingerpost.role:ROLE (ANONYMOUS has one only from loopback, without a proxy, while trustLoopback is on)")
	case in.hasTarget && in.target != managementAddress && !(c.account.Send.Allow(in.target) && c.mayPass(in, in.target)):
		return unauthorized("this client may not send to this address")
	}
	return nil
}

// mayReceive returns an error if a receiver may not attach to its address, which is its source or the
// name that it chose for management replies.
func (c *conn) mayReceive(r *receiver, isSource bool) *engine.LinkError {
	switch {
	case !r.isPattern && c.node.dynamic.isTarget(r.address):
		return nil
	case strings.HasPrefix(r.address, replyPrefix) && (isSource || !r.private):
		return &engine.LinkError{
			Condition: wire.CondNotAllowed,
			Text:      "names that begin with $ are reserved, and this is not the dynamic target of an attached sender",
		}
	case isSource && strings.HasPrefix(r.address, "$"):
		return refuseOwnName(r.address)
	case c.isGranted(r):
		return nil
	case !c.isInScope(r):
		return unauthorized("this user may tap, and receive by a pattern, only within its edit list")
	case r.isPattern:
		return unauthorized("a receiver on a pattern needs role operator")
	}
	if scheme, ok := address.ReservedScheme(r.address); ok && r.isTap && !address.AllowsNoSubscriber(scheme) {
		return &engine.LinkError{
			Condition: wire.CondNotAllowed,
			Text:      "no tap exists for " + scheme + ": addresses; use the counters of their routes, or for Rembus calls routectl trace",
		}
	}
	return unauthorized("this client may not receive from this address")
}

// isGranted reports whether the client's account allows a receiver. A receiver on a pattern needs
// the role that may write such routes, since a pattern can match addresses that no list
// anticipates.
func (c *conn) isGranted(r *receiver) bool {
	switch {
	case r.toRouter():
		return c.mayTakeReplies()
	case r.isContainerReply:
		return allowsNameIn(c.account.Receive, r.address)
	case r.private:
		return true
	case !c.isInScope(r):
		return false
	case r.isPattern:
		return c.account.Role >= access.RoleOperator
	}
	return c.account.Receive.Allow(r.address) && allowsNameIn(c.account.Receive, r.address)
}

// isInScope reports whether a receiver is neither a tap nor on a pattern, or else is within the client's scope.
func (c *conn) isInScope(r *receiver) bool {
	return (!r.isTap && !r.isPattern) || c.account.Scope().Covers(r.pattern())
}

// mayTakeReplies reports whether the other end may receive the replies for the node id that it
// claims. Any client can claim any id.
func (c *conn) mayTakeReplies() bool {
	return c.isToNeighbour() || c.isToHub() || c.account.Receive.Cover(replyPattern(c.peerID))
}

// hasAllLinks reports whether the other end has reached its limit of links. The caller holds the
// lock.
func (c *conn) hasAllLinks() bool {
	links := c.links
	if c.passed != nil {
		links += c.passed.Links()
	}
	hasLimit := c.member == nil && (c.client.accepted || c.isToNeighbour())
	return hasLimit && links >= c.node.access.Load().Limits.Links
}

// tooManyLinks counts and returns the refusal of a link beyond the limit.
func (c *conn) tooManyLinks() *engine.LinkError {
	return &engine.LinkError{Condition: wire.CondResourceLimitExceeded, Text: "too many links on this connection (limits.links)"}
}
