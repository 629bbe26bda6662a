package dataplane_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
	"github.com/fingerpost/fingerpost/routetable"
)

// What one client can make the node keep or do, at the cost of others.

func TestATargetTooLongForAFrameBreaksNoConnection(t *testing.T) {
	if rerunSimulated(t, TestATargetTooLongForAFrameBreaksNoConnection) {
		return
	}
	r := start(t, patient, "* --> "+start(t, patient, "* --> null").url+"/$1")
	s := r.send("")
	s.outcome(s.put(body("short", 1), false))
	long := body(strings.Repeat("x", 40_000), 1)
	s.put(long, false)
	if got := s.outcome(s.put(body("short", 1), false)); got != "accepted" {
		t.Errorf("got %s, want accepted", got)
	}
}

func TestIdleLinksMakeRoomAtAHopThatHasFew(t *testing.T) {
	if rerunSimulated(t, TestIdleLinksMakeRoomAtAHopThatHasFew) {
		return
	}
	last := start(t, dataplane.Options{Access: dataplane.Access{Limits: dataplane.Limits{Links: 3}}}, "* --> null")
	s := start(t, patient, "* --> "+last.url+"/$1").send("")
	for i := range 3 {
		if got := s.outcome(s.put(body(fmt.Sprint("q", i), 1), false)); got != "accepted" {
			t.Errorf("target %d: got %s", i, got)
		}
	}
}

func TestOptionalCopiesForManyTargetsAreBounded(t *testing.T) {
	if rerunSimulated(t, TestOptionalCopiesForManyTargetsAreBounded) {
		return
	}
	r := start(t, dataplane.Options{SoftQueue: 2, HardQueue: 5}, "* --> null")
	away := "amqp://" + ports.Reserve(t) + "/$1"
	r.rows(row{"*", away, optional})
	s := r.send("")
	for i := range 50 {
		s.outcome(s.put(body(fmt.Sprint("q", i), 1), false))
	}
	r.awaitCounts("*", away, "matched 50 copied 50 delivered 0 released 0 dropped 30")
}

func TestHostsThatSendersChooseAreBounded(t *testing.T) {
	r := start(t, patient, "named --> "+start(t, patient, "* --> null").url)
	first := pick(routetable.PickFirst) // so that none is dialled
	r.rows(row{"h/*", "null", first}, row{"h/*", "amqp://$1", append(first, routetable.WithDynamicHost(true))})
	s := r.send("")
	for i := range 1100 {
		s.outcome(s.put(body(fmt.Sprint("h/127.0.0.1:", i+1), 1), false))
	}
	if got := r.node.Peers(); got != 1000 {
		t.Errorf("got %d peers, want 1000", got)
	}
	if got := s.outcome(s.put(body("named", 1), false)); got != "accepted" {
		t.Errorf("a host that a row names: got %s", got)
	}
}

func TestWhatSendersLeaveUnansweredIsBounded(t *testing.T) {
	if rerunSimulated(t, TestWhatSendersLeaveUnansweredIsBounded) {
		return
	}
	r := start(t, dataplane.Options{SoftQueue: 2, HardQueue: 3})
	silent := r.recv("A")
	silent.credit(100)
	for i := range 10 {
		s := r.send("A")
		s.put(body("", 1), false)
		silent.message(i)
		s.close()
	}
	stays := r.send("A")
	x := stays.put(body("", 1), false)
	last := silent.message(10)
	pass(tick)
	silent.until("those beyond the limit are settled", func() bool { return silent.settled == 7 })
	silent.accept(last)
	if got := stays.outcome(x); got != "accepted" {
		t.Errorf("got %s, want accepted", got)
	}
}

func TestAFullLineForgetsLinksThatAreGone(t *testing.T) {
	if rerunSimulated(t, TestAFullLineForgetsLinksThatAreGone) {
		return
	}
	r := start(t, dataplane.Options{SoftQueue: 1, DeliveryTimeout: time.Hour})
	r.recv("A")
	r.send("").put(body("A", 1), false)
	r.until("it waits", func() bool { return r.queued() == 1 })
	r.send("A").close()
	r.until("it is forgotten", func() bool { return r.node.BlockedLinks() == 0 })
}

func TestPriorityOvertakesNoMoreThanTheHardLimit(t *testing.T) {
	if rerunSimulated(t, TestPriorityOvertakesNoMoreThanTheHardLimit) {
		return
	}
	r := start(t, dataplane.Options{SoftQueue: 2, HardQueue: 3})
	to, s := r.recv("A"), r.send("")
	for range 10 {
		s.put(body("A", 1), false)
	}
	r.until("they wait", func() bool { return r.queued() == 10 })
	urgent := body("A", 1)
	urgent.Header = &wire.Header{Priority: 9, HasPriority: true}
	r.send("").put(urgent, false)
	r.until("it waits", func() bool { return r.queued() == 11 })
	to.credit(11)
	if to.message(7).message.Header == nil {
		t.Error("it is not before the last three")
	}
}

// The clock passes it on, where the line is too long to be walked for one.
func TestASenderThatSettlesFirstAmongManyUnanswered(t *testing.T) {
	if rerunSimulated(t, TestASenderThatSettlesFirstAmongManyUnanswered) {
		return
	}
	const many = 3000
	r := start(t, dataplane.Options{LinkCredit: 2 * many})
	silent, s := r.recv("A"), r.send("A")
	silent.credit(many)
	var last *dispatch
	for range many {
		last = s.put(body("", 1), false)
	}
	silent.message(many - 1)
	s.conn.Do(func() { last.out.Settle() })
	silent.until("it is settled", func() bool { return silent.settled == 1 })
}

func TestHalfSentMessagesAreBounded(t *testing.T) {
	r := start(t, patient, "A --> null")
	s := r.send("A")
	r.node.FillParts(mib / 4)
	for range 5 { // what has ended does not count
		s.begin(body("", mib), false, mib/8).abort()
		if got := s.outcome(s.put(body("", mib/5), false)); got != "accepted" {
			t.Fatalf("got %s, want accepted", got)
		}
	}
	s.begin(body("", mib), false, mib/2)
	s.until("the link is closed", func() bool { return strings.Contains(fmt.Sprint(s.detached), "resource-limit-exceeded") })
}

func TestWhatSendersLeaveInAQueueIsBounded(t *testing.T) {
	if rerunSimulated(t, TestWhatSendersLeaveInAQueueIsBounded) {
		return
	}
	r := start(t, dataplane.Options{SoftQueue: 10, HardQueue: 20})
	r.recv("A")
	for range 5 {
		s := r.send("")
		for range 10 {
			s.put(body("A", 1), false)
		}
		s.close()
	}
	r.until("the hard limit holds", func() bool { return r.counter("received") == 50 && r.queued() == 20 })
}

func TestTheBudgetLosesNothingPreSettled(t *testing.T) {
	r := start(t, dataplane.Options{LinkBytes: 40_000}, "free --> null")
	to, s := r.recv("A"), r.send("")
	for range 99 {
		s.put(body("A", 10_000), true)
	}
	s.outcome(s.put(body("free", 1), false)) // all have come
	to.credit(99)
	to.message(98)
}
