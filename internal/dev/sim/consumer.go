package sim

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/deadletter"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// answer is what a consumer does with a copy.
type answer string

const (
	accept        answer = "accept"
	release       answer = "release"
	putBack       answer = "put-back" // modified without a flag, which is how Proton releases
	modify        answer = "modify"
	undeliverable answer = "undeliverable" // modified, with undeliverable-here
	reject        answer = "reject"
	mimic         answer = "mimic"  // rejected, with the error of a router that has no route
	full          answer = "full"   // rejected, as by a queue that is full
	ignore        answer = "ignore" // no answer until the fault ends, and then accepted
	choke         answer = "choke"  // the link is detached with an error
	spit          answer = "spit"   // released, and then the link is detached as for choke
)

// isRefusal reports whether the answer is a rejection that a retry would not fix.
func (a answer) isRefusal() bool { return a == reject || a == mimic }

func (a answer) state() *wire.State {
	rejected := func(condition wire.Symbol, text string) *wire.State {
		return &wire.State{Kind: wire.Rejected, Error: &wire.Error{Condition: condition, Description: text}}
	}
	switch a {
	case accept:
		return &wire.State{Kind: wire.Accepted}
	case release:
		return &wire.State{Kind: wire.Released}
	case putBack:
		return &wire.State{Kind: wire.Modified}
	case modify, undeliverable:
		return &wire.State{Kind: wire.Modified, DeliveryFailed: true, UndeliverableHere: a == undeliverable}
	case reject:
		return rejected(wire.CondNotAllowed, "no, thank you")
	case mimic:
		return rejected(wire.CondNotFound, `the address "5 Main Street" is unknown`)
	case full:
		return rejected(wire.CondResourceLimitExceeded, "the queue is full")
	}
	panic("no such answer: " + a)
}

// consumer is the part of a receiver or a broker that receives copies and answers them.
type consumer struct {
	world  *world
	owner  string
	credit int           // credit granted on each link
	delay  time.Duration // processing time for each copy, one at a time

	onAccept func(*arrival) // may be nil

	intakes   []*intake
	busyUntil time.Duration
	pauses    int
	holdUps   []span // when it was paused, slow or down, or refused links
	habit     *habit // nil while it accepts everything
}

// habit is an answer that a consumer gives to the next copies.
type habit struct {
	answer  answer
	left    int
	ignored []*heldCopy
}

// intake is one link of a consumer.
type intake struct {
	link    *engine.Link
	place   func(*message) string
	busy    int    // the copies that hold credit
	partial []byte // the bytes so far of the copy that is arriving
	since   time.Duration

	isDenied bool // a broker has dropped a part of that copy

	node     string        // the node at the other end
	brokenAt time.Duration // when a broker saw it end, except by a renewal; or never
}

// heldCopy is a copy that waits for its answer.
type heldCopy struct {
	*arrival
	delivery *engine.InDelivery // nil once no answer is wanted
}

func newConsumer(w *world, s Step) consumer {
	return consumer{world: w, owner: s[1], credit: s.number("credit", 10), delay: s.duration("delay", 0)}
}

func (c *consumer) addIntake(l *engine.Link, node string, place func(*message) string) {
	in := &intake{link: l, place: place, node: node, brokenAt: never}
	l.Context = in
	c.intakes = append(slices.DeleteFunc(c.intakes, func(x *intake) bool { return x.link.Gone() }), in)
	c.grantCredit(in)
}

func (c *consumer) grantCredit(in *intake) {
	if c.pauses == 0 && !in.link.Gone() {
		in.link.Grant(uint32(max(c.credit-in.busy, 0)))
	}
}

// pause makes the consumer grant no more credit.
func (c *consumer) pause(s Step) {
	c.pauses++
	c.holdUp(s, func() {
		c.pauses--
		for _, in := range c.intakes {
			c.grantCredit(in)
		}
	})
}

// holdUp is world.undoLater for a fault during which the consumer may accept nothing.
func (c *consumer) holdUp(s Step, undo func()) {
	i := len(c.holdUps)
	c.holdUps = append(c.holdUps, span{c.world.now(), never})
	c.world.undoLater(s, func() {
		c.holdUps[i].to = c.world.now()
		undo()
	})
}

// hurry ends the consumer's delay, and returns the time by which it will have answered the copies
// that it holds.
func (c *consumer) hurry() time.Duration {
	if c.delay > 0 {
		c.delay = 0
		c.holdUps = append(c.holdUps, span{0, c.busyUntil})
	}
	return c.busyUntil
}

func (c *consumer) mayHoldUp(during span) bool {
	return slices.ContainsFunc(c.holdUps, during.overlaps)
}

// misbehave makes the consumer give an answer other than accept, to all copies or to the next "n".
func (c *consumer) misbehave(s Step) {
	h := &habit{answer: answer(s[2]), left: s.number("n", -1)}
	c.habit = h
	undoLater := c.world.undoLater
	if h.answer == ignore {
		undoLater = c.holdUp
	}
	undoLater(s, func() {
		h.left = 0
		for _, held := range h.ignored {
			c.settle(held, accept)
		}
	})
}

// take is engine.Handler.Transfer.
func (c *consumer) take(d *engine.InDelivery, payload []byte, last bool) {
	w := c.world
	in := d.Link().Context.(*intake)
	if d.First {
		in.partial = in.partial[:0]
		in.since = w.now()
	}
	in.partial = append(in.partial, payload...)
	if !last {
		return
	}
	held := &heldCopy{arrival: c.noteArrival(in), delivery: d}
	if held.arrival == nil {
		return
	}
	d.Context = held
	if d.Settled {
		held.answer = accept
		held.to = w.now()
		held.delivery = nil
	}
	in.busy++
	c.busyUntil = max(c.busyUntil, w.now()) + c.delay
	w.after(c.busyUntil-w.now(), func() {
		c.respond(held)
		in.busy--
		c.grantCredit(in)
	})
}

// abort is engine.Handler.Aborted. The copy has used a credit.
func (c *consumer) abort(d *engine.InDelivery) { c.grantCredit(d.Link().Context.(*intake)) }

// noteArrival records a complete copy. It returns nil if no such message was sent.
func (c *consumer) noteArrival(in *intake) *arrival {
	w := c.world
	var parsed wire.Message
	var sections wire.Sections
	var m *message
	if parsed.Parse(in.partial) == nil && wire.ScanMessage(in.partial, &sections) == nil && parsed.Properties != nil {
		id, _ := parsed.Properties.MessageID.(string)
		if i, err := strconv.Atoi(strings.TrimPrefix(id, "m")); err == nil && i < len(w.messages) {
			m = w.messages[i]
		}
	}
	if m == nil || len(m.attempts) == 0 || !bytes.Equal(in.partial[sections.Bare:], m.bare) {
		w.violate(nothingMadeUp, "changed", nil, "%s got %d bytes that nobody sent: %.80q", c.owner, len(in.partial), in.partial)
		return nil
	}
	x := &arrival{span: span{in.since, never}, message: m, consumer: c.owner, link: in, place: in.place(m)}
	x.head = slices.Concat(sections.Header.Of(in.partial), sections.MessageAnnotations.Of(in.partial))
	if reason, ok := parsed.MessageAnnotations.Get(deadletter.ReasonKey); ok {
		_, hasHop := parsed.MessageAnnotations.Get(deadletter.HopKey)
		x.place += asLetter
		x.expiredWithoutCopies = reason == "expired" && !hasHop
	}
	m.arrivals = append(m.arrivals, x)
	w.arrivals = append(w.arrivals, x)
	w.log("%s arrives at %s", m.id, x.place)
	return x
}

func (c *consumer) respond(held *heldCopy) {
	h := c.habit
	if h == nil || h.left == 0 || held.delivery == nil {
		c.settle(held, accept)
		return
	}
	switch h.left--; h.answer {
	case ignore:
		h.ignored = append(h.ignored, held)
		held.wasIgnored = true
	case choke, spit:
		link := held.delivery.Link()
		held.condition = wire.CondInternalError
		if h.answer == spit {
			c.settle(held, release)
		}
		link.Detach(&engine.LinkError{Condition: held.condition, Text: "cannot process " + held.message.id})
	default:
		c.settle(held, h.answer)
	}
}

func (c *consumer) settle(held *heldCopy, a answer) {
	if d := held.delivery; d != nil {
		held.answer = a
		held.to = c.world.now()
		held.delivery = nil
		c.world.log("%s answers %s: %s", c.owner, held.message.id, a)
		state := a.state()
		if state.Error != nil {
			held.condition = state.Error.Condition
		}
		d.Settle(state)
		if a == accept && c.onAccept != nil {
			c.onAccept(held.arrival)
		}
	}
}

// lose notes that a copy can no longer be answered.
func (c *consumer) lose(d *engine.InDelivery) {
	if held, ok := d.Context.(*heldCopy); ok && held.delivery == d {
		held.to = c.world.now()
		held.delivery = nil
		c.world.log("%s can no longer answer %s", c.owner, held.message.id)
	}
}
