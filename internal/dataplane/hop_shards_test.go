package dataplane_test

import (
	"fmt"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestALargeMessageHoldsUpNoOtherSenderAlongAChain(t *testing.T) {
	for _, targets := range [][2]string{{"", ""}, {"large", "small"}} {
		last := startStreaming(t, patient, "small --> null")
		middle := startStreaming(t, patient, "* --> "+last.url)
		first := startStreaming(t, patient, "* --> "+middle.url).routingBy("to")
		to := last.recv("large")
		to.credit(1)
		a, b := first.send(targets[0]), first.send(targets[1])
		a.outcome(a.put(body("small", 10), false)) // the other has its plan, and is not to have its shard
		x := a.begin(large("large", 3*mib), false, 2*mib)
		to.awaitBytes(mib)
		if got := b.outcome(b.put(body("small", 10), false)); got != "accepted" {
			t.Errorf("targets %q: got %s", targets, got)
		}
		x.rest()
		to.accept(to.message(0))
	}
}

func TestSendersThatFollowEachOtherTakeOneOutboundLink(t *testing.T) {
	r := start(t, dataplane.Options{}, "* --> "+start(t, dataplane.Options{}, "* --> null").url)
	for range 5 {
		s := r.sender("")
		r.verdict(s, message("A", "x"))
		s.Close(within(t))
	}
	if got := r.node.SendQueues(); got != 1 {
		t.Errorf("got %d links, want 1", got)
	}
}

func TestTheOutboundLinksOfAHopHaveOneHardLimit(t *testing.T) {
	if rerunSimulated(t, TestTheOutboundLinksOfAHopHaveOneHardLimit) {
		return
	}
	const senders, each, hardLimit = 5, 25, 20
	r := start(t, dataplane.Options{SoftQueue: 10, HardQueue: hardLimit}, "* --> null")
	away := "amqp://" + ports.Reserve(t)
	r.rows(row{"*", away, []routetable.Column{routetable.WithOptional(true)}})
	for i := range senders {
		s := r.routingBy("to").send(fmt.Sprint("t", i))
		for range each { // more than fit: the last copy may come after the first of the next sender
			s.outcome(s.put(body("A", 1), false))
		}
	}
	// The first sender fills the hard limit. Each later one's shard is empty, and takes one copy in any case.
	const sent, queued = senders * each, hardLimit + senders - 1
	r.awaitCounts("*", away, fmt.Sprintf("matched %d copied %[1]d delivered 0 released 0 dropped %d", sent, sent-queued))
}

func TestLeastBusyCountsAllOutboundLinksOfAHop(t *testing.T) {
	silent, quick, r := start(t, patient), start(t, patient, "A --> null"), start(t, patient)
	to := silent.recv("A")
	to.credit(10)
	leastBusy := append(pick(routetable.PickAny), routetable.WithBalance(routetable.LeastBusy))
	r.rows(row{"A", silent.url, leastBusy})
	r.send("").put(body("A", 1), false)
	held := to.message(0)
	r.rows(row{"A", quick.url, leastBusy})
	for range 4 {
		s := r.send("")
		if got := s.outcome(s.put(body("A", 1), false)); got != "accepted" {
			t.Errorf("got %s, want accepted", got)
		}
	}
	to.accept(held)
}

func TestNobodyInheritsAnOutboundLinkThatIsHeldUp(t *testing.T) {
	last := start(t, dataplane.Options{LinkCredit: 1}, "B --> null")
	r := start(t, patient, "* --> "+last.url)
	silent, gone := last.recv("A"), r.send("")
	silent.credit(1)
	gone.put(body("A", 1), false)
	held := silent.message(0)
	gone.close()
	r.until("it is gone", func() bool { return r.node.Sockets() == 0 })
	s := r.send("")
	if got := s.outcome(s.put(body("B", 1), false)); got != "accepted" {
		t.Errorf("got %s, want accepted", got)
	}
	silent.accept(held)
}

func TestSendersShareTheLinksOfAHopThatHasFew(t *testing.T) {
	if rerunSimulated(t, TestSendersShareTheLinksOfAHopThatHasFew) {
		return
	}
	const senders, each = 5, 20
	last := start(t, dataplane.Options{Access: dataplane.Access{Limits: dataplane.Limits{Links: 2}}}) // one is for replies
	r := start(t, patient, "* --> "+last.url)
	for i := range senders {
		name := fmt.Sprint("q", i)
		to, s := last.recv(name), r.send([]string{"", name}[i%2])
		to.credit(each)
		for size := range each {
			s.put(body(name, size+1), size > 0) // the first is left unanswered: no link is ever idle
			if size == each/2 {
				to.message(0)
			}
		}
		for size := range each {
			if got := len(to.message(size).message.Data[0]); got != size+1 {
				t.Fatalf("sender %d: got message %d, want %d", i, got, size+1)
			}
		}
	}
}

func TestAnOldPlanMakesNoSecondLinkToATarget(t *testing.T) {
	r := start(t, patient, "A --> "+start(t, patient, "q --> null").url+"/q")
	paused := r.sender("A")
	r.verdict(paused, message("", "x"))
	r.node.RetireQueues()
	r.verdict(r.sender("A"), message("", "x"))
	r.verdict(paused, message("", "x"))
	if got := r.node.SendQueues(); got != 1 {
		t.Errorf("got %d links, want 1", got)
	}
}

func TestTheFirstMessageToANodeWaitsForNoTick(t *testing.T) {
	if rerunSimulated(t, TestTheFirstMessageToANodeWaitsForNoTick) {
		return
	}
	r := start(t, patient, "* --> "+start(t, patient, "* --> null").url)
	s := r.send("")
	s.wantAcceptedAtOnce(s.put(body("A", 1), false))
}

func TestSendersInDifferentOutboundLinksShareAPlan(t *testing.T) {
	r := start(t, dataplane.Options{}, "* --> "+start(t, dataplane.Options{}, "* --> null").url)
	for range 5 {
		r.verdict(r.sender(""), message("A", "x"))
	}
	if plans, shards := r.node.Plans(), r.node.SendQueues(); plans > 2 || shards != 5 {
		t.Errorf("got %d plans and %d shards, want 1 or 2, and 5", plans, shards)
	}
}

func TestAHopThatHasFewLinksIsStillTheFirst(t *testing.T) {
	if rerunSimulated(t, TestAHopThatHasFewLinksIsStillTheFirst) {
		return
	}
	first := start(t, dataplane.Options{Access: dataplane.Access{Limits: dataplane.Limits{Links: 2}}}, "A --> null")
	second, r := start(t, patient, "A --> null"), start(t, patient)
	r.rows(row{"A", first.url, pick(routetable.PickFirst)}, row{"A", second.url, pick(routetable.PickFirst)})
	a, b := r.send(""), r.send("")
	a.outcome(a.put(body("A", 1), false))
	b.put(body("A", 1), false)
	r.until("its shard is refused", func() bool { return first.counter("linksRefused") > 0 })
	a.outcome(a.put(body("A", 1), false)) // behind the refusal
	if got := b.outcome(b.put(body("A", 1), false)); got != "accepted" || second.counter("received") > 0 {
		t.Errorf("got %s, and the second has %d", got, second.counter("received"))
	}
}
