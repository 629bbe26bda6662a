package messenger

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/deadletter"
	"github.com/fingerpost/fingerpost/internal/amqp/loopmark"
	"github.com/fingerpost/fingerpost/internal/amqp/product"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// Kept messages that a hop always rejects would fill the prefetch, and stop the queue. So Forward obeys
// the column dead-letter for a queue's message, as a router's source does:
//
//	IN  --> amqp://service/in ; dead-letter=BAD
//	BAD --> amqp://rabbit//queues/bad
//
// If the service rejects a message, the next attempt sends it to BAD. Once that has accepted it, the
// service counts as served. If it has not, the message is kept, and goes to the service again.

// deadLetter is the dead letter of one refused copy.
type deadLetter struct {
	name    string
	note    deadletter.Note
	refuser destination
	isLast  bool // every other required copy has arrived
}

// isRefusal reports whether an encoded rejection is about the message.
func (c *conn) isRefusal(rejected []byte, target string) bool {
	isRabbitMQBehindRouter := strings.HasPrefix(target, "/queues/") || strings.HasPrefix(target, "/exchanges/")
	var s wire.State
	switch {
	case s.Parse(rejected) != nil:
		return false
	case deadletter.IsBackPressure(s.Error, c.isAtRabbitMQ || isRabbitMQBehindRouter):
		return false // The peer is full.
	case s.Error == nil:
		return true
	case s.Error.Condition == deadletter.CondReleased, s.Error.Condition == deadletter.CondModified:
		return false // A router reports an outage in this way.
	case s.Error.Condition == wire.CondNotFound:
		return !product.IsBroker(c.transport.Engine.Remote()) // A broker or a router may get the address later.
	}
	return true
}

// dueLetter returns the dead letter of the first refused copy that has one, or nil.
func (t *Tracker) dueLetter() (letter *deadLetter) {
	t.mu.Lock()
	defer t.mu.Unlock()
	failed := 0
	for _, c := range t.copies {
		if c.to.optional || c.outcome.Err == nil {
			continue
		}
		failed++
		if name := c.to.deadLetter(); letter == nil && c.isRefused && name != "" {
			letter = &deadLetter{name: name, refuser: *c.to, note: deadletter.Note{
				Reason:  "rejected",
				Address: routetable.MaskUserinfo(t.lookup.address),
				Hop:     c.to.text,
				Error:   errors.Unwrap(c.outcome.Err).Error(),
			}}
		}
	}
	if letter != nil {
		letter.isLast = failed == 1
	}
	return letter
}

// deadLetter returns the name in the column dead-letter, or "". The first route of a chain wins.
func (to destination) deadLetter() string {
	if to.route == nil {
		return ""
	}
	return cmp.Or(to.outer.DeadLetter, to.route.DeadLetter)
}

// sendLetter is the attempt that sends f.letter. The caller has taken a slot.
func (f *forwarding) sendLetter() {
	m := f.messenger
	t := m.newTracker(lookup{address: f.letter.name, isPeersChoice: true, isByTarget: true, hasDeadLetters: true})
	f.tracker = t
	destinations, err := t.lookup.routeLetter(f.delivery.raw, f.letter.note)
	if err == nil {
		t.forwarded = f
	}
	t.send(forCopies(destinations))
	if err != nil {
		f.handleLetterOutcome(rejection(err), err)
	}
}

// routeLetter fills in the lookup for a dead letter of a message, and returns its destinations.
func (x *lookup) routeLetter(message []byte, note deadletter.Note) (found []destination, err error) {
	x.message, err = asDeadLetter(message, note)
	if err != nil {
		return nil, err
	}
	found, _ = x.resolve(pick.Resolver{Table: x.messenger.routes.Snapshot()})
	found = slices.DeleteFunc(found, func(to destination) bool { return to.err != nil })
	if !slices.ContainsFunc(found, destination.isRequired) {
		return nil, ErrNoRoute
	}
	return found, nil
}

// asDeadLetter returns a message with the note, and without its ttl and the record of its path.
func asDeadLetter(message []byte, note deadletter.Note) (*encoded, error) {
	e := &encoded{payload: message}
	if err := wire.ScanReceived(message, &e.sections); err != nil {
		return nil, err
	}
	annotations, err := note.Annotate(e.sections.MessageAnnotations.Of(message))
	for _, key := range []string{loopmark.ViaKey, loopmark.PassesKey} {
		if err == nil {
			annotations, err = wire.AppendMapWithEntry(nil, annotations, wire.CodeMessageAnnotations, key, nil)
		}
	}
	if err != nil {
		return nil, err
	}
	header := e.readHeader()
	header.TTL = 0
	header.HasTTL = false
	header.FirstAcquirer = false
	e.payload = slices.Concat(header.Append(nil), annotations, message[e.sections.Bare:])
	return e, wire.ScanReceived(e.payload, &e.sections)
}

// handleLetterOutcome settles the delivery after the attempt that has sent f.letter, or schedules the next one.
func (f *forwarding) handleLetterOutcome(state *wire.State, err error) {
	letter := f.letter
	f.letter = nil
	switch {
	case state.Kind != wire.Accepted:
		isRefused := state.Kind == wire.Rejected && !f.tracker.hasOutage()
		f.tryAgain(f.pauses.Next(), keptText, fmt.Sprintf("its dead letter %q has failed: %v", letter.name, err), isRefused)
	case letter.isLast:
		f.settle(state)
	default:
		f.served = append(f.served, letter.refuser)
		f.tryAgain(0, keptText, f.reason, false)
	}
}
