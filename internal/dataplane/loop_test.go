package dataplane_test

import (
	"fmt"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// last returns the message that was stored last.
func (b *broker) last() (m *wire.Message) {
	b.do(func() { m = b.stored[len(b.stored)-1].message })
	return m
}

func TestRememberedMarksHideNoLoop(t *testing.T) {
	b := startBroker(t, brokerScript{})
	first := start(t, patient, "A --> "+b.url+"/q", "B --> "+b.url+"/q")
	second := start(t, patient, "A --> "+b.url+"/q", "B --> "+b.url+"/q")
	through := func(s *manualClient, m *wire.Message) *wire.Message {
		t.Helper()
		s.mustSend(m, "accepted")
		return b.last()
	}
	atFirst, atSecond := first.send(""), second.send("")
	for _, to := range []string{"A", "A", "B", "B", "A"} {
		marked := through(atFirst, text(to, "x"))
		through(atSecond, marked)
		markedTwice := through(atSecond, marked)
		for range 2 {
			atFirst.mustSend(marked, "rejected fingerpost:loop")
			atSecond.mustSend(markedTwice, "rejected fingerpost:loop")
		}
	}
}

func TestAMessageMayRestInAQueueAndComeBack(t *testing.T) {
	for _, to := range []string{"STORE", ""} {
		b := startBroker(t, brokerScript{})
		r := start(t, patient, "STORE --> "+b.url+"/q")
		s := r.send("STORE")
		s.outcome(s.put(text(to, "x"), false))
		rested := b.last()
		if via, _ := rested.MessageAnnotations.Get("x-opt-via"); fmt.Sprint(via) != "["+r.node.ID()+"]" {
			t.Errorf("x-opt-via is %v", via)
		}

		shovel := r.send("LATER")
		x := shovel.put(rested, false) // waits for a route, though its own address has one
		later := r.recv("LATER")
		later.credit(1)
		got := later.message(0)
		later.accept(got)
		if outcome := shovel.outcome(x); outcome != "accepted" || len(got.message.MessageAnnotations) != 0 {
			t.Errorf("to %q: got %s, with annotations %v", to, outcome, got.message.MessageAnnotations)
		}
		if got := s.outcome(s.put(rested, false)); got != "rejected fingerpost:loop" {
			t.Errorf("to %q, by the same address: got %s", to, got)
		}
	}
}

func TestTheFifthPassThroughARouterIsALoop(t *testing.T) {
	b := startBroker(t, brokerScript{})
	r := start(t, patient, "* --> "+b.url+"/q")
	m := text("first", "x")
	for pass, want := range []string{"accepted", "accepted", "accepted", "accepted", "rejected fingerpost:loop"} {
		s := r.send(fmt.Sprint("name", pass))
		if got := s.outcome(s.put(m, false)); got != want {
			t.Fatalf("pass %d: got %s, want %s", pass+1, got, want)
		}
		m = b.last()
	}
}

func TestAMessageMayComeBackFromAnotherRouterUnderAnotherAddress(t *testing.T) {
	a := start(t, patient, "DONE --> null")
	b := start(t, patient, "WORK --> "+a.url+"/DONE", "CIRCLE --> "+a.url+"/unknown")
	a.rows(row{"WORK", b.url, nil}, row{"CIRCLE", b.url, nil})
	s := a.send("")
	for to, want := range map[string]string{"WORK": "accepted", "CIRCLE": "rejected amqp:not-found"} {
		if got := s.outcome(s.put(text(to, "x"), false)); got != want {
			t.Errorf("%s: got %s, want %s", to, got, want)
		}
	}
}

// store sends a message to STORE, and returns it as the broker has it.
func (r *router) store(b *broker) *wire.Message {
	r.t.Helper()
	if s := r.send(""); s.outcome(s.put(text("STORE", "x"), false)) != "accepted" {
		r.t.Fatal("the message is not stored")
	}
	return b.last()
}

func TestAMessageMayComeBackAtAnotherMember(t *testing.T) {
	t.Parallel()
	b := startBroker(t, brokerScript{})
	c := startCluster(t, 3, patient, "STORE --> "+b.url+"/q")
	rested := c[0].store(b)
	later := c[2].recv("LATER")
	later.credit(1)
	shovel := c[1].send("LATER")
	x := shovel.put(rested, false)
	later.accept(later.message(0))
	if got := shovel.outcome(x); got != "accepted" {
		t.Errorf("by another address: got %s", got)
	}
	if s := c[1].send("STORE"); s.outcome(s.put(rested, false)) != "rejected fingerpost:loop" {
		t.Error("a return by the same address is not a loop")
	}
}

func TestTheFifthPassThroughAClusterIsALoop(t *testing.T) {
	t.Parallel()
	b := startBroker(t, brokerScript{})
	c := startCluster(t, 2, patient, "* --> "+b.url+"/q")
	m := text("first", "x")
	for pass, want := range []string{"accepted", "accepted", "accepted", "accepted", "rejected fingerpost:loop"} {
		s := c[pass%2].send(fmt.Sprint("name", pass))
		if got := s.outcome(s.put(m, false)); got != want {
			t.Fatalf("pass %d: got %s, want %s", pass+1, got, want)
		}
		m = b.last()
	}
}

func TestARouteStraightToAnotherMemberIsNotALoop(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 2, patient)
	c[0].rows(row{"A", c[1].url, nil})
	c[1].rows(row{"A", "null", nil})
	if s := c[0].send("A"); s.outcome(s.put(text("A", "x"), false)) != "accepted" {
		t.Error("the message is not accepted")
	}
}

func TestTheTargetOfAReturningMessageWinsAtTheNextRoutersToo(t *testing.T) {
	t.Parallel()
	b := startBroker(t, brokerScript{})
	first := start(t, patient, "STORE --> "+b.url+"/q")
	last := start(t, patient, "STORE --> "+first.url)
	middle := start(t, patient, "STORE --> "+first.url, "LATER --> "+last.url)
	first.rows(row{"LATER", middle.url + "/LATER", nil})
	later := last.recv("LATER")
	later.credit(1)
	shovel := first.send("LATER")
	x := shovel.put(first.store(b), false)
	got := later.message(0)
	later.accept(got)
	if outcome := shovel.outcome(x); outcome != "accepted" || len(got.message.DeliveryAnnotations) != 0 {
		t.Errorf("got %s, with delivery annotations %v", outcome, got.message.DeliveryAnnotations)
	}
}
