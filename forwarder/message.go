package forwarder

import (
	"sync/atomic"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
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

	settledLate atomic.Bool // the sender settled the message after sending it

	priority  int8 // relative to the default priority
	resent    bool // the header's delivery-count is above 0
	traced    bool // extra.trace is set
	toMembers bool // the plan leads to members of the cluster

	scan wire.Sections
}

// messageExtras holds the fields that ordinary AMQP messages do not need, mostly for inlets and for
// traffic between routers.
type messageExtras struct {
	givenName string // replaces its own address: see routeBy
	// onwardName is the name that the next router is told to route by. It is givenName, or the
	// link's target if that outranks the message's own address.
	onwardName string
	need       need // the receivers that the message needs to be accepted

	lookupAs string     // the address to look up, if not its own
	source   any        // InletOptions.Source
	tag      int64      // Inlet.Tag
	stamp    stamp      // identifies the message in the mesh; zero until it needs one
	arrival  arrivalKey // the message's entry in Node.repeats, or zero

	mesh meshPassage // zero outside a cluster, except for its Publish

	returned bool // the message has been at this node before
	byTarget bool // the link's target outranks its own address

	unreadable bool // a predicate needed an unreadable property: see unrouted.go

	forgetsPasses bool // earlier passes are ignored and dropped: see source.pullMark

	isTaken bool // see source.noteTaken

	isTakenBack atomic.Bool  // its broker has requeued it; any holder of a copy may read this
	attempt     pullAttempt  // zero unless a source routes it
	pulled      *pullHistory // nil unless a source has held it after a failure
	deadLetter  *deadLetter  // nil unless it has failed as a whole and has a dead letter
	cause       cause.Cause  // why it has failed
	isLetter    bool         // the message is a dead letter that this node has made

	durable durableRole // see outboxdurable.go

	trace *messageTrace // nil unless a trace has selected it

	onOutcome func(Outcome) // gets the outcome under the lock of conn; may be nil

	orphanedAt  int64 // when the receiver that it was queued for left, or 0
	wasUnrouted bool  // the message has been counted as unrouted

	// A message that is routed again leaves its optional copies with its former delivery: see receivertap.go.
	hasOptionalCopies bool // this is the new delivery
	isSuperseded      bool // this is the former delivery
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
	if m.settledLate.Load() {
		m.settledLate.Store(false)
	}
	if x := m.extra; x != nil {
		*x = messageExtras{mesh: x.mesh.emptied()}
	}
}
