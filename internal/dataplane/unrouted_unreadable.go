package dataplane

import (
	"fmt"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// A predicate that cannot read a message has neither chosen nor declined it. Any guess would lose the
// message for a receiver that wants it, or send it down a route that is meant for others. So there is
// one rule: a message that a predicate of a required route cannot read is rejected, and gets no copy.
//
// A stream begins only after its properties have arrived, so a large message is as readable as a
// small one.

// reasonUnreadable is the reason shown for an unreadable message in the list of unrouted addresses.
const reasonUnreadable = "a selector cannot read it"

// isUnreadableFor reports whether a predicate of a required route could not read the message when
// its plan was looked up.
func (d *delivery) isUnreadableFor(p *plan) bool {
	return p.selective && d.extras().unrouted.isUnreadable
}

func (c *conn) rejectUnreadable(l *inboundLink, d *delivery, p *plan) {
	c.countLookup(p)
	c.node.stats.count.unrouted.Add(1)
	c.node.stats.noteUnrouted(l, d, reasonUnreadable)
	d.fail(cause.Unroutable, d.unreadableOutcome())
}

func (d *delivery) unreadableOutcome() *wire.State {
	const text = "a route or a receiver of this address has a selector or a when, which cannot read this message: "
	if d.isOpaque() {
		return cause.Rejection(wire.CondNotImplemented, fmt.Sprintf("%sits message-format is %#x; send messages of format 0, and not as a batch",
			text, d.Format))
	}
	return cause.Rejection(wire.CondDecodeError, text+"its properties are malformed")
}
