package forwarder

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/net/socket"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/prefetch"
	"github.com/fingerpost/fingerpost/routetable"
)

// Message is one message, shared by all its copies. It is immutable once a copy was handed to an outlet.
type Message struct {
	Payload []byte // as received: header and annotations, then the bare message
	Format  uint32 // message-format of the transfer
	Settled bool   // the sender wants no outcome

	owned         bool           // Payload is ours; else it lies in the reader's buffer and is gone after the batch
	annotated     bool           // it has annotations of nodes, which receivers do not get
	firstAcquirer bool           // the header says that nobody had it before
	extra         *messageExtras // nil: none of it; once there, it stays with the memory
	stream        *stream        // of a message that cuts through: Payload is its first part
	buf           []byte         // memory for Payload, used again

	receivedAt int64  // Unix nanoseconds: when it came
	expiresAt  int64  // Unix nanoseconds: its life ends then; 0 never
	ttl        uint32 // of the header, milliseconds; 0 none

	charged int32 // bytes that the budget counts for it

	settledLate atomic.Bool // the sender has settled it after sending: it wants no outcome any more

	priority int8 // by how much its priority is above the default; below it, negative
	resent   bool // the header says that it was sent before

	scan wire.Sections
}

// messageExtras is what few messages have: those from and to other nodes, and those of inlets.
type messageExtras struct {
	head  []byte // what goes in front of the bare message toward other nodes, made when one is picked
	plain []byte // what goes there toward receivers, where the message is marked

	replyAddress string     // the address that it goes back to another node by; empty: its own
	lookupAs     string     // the address that it is looked up by; empty: its own
	source       any        // of the inlet that it came by
	tag          int64      // that its sender gave it there
	stamp        stamp      // by which nodes know it again; zero: it has none yet
	arrival      arrivalKey // by which it came, of a message that may come by another; zero: none

	routed   string // the address that this node has routed it by
	returned bool   // it has been at this node before
	byTarget bool   // it has returned, and the link's target outranks its own address

	onOutcome func(Outcome) // of the node's own messages: gets the outcome, under the lock of conn; nil where nobody asks
	orphaned  bool          // it was queued for a receiver that left
	waitUntil int64         // Unix nanoseconds: on the link's waiting list until then
}

var noMessageExtras messageExtras // never written

// extras is what the message has of it, to be read; has the same to be written.
func (m *Message) extras() *messageExtras {
	if m.extra == nil {
		return &noMessageExtras
	}
	return m.extra
}

func (m *Message) ensureExtras() *messageExtras {
	if m.extra == nil {
		m.extra = &messageExtras{}
	}
	return m.extra
}

// To is the message's own address, as written; ok is false where it has none.
func (m *Message) To() (to []byte, ok bool) {
	return m.scan.ToText(m.Payload), m.scan.HasTo
}

// retainPayload moves the payload out of the reader's buffer.
func (m *Message) retainPayload() {
	if m.owned {
		return
	}
	if len(m.Payload) > maxKeptBuffer {
		m.buf = getBig(len(m.Payload))
	}
	m.buf = append(m.buf[:0], m.Payload...)
	m.Payload, m.owned = m.buf, true
}

// retainIfUnsettled keeps a message that may have to be sent again.
func (m *Message) retainIfUnsettled() {
	if !m.Settled {
		m.retainPayload()
	}
}

// Copy is one message on its way to one hop. There are as many as the sender's window times the hops of a fan-out: 112 bytes.
type Copy struct {
	out   engine.OutDelivery // the outlet's; first, as the engine asks for the memory from here on ahead of an outcome
	in    *delivery          // set by the node before an outlet gets the copy
	queue *sendQueue         // the outlet's, until it settles the copy

	// Set by the node before an outlet gets the copy, and not changed while it has it.
	group, target int32       // of in.plan, and of the group
	route         *routeCount // of the target
	expires       int64       // Unix nanoseconds: not sent by then, it is given back
	droppable     bool        // a full hop drops it: it does not count, or nothing holds its sender back
	timed         bool        // its time with a receiver has a limit
	acquired      bool        // somebody had it before

	// Under the lock of in.conn.
	tap   bool // does not count: optional, or pre-settled and of a hop that is slow
	ended bool // has its outcome

	// The outlet's, until it settles the copy.
	state    copyState
	inDoubt  bool // it was with a peer that went away
	reason   endReason
	outcome  Outcome
	answerBy int64 // Unix nanoseconds: where timed, and sent

	extra *copyExtras // nil: none of it
}

// copyExtras is what few copies have.
type copyExtras struct {
	reader      *streamReader // of a message that cuts through
	due         int64         // Unix nanoseconds: a receiver released it, it is tried again then; 0 at once
	releases    uint32        // times that it was tried again because it was released
	attempts    uint32        // times it was sent before, to a peer that went away
	tried       pick.Tried    // any and first groups: the rows tried before the copy's own, of the first 63
	triedAround []triedGroup  // what tried is, of groups around the copy's own
}

// extras is what the copy has of it, to be read.
func (c *Copy) extras() *copyExtras {
	if c.extra == nil {
		return &noCopyExtras
	}
	return c.extra
}

// ensureExtras is the same to be written.
func (c *Copy) ensureExtras() *copyExtras {
	if c.extra == nil {
		c.extra = &copyExtras{}
	}
	return c.extra
}

var noCopyExtras copyExtras // never written

// Message is the message, shared by all its copies.
func (c *Copy) Message() *Message { return &c.in.Message }

// Hop is where the copy goes.
func (c *Copy) Hop() *routetable.Hop { return c.plannedTarget().hop }

type copyState uint8

const (
	copyQueued copyState = iota
	copySent             // some of it is with the peer
)

// endReason tells why a copy without an outcome of a receiver's ended.
type endReason uint8

const (
	endedByReceiver endReason = iota // no such reason
	endedBusy                        // the hop's line was full, or a hop that takes nothing had its share of the link's credit
	endedGone                        // there is no such hop any more
	endedLate                        // not sent in time
	endedExpired                     // its ttl was over
	endedOverdue                     // a receiver had it for too long
	endedStalled                     // it took nothing of a message that cuts through
	endedYielded                     // its receiver takes nothing, and another is free
	endedAborted                     // the message was taken back, or came to its end otherwise
)

// Outcome is what became of a copy.
type Outcome struct {
	Kind  wire.StateKind // Accepted, Rejected, Released or Modified
	State *wire.State    // the whole of it, where it says more than its kind
}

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

// getBig gives an empty buffer with room for n bytes, for a payload that comes in parts or has more than maxKeptBuffer. They are used again, by size.
func getBig(n int) []byte { return (*socket.Get(n))[:0] }

// appendBig is append to such a buffer, or to nil.
func appendBig(b, p []byte) []byte {
	if n := len(b) + len(p); n > cap(b) {
		old := b
		b = append(getBig(n), old...)
		putBig(old)
	}
	return append(b, p...)
}

// putBig takes one back.
func putBig(b []byte) {
	if cap(b) > 0 {
		whole := b[:cap(b)]
		socket.Put(&whole)
	}
}

// maxKeptBuffer is the largest buffer that stays with a pooled delivery.
const maxKeptBuffer = 8 << 10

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

// releaseFreeList gives the pool the deliveries that are free, so that an idle connection holds none. Called under the lock.
func (c *conn) releaseFreeList() {
	if c.free != nil {
		deliveries.Put(c.free)
		c.free = nil
	}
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
	c.uncounted -= int64(d.charged)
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

// reset forgets the message. What was found in it, a scan writes anew.
func (m *Message) reset() {
	m.Payload, m.stream = nil, nil
	m.Settled, m.owned, m.annotated, m.firstAcquirer = false, false, false, false
	m.Format, m.receivedAt, m.expiresAt, m.ttl, m.resent, m.priority = 0, 0, 0, 0, false, 0
	if m.settledLate.Load() {
		m.settledLate.Store(false)
	}
	if x := m.extra; x != nil {
		*x = messageExtras{head: x.head[:0], plain: x.plain[:0]}
	}
}

func now() int64 { return time.Now().UnixNano() }
