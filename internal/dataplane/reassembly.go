package dataplane

import (
	"slices"
	"sync/atomic"
	"unsafe"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/net/socket"
)

// linkReassembly holds the message of a link that is arriving in several transfers. At most one of
// borrowed, parts and stream is set.
type linkReassembly struct {
	borrowed []byte  // the first part, still in the reader's buffer: see handleFirstPart
	parts    []byte  // the parts so far, copied
	stream   *stream // the message, once it is large enough to be streamed
	frame    int     // the size in bytes of the largest part

	// overflows counts the link's streams that use the spool. While it is above 0, a new stream
	// uses the spool from the start.
	overflows atomic.Int32
}

// unfinished counts the messages that have used their credit and are not yet deliveries.
func (r *linkReassembly) unfinished() int { return int(bit(r.borrowed != nil || r.parts != nil)) }

// connReassembly sums up the unfinished messages of a connection.
type connReassembly struct {
	bytes     int          // the memory of the parts of all links
	borrowing *inboundLink // the link that has a borrowed part, or nil
	streams   []*stream    // the streams that are still arriving
}

// hasStream reports whether a stream is arriving on a session.
func (r *connReassembly) hasStream(session *inboundSession) bool {
	return slices.ContainsFunc(r.streams, func(s *stream) bool { return s.session == session.engine })
}

// hasStreamUnderWay reports whether a stream that is arriving on a session occupies a receiver's link.
func (r *connReassembly) hasStreamUnderWay(session *inboundSession) bool {
	return slices.ContainsFunc(r.streams, func(s *stream) bool { return s.session == session.engine && s.hasBegunCopy() })
}

// handleFirstPart handles the first part of a message. The part stays in the reader's buffer until
// the next flush. If the last part follows directly, the two are joined there, which saves a copy
// for messages that are a little larger than a frame.
func (c *conn) handleFirstPart(l *inboundLink, in *engine.InDelivery, payload []byte) {
	c.copyBorrowed()
	l.reassembly.stream = nil
	if l.detachIfOverLimit() {
		return
	}
	if len(payload) > minStreamFrom {
		c.appendPart(l, in, payload, false)
		return
	}
	l.reassembly.frame = max(l.reassembly.frame, len(payload))
	c.reassembly.borrowing = l
	l.reassembly.borrowed = payload
}

// handleNextPart handles a later part of a message.
func (c *conn) handleNextPart(l *inboundLink, in *engine.InDelivery, payload []byte, last bool) {
	if c.reassembly.borrowing == l {
		if last && isAdjacent(l.reassembly.borrowed, payload) {
			whole := l.reassembly.borrowed[:len(l.reassembly.borrowed)+len(payload)]
			copy(whole[len(l.reassembly.borrowed):], payload)
			l.reassembly.frame = max(l.reassembly.frame, len(payload))
			c.reassembly.borrowing = nil
			l.reassembly.borrowed = nil
			c.handleMessage(l, in, whole, false, nil)
			return
		}
		c.copyBorrowed()
	}
	c.appendPart(l, in, payload, last)
}

// copyBorrowed copies the borrowed part out of the reader's buffer. The caller holds the lock.
func (c *conn) copyBorrowed() {
	if l := c.reassembly.borrowing; l != nil {
		likely := max(len(l.reassembly.borrowed), min(l.credit.meanSize, minStreamFrom))
		if c.memory.throttled { // The sender may be paused for long, so reserve no extra memory.
			likely = len(l.reassembly.borrowed)
		}
		l.setParts(append(getBig(likely), l.reassembly.borrowed...))
		c.reassembly.borrowing = nil
		l.reassembly.borrowed = nil
	}
}

// dropParts discards an unfinished message. The caller holds the lock.
func (l *inboundLink) dropParts() {
	if l.conn.reassembly.borrowing == l {
		l.conn.reassembly.borrowing = nil
	}
	l.reassembly.borrowed = nil
	l.setParts(nil)
}

// frameHead is larger than the header of a continuation frame, and smaller than two headers with a
// message between them.
const frameHead = 40

// isAdjacent reports whether only a frame header lies between a and b in memory, so that b may be
// moved to the end of a.
func isAdjacent(a, b []byte) bool {
	gap := uintptr(unsafe.Pointer(unsafe.SliceData(b))) - uintptr(unsafe.Pointer(unsafe.SliceData(a))) - uintptr(len(a))
	return gap <= frameHead && cap(a)-len(a) >= int(gap)+len(b)
}

// maxPartialBytes bounds the memory of a connection's unfinished messages, unless the budget is
// smaller. Credit cannot bound it, since every link may begin a message.
const maxPartialBytes = 1 << 30

func (c *conn) maxUnfinishedBytes() int64 { return min(maxPartialBytes, c.node.budget.Limit()) }

// unfinishedBytes returns what counts against maxUnfinishedBytes. The caller holds the lock.
func (c *conn) unfinishedBytes() int64 {
	return int64(c.reassembly.bytes + len(c.reassembly.streams)*minStreamFrom)
}

// setParts replaces the parts and charges the difference. The caller holds the lock.
func (l *inboundLink) setParts(parts []byte) {
	grown := cap(parts) - cap(l.reassembly.parts)
	l.conn.reassembly.bytes += grown
	l.conn.memory.uncounted += int64(grown)
	if l.rules().isTraffic {
		l.session.partialBytes += int64(grown)
		if grown > 0 {
			l.session.lastPartial = l
		}
	}
	l.reassembly.parts = parts
}

// detachIfOverLimit detaches the link if its connection's unfinished messages use too much memory,
// and reports whether it did. The caller holds the lock.
func (l *inboundLink) detachIfOverLimit() bool {
	if l.conn.unfinishedBytes() <= l.conn.maxUnfinishedBytes() {
		return false
	}
	l.conn.forwardPending() // Pending messages need their link to be attached.
	l.link.Detach(&engine.LinkError{
		Condition: wire.CondResourceLimitExceeded,
		Text:      "the unfinished messages of this connection take too much memory",
	})
	return true
}

// appendPart adds a part to the unfinished message, and forwards the message once it is whole or
// large enough to stream. The caller holds the lock.
func (c *conn) appendPart(l *inboundLink, in *engine.InDelivery, payload []byte, last bool) {
	l.reassembly.frame = max(l.reassembly.frame, len(payload))
	size := len(l.reassembly.parts) + len(payload)
	// A large buffer would double for the part that makes the message a stream, and stay for as long as that.
	isStarted := !last && len(l.reassembly.parts) > minStreamFrom && c.startStream(l, in, size)
	if s := l.reassembly.stream; s != nil {
		s.frame = max(s.frame, len(payload))
		s.handlePart(in, payload, last)
		return
	}
	if isStarted { // Its link has ended meanwhile.
		return
	}
	l.reserveParts(size)
	l.setParts(appendBig(l.reassembly.parts, payload))
	switch {
	case last:
		parts := l.reassembly.parts
		l.setParts(nil)
		if large := parts; len(large) < cap(large)/4 { // The buffer was chosen for the link's larger messages.
			parts = appendBig(nil, large)
			putBig(large)
		}
		c.handleMessage(l, in, parts, true, nil)
	case l.detachIfOverLimit(), c.startStream(l, in, size):
	case len(l.reassembly.parts) > maxWhole:
		l.link.Detach(&engine.LinkError{
			Condition: wire.CondMessageSizeExceeded,
			Text:      "more than 16 MiB of a request, or before the body of a message",
		})
	}
}

// reserveParts moves a large message that outgrows its buffer to one for the link's usual size, if that
// size would stay whole. Doubling the buffer step by step would copy the message once more. The caller holds
// the lock.
func (l *inboundLink) reserveParts(needed int) {
	old := l.reassembly.parts
	usual := l.credit.meanSize
	if needed <= max(cap(old), minStreamFrom) || usual <= needed || usual > l.streamFrom() {
		return
	}
	// Other connections must see the buffer in the budget while its allocation waits for the collector.
	bytes := bufferBytesFor(usual)
	l.conn.node.account.Add(bytes)
	l.conn.memory.uncounted -= bytes
	l.setParts(append(getBig(usual), old...))
	putBig(old)
}

// maxKeptBuffer is the largest buffer that stays with a pooled delivery.
const maxKeptBuffer = 8 << 10

// getBig returns an empty pooled buffer with a capacity of at least n bytes. It is for payloads that
// arrive in parts or exceed maxKeptBuffer.
func getBig(n int) []byte { return (*socket.Get(n))[:0] }

// appendBig appends to a buffer from getBig, or to nil.
func appendBig(b, p []byte) []byte {
	if n := len(b) + len(p); n > cap(b) {
		old := b
		b = append(getBig(max(n, len(old)+len(old)/4)), old...)
		putBig(old)
	}
	return append(b, p...)
}

// putBig returns a buffer to the pool.
func putBig(b []byte) {
	if cap(b) > 0 {
		whole := b[:cap(b)]
		socket.Put(&whole)
	}
}
