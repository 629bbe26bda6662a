package sim

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/deadletter"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// sender is a client that sends each message once, as its credit allows.
type sender struct {
	client
	target   string
	isPlain  bool // it lists no outcomes, as go-amqp does, and so takes only a rejection for a failure
	attached bool
	leaves   bool // disconnect once the backlog is empty
	backlog  []*message
	sent     []*attempt
	answered map[uint32]bool // keyed by delivery id
}

// addSender connects a sender. Its link is anonymous unless it has a "target". The senders whose names
// end in an odd digit are plain ones, unless they have a "store".
func (w *world) addSender(s Step) {
	x := &sender{client: client{world: w, name: s[1], node: s[2]}, target: s.text("target")}
	x.role = x
	if s.has("store") {
		x.properties = shovelProperties
	} else {
		x.isPlain = strings.ContainsAny(x.name[len(x.name)-1:], "13579")
	}
	if w.settings[x.node] != nil && w.enrol(x.name, x) {
		w.senders = append(w.senders, x)
		x.connect()
	}
}

// colours are the values of the property that selectors and conditions test.
var colours = [...]string{"red", "blue", "green"}

// newMessages makes "n" messages with a body of "size" bytes. They rotate through the addresses in
// the list "to", and then through the colours.
func (w *world) newMessages(s Step) []*message {
	addresses := strings.Split(s.text("to"), ",")
	first := len(w.messages)
	for i := range s.number("n", 1) {
		m := w.newMessage(addresses[i%len(addresses)], colours[i/len(addresses)%len(colours)], s.number("size", 10))
		m.settled = s.has("settled")
		m.ttl = s.duration("ttl", 0)
		header := wire.Header{
			Priority: uint8(s.number("priority", wire.DefaultPriority)), HasPriority: true,
			TTL: uint32(m.ttl / time.Millisecond), HasTTL: m.expires(),
		}
		m.head = header.Append(nil)
	}
	return w.messages[first:]
}

func (w *world) newMessage(to, colour string, size int) *message {
	m := &message{serial: len(w.messages), id: fmt.Sprint("m", len(w.messages)), to: to, colour: colour}
	m.streamedFrom = 16 << 20
	for _, n := range w.nodes {
		m.streamedFrom = min(m.streamedFrom, int(n.options.Memory/16))
	}
	m.bare = must((&wire.Message{
		Properties:            &wire.Properties{MessageID: m.id, To: m.to, GroupID: m.colour},
		ApplicationProperties: wire.Map{{Key: "colour", Value: m.colour}},
		Data:                  [][]byte{bytes.Repeat([]byte(m.id), size/len(m.id))},
	}).Append(nil))
	w.messages = append(w.messages, m)
	return m
}

// send queues new messages, which are pre-settled with "settled". With "leave", the sender detaches
// and closes right after the last message, without waiting for any outcome.
func (x *sender) send(s Step) {
	x.leaves = x.leaves || s.has("leave")
	for _, m := range x.world.newMessages(s) {
		m.stored = x.properties != nil && !m.settled
		x.backlog = append(x.backlog, m)
	}
	x.Flow(x.link)
}

func (x *sender) attachOptions() engine.AttachOptions {
	x.attached = false
	x.answered = map[uint32]bool{}
	x.conn.watch = x.checkDispositions
	source := wire.SendersSource("", false)
	if x.isPlain {
		source.Outcomes = nil
	}
	return engine.AttachOptions{
		Name: x.name, Role: engine.RoleSender, SenderMode: engine.SenderMixed,
		Source: source, Target: &wire.Target{Address: x.target, HasAddress: x.target != ""},
	}
}

func (x *sender) Attached(*engine.Link) { x.attached = true }

func (x *sender) Flow(l *engine.Link) {
	for l != nil && x.attached && len(x.backlog) > 0 {
		a := &attempt{message: x.backlog[0], link: fmt.Sprint(x.name, "#", x.links), node: x.node, target: x.target}
		if !x.world.transfer(l, a) {
			return
		}
		x.backlog = x.backlog[1:]
		x.sent = append(x.sent, a)
		if x.leaves && len(x.backlog) == 0 && !l.IsSending() {
			x.detach(nil)
			x.conn.Close(nil)
		}
	}
}

func (x *sender) Settled(d *engine.OutDelivery, kind wire.StateKind, state []byte) {
	a := d.Context.(*attempt)
	if x.isPlain {
		kind, state = x.readPlainly(a, kind, state)
	}
	x.world.noteOutcome(a, kind, state)
}

// readPlainly checks that a plain sender sees a failure, and returns the outcome for which a rejection stands.
func (x *sender) readPlainly(a *attempt, kind wire.StateKind, encoded []byte) (wire.StateKind, []byte) {
	if kind == wire.Released || kind == wire.Modified {
		x.world.violate(acceptedIsTrue, "hidden", a.message, "%s takes the outcome %v of %s for success", x.name, kind, a.message.id)
	}
	var state wire.State
	if state.Parse(encoded) == nil && state.Error != nil {
		switch state.Error.Condition {
		case deadletter.CondReleased:
			return wire.Released, nil
		case deadletter.CondModified:
			return wire.Modified, nil
		}
	}
	return kind, encoded
}

// checkDispositions looks for a second outcome of a delivery, which the engine would ignore.
func (x *sender) checkDispositions(frames []byte) {
	for frames = bytes.TrimPrefix(frames, []byte(wire.ProtoAMQP)); len(frames) > 0; {
		h := must(wire.ParseFrameHeader(frames))
		var d wire.Disposition
		if _, err := d.Parse(frames[int(h.DataOffset)*4 : h.Size]); err == nil && d.Settled {
			for id := d.First; id <= d.Last; id++ {
				if x.answered[id] {
					x.world.violate(oneOutcome, "twice", nil, "%s got a second outcome for its delivery %d", x.name, id)
				}
				x.answered[id] = true
			}
		}
		frames = frames[h.Size:]
	}
}

func (x *sender) OutDropped(d *engine.OutDelivery, _ bool) { d.Context.(*attempt).to = x.world.now() }

// transfer begins an attempt, if the link has credit and can take more bytes.
func (w *world) transfer(l *engine.Link, a *attempt) bool {
	m := a.message
	if l.Send(&engine.OutDelivery{Context: a}, m.settled, 0, m.head, m.bare) == engine.Refused {
		return false
	}
	a.span = span{w.now(), never}
	m.attempts = append(m.attempts, a)
	w.log("%s sends %s: to %q, %s, settled %t", a.link, m.id, m.to, m.colour, m.settled)
	return true
}

func (w *world) noteOutcome(a *attempt, kind wire.StateKind, encoded []byte) {
	a.outcome = kind
	a.to = w.now()
	var state wire.State
	if state.Parse(encoded) == nil && state.Error != nil {
		a.condition = state.Error.Condition
		w.log("%s is told %s is %v: %v", a.link, a.message.id, kind, state.Error)
	} else {
		w.log("%s is told %s is %v", a.link, a.message.id, kind)
	}
}
