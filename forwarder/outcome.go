package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Outcome is what became of a copy.
type Outcome struct {
	Kind  wire.StateKind // Accepted, Rejected, Released or Modified
	State *wire.State    // the full state, if it says more than Kind
}

// copiesKey is the annotation that lists the copies of a message that ends modified.
const copiesKey = "x-opt-fingerpost-copies"

// finish ends a message once all copies that count have their outcomes. The caller holds the lock
// of d.conn.
func (d *delivery) finish() {
	if c := d.copies; len(c) == 1 && !c[0].tap && c[0].outcome.Kind == wire.Accepted { // This is the usual case.
		d.settle(Outcome{Kind: wire.Accepted})
	} else if o := d.combineOutcomes(); o.Kind == wire.Accepted {
		d.settle(o)
	} else {
		d.fail(failCopies, o)
	}
}

// combineOutcomes returns the sender's outcome for the outcomes of the copies that count:
//
//	all accepted            accepted
//	all released            released, since nobody has the message
//	only one copy counts    that copy's outcome
//	any rejected            rejected, with the first error and the list of copies
//	any other mix           modified and failed, with the list of copies
//
// A copy that was rejected as a loop counts only if all were. The previous router leaves a loop out, so
// that outcome must not stand for another failure.
func (d *delivery) combineOutcomes() Outcome {
	var count [wire.Modified + 1]int
	var last *Copy
	counted := 0
	for c := range d.countedCopies {
		counted, last = counted+1, c
		count[min(c.outcome.Kind, wire.Modified)]++
	}
	switch {
	case counted == count[wire.Accepted] && !d.plan.tapsOnly:
		return Outcome{Kind: wire.Accepted}
	case d.in == nil && d.extras().onOutcome == nil: // Nobody reads the details, which cost allocations.
		return Outcome{Kind: wire.Modified}
	case d.plan.declined != 0:
		return d.declinedOutcome(d.plan)
	case d.plan.tapsOnly:
		return rejected(d.plan.problem.condition, d.plan.problem.text)
	case counted == count[wire.Released]:
		return Outcome{Kind: wire.Released}
	case counted == 1:
		return last.outcome
	case count[wire.Rejected] > 0:
		return d.combineRejections()
	}
	return Outcome{Kind: wire.Modified, State: &wire.State{
		Kind: wire.Modified, DeliveryFailed: true,
		Annotations: wire.Map{{Key: wire.Symbol(copiesKey), Value: d.copyList()}},
	}}
}

// countedCopies yields the copies whose outcomes are combined. It does not read the outcome of a tap,
// which another goroutine may still write.
func (d *delivery) countedCopies(yield func(*Copy) bool) {
	onlyLoops := true
	for i := 0; i < len(d.copies) && onlyLoops; i++ {
		onlyLoops = d.copies[i].tap || conditionOf(d.copies[i].outcome) == condLoop
	}
	for i := range d.copies {
		if c := &d.copies[i]; !c.tap && (onlyLoops || conditionOf(c.outcome) != condLoop) && !yield(c) {
			return
		}
	}
}

func (d *delivery) combineRejections() Outcome {
	e := &wire.Error{Condition: wire.CondInternalError}
	for c := range d.countedCopies {
		if o := c.outcome; o.Kind == wire.Rejected && o.State != nil && o.State.Error != nil {
			e.Condition, e.Description = o.State.Error.Condition, o.State.Error.Description
			break
		}
	}
	e.Info = wire.Map{{Key: wire.Symbol("copies"), Value: d.copyList()}}
	return Outcome{Kind: wire.Rejected, State: &wire.State{Kind: wire.Rejected, Error: e}}
}

// copyList lists the hop and the outcome of each copy that counts.
func (d *delivery) copyList() wire.List {
	var list wire.List
	for i := range d.copies {
		c := &d.copies[i]
		if c.tap {
			continue
		}
		m := wire.Map{
			{Key: wire.Symbol("hop"), Value: c.Hop().Text},
			{Key: wire.Symbol("outcome"), Value: kindName(c.outcome.Kind)},
		}
		if s := c.outcome.State; s != nil && s.Error != nil {
			m = append(m, wire.KV{Key: wire.Symbol("condition"), Value: s.Error.Condition},
				wire.KV{Key: wire.Symbol("description"), Value: s.Error.Description})
		}
		list = append(list, m)
	}
	return list
}

func kindName(k wire.StateKind) string {
	switch k {
	case wire.Accepted:
		return "accepted"
	case wire.Rejected:
		return "rejected"
	case wire.Released:
		return "released"
	}
	return "modified"
}

// remoteOutcome decodes a receiver's outcome. Settling without an outcome counts as accepting.
func remoteOutcome(kind wire.StateKind, raw []byte) Outcome {
	switch kind {
	case wire.StateNone, wire.Received, wire.Accepted:
		return Outcome{Kind: wire.Accepted}
	case wire.Released:
		return Outcome{Kind: wire.Released}
	case wire.Rejected, wire.Modified:
		s := &wire.State{}
		if err := s.Parse(raw); err == nil {
			if _, ok := s.Annotations.Get(inDoubtKey); ok {
				return modifiedFailed()
			}
			return Outcome{Kind: kind, State: s}
		}
	}
	return rejected(wire.CondNotImplemented, "the receiver answered with a state that is not an outcome")
}
