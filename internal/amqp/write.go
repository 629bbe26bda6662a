package amqp

import (
	"net"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/net/socket"
)

// Release writes the engine's output, unlocks, and runs the owner's work.
func (c *Conn) Release() {
	if !c.midRead {
		c.flush()
	}
	c.Pause()
}

// Flush writes the engine's output. It is for a caller that holds the lock, and will release it
// through another connection that shares it. It reports whether the socket accepted any bytes.
func (c *Conn) Flush() bool {
	before := c.Engine.Written()
	if !c.midRead && c.Engine.HasOutput() {
		c.flush()
	}
	return c.Engine.Written() != before
}

// Pause unlocks and runs the owner's work, without writing. The caller must make sure that a
// Release follows soon.
func (c *Conn) Pause() {
	work := c.owner.TakeWork()
	c.mu.Unlock()
	if work != nil {
		work.Run()
	}
}

// Hold unlocks as Pause does, and delays the flush so that several senders can share one write. who
// identifies the caller. If mine is true, the caller must call ReleaseHeld soon. Otherwise a flush
// is already arranged.
func (c *Conn) Hold(who any) (mine bool) {
	switch {
	case c.midRead, c.holder == who:
	case c.holder != nil:
		c.waitsLeft = waitsAfterJoin
	default:
		c.holder = who
		mine = true
	}
	c.Pause()
	return mine
}

// Waits reports whether it is worth waiting a moment for other senders before ReleaseHeld. That is
// so if others wrote recently, and little output is pending. It takes the lock.
func (c *Conn) Waits() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waitsLeft == 0 {
		c.loneFlushes++
		if c.loneFlushes%waitProbeEvery > 0 {
			return false
		}
		c.waitsLeft = 1
	}
	c.waitsLeft--
	return c.holder != nil && c.Engine.OutputPending() < waitMost
}

// These constants decide which flushes wait for other senders. After a flush that another sender
// joined, the next waitsAfterJoin flushes wait. Otherwise one in waitProbeEvery waits, as a probe.
// A flush with waitMost or more pending bytes never waits.
const (
	waitsAfterJoin = 64
	waitProbeEvery = 64
	waitMost       = 64 << 10
)

// ReleaseHeld takes the lock and acts like Release. It writes only if no flush has happened since
// Hold.
func (c *Conn) ReleaseHeld() {
	c.mu.Lock()
	if c.holder != nil && !c.midRead {
		c.flush()
	}
	c.Pause()
}

// flush tries one non-blocking write. A writer goroutine sends whatever the socket did not accept.
// The caller holds the lock.
func (c *Conn) flush() {
	c.holder = nil
	c.owner.BeforeFlush()
	c.flushing = true
	c.writer.Flush()
	c.flushing = false
}

// TCPState returns what the kernel knows of the connection, or the zero value. It needs no lock.
func (c *Conn) TCPState() socket.TCPState {
	state, _ := socket.StateOf(c.netConn)
	return state
}

// source adapts the connection to socket.Source.
type source struct{ conn *Conn }

func (s source) Output(spare []byte) []byte {
	if s.conn.withholdsOutput {
		return nil
	}
	if !s.conn.flushing { // called by the writer goroutine
		s.conn.owner.BeforeFlush()
	}
	return s.conn.Engine.Output(spare)
}

func (s source) Wrote(n int)      { s.conn.Engine.Wrote(n) } // may let stalled links continue
func (s source) Failed(err error) { s.conn.fail(err) }
func (s source) Release()         { s.conn.Release() }

// halfCloser is a TCP or TLS connection whose sending side can be closed separately.
type halfCloser interface {
	net.Conn
	CloseWrite() error
}

// lingerClose lets the last frame, usually a close, reach the peer before the socket is closed. If
// the peer is still sending, a TCP reset would otherwise overtake that frame.
func (c *Conn) lingerClose() {
	c.mu.Lock()
	told := c.cause == nil || c.hasHungUp
	wait := closeWait
	if e, ok := c.cause.(*engine.ConnectionError); ok && e.Silent {
		wait = closeWait / 10 // a standby is waiting to take over
		if c.TCPState().Repeats > 0 {
			socket.DiscardOnClose(c.netConn)
		}
	}
	c.mu.Unlock()
	c.netConn.SetWriteDeadline(time.Now().Add(wait))
	c.writer.Wait() // bounded by the deadline
	if half, ok := c.netConn.(halfCloser); ok && told {
		half.CloseWrite()
		half.SetReadDeadline(time.Now().Add(200 * time.Millisecond))
		var scrap [4096]byte
		for range 64 {
			if n, err := half.Read(scrap[:]); n == 0 || err != nil {
				return
			}
		}
	}
}

func closeError(e *engine.ConnectionError) *wire.Error {
	if e == nil {
		return nil
	}
	return &wire.Error{Condition: e.Condition, Description: e.Text, Info: e.Info}
}
