package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Some client libraries report only rejected as an error. A listener with RejectFailures therefore
// translates released and modified as the disposition leaves. Retries, dead letters, counters and
// traces all see the true outcome.

// These conditions name the outcome that a rejection stands for.
const (
	condReleased = wire.Symbol("fingerpost:released")
	condModified = wire.Symbol("fingerpost:modified")
)

// rejectsFailures reports whether the other end is a client that gets rejections only. A router would
// take them as final, and not try its other routes.
func (c *conn) rejectsFailures() bool {
	return c.client.accepted && c.peerID == "" && c.member == nil && c.n.access.Load().options(c.client.listener).RejectFailures
}

// asRejection returns the rejection that stands for a released or a modified outcome.
func (d *delivery) asRejection(o Outcome) Outcome {
	if o.Kind == wire.Released {
		return rejected(condReleased, "the message was not delivered"+d.describeFailure()+"; send it again later")
	}
	r := rejected(condModified, "delivery failed or is in doubt"+d.describeFailure()+"; a receiver may have the message, and would get it twice if it is sent again")
	if o.State != nil {
		if list, ok := o.State.Annotations.Get(copiesKey); ok {
			r.State.Error.Info = wire.Map{{Key: wire.Symbol("copies"), Value: list}}
		}
	}
	return r
}

// describeFailure says, after a colon, why the first required copy failed. It returns "" if that is
// not known.
func (d *delivery) describeFailure() string {
	if d.extras().orphaned && len(d.copies) == 0 {
		return ": its receiver has left"
	}
	for i := range d.copies {
		c := &d.copies[i]
		if c.tap || !c.ended || c.outcome.Kind == wire.Accepted {
			continue
		}
		switch c.reason {
		case endedLate:
			return ": the next hop is down, or did not take it in time"
		case endedBusy, endedYielded, endedStalled:
			return ": the next hop is not taking messages"
		case endedGone:
			return ": its receiver has left"
		case endedOverdue:
			return ": a receiver did not settle it in time"
		case endedByReceiver:
			return ": the next hop did not accept it"
		}
	}
	return ""
}
