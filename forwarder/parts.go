package forwarder

import (
	"unsafe"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// firstPart takes the first of several parts of a message. It stays where it lies in the reader's buffer until the next flush: what comes right
// behind it, as the rest of a message that is little larger than a frame does, joins it there and not all of it has to be copied.
func (c *conn) firstPart(l *inlink, in *engine.InDelivery, payload []byte) {
	c.pickUp()
	l.stream = nil
	if l.endsOverBegun() {
		return
	}
	if len(payload) > streamFrom {
		c.part(l, in, payload, false)
		return
	}
	l.frame = max(l.frame, len(payload))
	c.lying, l.lies = l, payload
}

// nextPart takes a part of a message behind its first.
func (c *conn) nextPart(l *inlink, in *engine.InDelivery, payload []byte, last bool) {
	if c.lying == l {
		if last && joins(l.lies, payload) {
			whole := l.lies[:len(l.lies)+len(payload)]
			copy(whole[len(l.lies):], payload)
			l.frame = max(l.frame, len(payload))
			c.lying, l.lies = nil, nil
			c.message(l, in, whole, false, nil)
			return
		}
		c.pickUp()
	}
	c.part(l, in, payload, last)
}

// pickUp copies the part that lies in the reader's buffer. Called under the lock.
func (c *conn) pickUp() {
	if l := c.lying; l != nil {
		likely := max(len(l.lies), min(l.size, streamFrom))
		if c.throttled { // it may be paused for long
			likely = len(l.lies)
		}
		l.setParts(append(getBig(likely), l.lies...))
		c.lying, l.lies = nil, nil
	}
}

// dropParts forgets what has come of a message. Called under the lock.
func (l *inlink) dropParts() {
	if l.c.lying == l {
		l.c.lying = nil
	}
	l.lies = nil
	l.setParts(nil)
}

// frameHead is more than the head of a frame that goes on with a message, and less than those of two frames and a message between them.
const frameHead = 40

// joins reports whether b lies in memory right behind a, but for the head of a frame, and may be moved to a's end: nothing else is there.
func joins(a, b []byte) bool {
	gap := uintptr(unsafe.Pointer(unsafe.SliceData(b))) - uintptr(unsafe.Pointer(unsafe.SliceData(a))) - uintptr(len(a))
	return gap <= frameHead && cap(a)-len(a) >= int(gap)+len(b)
}

// maxBegun bounds the memory of the messages that one connection has begun and not ended, as the budget does where that is less. Credit cannot:
// each link may begin one.
const maxBegun = 1 << 30

// setParts changes what has come of a message, and counts it. Called under the lock.
func (l *inlink) setParts(parts []byte) {
	grown := cap(parts) - cap(l.parts)
	l.c.partBytes += grown
	l.c.uncounted += int64(grown)
	if !l.door {
		l.flow.begun += int64(grown)
		if grown > 0 {
			l.flow.lastBegun = l
		}
	}
	l.parts = parts
}

// endsOverBegun closes the link where its connection has begun too much, and tells whether it did. Called under the lock.
func (l *inlink) endsOverBegun() bool {
	if int64(l.c.partBytes+len(l.c.streams)*streamFrom) <= min(maxBegun, l.c.n.budget.Limit()) {
		return false
	}
	l.c.forwardGathered() // while their link is there
	l.l.Detach(&engine.LinkError{Condition: wire.CondResourceLimitExceeded, Text: "the unfinished messages of this connection take too much memory"})
	return true
}
