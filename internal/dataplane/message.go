package dataplane

import (
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Message is one message, shared by all its copies. It does not change once an outlet has a copy.
type Message struct {
	// Payload is the encoded message as it was received: the header and annotations, then the bare
	// message.
	Payload []byte
	// Format is the transfer's message-format, which is 0 for an ordinary AMQP message.
	Format uint32
	// Settled reports that the message is pre-settled, so that its sender wants no outcome.
	Settled bool

	// owned is set if Payload is ours. Otherwise it is in the reader's buffer, and is valid only
	// until the batch is delivered.
	owned         bool
	annotated     bool           // routers have added annotations, which receivers do not get
	onlyAnnotated bool           // all of its annotations were added by routers
	extra         *messageExtras // nil until needed, and then reused
	stream        *stream        // set for a large message, of which Payload is the first part
	buf           []byte         // reused memory for Payload

	receivedAt int64
	expiresAt  int64  // 0 means never
	ttl        uint32 // the header's ttl in milliseconds; 0 means none

	charged int32 // bytes that the budget counts for it

	settledBy atomic.Uint32 // who has settled a message that arrived unsettled: see settle_early.go

	priority  int8 // relative to the default priority
	resent    bool // the header's delivery-count is above 0
	traced    bool // extra.trace is set
	toMembers bool // the plan leads to members of the cluster, or comes from one

	scan wire.Sections
}

// messageExtras holds what ordinary AMQP messages do not need. Each feature has one part. The part's
// type is declared in the file named beside it, and only that type's methods write it. The zero
// value of each part means that the feature has not touched the message.
type messageExtras struct {
	naming    messageNaming   // routeby.go: the address to route by, if not its own
	origin    inletOrigin     // adapter_inlet.go: where an adapter's message came from
	identity  meshIdentity    // adapter_repeats.go: its stamp between neighbours
	mesh      meshPassage     // member_mesh.go: what a member of a cluster notes about it
	pull      pullState       // source_retry.go: a source's attempts to deliver it
	durable   durableRole     // outbox_durable.go: its role in sending a durable message
	letter    letterState     // deadletter.go: its dead letter, or that it is one
	unrouted  unroutedState   // unrouted.go: its search for a receiver
	fanOut    fanOutState     // fanout.go: the routes of its fan-out that have no receiver
	reply     replyState      // reply_unread.go: the caller that it counts against
	onOutcome outcomeCallback // settle_sender.go: who gets its outcome, if not a link
	trace     *messageTrace   // trace.go: its record, if a trace has selected it

	// These parts are a byte or two each, and share one word.
	keeper  keeper       // keeper.go: who has it, if that is a source or the outbox
	need    need         // need.go: the receivers that it needs to be accepted
	loop    loopState    // loop.go: whether it has been here before
	failure failureState // outcome.go: why it has failed
	reroute rerouteState // retry_again.go: its part in being routed a second time
}

var noMessageExtras messageExtras // never written

// extras returns the extras for reading, without allocating. Writers use ensureExtras.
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

// To returns the message's own address as written. ok is false if it has none.
func (m *Message) To() (to []byte, ok bool) {
	return m.scan.ToText(m.Payload), m.scan.HasTo
}

// copyPayload copies the payload out of the reader's buffer.
func (m *Message) copyPayload() {
	if m.owned {
		return
	}
	if len(m.Payload) > maxKeptBuffer {
		m.buf = getBig(len(m.Payload))
	}
	m.buf = append(m.buf[:0], m.Payload...)
	m.Payload = m.buf
	m.owned = true
}

// copyIfUnsettled copies the payload of a message that may have to be sent again.
func (m *Message) copyIfUnsettled() {
	if !m.Settled {
		m.copyPayload()
	}
}

// reset clears the message, except for scan, which the next message overwrites.
func (m *Message) reset() {
	m.Payload = nil
	m.stream = nil
	m.toMembers = false
	m.Settled = false
	m.owned = false
	m.annotated = false
	m.onlyAnnotated = false
	m.Format = 0
	m.receivedAt = 0
	m.expiresAt = 0
	m.ttl = 0
	m.resent = false
	m.priority = 0
	if m.settledBy.Load() != settledByNobody {
		m.settledBy.Store(settledByNobody)
	}
	if x := m.extra; x != nil {
		*x = messageExtras{mesh: x.mesh.emptied()}
	}
}
