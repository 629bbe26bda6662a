package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Conditions of our own.
const (
	condLoop    = wire.Symbol("fingerpost:loop")
	condExpired = wire.Symbol("fingerpost:expired")
)

// expired rejects a message whose life is over before it went anywhere.
func (c *conn) expired(d *delivery) {
	if c.n.count.expired.Add(1); d.Settled {
		c.n.count.droppedExpired.Add(1)
	}
	d.settle(expiredOutcome())
}

// refuse rejects a message with a named reason; a pre-settled one is dropped and counted.
func (c *conn) refuse(d *delivery, cond wire.Symbol, text string) {
	if d.Settled {
		c.n.count.droppedRefused.Add(1)
	}
	d.settle(rejected(cond, text))
}

// refuseLoop rejects a message that is in a loop.
func (c *conn) refuseLoop(d *delivery, text string) {
	c.n.count.loops.Add(1)
	c.refuse(d, condLoop, text)
}

// refuseUnauthorized rejects a message that the client may not send.
func (c *conn) refuseUnauthorized(d *delivery) {
	c.n.count.unauthorized.Add(1)
	c.refuse(d, wire.CondUnauthorizedAccess, "this client may not send to this address")
}

// turnAway gives a message back because there is no memory for it. Called under the lock.
func (c *conn) turnAway(d *delivery) {
	c.n.log.Warn("messages are given back: they came after their session window was closed, and limits.memory is used up", "from", c.caller.Remote)
	if d.Settled {
		c.n.count.droppedBusy.Add(1)
	}
	d.settle(Outcome{Kind: wire.Released})
}

func rejected(cond wire.Symbol, text string) Outcome {
	return Outcome{Kind: wire.Rejected, State: &wire.State{Kind: wire.Rejected, Error: &wire.Error{Condition: cond, Description: text}}}
}

func modifiedFailed() Outcome {
	return Outcome{Kind: wire.Modified, State: &wire.State{Kind: wire.Modified, DeliveryFailed: true}}
}

func tooLarge() Outcome {
	return rejected(wire.CondMessageSizeExceeded, "the message is larger than the receiver takes")
}

func expiredOutcome() Outcome { return rejected(condExpired, "the message's time to live is over") }
