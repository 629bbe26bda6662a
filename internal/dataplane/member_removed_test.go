package dataplane_test

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func (p *pair) give(i int, list []dataplane.Member) {
	if err := p.cluster[i].node.SetMembers(memberName(i), keyOf(memberName(i)), list); err != nil {
		p.t.Fatal(err)
	}
}

func TestARemovedRouterAcceptsNothingAndSendsItsClientsAway(t *testing.T) {
	for name, c := range map[string]struct {
		learn  func(*pair)
		within time.Duration
	}{
		"its list says so":      {func(p *pair) { p.give(1, nil) }, 100 * time.Millisecond},
		"the member refuses it": {func(*pair) {}, 10 * time.Second},
	} {
		runSimulated(t, name, func(t *testing.T) {
			p := startPair(t, dataplane.Options{ForgetAfter: -1})
			b := p.cluster[1]
			subscriber, worker, sender, operator := b.accepting("topic:t"), b.recv("work", asQueue), b.send(""), b.send("$management")
			p.awaitAgreement()
			if err := b.node.SetSources([]dataplane.Source{{Name: "in", URL: "amqp://" + p.cluster[0].hop + "/in", To: "work"}}); err != nil {
				t.Fatal(err)
			}
			p.give(0, p.list()[:1])
			c.learn(p)
			pass(c.within)
			if !subscriber.isToldOfGap() || !subscriber.isToldOfRemoval() {
				t.Fatalf("the subscriber ends with %q, want a gap and the removal", subscriber.ending())
			}
			if !worker.isToldOfRemoval() || worker.isToldOfGap() {
				t.Fatalf("the worker ends with %q, want the removal and no gap", worker.ending())
			}
			if !sender.isToldOfRemoval() {
				t.Fatalf("the sender ends with %q, want the removal", sender.ending())
			}

			pass(time.Minute + 300*time.Millisecond) // This is between two heartbeats.
			if _, err := b.table.Add("event:discarded", "null"); err != nil {
				t.Fatal(err)
			}
			if got := b.node.Sources()[0].State; got != "elsewhere" {
				t.Errorf("the source is %s", got)
			}
			late, s := b.accepting("topic:t"), b.send("")
			s.mustSend(body("topic:t", 1), "released")
			s.mustSend(body("event:discarded", 1), "released")
			pass(time.Second)
			if b.node.Joined() {
				t.Fatal("the removed router counts as joined, want it not to")
			}
			if late.arrived() != 0 || !late.isToldOfGap() {
				t.Fatalf("a late receiver has %d messages and ends with %q, want none and a gap", late.arrived(), late.ending())
			}
			if operator.ending() != "" {
				t.Fatalf("the operator's link ends with %q, want it open", operator.ending())
			}

			publishesWait := func() bool { return b.node.MayHaveToWait() && b.publisher().in.MustWait("topic:t", nil) }
			if !publishesWait() {
				t.Error("an adapter may acknowledge publishes")
			}

			p.introduce()
			if pass(5 * time.Second); publishesWait() {
				t.Error("publishes wait after the router has joined again")
			}
			back := b.accepting("topic:t")
			b.send("").mustSend(body("topic:t", 1), "accepted")
			if pass(5 * time.Second); !b.node.Joined() || back.ending() != "" || b.node.Sources()[0].State == "elsewhere" {
				t.Errorf("after joining again, joined is %v, a receiver has %q, and the sources are %+v", b.node.Joined(), back.ending(), b.node.Sources())
			}
		})
	}
}

func TestAMessageWaitsWhileAJoiningRouterIsUnlisted(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p := startPair(t, dataplane.Options{})
		pass(time.Minute)
		p.give(0, p.list()[:1])
		pass(time.Second)
		own, s := p.cluster[1].accepting("topic:t"), p.cluster[1].send("")
		x := s.put(body("topic:t", 1), false)
		if pass(time.Second); x.answers != 0 || own.arrived() != 0 || own.ending()+s.ending() != "" {
			t.Fatalf("the message has ended %s, and the clients have %q", x, own.ending()+s.ending())
		}
		if p.give(0, p.list()); s.outcome(x) != "accepted" {
			t.Errorf("the message has ended %s", x)
		}
	})
}

func TestAMemberIsNotRemovedByARouterThatWas(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p := startPair(t, dataplane.Options{})
		p.awaitAgreement()
		p.give(1, nil) // a has not heard of that.
		pass(time.Minute)
		if p.cluster[0].send("").mustSend(body("topic:t", 1), "accepted"); !p.cluster[0].node.Joined() {
			t.Error("it has not joined")
		}
	})
}
