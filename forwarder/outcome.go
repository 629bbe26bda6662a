package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Outcome is what became of a copy.
type Outcome struct {
	Kind  wire.StateKind // Accepted, Rejected, Released or Modified
	State *wire.State    // the whole of it, where it says more than its kind
}

// finish settles a delivery by the outcomes of all its copies.
func (d *delivery) finish() {
	var o Outcome
	if d.in != nil || d.extras().onOutcome != nil {
		o = d.combineOutcomes()
	}
	d.settle(o)
}

// combineOutcomes makes one outcome of those of the non-optional copies (DESIGN §5, end to end).
func (d *delivery) combineOutcomes() Outcome {
	if len(d.copies) == 1 && !d.copies[0].tap && d.copies[0].outcome.Kind == wire.Accepted { // mostly
		return Outcome{Kind: wire.Accepted}
	}
	var count [wire.Modified + 1]int
	counted, loops := 0, 0
	only := -1
	for i := range d.copies {
		c := &d.copies[i]
		if c.tap {
			continue
		}
		counted++
		only = i
		k := c.outcome.Kind
		if k > wire.Modified {
			k = wire.Modified
		}
		count[k]++
		if k == wire.Rejected && c.outcome.State != nil && c.outcome.State.Error != nil && c.outcome.State.Error.Condition == condLoop {
			loops++
		}
	}
	if loops > 0 && count[wire.Accepted] > 0 { // it went round, but it also arrived
		counted -= loops
		count[wire.Rejected] -= loops
	}
	switch {
	case d.plan.tapsOnly:
		return rejected(d.plan.problem.condition, d.plan.problem.text)
	case counted == count[wire.Accepted]:
		return Outcome{Kind: wire.Accepted}
	case counted == count[wire.Released]:
		return Outcome{Kind: wire.Released}
	case counted == 1 && loops == 0 || len(d.copies) == 1:
		return d.copies[only].outcome
	case count[wire.Rejected] > 0:
		return d.combineRejections()
	}
	return Outcome{Kind: wire.Modified, State: &wire.State{
		Kind: wire.Modified, DeliveryFailed: true,
		Annotations: wire.Map{{Key: wire.Symbol("x-opt-fingerpost-copies"), Value: d.copyList()}},
	}}
}

func (d *delivery) combineRejections() Outcome {
	e := &wire.Error{Condition: wire.CondInternalError}
	for i := range d.copies {
		if d.copies[i].tap { // it may still get its outcome
			continue
		}
		if o := d.copies[i].outcome; o.Kind == wire.Rejected && o.State != nil && o.State.Error != nil {
			e.Condition, e.Description = o.State.Error.Condition, o.State.Error.Description
			break
		}
	}
	e.Info = wire.Map{{Key: wire.Symbol("copies"), Value: d.copyList()}}
	return Outcome{Kind: wire.Rejected, State: &wire.State{Kind: wire.Rejected, Error: e}}
}

// copyList tells of each non-optional copy where it went and what became of it.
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

// remoteOutcome is the outcome that a receiver gave. One that settles without a word has taken the message.
func remoteOutcome(kind wire.StateKind, raw []byte) Outcome {
	switch kind {
	case wire.StateNone, wire.Received, wire.Accepted:
		return Outcome{Kind: wire.Accepted}
	case wire.Released:
		return Outcome{Kind: wire.Released}
	case wire.Rejected, wire.Modified:
		s := &wire.State{}
		if err := s.Parse(raw); err == nil {
			return Outcome{Kind: kind, State: s}
		}
	}
	return rejected(wire.CondNotImplemented, "the receiver answered with a state that is not an outcome")
}
