package forwarder

import (
	"unsafe"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Credit bounds what one link has in flight. A client may have many links, and may leave them with their messages here: what a connection has in
// flight is bounded too, in multiples of Options.LinkBytes.
const (
	tightFrom  = 4  // beyond it each link has credit for a part of its bytes, which links of small messages do not notice
	tightShare = 64 // which part
	spentFrom  = 16 // beyond it what comes by credit that was given before is given back, unless it is pre-settled and would be lost
)

// cost is about the memory of a message.
func (d *delivery) cost() int64 { return int64(len(d.Payload)) + int64(unsafe.Sizeof(*d)) }

// hasOver tells whether the connection has more in flight than so many links may. Called under the lock.
func (c *conn) hasOver(links int) bool { return c.inFlight > int64(links)*int64(c.n.options.LinkBytes) }

// turnAway gives a message back because its connection has too much in flight. Called under the lock.
func (c *conn) turnAway(d *delivery) {
	c.n.log.Warn("messages are given back: their connection has too many bytes in flight", "from", c.caller.Remote)
	d.answer(Outcome{Kind: wire.Released})
}

// isLeft tells whether the link that the message came by is gone. From any goroutine that has a copy.
func (d *delivery) isLeft() bool { return d.link != nil && d.link.gone.Load() }

// checkLeft takes out what senders that are gone have left beyond the hard limit of a line that does not keep up, and adds it to over. They were
// promised nothing, and no credit bounds it. Called under the lock.
func (ln *line) checkLeft(over []*Copy) []*Copy {
	copies, bytes := ln.n.options.HardQueue, ln.n.options.HardQueueBytes
	if !ln.lags() || ln.queue.n <= copies && ln.bytes <= bytes {
		return over
	}
	return ln.takeOut(over, func(cp *Copy) bool {
		if !cp.in.isLeft() || cp.in.wantsNoOutcome() && ln.stuckAt == 0 { // that is not lost while the hop takes any
			return false
		}
		if copies > 0 && bytes > 0 {
			copies, bytes = copies-1, bytes-len(cp.in.Payload)
			return false
		}
		cp.refuse(ErrBusy)
		return true
	})
}
