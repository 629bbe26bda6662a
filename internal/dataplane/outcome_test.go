package dataplane_test

import (
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// What a receiver settles without an outcome, or leaves behind, has the default outcome of its source (AMQP 1.0 part 3, 3.5.3).
func TestTheDefaultOutcomeOfAReceiver(t *testing.T) {
	silent := &wire.State{}
	partly := &wire.State{Kind: wire.Received, SectionNumber: 1}
	for _, c := range []struct {
		name   string
		unless *wire.State
		answer *wire.State // nil: the link ends
		want   string
		told   bool // the default is among what the answer to the attach says
	}{
		{"none, settled without a word", nil, silent, "accepted", false},
		{"none, left", nil, nil, "modified failed", false},
		{"rejected, settled without a word", isRejected, silent, "rejected x:no", true},
		{"modified, settled with what is no outcome", isModified, partly, "modified failed", true},
		{"rejected, left", isRejected, nil, "rejected x:no", true},
		{"accepted, left", isAccepted, nil, "accepted", true},
		{"released, left", isReleased, nil, "released", true},
		{"released, settled without a word", isReleased, silent, "released", true},
		{"another outcome counts", isReleased, isRejected, "rejected x:no", true},
		{"what is no outcome is no default", partly, silent, "accepted", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := start(t, dataplane.Options{})
			r.rows(row{"A", "route:H", []routetable.Column{routetable.WithRetry(0)}})
			h := r.recv("H", func(o *engine.AttachOptions) {
				if c.unless != nil {
					o.Source.DefaultOutcome = c.unless.Append(nil)
				}
			})
			if got := h.source.DefaultOutcome != nil; got != c.told {
				t.Errorf("the answer has a default outcome: %v, want %v", got, c.told)
			}
			h.credit(1)
			s := r.send("")
			x := s.put(body("A", 10), false)
			a := h.message(0)
			if c.answer != nil {
				h.answer(a, c.answer)
			} else {
				h.conn.Do(func() { h.link.Detach(nil) })
			}
			if got := s.outcome(x); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

// What was on its way to a receiver whose connection broke may never have left the node.
func TestABrokenConnectionAcceptsNothingByDefault(t *testing.T) {
	r := start(t, dataplane.Options{})
	h := r.recv("H", func(o *engine.AttachOptions) { o.Source.DefaultOutcome = isAccepted.Append(nil) })
	h.credit(1)
	s := r.send("")
	x := s.put(body("H", 10), false)
	h.message(0)
	h.cut()
	if got := s.outcome(x); got != "modified failed" {
		t.Errorf("got %s, want modified failed", got)
	}
}
