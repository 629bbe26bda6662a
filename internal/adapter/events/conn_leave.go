package events

import (
	"cmp"
	"errors"
	"io"

	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// leave cleans up after a component has disconnected. It removes the subscriptions at once, stores
// the restart point for one window, and runs the restart command if the component asked for that.
func (c *conn) leave(why error) {
	r := c.router
	c.mu.Lock()
	c.over = true
	unread := c.out.unread.oldest()
	c.mu.Unlock()
	ce, _ := errors.AsType[*websocket.CloseError](why)
	onPurpose := ce != nil && ce.Code == websocket.Normal
	r.mu.Lock()
	had := c.subscriptions
	rec := c.record
	now := r.now()
	rec.conn = nil
	rec.since = now
	point := cmp.Or(earlier(unread, c.missed), max(now, r.last+1))
	stopping := r.stopping
	r.leaveMailbox(c, point, now)
	r.tellMailbox(c.key, &c.dirty)
	c.unclaim()
	if had > 0 {
		r.restartPoints.keep(c.key, point, now)
	} else if before := r.restartPoints.at(c.key, now); before != 0 { // without subscriptions it keeps its previous restart point
		point = before
	}
	r.mu.Unlock()
	c.dirty.flush()
	if onPurpose || stopping {
		c.log.Info("component disconnected", "reason", disconnectReason(why))
		return
	}
	c.log.Warn("component connection lost", "reason", disconnectReason(why))
	if c.again {
		r.startAgain(c, point)
	}
}

func disconnectReason(err error) string {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return "it closed the connection without a close frame"
	}
	return err.Error()
}
