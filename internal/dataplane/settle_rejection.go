package dataplane

import (
	"cmp"

	"github.com/fingerpost/fingerpost/internal/amqp/deadletter"
	"github.com/fingerpost/fingerpost/internal/amqp/product"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Some client libraries report only rejected as an error, and take released and modified for success.
// Unless a sender is known to do better, those two are therefore translated when the disposition is
// sent. Retries, dead letters, counters and traces all see the true outcome.

// readsFailures reports whether the other end understands released and modified on a link with this source.
func (c *conn) readsFailures(source *wire.Source) bool {
	return product.ReadsFailures(c.transport.Engine.Remote(), source)
}

// rejectsFailures reports whether a sender gets every failure as a rejection. A router never does,
// since it would treat a rejection as final and not try its other routes.
func (c *conn) rejectsFailures(readsFailures bool) bool {
	if !c.client.accepted || c.claimsRouter() || c.member != nil {
		return false
	}
	o := c.node.access.Load().options(c.client.listener)
	return o.RejectFailures || (!o.PassFailures && !readsFailures)
}

// RejectsFailures implements linkroute.Host.
func (c *conn) RejectsFailures(source *wire.Source) bool {
	return c.rejectsFailures(c.readsFailures(source))
}

// asRejection returns the rejection that replaces a released or a modified outcome.
func (d *delivery) asRejection(o Outcome) *wire.State {
	r := deadletter.AsRejection(o.Kind, cmp.Or(o.State.Error, &wire.Error{Description: d.extra.failure.cause.Rule().Text}))
	if o.Kind == wire.Modified {
		if list, ok := o.State.Annotations.Get(copiesKey); ok {
			r.Error.Info = wire.Map{{Key: wire.Symbol("copies"), Value: list}}
		}
	}
	return r
}
