package linkroute

import (
	"errors"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// closeWhenSent closes the connection with the farewell error, once everything from the brokers has
// been sent to the client or closeBy has passed.
func (c *Client) closeWhenSent() {
	if c.toClient.queued > 0 || (c.hangsUp && !isWritten(c.conn)) {
		c.wakeAt(c.closeBy)
		if !isPast(c.closeBy) {
			return
		}
	}
	if c.hangsUp {
		c.conn.HangUpLocked(c.farewell)
	} else {
		c.conn.CloseLocked(c.farewell)
	}
	c.beginClosing()
	c.closeBrokers()
}

// isWritten reports whether all output of a connection has been written to its socket.
func isWritten(conn *amqp.Conn) bool {
	return !conn.Engine.HasOutput() && conn.Engine.OutputPending() == 0
}

// Defer arranges for f to be called once the brokers have seen the end of the client's sessions or
// connection. A client that has received its answer can therefore rely on its messages being back
// in their queues and its container id being free. Defer returns false, and does not call f, if
// there is nothing to wait for.
func (c *Client) Defer(f func()) bool {
	if c.phase == open && !c.conn.Engine.IsOpen() {
		c.beginClosing()
	}
	if !c.owesBrokers() {
		return false
	}
	c.deferred = append(c.deferred, f)
	return true
}

func (c *Client) owesBrokers() bool {
	if c.phase == closing {
		return len(c.brokers) > 0
	}
	return len(c.ending) > 0
}

// Closed must be called when the client's connection has ended.
func (c *Client) Closed() {
	c.beginClosing()
	c.closeEarly()
	if !c.Defer(c.unlist) { // Stay listed, so that a shutdown finds the queued messages.
		c.unlist()
	}
}

func (c *Client) unlist() {
	c.router.mu.Lock()
	defer c.router.mu.Unlock()
	delete(c.router.clients, c)
}

// windDown is the timeout for closing steps that cannot wait for the peer indefinitely.
const windDown = 5 * time.Second

// limitWait sets a deadline for a closing step that waits for a broker, but only if the router is
// shutting down. Otherwise the step waits as long as the broker's connection lasts, as bytes in a
// socket would.
func (c *Client) limitWait(deadline *time.Time) {
	if c.router.stopped.Err() == nil {
		return
	}
	if deadline.IsZero() {
		*deadline = time.Now().Add(windDown)
	}
	c.wakeAt(*deadline)
}

// isOverdue reports whether there is a deadline, and it is past.
func isOverdue(deadline time.Time) bool { return !deadline.IsZero() && isPast(deadline) }

func (c *Client) beginClosing() {
	if c.phase == closing {
		return
	}
	c.phase = closing
	for _, s := range c.sessions.All {
		s.handleEnd(nil)
	}
}

// closeBrokers ends the broker connections in the same way that the client ended its own. It first
// waits until the client's messages have been passed on.
func (c *Client) closeBrokers() {
	if c.toBrokers.queued > 0 && len(c.brokers) > 0 {
		c.limitWait(&c.giveUpAt)
		if !isOverdue(c.giveUpAt) {
			return
		}
	}
	for l := range c.allLinks() {
		l.clearQueue()
	}
	c.cancel()
	cause := c.conn.Engine.CloseError()
	said, wasClosed := errors.AsType[*engine.ConnectionError](cause)
	for _, b := range c.brokers {
		switch {
		case c.conn.Engine.Done() && !wasClosed, wasClosed && said.Silent:
			b.abort(cause)
		case wasClosed && said.Remote && said.Condition != "":
			b.close(&wire.Error{Condition: said.Condition, Description: said.Text, Info: said.Info})
		default:
			b.close(nil)
		}
	}
	if len(c.brokers) == 0 && c.timer != nil {
		c.timer.Stop()
	}
}

// closeFor schedules closing the client's connection with the error e, after the frames that the
// brokers have already sent.
func (c *Client) closeFor(e *wire.Error) {
	if c.farewell == nil && c.phase != closing {
		c.farewell = connectionError(e)
		c.closeBy = time.Now().Add(windDown)
	}
}
