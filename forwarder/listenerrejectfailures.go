package forwarder

import (
	"cmp"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Some client libraries report only rejected as an error. A listener with RejectFailures therefore
// translates released and modified when it sends the disposition. Retries, dead letters, counters
// and traces all see the true outcome.

// These conditions name the outcome that a rejection replaces.
const (
	condReleased = wire.Symbol("fingerpost:released")
	condModified = wire.Symbol("fingerpost:modified")
)

// rejectsFailures reports whether the other end is a client that gets every failure as a rejection.
// A router never does, since it would treat a rejection as final and not try its other routes.
func (c *conn) rejectsFailures() bool {
	return c.client.accepted && c.peerID == "" && c.member == nil && c.node.access.Load().options(c.client.listener).RejectFailures
}

// asRejection returns the rejection that replaces a released or a modified outcome.
func (d *delivery) asRejection(o Outcome) *wire.State {
	why := ": " + cmp.Or(d.extra.cause.Rule().Text, "the next hop did not accept it")
	if o.Kind == wire.Released {
		return cause.Rejection(condReleased, "the message was not delivered"+why+"; send it again later")
	}
	r := cause.Rejection(condModified, "delivery failed or is in doubt"+why+"; a receiver may have the message, and would get it twice if it is sent again")
	if list, ok := o.State.Annotations.Get(copiesKey); ok {
		r.Error.Info = wire.Map{{Key: wire.Symbol("copies"), Value: list}}
	}
	return r
}
