package linkroute

import (
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/memory"
)

// A frame is normally forwarded as soon as it arrives. It is queued if its receiver has no window
// or does not read, if a broker has not answered yet, or while its link changes brokers. Three
// things bound the queues: the link's credit, the window of the sender's session, and, as a last
// resort, pausing reads from the sender's socket.

const (
	holdWindowFrom = 1 << 20 // queued bytes of one session above which its window closes
	// maxHeld is the number of bytes in one direction above which reading pauses. A sender may have
	// sent this much before it sees that the window is closed.
	maxHeld      = 16 << 20
	partOverhead = 160 // approximate size of a part struct
	chunkSize    = 16 << 10
)

// part is one transfer frame.
type part struct {
	delivery *delivery
	transfer wire.Transfer
	payload  []byte // what is still to be sent

	from     *backlog
	size     int       // the bytes counted in from
	queuedAt time.Time // zero until it is queued
	order    *order    // the order in which the part has a turn, or nil
}

func (p *part) isLast() bool { return !p.transfer.More || p.transfer.Aborted }

// queue holds the waiting parts of one link, in order.
type queue struct {
	parts      []part
	head       int
	deliveries int    // number of queued deliveries of which nothing has been sent
	chunk      []byte // buffer whose spare capacity receives the next copied bytes

	popped  uint64 // number of parts removed so far, and so the first part's number
	waitsIn *order // the order in which the first part holds its turn, or nil

	isPumping, pumpAgain bool // see link.pump
}

func (q *queue) isEmpty() bool { return q.head == len(q.parts) }

// pushed returns the number that the next part gets.
func (q *queue) pushed() uint64 { return q.popped + uint64(len(q.parts)-q.head) }

// at returns the part with the given number, or nil if it has left the queue.
func (q *queue) at(number uint64) *part {
	if number < q.popped {
		return nil
	}
	return &q.parts[q.head+int(number-q.popped)]
}

// push appends a part, copying its bytes out of the reader's buffer.
func (q *queue) push(p *part, from *backlog) {
	kept := *p
	t := &kept.transfer
	t.Tag = q.keep(t.Tag)
	t.State = q.keep(t.State)
	kept.payload = q.keep(p.payload)
	kept.from = from
	kept.size = partOverhead + len(t.State) + len(p.payload)
	kept.queuedAt = time.Now()
	from.add(kept.size)
	q.parts = append(q.parts, kept)
}

func (q *queue) keep(b []byte) []byte {
	if b == nil {
		return nil
	}
	if len(b) >= cap(q.chunk)-len(q.chunk) {
		q.chunk = make([]byte, 0, max(len(b), chunkSize))
	}
	start := len(q.chunk)
	q.chunk = append(q.chunk, b...)
	return q.chunk[start:len(q.chunk):len(q.chunk)]
}

func (q *queue) pop() {
	p := &q.parts[q.head]
	p.from.add(-p.size)
	*p = part{}
	q.popped++
	q.head++
	switch {
	case q.isEmpty(): // An idle link holds no memory.
		q.parts = nil
		q.head = 0
		q.chunk = nil
	case q.head > len(q.parts)/2:
		n := copy(q.parts, q.parts[q.head:])
		clear(q.parts[n:])
		q.parts = q.parts[:n]
		q.head = 0
	}
}

// backlog counts the queued bytes that arrived on one session. It closes the session's window while
// that count is large, or while a broker's window is closed.
type backlog struct {
	session   *engine.Session
	direction *direction
	bytes     int
	isLarge   bool
	isStalled bool // see session.followWindows
}

func (b *backlog) add(bytes int) {
	b.bytes += bytes
	b.direction.queued += bytes
	if b.bytes > holdWindowFrom || b.bytes < holdWindowFrom/2 {
		b.isLarge = b.bytes > holdWindowFrom
		b.updateWindow()
	}
}

func (b *backlog) updateWindow() { b.session.HoldWindow(b.isLarge || b.isStalled) }

// direction tracks all traffic from a client to its brokers, or all traffic in the opposite
// direction.
type direction struct {
	queued  int           // bytes
	isFull  atomic.Bool   // reading from the senders is paused
	emptied chan struct{} // closed when isFull is cleared
}

func (d *direction) setFull(isFull bool) {
	switch {
	case isFull == d.isFull.Load():
		return
	case isFull:
		d.emptied = make(chan struct{})
	default:
		close(d.emptied)
	}
	d.isFull.Store(isFull)
}

// await blocks the reader of a connection while the direction is full. The caller holds no lock.
func (d *direction) await(conn *amqp.Conn, quit <-chan struct{}) {
	for d.isFull.Load() {
		conn.Lock()
		emptied := d.emptied
		isOpen := conn.Engine.IsOpen()
		conn.Engine.Heard()
		conn.Release()
		if !isOpen {
			return
		}
		select {
		case <-emptied:
		case <-time.After(250 * time.Millisecond): // Others may have freed the budget.
		case <-quit:
			return
		}
	}
}

// AwaitRoom keeps the client's connection from being read while a broker is too far behind. The
// caller holds no lock.
func (c *Client) AwaitRoom(quit <-chan struct{}) { c.toBrokers.await(c.conn, quit) }

// updateMemory charges the client's queued frames to the memory budget, and pauses the readers if
// they use too much.
func (c *Client) updateMemory() {
	up := c.toBrokers.queued
	down := c.toClient.queued + c.conn.Engine.OutputPending()
	for _, b := range c.brokers {
		if b.conn != nil {
			up += b.conn.Engine.OutputPending()
		}
	}
	if c.phase == closing && len(c.brokers) == 0 {
		up = 0
		down = 0
	}
	c.meter.Set(up + down)
	isTooMuch := func(d *direction, held int) bool {
		return c.phase == open && (held > maxHeld || (d.queued > memory.Light && !c.router.Memory.Fits(held)))
	}
	c.toBrokers.setFull(isTooMuch(&c.toBrokers, up) || (c.phase == open && c.conn.Engine.OutputPending() > maxHeld))
	c.toClient.setFull(isTooMuch(&c.toClient, down))
}
