package forwarder

import (
	"sync"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/prefetch"
)

// delivery is a message that came in, until the last of its copies is done. The lock of conn guards it; the node's own messages
// come by Node.self.
//
// There are as many as are in flight, and one that ends is in no cache: what its end touches comes first, in a line with the outcome's ways.
// It fills six cache lines exactly; with one field more the allocator would not align it to them.
type delivery struct {
	conn   *conn
	link   *inboundLink
	in     *engine.InDelivery // nil: no answer is wanted, or nobody is there to take it
	plan   *plan
	copies []Copy

	// Invariant: counting <= pending; answered where nothing counts any more.
	pending  int32 // copies without an outcome
	counting int32 // of these, those that the sender's outcome waits for

	serial      atomic.Uint32 // goes up when the memory is given back: what was seen of it before is another message's
	answered    bool          // the sender has its outcome
	uncredited  bool          // it holds none of its link's credit, though it is not answered
	chainLength uint8         // while it is free: how many follow it in its chain
	relieved    bool          // its memory no longer counts against its sender

	nextFree *delivery

	Message
	seq uint64  // among the messages of its link
	one [1]Copy // for copies, where one is enough
}

// deliveries holds chains of free deliveries.
var deliveries = sync.Pool{New: func() any { return allocDelivery() }}

// maxChain bounds the deliveries that go to the pool as one: the collector takes back none of a chain whose first is in use again and again.
const maxChain = 64

// newDelivery takes memory for a message. Called under the lock.
func newDelivery(c *conn, l *inboundLink, in *engine.InDelivery) *delivery {
	d := c.free
	if d == nil {
		d = deliveries.Get().(*delivery)
	}
	c.free, d.nextFree = d.nextFree, nil
	prefetch.Whole(c.free) // with many in flight it is in no cache
	d.conn, d.link, d.in, d.seq = c, l, in, 0
	return d
}

func allocDelivery() *delivery {
	d := &delivery{}
	d.copies = d.one[:0]
	return d
}

// recycle gives the memory back. Nothing may point to the delivery or its copies any more. Called under the lock of d.conn.
func (d *delivery) recycle() {
	c := d.conn
	if d.stream != nil {
		d.stream.discard()
	}
	clear(d.copies)
	if d.copies = d.copies[:0]; cap(d.copies) > 64 {
		d.copies = d.one[:0]
	}
	d.serial.Add(1)
	if cap(d.buf) > maxKeptBuffer {
		putBig(d.buf)
		d.buf = nil
	}
	c.memory.uncounted -= int64(d.charged)
	d.charged, d.relieved = 0, false
	d.Message.reset()
	d.conn, d.link, d.in, d.plan = nil, nil, nil, nil
	d.pending, d.counting, d.answered, d.uncredited, d.chainLength = 0, 0, false, false, 0
	if d.nextFree, c.free = c.free, d; d.nextFree != nil {
		d.chainLength = d.nextFree.chainLength + 1
	}
	if d.chainLength == maxChain {
		c.releaseFreeList()
	}
}

// releaseFreeList gives the pool the deliveries that are free, so that an idle connection holds none. Called under the lock.
func (c *conn) releaseFreeList() {
	if c.free != nil {
		deliveries.Put(c.free)
		c.free = nil
	}
}
