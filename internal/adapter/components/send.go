package components

import (
	"encoding/binary"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
	"github.com/fingerpost/fingerpost/internal/adapter/components/rules"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// via is where an event came from.
type via uint8

const (
	viaStream via = iota
	viaRequest
	viaNATS
)

// sender receives the outcome of an event.
type sender interface {
	// answer is called once, from any goroutine. It may run under a lock of the node, so it may
	// only enqueue. f is nil if the event was delivered to its target.
	answer(e *proto.Event, f *Failure)
}

// send routes an event and forwards it. e and the memory that it aliases must not change until
// from.answer is called.
func (b *Broker) send(in *inlet, f *rules.Finder, e *proto.Event, how via, from sender) {
	b.sendTraced(in, f, e, how, from, nil)
}

// sendTraced is like send, and also records the route in trace, which may be nil.
func (b *Broker) sendTraced(in *inlet, f *rules.Finder, e *proto.Event, how via, from sender, trace *requestTrace) {
	start := time.Now()
	b.count.events.Add(1)
	r, failure := b.route(e, how, f, start)
	trace.noteRoute(&r)
	if failure != nil && failure.Code == codeContentTooLarge && e.Category == proto.Response {
		b.warn(e.Source.Group(), "a response is too large", "component", e.Source.Key(), "bytes", len(e.Content), "limit", b.options.MaxEvent)
		become(e, failure)
		r, failure = b.route(e, how, f, start)
	}
	if failure == nil && !b.memory.Fits(len(e.Content)) {
		failure = fail(codeBrokerUnavailable, "the router is out of memory for the event")
		if e.Category == proto.Response {
			become(e, failure)
			failure = nil
		}
	}
	took := time.Since(start)
	if failure == nil && e.TTL <= int64(took) {
		failure = fail(codeTimeout, "")
	}
	if failure != nil {
		b.warnOfEvent(&e.Source, failure)
		// The error event does not name the source and the target, so log them.
		if failure.Code == codeComponentMismatch {
			b.warn(e.Source.Group()+failure.Msg, "an event's source or target is not in its deployment, or not of that type",
				"source", e.Source.Address(), "target", objects.CleanName(e.Target.Name), "deployment", e.Context.Deployment)
		}
		from.answer(e, failure)
		return
	}
	e.TTL -= int64(took)
	r.at = start.Add(took)
	if r.adapter != nil {
		b.call(r.adapter, e, from)
		return
	}
	if r.only != nil {
		if !in.sendTo(r.only, e, r, from) {
			from.answer(e, fail(codeBrokerUnavailable, "the adapter is at capacity"))
		}
		return
	}
	if e.Category == proto.Response || e.Target.IsComplete() {
		if b.sendDirect(in, e, r, from) {
			return
		}
	}
	in.send(e, r, from)
}

// sendDirect delivers an event to the replica that it names, bypassing the table. Such an address
// is valid for only one request.
func (b *Broker) sendDirect(in *inlet, e *proto.Event, r routed, from sender) (sent bool) {
	if e.Target.BrokerID == b.id.ID && e.Target.ID == b.web.ID && e.Category == proto.Response {
		b.waiting.deliver(e.ParentID, reply{event: e})
		from.answer(e, nil)
		return true
	}
	if o := b.others; o != nil && e.Category == proto.Response && e.Target.BrokerID != b.id.ID {
		if o.publish(brokerSubjects+e.Target.BrokerID, e) != nil {
			return false
		}
		from.answer(e, nil)
		return true
	}
	s := b.streams.of(&e.Target)
	return s != nil && in.sendTo(s, e, r, from)
}

// sendTo delivers an event to a local replica, if its send queue has capacity.
func (x *inlet) sendTo(s *stream, e *proto.Event, r routed, from sender) (sent bool) {
	x.buf = appendMatched(x.buf[:0], e, r)
	switch err := s.deliver(outgoing{msg: x.buf, at: r.at}); {
	case err == errTooLarge && e.Category == proto.Response && e.Type != proto.TypeError:
		become(e, fail(codeContentTooLarge, "%v", err))
		return x.sendTo(s, e, r, from)
	case err == errTooLarge:
		from.answer(e, fail(codeContentTooLarge, "%v", err))
		return true
	case err != nil:
		return false
	}
	from.answer(e, nil)
	return true
}

// inlet feeds events into the node and holds scratch buffers. It is not safe for concurrent use.
type inlet struct {
	broker *Broker
	inlet  *dataplane.Inlet
	buf    []byte // the latest event, alone or in an AMQP message

	lastTarget proto.Component
	properties []byte // the encoded properties for lastTarget

	sent bool // an event has gone into the node since the last flush
}

// appendMatched appends the MatchedEvent. Space is made first, so that a large content is copied once.
func appendMatched(dst []byte, e *proto.Event, r routed) []byte {
	const besideContent = 2 << 10 // enough for the other fields of most events
	return proto.AppendMatched(slices.Grow(dst, len(e.Content)+besideContent), e, r.id, r.env, proto.D4)
}

// flush makes the node forward the events sent so far.
func (x *inlet) flush() {
	if cap(x.buf) > 2*memory.Light { // scratch buffers are not counted
		x.buf = nil
	}
	if x.sent {
		x.sent = false
		x.inlet.Flush()
	}
}

// localSource marks the messages of events that arrived at this broker by gRPC or HTTP.
type localSource struct{}

func (b *Broker) newInlet(window int) *inlet { return b.makeInlet(window, localSource{}) }

// newInletOf returns an inlet whose messages are marked with source.
func (b *Broker) newInletOf(source any) *inlet { return b.makeInlet(b.options.Queue, source) }

func (b *Broker) makeInlet(window int, source any) *inlet {
	account := &access.Account{Name: "components", Send: access.GrantsOfSchemes("comp")}
	return &inlet{broker: b, inlet: b.node.NewInlet(dataplane.InletOptions{Account: account, Window: window, Source: source})}
}

// contentType marks a message whose data is a MatchedEvent in dialect D4.
const contentType = "application/vnd.kubefox.matched-event"

// inlineEvent is the largest event that is carried inside its message. A larger event is stored in
// tickets, and the message carries only its ticket.
const inlineEvent = 512 << 10

// send passes the event to the node, which looks up the target's replicas in the table.
func (x *inlet) send(e *proto.Event, r routed, from sender) {
	// The content is copied into the message, and again by the node. Both copies count in advance.
	reserved := 2 * memory.Round(len(e.Content))
	x.broker.memory.Add(reserved)
	defer x.broker.memory.Add(-reserved)

	x.buf = x.appendHead(x.buf[:0], e, "")
	start := len(x.buf)
	x.buf = appendMatched(x.buf, e, r)
	data := x.buf[start:]
	ticket := ""
	held := heldBy(e, len(data))
	if len(data) > inlineEvent {
		ticket = x.broker.tickets.put(data)
		x.buf = x.appendHead(nil, e, ticket)
		start = len(x.buf)
	}
	binary.BigEndian.PutUint32(x.buf[start-4:], uint32(len(x.buf)-start))
	x.inlet.Tag = int64(start) // It saves tickets.data the search for the event.
	x.broker.memory.Add(held)
	err := x.inlet.Send(x.buf, func(o dataplane.Outcome) {
		x.broker.memory.Add(-held)
		x.broker.tickets.drop(ticket)
		from.answer(e, failureOfOutcome(o))
	})
	if err != nil {
		x.broker.memory.Add(-held)
		x.broker.tickets.drop(ticket)
		from.answer(e, asFailure(err))
		return
	}
	x.sent = true
}

// appendHead appends what precedes the event in its message: the header, the properties, and the
// start of a data section (AMQP 1.0 part 3, 3.2.6), whose last four bytes are left for the length.
func (x *inlet) appendHead(dst []byte, e *proto.Event, ticket string) []byte {
	h := wire.Header{TTL: uint32(min(e.TTL/int64(time.Millisecond)+1, 1<<32-1)), HasTTL: true}
	return append(x.appendProperties(h.Append(dst), &e.Target, ticket), 0x00, 0x53, 0x75, 0xb0, 0, 0, 0, 0)
}

// appendProperties appends the properties section of a message to a component. A stream mostly
// calls the same component again, so the last section is kept.
func (x *inlet) appendProperties(dst []byte, to *proto.Component, ticket string) []byte {
	last := &x.lastTarget
	if ticket == "" && x.properties != nil && to.Name == last.Name && to.App == last.App && to.Hash == last.Hash {
		return append(dst, x.properties...)
	}
	p := wire.Properties{To: "comp:" + to.Address(), Subject: ticket, ContentType: contentType}
	section := p.Append(nil)
	if ticket == "" { // The names alias the event's buffer, which is reused.
		x.properties = section
		*last = proto.Component{App: strings.Clone(to.App), Name: strings.Clone(to.Name), Hash: strings.Clone(to.Hash)}
	}
	return append(dst, section...)
}

// heldBy returns the memory that an event holds until its outcome. This is its content, plus its
// encoded size if it is stored under a ticket.
func heldBy(e *proto.Event, encoded int) int64 {
	if encoded <= inlineEvent {
		encoded = 0
	}
	return memory.Round(len(e.Content) + encoded)
}

// failureOfOutcome converts an outcome to the failure for the event's sender, or nil if accepted.
func failureOfOutcome(o dataplane.Outcome) *Failure {
	switch {
	case o.Kind == wire.Accepted:
		return nil
	case o.State != nil && o.State.Error != nil && o.State.Error.Condition == "fingerpost:expired":
		return fail(codeTimeout, "")
	case o.State != nil && o.State.Error != nil && o.State.Error.Condition == wire.CondMessageSizeExceeded:
		return fail(codeContentTooLarge, "%s", o.State.Error.Description)
	case o.Kind == wire.Rejected:
		return fail(codeComponentGone, "")
	}
	return fail(codeBrokerUnavailable, "")
}

// tickets stores events that are too large for a message of the node, until they have an outcome.
type tickets struct {
	next atomic.Uint64
	mu   sync.Mutex
	kept map[string][]byte
}

func (t *tickets) put(msg []byte) (ticket string) {
	ticket = strconv.FormatUint(t.next.Add(1), 10)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.kept == nil {
		t.kept = map[string][]byte{}
	}
	t.kept[ticket] = msg
	return ticket
}

func (t *tickets) drop(ticket string) {
	if ticket == "" {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.kept, ticket)
}

// data returns the MatchedEvent that a message carries or refers to.
func (t *tickets) data(m *dataplane.Message) (msg []byte, ok bool) {
	if _, local := m.Source().(localSource); local && int(m.Tag()) < len(m.Payload) {
		return m.Payload[m.Tag():], true
	}
	data, kind, ok := m.Data()
	if !ok || kind != contentType {
		return nil, false
	}
	if len(data) > 0 {
		return data, proto.EventOf(data) != nil
	}
	ticket, _ := m.Property("subject")
	t.mu.Lock()
	defer t.mu.Unlock()
	data, ok = t.kept[ticket]
	return data, ok
}

// errorEvent returns the response to a request that failed.
func (b *Broker) errorEvent(e *proto.Event, f *Failure) *proto.Event {
	b.count.fail(f)
	answer := &proto.Event{
		ID: proto.NewID(), ParentID: e.ID, Span: e.Span, Category: proto.Response, CreateTime: time.Now().UnixNano(), TTL: e.TTL,
		HasContext: e.HasContext, Context: e.Context, HasSource: true, Source: b.id, HasTarget: true, Target: e.Source,
	}
	become(answer, f)
	return answer
}

// become turns e into an error event for the failure.
func become(e *proto.Event, f *Failure) {
	body, err := json.Marshal(f)
	if err != nil {
		body = nil
	}
	e.Type = proto.TypeError
	e.Values = nil
	e.ContentType = "application/json; charset=UTF-8"
	e.Content = body
}
