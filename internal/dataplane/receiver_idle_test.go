package dataplane_test

import (
	"maps"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// queued returns how many copies wait for receivers.
func (r *router) queued() (copies int) {
	for _, n := range r.node.QueueLengths() {
		copies += int(n)
	}
	return copies
}

// queuedLater is queued, after more time than it takes a receiver to count as stuck.
func (r *router) queuedLater() int {
	pass(2 * time.Second)
	return r.queued()
}

func TestCopiesAreReassignedFromAConsumerThatTakesNothing(t *testing.T) {
	if rerunSimulated(t, TestCopiesAreReassignedFromAConsumerThatTakesNothing) {
		return
	}
	for _, settled := range []bool{false, true} {
		r := start(t, dataplane.Options{DeliveryTimeout: 1000 * time.Hour})
		r.recv("jobs", asQueue)
		free, s := r.recv("jobs", asQueue), r.send("jobs")
		for i := range 10 {
			s.put(body("", 1+i), settled)
		}
		r.until("all wait", func() bool { return r.queuedLater() == 10 })
		free.credit(100)
		r.until("none waits", func() bool { return r.queuedLater() == 0 && free.arrived() >= 10 })
		seen := map[int]bool{}
		for i := range 10 {
			seen[free.message(i).size] = true
		}
		if len(seen) != 10 {
			t.Errorf("pre-settled %v: got %d different messages of 10", settled, len(seen))
		}
	}
}

func TestAReceiverThatNeverAnswersLeavesAnAnonymousLinkItsCredit(t *testing.T) {
	if rerunSimulated(t, TestAReceiverThatNeverAnswersLeavesAnAnonymousLinkItsCredit) {
		return
	}
	const window = 8
	r := start(t, dataplane.Options{LinkCredit: window})
	mute, other, s := r.recv("mute"), r.recv("other"), r.send("")
	mute.credit(1000)
	other.credit(1000)
	passes := func(n int) {
		x := s.put(body("other", 1), false)
		other.accept(other.message(n))
		s.outcome(x)
	}
	var held []*dispatch
	for round := range 5 {
		passes(round)
		for range window {
			held = append(held, s.put(body("mute", 1), false))
		}
		mute.message(len(held) - 1)
		pass(2 * time.Second)
	}
	s.sibling() // what the router had to say has come
	if got := s.credits(); got != 0 {
		t.Errorf("with five windows unanswered: got credit %d, want none", got)
	}
	for i, x := range held {
		if mute.accept(mute.message(i)); s.outcome(x) != "accepted" {
			t.Fatalf("message %d: got %s", i, x)
		}
	}
	s.until("credit", func() bool { return s.link.Credit() > window/2 })
	if got := s.credits(); got > window {
		t.Errorf("with all answered: got credit %d, want %d at most", got, window)
	}
}

func TestASenderThatGivesItsCreditBackGetsMore(t *testing.T) {
	r := start(t, dataplane.Options{}, "q --> null")
	p := connectRaw(t, r, "sender")
	p.frame((&wire.Attach{Name: "s", Role: wire.RoleSender, Source: &wire.Source{}, Target: &wire.Target{Address: "q", HasAddress: true}, HasInitialDeliveryCount: true}).Append)
	var first, second wire.Flow
	first.Parse(p.await(t, wire.CodeFlow))
	p.frame((&wire.Flow{IncomingWindow: 100, OutgoingWindow: 100, HasHandle: true, DeliveryCount: first.LinkCredit, HasDeliveryCount: true}).Append)
	if second.Parse(p.await(t, wire.CodeFlow)); second.DeliveryCount != first.LinkCredit || second.LinkCredit == 0 {
		t.Errorf("got %+v, want new credit", second)
	}
}

func TestAMessageExpiresBehindOneThatWaitsForARoute(t *testing.T) {
	if rerunSimulated(t, TestAMessageExpiresBehindOneThatWaitsForARoute) {
		return
	}
	r := start(t, dataplane.Options{DeliveryTimeout: time.Hour})
	gone := r.recv("q")
	s := r.send("q")
	s.until("credit", func() bool { return s.link.Credit() > 1 })
	gone.close()
	brief := body("", 1)
	brief.Header = &wire.Header{TTL: 50, HasTTL: true}
	s.put(body("", 1), false)
	if got := s.outcome(s.put(brief, false)); got != "rejected fingerpost:expired" {
		t.Errorf("got %s, want rejected fingerpost:expired", got)
	}
}

func TestNothingIsReassignedToAConsumerThatIsStuckItself(t *testing.T) {
	if rerunSimulated(t, TestNothingIsReassignedToAConsumerThatIsStuckItself) {
		return
	}
	r := start(t, dataplane.Options{DeliveryTimeout: 1000 * time.Hour})
	stuck := r.recv("jobs", asQueue)
	worker, s := r.recv("jobs", asQueue), r.send("jobs")
	for i := range 10 {
		s.put(body("", 1+i), false)
	}
	r.until("all wait", func() bool { return r.queuedLater() == 10 })
	worker.credit(9)
	r.until("the worker has nine", func() bool { return r.queuedLater() == 1 && worker.arrived() == 9 })
	r.until("the last has come to rest", func() bool {
		before := r.node.QueueLengths()
		for range 6 {
			if pass(2 * time.Second); !maps.Equal(r.node.QueueLengths(), before) {
				return false
			}
		}
		return true
	})
	stuck.credit(1)
	r.until("who asks again is free again", func() bool { return r.queuedLater() == 0 && stuck.arrived() == 1 })
}

func TestCreditThatWasTooLittleToGiveComesWhenTheRestIsUsed(t *testing.T) {
	r := start(t, dataplane.Options{LinkCredit: 8})
	to, s := r.recv("A"), r.send("A")
	to.credit(100)
	for i := range 11 { // the first three are answered, and credit comes in twos
		x := s.put(body("", 1), false)
		if m := to.message(i); i < 3 {
			to.accept(m)
			s.outcome(x)
		}
	}
}
