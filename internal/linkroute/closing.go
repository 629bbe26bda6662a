package linkroute

import (
	"errors"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// When a client's connection or one of its brokers' ends, frames may still be queued for the other
// side. They are passed on first, and the other side then ends in the same way:
//
//  1. closeFor decides to end the connection, for example because a vital broker is lost.
//  2. closeWhenSent sends the client its frames, for at most windDown, and then closes or hangs up.
//  3. beginClosing ends the client's sessions.
//  4. closeBrokers sends the brokers their frames, and then the client's close or an abort. This
//     step has a deadline only in a shutdown.
//
// If the client ends its connection itself, only the last two steps happen.

// farewell is the router's decision to end a client's connection. Only its methods write it.
type farewell struct {
	err     *engine.ConnectionError // nil until the decision is made
	sendBy  time.Time               // when the connection ends even if frames are still queued
	hangsUp bool                    // the connection ends without a close, so the client never sees err
}

func (f *farewell) isDue() bool { return f.err != nil }

func (f *farewell) schedule(e *wire.Error) {
	f.err = connectionError(e)
	f.sendBy = time.Now().Add(windDown)
}

// closeFor schedules closing the client's connection with the error e, after the frames that the
// brokers have already sent.
func (c *Client) closeFor(e *wire.Error) {
	if !c.farewell.isDue() && c.phase != closing {
		c.farewell.schedule(e)
	}
}

// closeWhenSent ends the connection with the farewell, once everything from the brokers has been
// sent to the client or the farewell's deadline has passed.
func (c *Client) closeWhenSent() {
	f := &c.farewell
	if c.toClient.queued > 0 || (f.hangsUp && !isWritten(c.conn)) {
		c.wakeAt(f.sendBy)
		if !isPast(f.sendBy) {
			return
		}
	}
	if f.hangsUp {
		c.conn.HangUpLocked(f.err)
	} else {
		c.conn.CloseLocked(f.err)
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
