package forwarder

import (
	"unsafe"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// handleFirstPart takes the first of several parts of a message. It stays where it lies in the reader's buffer until the next flush: what comes right
// behind it, as the rest of a message that is little larger than a frame does, joins it there and not all of it has to be copied.
func (c *conn) handleFirstPart(l *inboundLink, in *engine.InDelivery, payload []byte) {
	c.copyBorrowed()
	l.stream = nil
	if l.detachIfOverLimit() {
		return
	}
	if len(payload) > streamThreshold {
		c.appendPart(l, in, payload, false)
		return
	}
	l.frame = max(l.frame, len(payload))
	c.borrowing, l.borrowed = l, payload
}

// handleNextPart takes a part of a message behind its first.
func (c *conn) handleNextPart(l *inboundLink, in *engine.InDelivery, payload []byte, last bool) {
	if c.borrowing == l {
		if last && isAdjacent(l.borrowed, payload) {
			whole := l.borrowed[:len(l.borrowed)+len(payload)]
			copy(whole[len(l.borrowed):], payload)
			l.frame = max(l.frame, len(payload))
			c.borrowing, l.borrowed = nil, nil
			c.handleMessage(l, in, whole, false, nil)
			return
		}
		c.copyBorrowed()
	}
	c.appendPart(l, in, payload, last)
}

// copyBorrowed copies the part that lies in the reader's buffer. Called under the lock.
func (c *conn) copyBorrowed() {
	if l := c.borrowing; l != nil {
		likely := max(len(l.borrowed), min(l.meanSize, streamThreshold))
		if c.throttled { // it may be paused for long
			likely = len(l.borrowed)
		}
		l.setParts(append(getBig(likely), l.borrowed...))
		c.borrowing, l.borrowed = nil, nil
	}
}

// dropParts forgets what has come of a message. Called under the lock.
func (l *inboundLink) dropParts() {
	if l.c.borrowing == l {
		l.c.borrowing = nil
	}
	l.borrowed = nil
	l.setParts(nil)
}

// frameHead is more than the head of a frame that goes on with a message, and less than those of two frames and a message between them.
const frameHead = 40

// isAdjacent reports whether b lies in memory right behind a, but for the head of a frame, and may be moved to a's end: nothing else is there.
func isAdjacent(a, b []byte) bool {
	gap := uintptr(unsafe.Pointer(unsafe.SliceData(b))) - uintptr(unsafe.Pointer(unsafe.SliceData(a))) - uintptr(len(a))
	return gap <= frameHead && cap(a)-len(a) >= int(gap)+len(b)
}

// maxPartialBytes bounds the memory of the messages that one connection has begun and not ended, as the budget does where that is less. Credit cannot:
// each link may begin one.
const maxPartialBytes = 1 << 30

// setParts changes what has come of a message, and counts it. Called under the lock.
func (l *inboundLink) setParts(parts []byte) {
	grown := cap(parts) - cap(l.parts)
	l.c.partialBytes += grown
	l.c.uncounted += int64(grown)
	if !l.door {
		l.session.partialBytes += int64(grown)
		if grown > 0 {
			l.session.lastPartial = l
		}
	}
	l.parts = parts
}

// detachIfOverLimit closes the link where its connection has begun too much, and tells whether it did. Called under the lock.
func (l *inboundLink) detachIfOverLimit() bool {
	if int64(l.c.partialBytes+len(l.c.streams)*streamThreshold) <= min(maxPartialBytes, l.c.n.budget.Limit()) {
		return false
	}
	l.c.forwardPending() // while their link is there
	l.l.Detach(&engine.LinkError{Condition: wire.CondResourceLimitExceeded, Text: "the unfinished messages of this connection take too much memory"})
	return true
}

// appendPart takes a part of a message behind its first. Called under the lock.
func (c *conn) appendPart(l *inboundLink, in *engine.InDelivery, payload []byte, last bool) {
	l.frame = max(l.frame, len(payload))
	if s := l.stream; s != nil {
		s.frame = max(s.frame, len(payload))
		s.handlePart(in, payload, last)
		return
	}
	l.setParts(appendBig(l.parts, payload))
	switch {
	case last:
		parts := l.parts
		l.setParts(nil)
		c.handleMessage(l, in, parts, true, nil)
	case l.detachIfOverLimit(), c.startStream(l, in):
	case len(l.parts) > maxWhole:
		l.l.Detach(&engine.LinkError{Condition: wire.CondMessageSizeExceeded, Text: "more than 16 MiB of a request, or before the body of a message"})
	}
}
