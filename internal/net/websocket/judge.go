package websocket

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/net/silence"
)

// extraPingAfter is how long a judged peer may be quiet before it is asked for a pong. It adds to
// the time that a freeze takes to be noticed.
const extraPingAfter = 2 * time.Second

// judging is the state of Judge. Most connections are never judged, and have none.
type judging struct {
	watch *silence.Watch

	// read is the latest read that Judge has seen. The fields after it start anew with each read.
	read       uint32
	quietSince time.Time
	owesPong   bool
}

// Waiting reports whether Next is waiting for bytes, and a number that is new for each read.
func (c *Conn) Waiting() (read uint32, isWaiting bool) { return c.reader.Waiting() }

// Judge says whether the peer has fallen silent. It sends a quiet peer one ping, which does not start
// Options.PongWait. Call it after each [silence.Every] while the answer matters, without holding the
// connection's lock.
func (c *Conn) Judge(now time.Time) silence.Verdict {
	c.mu.Lock()
	if c.judging == nil {
		c.judging = &judging{watch: silence.NewWatch(c.netConn, c), quietSince: now}
	}
	c.pingIfQuiet(now)
	j := *c.judging
	c.release()
	return j.watch.Judge(now, j.owesPong)
}

func (c *Conn) pingIfQuiet(now time.Time) {
	j := c.judging
	read, isWaiting := c.Waiting()
	switch {
	case read != j.read || !isWaiting:
		j.read = read
		j.quietSince = now
		j.owesPong = false
	case !j.owesPong && !c.over && now.Sub(j.quietSince) >= extraPingAfter:
		j.owesPong = true
		c.control.ping = true
		c.writer.Flush()
	}
}
