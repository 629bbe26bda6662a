package dataplane_test

import (
	"slices"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestWhatTheLastReceiverLeavesIsReleased(t *testing.T) {
	for name, wait := range map[string]time.Duration{"after a wait": 500 * time.Millisecond, "at once": -1} {
		runSimulated(t, name, func(t *testing.T) {
			r := start(t, dataplane.Options{DeliveryTimeout: time.Hour, RouteWait: wait})
			to, s, idle := r.recv("A"), r.send("A"), r.send("A")
			sent := s.putAll(20)
			r.until("they are queued", func() bool { return r.waiting() == 20 })
			to.close()
			sent = append(sent, s.putAll(60)...) // each with a wait of its own, these would outlast the test
			for i, x := range sent {
				if got := s.outcome(x); got != "released" {
					t.Fatalf("message %d: got %s", i, got)
				}
			}
			if got := idle.outcome(idle.put(body("", 1), false)); got != "released" {
				t.Errorf("on a link that had sent nothing: got %s", got)
			}
			if late := r.send("A"); late.outcome(late.put(body("", 1), false)) != "rejected amqp:not-found" {
				t.Error("a link that the receiver never served is not told not-found")
			}
			r.quick("A")
			if got := s.outcome(s.put(body("", 1), false)); got != "accepted" {
				t.Errorf("with a new receiver: got %s", got)
			}
		})
	}
}

func TestMessagesToAnAliasOfTheLastReceiverWaitOnlyOnce(t *testing.T) {
	if rerunSimulated(t, TestMessagesToAnAliasOfTheLastReceiverWaitOnlyOnce) {
		return
	}
	r := start(t, dataplane.Options{RouteWait: 300 * time.Millisecond}, "ALIAS --> route:A")
	to, s := r.recv("A"), r.send("ALIAS")
	to.close()
	within := within(t)
	for i := range 100 { // each with a wait of its own, these would outlast the test
		if got := s.outcome(s.put(body("", 1), false)); got != "released" || within.Err() != nil {
			t.Fatalf("message %d: got %s, %v", i, got, within.Err())
		}
	}
}

func TestAListenerHasItsOwnRouteWait(t *testing.T) {
	if rerunSimulated(t, TestAListenerHasItsOwnRouteWait) {
		return
	}
	r := start(t, dataplane.Options{DeliveryTimeout: 100 * time.Millisecond, RouteWait: time.Second})
	patient := r.listening(dataplane.ListenOptions{RouteWait: time.Hour}).send("logs")
	hasty := r.listening(dataplane.ListenOptions{RouteWait: -1}).send("logs")
	line := patient.put(body("", 1), false)
	began := time.Now()
	hasty.mustSend(body("", 1), "rejected amqp:not-found")
	if took := time.Since(began); took >= time.Second {
		t.Errorf("a listener that does not wait took %v", took)
	}
	r.send("logs").mustSend(body("", 1), "rejected amqp:not-found")
	time.Sleep(2 * time.Second)
	if !slices.ContainsFunc(r.node.Links(), func(l dataplane.Link) bool { return l.AwaitsRoute >= 2*time.Second }) {
		t.Errorf("no link shows the wait: %+v", r.node.Links())
	}
	r.quick("logs")
	if got := patient.outcome(line); got != "accepted" {
		t.Errorf("after the node's wait and delivery timeout: got %s", got)
	}
}

func TestADeletedRouteIsStillNotFound(t *testing.T) {
	r := start(t, dataplane.Options{RouteWait: -1}, "ALIAS --> route:A")
	r.quick("A")
	s := r.send("ALIAS")
	s.outcome(s.put(body("", 1), false))
	if _, err := r.table.DeletePattern("ALIAS"); err != nil {
		t.Fatal(err)
	}
	if got := s.outcome(s.put(body("", 1), false)); got != "rejected amqp:not-found" {
		t.Errorf("got %s, want rejected amqp:not-found", got)
	}
}

func TestWhatAReceiverOfTheNextRouterLeavesIsReleased(t *testing.T) {
	for target, later := range map[string]string{"": "rejected amqp:not-found", "A": "released"} {
		runSimulated(t, "the target "+target, func(t *testing.T) {
			next := start(t, dataplane.Options{DeliveryTimeout: time.Hour})
			r := start(t, dataplane.Options{DeliveryTimeout: time.Hour, RouteWait: time.Second}, "A --> "+next.url)
			to, s := next.recv("A"), r.send(target)
			var sent []*dispatch
			for range 10 {
				sent = append(sent, s.put(body("A", 1), false))
			}
			next.until("they are queued", func() bool { return next.waiting() == len(sent) })
			to.close()
			pass(2 * time.Second)
			s.wantOutcomes(sent, "released:10")
			s.mustSend(body("A", 1), later)
		})
	}
}

func TestADeadLetterWaitsForNoRouteAtTheNextRouter(t *testing.T) {
	t.Parallel()
	next := start(t, dataplane.Options{RouteWait: time.Hour})
	r := start(t, dataplane.Options{DeliveryTimeout: time.Hour, DeadLetter: "DLQ"}, "DLQ --> "+next.url)
	s := r.send("")
	for range 3 {
		if got := s.outcome(s.put(body("nowhere", 1), false)); got != "rejected amqp:not-found" {
			t.Errorf("got %s, want rejected amqp:not-found", got)
		}
	}
}

func TestAReceiverWhoseRouteIsBeingWithdrawnCausesNoRejection(t *testing.T) {
	t.Parallel()
	r := start(t, dataplane.Options{})
	to, s := r.recv("A"), r.send("")
	held, proceed := make(chan struct{}), make(chan struct{})
	defer close(proceed)
	go r.table.PlanAll([]*routetable.Request{{Plan: func(*routetable.Snapshot) ([]routetable.Op, error) { // The withdrawal has to wait for this.
		close(held)
		<-proceed
		return nil, nil
	}}})
	<-held
	to.conn.Do(func() { to.link.Detach(nil) })
	r.until("the receiver has left", func() bool { return r.node.ReceiverLinks() == 0 })
	x := s.put(body("A", 1), false)
	r.until("the message is routed", func() bool { return r.counter("received") == 1 })
	proceed <- struct{}{}
	if got := s.outcome(x); got != "released" {
		t.Errorf("got %s, want released", got)
	}
}
