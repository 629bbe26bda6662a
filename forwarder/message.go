package forwarder

import (
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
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
