package dataplane_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// withKey gives a message the property k.
func withKey(m *wire.Message, k int32) *wire.Message {
	m.ApplicationProperties = wire.Map{{Key: "k", Value: k}}
	return m
}

// subscribe attaches a receiver of copies to NAME, with a selector and without credit, and waits for
// its route.
func (r *router) subscribe(selector string) *manualClient {
	before := r.table.Snapshot().Generation()
	h := r.recv("NAME", selecting(selector))
	r.until("the receiver has a route", func() bool { return r.table.Snapshot().Generation() != before })
	return h
}

func (r *router) unselected() uint64 { return r.counter("unselected") }

// ofTopic lets a source's message go if all selectors decline it, unless it is owed.
var ofTopic = []string{"topic"}

func TestAPulledMessageWaitsForTheReceiverThatSelectedIt(t *testing.T) {
	for routers := 1; routers <= 3; routers++ {
		for _, to := range []string{"NAME", ""} {
			for _, credit := range []uint32{0, 1} {
				runSimulated(t, fmt.Sprintf("%d routers, to %q, credit %d", routers, to, credit), func(t *testing.T) {
					b := startQueueBroker(t, withKey(text("NAME", "wanted"), 1), withKey(text("NAME", "unwanted"), 2))
					r, last := chainOf(t, routers, patient, "NAME")
					r.addRoute("DEAD", "null")
					r.setDeadLetter("DEAD")
					last.subscribe("k = 0").accepts()
					leaving := last.subscribe("k = 1")
					leaving.credit(credit)
					r.pull(dataplane.Source{URL: b.url, To: to, Capabilities: ofTopic})
					r.awaitAccepted(b, 1)
					if credit > 0 {
						leaving.message(0)
					}
					leaving.cut()
					last.until("a retry is declined", func() bool {
						return last.unselected() >= 3 || strings.Contains(r.source().WaitingFor, "whose selector") || b.state().accepted > 1
					})
					if s := b.state(); s.accepted != 1 {
						t.Fatalf("the message has left the queue: %+v", s)
					}
					m := last.subscribe("k = 1").accepts().message(0).message
					if string(m.Data[0]) != "wanted" || len(m.DeliveryAnnotations) != 0 {
						t.Errorf("got %q, with %v", m.Data[0], m.DeliveryAnnotations)
					}
					r.awaitAccepted(b, 2)
				})
			}
		}
	}
}

func TestARouterThatDeclinedAMessageDoesNotStandInForItsReceiver(t *testing.T) {
	t.Parallel()
	b := startQueueBroker(t, withKey(text("", "x"), 1))
	r, next := chainOf(t, 2, patient, "NAME")
	next.subscribe("k = 0").accepts()
	leaving := r.subscribe("k = 1")
	leaving.credit(1)
	r.pull(dataplane.Source{URL: b.url, To: "NAME"})
	leaving.message(0)
	leaving.cut()
	next.until("it is asked again", func() bool { return next.unselected() >= 2 || b.state().accepted > 0 })
	next.subscribe("k = 1").accepts().message(0)
	r.awaitAccepted(b, 1)
}

func TestAMessageThatTheBrokerSendsAgainIsStillOwed(t *testing.T) {
	t.Parallel()
	b, r := startQueueBroker(t, withKey(text("", "x"), 1)), start(t, patient)
	r.subscribe("k = 0").accepts()
	leaving := r.subscribe("k = 1")
	leaving.credit(1)
	r.pull(dataplane.Source{URL: b.url, To: "NAME", Capabilities: ofTopic})
	leaving.message(0)
	leaving.cut()
	r.awaitSource("waiting", "whose selector")
	b.disconnect()
	r.until("the redelivery", func() bool { return r.source().Received == 2 })
	r.awaitSource("waiting", "whose selector")
	r.rows(row{"NAME", "null", []routetable.Column{routetable.WithFallback(true)}})
	r.awaitAccepted(b, 1)
}

func TestAStreamedMessageIsStillOwed(t *testing.T) {
	if rerunSimulated(t, TestAStreamedMessageIsStillOwed) {
		return
	}
	o := patient
	o.Memory = 16 * mib
	b, r := startQueueBroker(t, withKey(large("", mib+mib/2), 1)), start(t, o)
	r.subscribe("k = 0").accepts()
	leaving := r.subscribe("k = 1")
	leaving.credit(1)
	r.pull(dataplane.Source{URL: b.url, To: "NAME", Capabilities: ofTopic})
	leaving.answer(leaving.message(0), isRejected)
	r.awaitSource("paused", "x:no")
	leaving.close()
	r.until("the second attempt", func() bool { s := r.source(); return s.Retries >= 2 || s.Accepted > 0 })
	if s := b.state(); s.accepted != 0 {
		t.Errorf("the message has left the queue: %+v", s)
	}
}

func TestAPulledMessageWaitsForASubscriberOfItsTopic(t *testing.T) {
	for routers := 1; routers <= 3; routers++ {
		for _, address := range []string{"topic:u", "ALIAS", "TAPPED"} {
			runSimulated(t, fmt.Sprintf("%d routers, %s", routers, address), func(t *testing.T) {
				b := startQueueBroker(t, text(address, "x"))
				r, last := chainOf(t, routers, dataplane.Options{DeliveryTimeout: time.Hour, RouteWait: time.Millisecond}, address)
				last.rows(row{"ALIAS", "topic:u", nil}, row{"TAPPED", "topic:u", nil}, row{"TAPPED", "route:TAP", []routetable.Column{routetable.WithOptional(true)}})
				last.accepting("TAP")
				r.pull(dataplane.Source{URL: b.url})
				r.until("the first attempt", func() bool { s := r.source(); return s.Held > 0 || s.Retries+s.Accepted > 0 })
				if m := last.accepting("topic:u").message(0).message; len(m.DeliveryAnnotations) != 0 {
					t.Errorf("got %v", m.DeliveryAnnotations)
				}
				r.awaitAccepted(b, 1)
			})
		}
	}
}

func TestAClientCannotGiveANeed(t *testing.T) {
	t.Parallel()
	r, next := chainOf(t, 2, patient, "topic:u")
	s, m := r.send(""), text("topic:u", "x")
	m.DeliveryAnnotations = wire.Map{{Key: wire.Symbol("x-opt-fingerpost-needs"), Value: "delivery"}}
	if got := s.outcome(s.put(m, false)); got != "accepted" || next.counter("unrouted") != 1 {
		t.Errorf("got %s", got)
	}
}
