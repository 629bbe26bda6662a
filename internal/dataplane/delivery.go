package dataplane

import (
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/base/prefetch"
)

// A sender may have its outcome while a tap still reads the message, and a message may wait before it
// has any copy. A delivery keeps the message through all that. Its state follows from its fields:
//
//	arrives ───▶ routed ───▶ in flight ───▶ answered ───▶ free
//	              │  ▲  └────────│─────────────▲
//	              ▼  │           │       accepted or failed without a copy
//	              held ◀─────────┘
//	                     it is to be routed again
//
//	routed      It is being looked up, under the lock: forward.go.
//	held        It is in its link's held list, and has no copies: held.go.
//	in flight   counting > 0. Copies that count, or its dead letter, have no outcome yet.
//	answered    The sender has its outcome. It stays so while pending > 0, for the other copies.
//	free        It is in a free list, and will be another message.

// delivery is a message from its arrival until its last copy has ended. The lock of conn guards it.
// For the node's own messages, conn is Node.self.
//
// A delivery is no longer in the processor's cache when it ends, so the fields that are touched
// then come first. The struct fills exactly six cache lines. With one more field, the allocator
// would no longer align it to a cache line.
type delivery struct {
	conn     *conn
	link     *inboundLink
	incoming *engine.InDelivery // see senderWaits
	plan     *plan
	copies   []Copy

	// pending counts the copies without an outcome. counting counts the pending copies that the
	// sender waits for. Invariant: counting <= pending, and a delivery that has copies is
	// answered once counting is 0.
	pending  int32
	counting int32

	serial      atomic.Uint32 // changes when a delivery that has a copyRef is recycled
	answered    bool          // the sender has its outcome, or waits for another delivery
	uncredited  bool          // the message holds no credit although it is not answered
	chainLength uint8         // the number of deliveries after this one in a free list
	relieved    bool          // the message's memory no longer counts against its sender

	nextFree *delivery

	Message
	seq uint64  // the sequence number on the link
	one [1]Copy // backs copies if there is only one copy
}

// deliveries holds chains of free deliveries.
var deliveries = sync.Pool{New: func() any { return allocDelivery() }}

// maxChain bounds the length of a free list. The garbage collector cannot free any part of a list
// as long as its head keeps being reused.
const maxChain = 64

// newDelivery returns an empty delivery. The caller holds the lock.
func newDelivery(c *conn, l *inboundLink, in *engine.InDelivery) *delivery {
	c.assertLocked()
	d := c.free
	if d == nil {
		d = deliveries.Get().(*delivery)
	}
	next := d.nextFree
	c.free = next
	d.nextFree = nil
	d.conn = c
	d.link = l
	d.incoming = in
	d.seq = 0
	prefetch.Whole(next)
	return d
}

// senderWaits reports whether a sender on an AMQP link waits for this delivery's disposition. No
// sender waits if:
//
//   - the message comes from inside the process: from an inlet, from the node, or as a dead letter;
//   - the sender has settled the message, has aborted it, or has lost its link;
//   - the message is a reply that was accepted on arrival;
//   - another delivery has taken the sender over;
//   - the disposition has been sent, or a source withholds it.
func (d *delivery) senderWaits() bool { return d.incoming != nil }

// forgetSender makes sure that no disposition is sent from now on. The copies are still delivered.
func (d *delivery) forgetSender() { d.incoming = nil }

// abandonSender leaves a waiting sender without a disposition. The transfer stays unsettled, and the
// engine's later events about it no longer lead to d.
func (d *delivery) abandonSender() {
	d.incoming.Context = nil
	d.forgetSender()
}

// passSenderOn returns a new, empty delivery on the same link, which answers the sender in place of
// d, if that waits.
func (d *delivery) passSenderOn() *delivery {
	next := newDelivery(d.conn, d.link, d.incoming)
	if d.senderWaits() {
		d.incoming.Context = next
	}
	d.forgetSender()
	return next
}

// prefetchBuffer prefetches the buffer of the next message, on the guess that it has the same size.
func (c *conn) prefetchBuffer(size int) {
	const most = 512 // The hardware prefetcher handles the rest.
	if next := c.free; next != nil {
		prefetch.Bytes(unsafe.SliceData(next.buf), uintptr(min(size, most)))
	}
}

func allocDelivery() *delivery {
	d := &delivery{}
	d.copies = d.one[:0]
	return d
}

// recycle frees the delivery for reuse. Nothing may point to it or its copies any more. The caller
// holds the lock of d.conn.
func (d *delivery) recycle() {
	d.conn.assertLocked()
	c := d.conn
	if d.traced {
		d.endTrace()
		d.traced = false
	}
	if d.stream != nil && !d.extras().reroute.isSuperseded {
		d.stream.discard()
	}
	for i := range d.copies { // For a few copies, this is quicker than clear.
		cp := &d.copies[i]
		*cp = Copy{}
	}
	d.copies = d.copies[:0]
	if cap(d.copies) > 64 {
		d.copies = d.one[:0]
	}
	if d.serial.Load()&isReferenced != 0 { // An atomic write costs more than the rest of this function.
		d.serial.Add(1)
	}
	if cap(d.buf) > maxKeptBuffer {
		putBig(d.buf)
		d.buf = nil
	}
	c.memory.uncounted -= int64(d.charged)
	d.charged = 0
	d.relieved = false
	d.answered = false
	d.uncredited = false
	d.Message.reset()
	next := c.free
	d.conn = nil
	d.link = nil
	d.incoming = nil
	d.plan = nil
	d.nextFree = next
	c.free = d
	d.chainLength = 0
	if next != nil {
		d.chainLength = next.chainLength + 1
	}
	if d.chainLength == maxChain {
		c.releaseFreeList()
	}
}

// releaseFreeList moves the free deliveries to the pool, so that an idle connection holds none. The
// caller holds the lock.
func (c *conn) releaseFreeList() {
	if c.free != nil {
		deliveries.Put(c.free)
		c.free = nil
	}
}
