package messenger

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// These are the AMQP types that have no Go equivalent. They can be values of properties,
// annotations and bodies. A value may also be nil, bool, int, int8 to int64, uint8 to uint64,
// float32, float64, string, []byte or time.Time. Slices, arrays and maps of such values are
// sent as lists and maps, nested up to 32 deep. A named type is sent as its underlying type, and
// a json.Number as a number.
type (
	// Symbol is a string type for an AMQP symbol: ASCII text from a constrained set of names.
	Symbol = wire.Symbol
	// Timestamp is an int64 count of milliseconds since the Unix epoch. Its Time method converts it
	// to a [time.Time].
	Timestamp = wire.Timestamp
	// UUID is a universally unique identifier, as a [16]byte.
	UUID = wire.UUID
	// Char is one Unicode code point, as a rune.
	Char = wire.Char
	// List is an AMQP list, as a []any. Its elements may have different types.
	List = wire.List
	// Map is an AMQP map, as a slice of [KV]. It keeps its order, and its keys may have any type.
	Map = wire.Map
	// KV is one entry of a [Map]. It is a struct with the fields Key and Value, both of type any.
	KV = wire.KV
	// Described is an AMQP described value. It is a struct with the fields Descriptor, usually a
	// uint64 or a [Symbol], and Value.
	Described = wire.Described
	// Array is an AMQP array, whose elements all have the same type. Its field Elems holds the
	// elements. Code is their AMQP format code, and zero means the type of the first element.
	// Descriptors holds the descriptors that the elements share, outermost first.
	Array = wire.Array

	// Decimal32 is an IEEE 754-2008 decimal32 number in its wire encoding. It has no arithmetic.
	Decimal32 = wire.Decimal32
	// Decimal64 is an IEEE 754-2008 decimal64 number in its wire encoding. It has no arithmetic.
	Decimal64 = wire.Decimal64
	// Decimal128 is an IEEE 754-2008 decimal128 number in its wire encoding. It has no arithmetic.
	Decimal128 = wire.Decimal128
)

// Message is a message to send, or a received message. Put neither changes it nor keeps a reference
// to it. The text of a received message has the bytes that came, which need not be UTF-8.
type Message struct {
	// Address is the destination that Put looks up in the table. It is sent untranslated as the
	// message's "to" property, except that credentials are removed.
	Address string
	// ReplyTo is the address for replies. Put replaces "~", or any value that begins with "~/",
	// with a dynamic address on the connection that carries the message. [Messenger.Get] then
	// returns the replies.
	ReplyTo string
	// Subject is the AMQP subject property. It is empty if absent.
	Subject string
	// GroupID names the group that the message belongs to. It is empty if absent.
	GroupID string
	// GroupSequence is the message's position in its group.
	GroupSequence uint32
	// HasGroupSequence sends GroupSequence even if it is 0. A received message sets it only for 0.
	HasGroupSequence bool
	// ReplyToGroupID names the group that replies should belong to. It is empty if absent.
	ReplyToGroupID string

	// UserID names the user who sends the message. It is always empty in a received message, since
	// RabbitMQ refuses a message with another user's id. [Delivery.UserID] returns the received one.
	UserID string

	// MessageID identifies the message. It is a uint64, [UUID], []byte or string, or nil if absent.
	MessageID any
	// CorrelationID identifies a related message, such as the request that this one answers. It has
	// the same types as MessageID.
	CorrelationID any

	// ContentType is the MIME type of Body. It is empty if absent.
	ContentType string
	// ContentEncoding says how Body is encoded, such as "gzip". It is empty if absent.
	ContentEncoding string
	// Properties holds the application properties, whose values must be scalars.
	Properties map[string]any
	// Annotations holds the message annotations.
	Annotations map[string]any

	// Body is the content of the data section. If a received message has several data sections,
	// Body is their concatenation. A message to send may set Body or Value, but not both. If it
	// sets neither, it is sent with an empty data section.
	Body []byte
	// Value is the body of a message that has an amqp-value section. If a received message has
	// amqp-sequence sections, Value is one [List] of all their elements.
	Value any

	// Durable asks brokers to persist the message.
	Durable bool
	// Priority ranges from 0 to 9. Without HasPriority, zero sends none, which AMQP reads as 4.
	Priority uint8
	// HasPriority sends Priority even if it is 0. A received message sets it only for 0.
	HasPriority bool
	// TTL is the message's time to live, with millisecond precision. Zero means no expiry.
	TTL time.Duration
	// AbsoluteExpiry is when brokers may discard the message. It is the zero time if absent.
	AbsoluteExpiry time.Time

	// Created is the creation time. It is the zero time if absent.
	Created time.Time
	// DeliveryCount is the number of earlier failed attempts to deliver a received message. Put
	// ignores it.
	DeliveryCount uint32

	// Settled sends the message pre-settled, without asking for an outcome. The loss of a copy in
	// transit then goes unnoticed.
	Settled bool

	// Raw is a complete encoded message, such as the result of [Delivery.Raw]. If it is not nil,
	// Put sends these bytes unchanged and ignores every other field except Address and Settled. The
	// message is routed by Address, not by the address inside Raw. If the two are equal, the address
	// counts as chosen by a peer: see [Options.User].
	Raw []byte
}

// encoded is a message in its wire format.
type encoded struct {
	payload  []byte
	sections wire.Sections
	settled  bool

	// header and props are set only if the leading sections differ between copies. The header then
	// carries the remaining TTL, and reply-to is an address on the copy's connection.
	header   *wire.Header
	props    *wire.Properties
	deadline time.Time // when the TTL expires; zero without a TTL
	replies  replyKind // unless it is noReplies, reply-to must be filled in for each copy
}

// encode converts the message to its wire format.
func (m *Message) encode(now time.Time) (encoded, error) {
	e := encoded{settled: m.Settled}
	if m.Raw != nil {
		e.payload = slices.Clone(m.Raw)
		if err := wire.ScanReceived(e.payload, &e.sections); err != nil {
			return e, fmt.Errorf("raw message: %w", err)
		}
		return e, nil
	}
	if m.Body != nil && m.Value != nil {
		return e, fmt.Errorf("message with both a Body and a Value")
	}
	if m.ReplyTo == "~" || strings.HasPrefix(m.ReplyTo, "~/") {
		e.replies = repliesForGet
	}
	to, err := stripUserinfo(m.Address)
	if err != nil {
		return e, err
	}
	replyTo := ""
	if e.replies == noReplies {
		if replyTo, err = stripUserinfo(m.ReplyTo); err != nil {
			return e, err
		}
	}
	header := m.header()
	properties := m.properties(to, replyTo)
	if m.TTL > 0 {
		e.deadline = now.Add(m.TTL)
	}
	if e.payload, err = m.encodeSections(header, &properties); err != nil {
		return e, fmt.Errorf("message: %w", err)
	}
	if err := wire.ScanMessage(e.payload, &e.sections); err != nil {
		return e, fmt.Errorf("message: %w", err)
	}
	if e.replies != noReplies || m.TTL > 0 {
		e.header = header
		e.props = new(properties)
	}
	return e, nil
}

// encodeSections returns the bytes of the message. As in decode, the sections before and after the
// properties are handled apart, since a wire.Message would move these to the heap.
func (m *Message) encodeSections(header *wire.Header, p *wire.Properties) ([]byte, error) {
	if !isID(p.MessageID) || !isID(p.CorrelationID) {
		return nil, fmt.Errorf("properties: message-id %T or correlation-id %T is not an id", p.MessageID, p.CorrelationID)
	}
	before := wire.Message{Header: header}
	if len(m.Annotations) > 0 {
		before.MessageAnnotations = mapOf(m.Annotations, func(k string) any { return wire.Symbol(k) })
	}
	var after wire.Message
	if len(m.Properties) > 0 {
		after.ApplicationProperties = mapOf(m.Properties, func(k string) any { return k })
	}
	if m.Value != nil {
		after.Value = toWire(m.Value)
		after.HasValue = true
	} else {
		after.Data = [][]byte{m.Body}
	}
	// These are the usual bytes of the remaining fields, and of one property or annotation.
	const fields, entry = 80, 32
	estimate := len(m.Body) + len(p.To) + len(p.Subject) + fields + entry*(len(m.Properties)+len(m.Annotations))
	payload, err := before.Append(make([]byte, 0, estimate))
	if err != nil {
		return nil, err
	}
	return after.Append(p.Append(payload))
}

func isID(id any) bool {
	switch id.(type) {
	case nil, uint64, UUID, []byte, string:
		return true
	}
	return false
}

// wireID returns an id that is not UTF-8 as binary, since the encoder would leave such a string out.
func wireID(id any) any {
	if text, ok := id.(string); ok && !utf8.ValidString(text) {
		return []byte(text)
	}
	return id
}

func (m *Message) properties(to, replyTo string) wire.Properties {
	p := wire.Properties{
		MessageID: wireID(m.MessageID), CorrelationID: wireID(m.CorrelationID), To: to, ReplyTo: replyTo, Subject: m.Subject,
		GroupID: m.GroupID, GroupSequence: m.GroupSequence, HasGroupSequence: m.HasGroupSequence, ReplyToGroupID: m.ReplyToGroupID,
		ContentType: wire.Symbol(m.ContentType), ContentEncoding: wire.Symbol(m.ContentEncoding),
	}
	if m.UserID != "" {
		p.UserID = []byte(m.UserID)
	}
	if !m.Created.IsZero() {
		p.CreationTime = wire.TimestampOf(m.Created)
		p.HasCreationTime = true
	}
	if !m.AbsoluteExpiry.IsZero() {
		p.AbsoluteExpiryTime = wire.TimestampOf(m.AbsoluteExpiry)
		p.HasAbsoluteExpiryTime = true
	}
	return p
}

func (m *Message) header() *wire.Header {
	hasPriority := m.HasPriority || m.Priority != 0
	if !m.Durable && !hasPriority && m.TTL <= 0 {
		return nil
	}
	h := &wire.Header{Durable: m.Durable, Priority: m.Priority, HasPriority: hasPriority}
	if m.TTL > 0 {
		h.TTL = millis(m.TTL)
		h.HasTTL = true
	}
	return h
}

// millis converts a TTL to milliseconds, clamped between 1 and the maximum of the wire field.
func millis(d time.Duration) uint32 {
	return uint32(min(max(d.Milliseconds(), 1), 1<<32-1))
}

// parts returns the bytes of a copy that is sent at now, in two pieces. replyTo is the address that
// replaces "~".
func (e *encoded) parts(now time.Time, replyTo string) (head, body []byte) {
	if e.props == nil && e.header == nil {
		return nil, e.payload
	}
	s := &e.sections
	if e.header != nil {
		h := *e.header
		if h.TTL > 0 && !e.deadline.IsZero() {
			h.TTL = millis(e.deadline.Sub(now))
		}
		head = h.Append(head)
	}
	if e.props == nil {
		return head, e.payload[s.Header.End:]
	}
	head = append(head, s.MessageAnnotations.Of(e.payload)...)
	p := *e.props
	if e.replies != noReplies {
		p.ReplyTo = replyTo
	}
	return p.Append(head), e.payload[s.Properties.End:]
}

// property returns a message property for the table's predicates, read as the router reads it.
func (e *encoded) property(name string) (string, bool) {
	var r wire.PropertyReader
	r.Reset(e.payload, &e.sections)
	return r.Get(name)
}

// readHeader returns the header that the message is sent with.
func (e *encoded) readHeader() (h wire.Header) {
	if e.header != nil {
		return *e.header
	}
	if _, err := h.Parse(e.sections.Header.Of(e.payload)); err != nil {
		return wire.Header{}
	}
	return h
}

// redelivered returns the message as it is sent again. hasFailed raises its delivery count.
func (e *encoded) redelivered(hasFailed bool) *encoded {
	h := e.readHeader()
	h.FirstAcquirer = false
	if hasFailed {
		h.DeliveryCount++
	}
	again := *e
	again.header = &h
	return &again
}

// decode parses an encoded message. The result's Body may alias raw.
func decode(raw []byte) (Message, error) {
	var sections wire.Sections
	if err := wire.ScanReceived(raw, &sections); err != nil {
		return Message{}, err
	}
	var before, after wire.Message
	var p wire.Properties
	var err error
	rest := raw[sections.Bare:]
	if sections.Properties.Present() {
		rest, err = p.ParseReceived(rest)
	}
	if err == nil && sections.Bare > 0 {
		err = before.ParseReceived(raw[:sections.Bare])
	}
	if err == nil && len(rest) > 0 {
		err = after.ParseReceived(rest)
	}
	if err != nil {
		return Message{}, err
	}
	m := Message{Priority: 4, Annotations: fromMap(before.MessageAnnotations), Properties: fromMap(after.ApplicationProperties)}
	if h := before.Header; h != nil {
		m.Durable = h.Durable
		m.Priority = h.Priority
		m.HasPriority = h.Priority == 0
		m.DeliveryCount = h.DeliveryCount
		m.TTL = time.Duration(h.TTL) * time.Millisecond
	}
	m.setProperties(&p)
	m.setBody(&after)
	return m, nil
}

func (m *Message) setProperties(p *wire.Properties) {
	m.Address = p.To
	m.ReplyTo = p.ReplyTo
	m.UserID = string(p.UserID)
	m.Subject = p.Subject
	m.GroupID = p.GroupID
	m.MessageID = p.MessageID
	m.CorrelationID = p.CorrelationID
	m.ContentType = string(p.ContentType)
	m.ContentEncoding = string(p.ContentEncoding)
	m.GroupSequence = p.GroupSequence
	m.HasGroupSequence = p.HasGroupSequence && p.GroupSequence == 0
	m.ReplyToGroupID = p.ReplyToGroupID
	if p.AbsoluteExpiryTime != 0 { // Some clients send 0 for none.
		m.AbsoluteExpiry = p.AbsoluteExpiryTime.Time()
	}
	if p.HasCreationTime {
		m.Created = p.CreationTime.Time()
	}
}

func (m *Message) setBody(w *wire.Message) {
	switch {
	case len(w.Data) == 1:
		m.Body = w.Data[0]
	case len(w.Data) > 1:
		m.Body = slices.Concat(w.Data...)
	case w.HasValue:
		m.Value = w.Value
	case len(w.Sequence) > 0:
		m.Value = slices.Concat(w.Sequence...)
	}
}
