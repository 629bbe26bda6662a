package engine

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Source supplies the rest of a message that is sent while it is still arriving. It is called under
// the owner's lock.
type Source interface {
	// Ready returns how many of the next n bytes are available, and whether the message continues
	// after them.
	Ready(n int) (k int, more bool)

	// Append appends the next k available bytes to dst.
	Append(dst []byte, k int) []byte
}

// maxStreamedFrame bounds the frames of a stream, whatever the peer allows. On a slow line, both
// ends would see no progress during a larger frame, and other links would wait for it.
const maxStreamedFrame = 64 << 10

// SendStream is like Send for a message that has not fully arrived. rest supplies the bytes after
// head. The caller calls Continue when more bytes are available.
func (l *Link) SendStream(d *OutDelivery, settled bool, format uint32, head []byte, rest Source) SendResult {
	if !l.beginSend(d, settled) {
		return Refused
	}
	return l.sendInFrames(d, format, outRun{parts: [2][]byte{head}, rest: rest})
}

// Continue resumes a streamed delivery that was waiting for more bytes.
func (l *Link) Continue(d *OutDelivery) {
	if l.out == d && l.isDry {
		l.isDry = false
		l.continueSending()
	}
}

// outRun is the part of Link.out that is not encoded yet. Most messages fit in one frame, and need
// no outRun.
type outRun struct {
	parts [2][]byte
	rest  Source // supplies the bytes after parts; nil if there are none

	// Some receivers mistake an aborted delivery for a complete message. So that its bytes never
	// form a valid message, a frame that would end at a section boundary leaves its last byte to
	// the next frame.
	sections wire.SectionTracker
	withheld [1]byte
	held     int // bytes in withheld
}

// pushFrames encodes as much of a delivery as window and output capacity allow, and reports whether
// that was all. For the first frame, the caller has filled in c.sendFrame. If the rest of a stream
// has not arrived yet, it sets l.isDry.
func (l *Link) pushFrames(d *OutDelivery, first bool) (whole bool) {
	s := l.session
	c := l.session.conn
	r := &l.run.left
	l.isDry = false
	capacity := c.frameRoom
	if r.rest != nil {
		capacity = min(capacity, maxStreamedFrame-frameOverhead)
	}
	for s.remoteWindow > 0 && c.hasRoom() {
		fromParts, fromRest, more := r.next(capacity - r.held)
		if more && fromParts+fromRest == 0 {
			l.isDry = true
			return false
		}
		if !first {
			c.sendFrame = wire.Transfer{Handle: l.handle}
		}
		first = false
		c.sendFrame.More = more
		s.remoteWindow--
		s.nextOut++
		start := len(c.out.buf)
		buf := c.appendTransferHeader(s.local, &c.sendFrame)
		c.out.buf = wire.EndFrame(r.appendPayload(buf, fromParts, fromRest, more), start)
		if !more {
			if d.settled {
				d.link = nil
			}
			return true
		}
	}
	return false
}

// next returns how many bytes go into a frame with a capacity of n, and whether the message
// continues.
func (r *outRun) next(n int) (fromParts, fromRest int, more bool) {
	left := len(r.parts[0]) + len(r.parts[1])
	if left > n || r.rest == nil {
		return min(left, n), 0, left > n
	}
	fromRest, more = r.rest.Ready(n - left)
	return left, fromRest, more
}

// appendPayload moves the bytes that next counted to dst.
func (r *outRun) appendPayload(dst []byte, fromParts, fromRest int, more bool) []byte {
	dst = append(dst, r.withheld[:r.held]...)
	r.held = 0
	start := len(dst)
	for i, p := range r.parts {
		k := min(len(p), fromParts)
		dst = append(dst, p[:k]...)
		r.parts[i] = p[k:]
		fromParts -= k
	}
	if r.rest != nil {
		dst = r.rest.Append(dst, fromRest)
	}
	r.sections.Advance(dst[start:])
	if more && r.sections.AtBoundary() {
		last := len(dst) - 1
		r.withheld[0] = dst[last]
		r.held = 1
		return dst[:last]
	}
	return dst
}

// NeverAbort marks a sending link whose receiver may ignore the aborted flag. If a partly sent
// delivery is then withdrawn, the link sends nothing more. Conn.TruncatedLinks lists it, and the owner
// must detach it.
func (l *Link) NeverAbort() { l.neverAborts = true }

// TruncatedLinks returns the links that are still attached and end in a partial delivery: see NeverAbort.
// The slice is valid until the next call.
func (c *Conn) TruncatedLinks() []*Link {
	if len(c.truncated) > 0 {
		c.truncated = slices.DeleteFunc(c.truncated, (*Link).Gone)
	}
	return c.truncated
}

// HasUnsettled reports whether any delivery on the link awaits its outcome.
func (l *Link) HasUnsettled() bool { return l.unsettled.count > 0 }
