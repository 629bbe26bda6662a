package engine

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/prefetch"
)

// output collects encoded frames until the owner takes them.
type output struct {
	buf      []byte
	inFlight int    // taken by the owner and not yet reported written
	taken    uint64 // the total bytes that the owner has taken
}

func (o *output) append(s string) { o.buf = append(o.buf, s...) }
func (o *output) pending() int    { return len(o.buf) + o.inFlight }

// writeBlock is the part of the buffer that is prefetched at a time, in bytes.
const writeBlock = 512

// prefetchAfter prefetches a later block of the buffer if the frame that begins at start has entered a
// new one. The buffers of a fan-out do not fit into the processor's cache, and a write that misses it stalls.
func (o *output) prefetchAfter(start int) {
	if at := len(o.buf) + writeBlock; start^len(o.buf) >= writeBlock && at < cap(o.buf) {
		prefetch.Bytes(&o.buf[:at+1][at], writeBlock)
	}
}

// Output returns the bytes to write, including batched dispositions and flows, in exchange for a
// spare buffer, which may be nil. The owner reports written bytes with Wrote.
func (c *Conn) Output(spare []byte) []byte {
	c.Flush()
	buf := c.out.buf
	if len(buf) == 0 {
		return nil
	}
	c.out.buf = spare[:0]
	c.out.inFlight += len(buf)
	c.out.taken += uint64(len(buf))
	c.spoke = true
	return buf
}

// HasOutput reports whether Output would return anything.
func (c *Conn) HasOutput() bool { return len(c.out.buf) > 0 || len(c.dirty) > 0 }

// Wrote reports that the transport has accepted n bytes of the Output, and resumes links that
// waited for output capacity.
func (c *Conn) Wrote(n int) {
	c.out.inFlight -= n
	c.resume()
}

// OutputPending is the number of bytes encoded and not yet written.
func (c *Conn) OutputPending() int { return c.out.pending() }

// Encoded returns the total number of bytes that were encoded for the peer.
func (c *Conn) Encoded() uint64 { return c.out.taken + uint64(len(c.out.buf)) }

// Written returns how many of the encoded bytes the transport has accepted.
func (c *Conn) Written() uint64 { return c.out.taken - uint64(c.out.inFlight) }

// hasRoom reports whether the output has capacity for another transfer.
func (c *Conn) hasRoom() bool { return c.out.pending() < c.cfg.OutLimit }

// Flush encodes held-back dispositions and flows.
func (c *Conn) Flush() {
	for i := 0; i < len(c.dirty); i++ {
		c.dirty[i].flush()
	}
	clear(c.dirty)
	c.dirty = c.dirty[:0]
}

func (c *Conn) sendPerformative(channel uint16, appendTo func([]byte) []byte) {
	buf, start := wire.BeginFrame(c.out.buf, wire.FrameAMQP, channel)
	c.out.buf = c.endPerformative(appendTo(buf), start)
}

// endPerformative completes the frame that begins at start, whose performative is the last thing in buf.
func (c *Conn) endPerformative(buf []byte, start int) []byte {
	if c.cfg.AllFields {
		return wire.PadFrame(buf, start)
	}
	return wire.EndFrame(buf, start)
}

// appendTransferHeader returns the output with the frame header and the performative of a transfer.
// The caller appends the payload, and ends the frame.
func (c *Conn) appendTransferHeader(channel uint16, t *wire.Transfer) []byte {
	return c.endPerformative(wire.AppendTransferHeader(c.out.buf, channel, t), len(c.out.buf))
}

// sendIfFits is sendPerformative for a frame that may be too large for the peer. It reports whether it was sent.
func (c *Conn) sendIfFits(channel uint16, appendTo func([]byte) []byte) bool {
	start := len(c.out.buf)
	c.sendPerformative(channel, appendTo)
	if uint64(len(c.out.buf)-start) > uint64(c.peerMaxFrame) {
		c.out.buf = c.out.buf[:start]
		return false
	}
	return true
}

// sendWithError sends a detach, an end or a close. An error that is too large for the peer's frames is shortened.
func (c *Conn) sendWithError(channel uint16, e *wire.Error, appendTo func(*wire.Error, []byte) []byte) {
	frame := func(dst []byte) []byte { return appendTo(e, dst) }
	if !c.sendIfFits(channel, frame) {
		e = wireError(e.Condition[:min(len(e.Condition), mostText/2)], e.Description)
		c.sendPerformative(channel, frame)
	}
}

func (c *Conn) sendSASL(appendTo func([]byte) []byte) {
	buf, start := wire.BeginFrame(c.out.buf, wire.FrameSASL, 0)
	c.out.buf = c.endPerformative(appendTo(buf), start)
}

// resume lets links send that were stopped by the session window or by a full output.
func (c *Conn) resume() {
	if c.resuming || len(c.stalled) == 0 || c.phase != phaseOpened {
		return
	}
	c.resuming = true
	n := len(c.stalled)
	i := 0
	kept := 0
	for ; i < n && c.hasRoom(); i++ {
		l := c.stalled[i]
		if l.session.remoteWindow == 0 && !l.gone {
			c.stalled[kept] = l
			kept++
			continue
		}
		l.isStalled = false
		l.continueSending()
	}
	// Links that found no window, or were not reached, stay ahead of the links that had their turn
	// and stalled again.
	c.stalled = append(c.stalled[:kept], c.stalled[i:]...)
	c.resuming = false
}

// Shrink releases the buffers, delivery records and rings of the last burst, and any references to
// the owner's read buffer. Call it when the connection is idle.
func (c *Conn) Shrink() {
	c.transfer = wire.Transfer{}
	c.flow = wire.Flow{}
	if len(c.out.buf) == 0 {
		c.out.buf = nil
	}
	c.freeIn = nil
	for _, s := range c.byLocal.All {
		s.unsettledIn.shrink()
		s.unsettledOut.shrink()
	}
}
