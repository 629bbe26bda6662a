package dataplane_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
	"github.com/fingerpost/fingerpost/routetable"
)

// setDrain edits the object itself, as a rollback does.
func (r *router) setDrain(hop string, drained bool) {
	r.t.Helper()
	op := routetable.Op{Verb: routetable.VerbObject, Object: "drain/" + hop}
	if drained {
		op.Text = "drained"
	}
	if _, err := r.table.Apply(op); err != nil {
		r.t.Fatal(err)
	}
}

func (r *router) addPicking(pattern, address string, pick routetable.Pick) {
	r.t.Helper()
	if _, err := r.table.Add(pattern, address, routetable.WithPick(pick)); err != nil {
		r.t.Fatal(err)
	}
}

func (r *router) awaitHop(hop, state string, waiting int) {
	r.t.Helper()
	poll.Eventually(r.t, hop+" is "+state, func() bool {
		return slices.ContainsFunc(r.node.Hops(), func(h dataplane.HopState) bool {
			return h.Hop == hop && h.State == state && h.Waiting == waiting
		})
	})
}

func TestGroupsAvoidADrainedHop(t *testing.T) {
	t.Parallel()
	a, b := start(t, dataplane.Options{}), start(t, dataplane.Options{})
	atA, atB := a.quick("q"), b.quick("q")
	r := start(t, dataplane.Options{}, "a --> "+a.url+"/q", "b --> "+b.url+"/q")
	for _, hop := range []string{a.url, b.url} {
		r.addPicking("any", hop+"/q", routetable.PickAny)
		r.addPicking("first", hop+"/q", routetable.PickFirst)
		r.addPicking("q", hop, routetable.PickFirst)
	}
	r.addPicking("names", "route:a", routetable.PickFirst)
	r.addPicking("names", "route:b", routetable.PickFirst)
	s := r.send("")
	sendEach := func(addresses ...string) {
		for _, to := range addresses {
			if got := s.outcome(s.put(body(to, 1), false)); got != "accepted" {
				t.Fatalf("%s: %s", to, got)
			}
		}
	}
	expect := func(wantA, wantB int64) {
		t.Helper()
		poll.Eventually(t, "all have arrived", func() bool { return atA.Load()+atB.Load() == wantA+wantB })
		if atA.Load() != wantA {
			t.Fatalf("a has %d and b %d, want %d and %d", atA.Load(), atB.Load(), wantA, wantB)
		}
	}
	sendEach("first", "names") // Their plans are cached from now on.
	r.setDrain(a.url, true)
	sendEach("any", "any", "first", "q", "names")
	expect(2, 5)
	x := r.table.Snapshot().Explain("names", "", nil)
	if r.node.Choose(x); len(x.Next) != 1 || x.Next[0] != b.url+"/q" {
		t.Errorf("explain says that the next message goes to %v", x.Next)
	}
	r.setDrain(a.url, false)
	sendEach("first", "q", "names")
	expect(5, 5)
}

func TestADrainHoldsNewCopiesAndLetsEarlierOnesSettle(t *testing.T) {
	t.Parallel()
	b := start(t, dataplane.Options{LinkCredit: 1})
	at := b.recv("q")
	at.credit(10)
	r := start(t, dataplane.Options{}, "q --> "+b.url+"/q")
	s, urgent := r.send("q"), r.send("q")
	sent, queued := s.put(body("", 1), false), s.put(body("", 2), false)
	r.awaitHop(b.url, "connected", 2)
	r.setDrain(b.url, true)
	m := body("", 3)
	m.Header = &wire.Header{Priority: 9, HasPriority: true}
	held := urgent.put(m, false)
	r.awaitHop(b.url, "draining", 3)
	at.accept(at.message(0))
	at.accept(at.message(1))
	if got := s.outcome(sent) + " " + s.outcome(queued); got != "accepted accepted" {
		t.Fatalf("got %v, want accepted accepted", got)
	}
	r.awaitHop(b.url, "drained", 1)
	if n := at.arrived(); n != 2 {
		t.Fatalf("%d messages have arrived", n)
	}
	r.setDrain(b.url, false)
	at.accept(at.message(2))
	if got := urgent.outcome(held); got != "accepted" {
		t.Errorf("got %v, want accepted", got)
	}
}

func TestADrainedHopIsNotDialledAndItsCopiesTimeOut(t *testing.T) {
	if rerunSimulated(t, TestADrainedHopIsNotDialledAndItsCopiesTimeOut) {
		return
	}
	b := start(t, dataplane.Options{}, "* --> null")
	r := start(t, dataplane.Options{}, "open --> "+b.url+"/open", "patient --> "+b.url+"/q")
	if _, err := r.table.Add("q", b.url+"/q", routetable.WithTimeout(time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	r.setDrain(b.url+"/q", true)
	s := r.send("")
	if got := s.outcome(s.put(body("q", 1), false)); got != "released" || len(b.node.Connections()) > 0 {
		t.Fatalf("%s, and the hop has %d connections", got, len(b.node.Connections()))
	}
	held := s.put(body("patient", 1), false)
	if got := s.outcome(s.put(body("open", 1), false)); got != "accepted" {
		t.Errorf("to another target at the hop: %s", got)
	}
	r.awaitHop(b.url+"/q", "drained", 1)
	r.setDrain(b.url+"/q", false)
	if got := s.outcome(held); got != "accepted" {
		t.Errorf("got %v, want accepted", got)
	}
}

func TestListingDrainsAllocatesInProportionToTheirNumber(t *testing.T) {
	if rerunSimulated(t, TestListingDrainsAllocatesInProportionToTheirNumber) {
		return
	}
	allocations := func(drains int) float64 {
		r := start(t, dataplane.Options{})
		for i := range drains {
			r.setDrain(fmt.Sprint("amqp://127.0.0.1:1/q", i), true)
		}
		if listed := len(r.node.Hops()); listed != drains {
			t.Fatalf("%d of %d drains are listed", listed, drains)
		}
		return testing.AllocsPerRun(3, func() { r.node.Hops() })
	}
	if few, many := allocations(10), allocations(100); many > 15*few {
		t.Errorf("100 drains need %v allocations, and 10 need %v", many, few)
	}
}

func TestAHeldCopyMovesToARouteThatBecomesUsable(t *testing.T) {
	if rerunSimulated(t, TestAHeldCopyMovesToARouteThatBecomesUsable) {
		return
	}
	a, b := start(t, dataplane.Options{}), start(t, dataplane.Options{}, "q --> null")
	r := start(t, dataplane.Options{})
	for _, hop := range []string{a.url, b.url} {
		r.addPicking("q", hop+"/q", routetable.PickFirst)
		r.setDrain(hop, true)
	}
	s := r.send("q")
	held := s.put(body("", 1), false)
	r.awaitHop(a.url, "drained", 1)
	r.setDrain(b.url, false)
	if got := s.outcome(held); got != "accepted" {
		t.Errorf("got %v, want accepted", got)
	}
}

func TestADrainOfATargetHoldsTheMessagesOfABareHost(t *testing.T) {
	if rerunSimulated(t, TestADrainOfATargetHoldsTheMessagesOfABareHost) {
		return
	}
	next := start(t, dataplane.Options{})
	solo, other := next.quick("solo"), next.quick("other")
	hop := "amqp://" + next.hop
	r := start(t, dataplane.Options{}, "* --> "+hop)
	s := r.send("")
	s.mustSend(text("solo", "before"), "accepted") // Its plan is cached from now on.
	r.setDrain(hop+"/solo", true)
	s.mustSend(text("other", "passes"), "accepted")
	held := s.put(text("solo", "held"), false)
	s.mustSend(text("other", "passes too"), "accepted")
	pass(5 * time.Second)
	if solo.Load() != 1 || other.Load() != 2 {
		t.Fatalf("during the drain, solo has %d messages and other has %d, want 1 and 2", solo.Load(), other.Load())
	}
	r.setDrain(hop+"/solo", false)
	if got := s.outcome(held); got != "accepted" || solo.Load() != 2 {
		t.Errorf("after the drain, the message is %s, and solo has %d", got, solo.Load())
	}
}

func TestTheHeldMessagesOfABareHostKeepTheirPlaceAtAnUndrain(t *testing.T) {
	if rerunSimulated(t, TestTheHeldMessagesOfABareHostKeepTheirPlaceAtAnUndrain) {
		return
	}
	next := start(t, dataplane.Options{LinkCredit: 2})
	solo := next.recv("solo")
	hop := "amqp://" + next.hop
	r := start(t, dataplane.Options{}, "* --> "+hop)
	s := r.send("")
	var sent []*dispatch
	putUpTo := func(n int) {
		for len(sent) < n {
			sent = append(sent, s.put(text("solo", fmt.Sprint(len(sent))), false))
		}
		pass(time.Second)
	}
	r.setDrain(hop+"/solo", true)
	putUpTo(10)
	r.setDrain(hop+"/solo", false)
	putUpTo(20) // The receiver has no credit yet, so most of the held ones still wait.
	solo.answerBy(1, func(string) *wire.State { return &wire.State{Kind: wire.Accepted} })
	s.wantAccepted(sent...)
	solo.wantNumbers(t, 0, 20)
}

func TestADrainOfATargetAwaitsItsCopiesOnABareHostsLink(t *testing.T) {
	if rerunSimulated(t, TestADrainOfATargetAwaitsItsCopiesOnABareHostsLink) {
		return
	}
	next := start(t, dataplane.Options{LinkCredit: 2})
	solo, other := next.recv("solo"), next.recv("other")
	hop := "amqp://" + next.hop
	r := start(t, dataplane.Options{}, "* --> "+hop)
	s := r.send("")
	var sent []*dispatch
	for i := range 5 { // Some are sent without an outcome, and the others wait for credit.
		sent = append(sent, s.put(text("solo", fmt.Sprint(i)), false))
	}
	last := s.put(text("other", "0"), false)
	pass(time.Second)
	r.setDrain(hop+"/solo", true)
	r.awaitHop(hop+"/solo", "draining", len(sent))

	accept := func(string) *wire.State { return &wire.State{Kind: wire.Accepted} }
	solo.answerBy(1, accept)
	s.wantAccepted(sent...)
	r.awaitHop(hop+"/solo", "drained", 0)
	other.answerBy(1, accept)
	s.wantAccepted(last)
}

func TestAnEarlyUndrainKeepsTheOrderAtABareHost(t *testing.T) {
	if rerunSimulated(t, TestAnEarlyUndrainKeepsTheOrderAtABareHost) {
		return
	}
	next := start(t, dataplane.Options{LinkCredit: 2})
	solo := next.recv("solo")
	hop := "amqp://" + next.hop
	r := start(t, dataplane.Options{}, "* --> "+hop)
	s := r.send("")
	other := next.recv("other")
	first := []*dispatch{s.put(text("other", "0"), false), s.put(text("other", "1"), false)}
	var sent []*dispatch
	putUpTo := func(n int) {
		for len(sent) < n {
			sent = append(sent, s.put(text("solo", fmt.Sprint(len(sent))), false))
		}
		pass(time.Second)
	}
	putUpTo(10) // They wait for the anonymous link, whose credit the first two have used.
	r.setDrain(hop+"/solo", true)
	putUpTo(20)
	r.setDrain(hop+"/solo", false)
	putUpTo(30)
	accept := func(string) *wire.State { return &wire.State{Kind: wire.Accepted} }
	solo.answerBy(1, accept)
	other.answerBy(1, accept)
	s.wantAccepted(first...)
	s.wantAccepted(sent...)
	solo.wantNumbers(t, 0, 30)
}
