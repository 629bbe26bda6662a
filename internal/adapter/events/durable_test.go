package events_test

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/adapter/events"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
	"github.com/fingerpost/fingerpost/routetable"
)

// startNodeWithoutItsBroker routes the events of type T to a hop that is down.
func startNodeWithoutItsBroker(t *testing.T) *node {
	n := startNode(t)
	var cancel func()
	n.grace, cancel = context.WithCancel(t.Context())
	cancel()
	if _, err := n.table.Add("event:req/T", "amqp://"+ports.Reserve(t)+"/q"); err != nil {
		t.Fatal(err)
	}
	return n
}

func (n *node) withOutbox(dir string) *node {
	if err := n.forwarder.OpenOutbox(dir); err != nil {
		n.t.Fatal(err)
	}
	return n
}

const subscribeToT = `{"op":"subscribe","type":"T","direction":"request","from_time":"now"}`

func TestOnlyTheAnswerToAnEventWaitsForItsHop(t *testing.T) {
	n := startNodeWithoutItsBroker(t)
	c := n.component(`{"op":"hello","name":"C"}`, subscribeToT)
	say(c, `{"op":"event","id":"1","type":"T","ref":1}`)
	say(c, `{"op":"ping","ref":2}`)
	if copied, next := n.read(c), n.read(c); !strings.Contains(copied, `"op":"event"`) || next != `{"op":"ok","ref":2}` {
		t.Fatalf("got %s and %s", copied, next)
	}
}

const shareT = `{"op":"types","ref":0,"shareable":["T"]}`

func (n *node) until(what string, is func() bool) {
	n.t.Helper()
	poll.Eventually(n.t, what, is)
}

// linkTo links two routers, and waits until the far one's demands are routes.
func (n *node) linkTo(far *node) {
	web := httptest.NewServer(far.events.LinkHandler())
	n.t.Cleanup(web.Close)
	n.events.Dial(events.Link{URL: "ws" + strings.TrimPrefix(web.URL, "http") + "/router/link"})
	n.until("the link has a route", func() bool { return len(n.table.Snapshot().OfOrigin("event:@"+far.forwarder.ID())) > 0 })
}

func TestAnEventStaysDurableAtALinkedRouter(t *testing.T) {
	state := t.TempDir()
	near, far := startNode(t), startNodeWithoutItsBroker(t).withOutbox(state)
	sender, subscriber := near.component(`{"op":"hello","name":"A"}`, shareT), far.component(`{"op":"hello","name":"B"}`, shareT, subscribeToT)
	send := func() {
		say(sender, `{"op":"event","id":"1","type":"T"}`)
		say(sender, `{"op":"event","id":"2","type":"T","ref":1}`)
		near.read(sender)
	}
	want := func(how string, held uint64) {
		far.read(subscriber)
		far.read(subscriber)
		if got := far.forwarder.Counters()["outbox"]; got != held {
			t.Fatalf("after %s events, the far router holds %d for its hop, want %d", how, got, held)
		}
	}
	send()
	near.linkTo(far)
	want("replayed", 1)
	send()
	want("live", 2)
}

// smallOutbox is full with one largeEvent.
var (
	smallOutbox = dataplane.Options{SoftQueueBytes: 1 << 16, HardQueueBytes: 1 << 16}
	largeEvent  = `{"op":"event","id":"1","type":"T","ref":1,"data":"` + strings.Repeat("x", 1<<16) + `"}`
)

// routeToBroker leads the events of type T to an amqp: hop. It returns a function that accepts the next one there.
func (n *node) routeToBroker() (accept func()) {
	check := func(err error) {
		if n.t.Helper(); err != nil {
			n.t.Fatal(err)
		}
	}
	broker := dataplane.New(admin.New(routetable.New(), admin.Options{}), dataplane.Options{}) // It takes no events itself.
	n.t.Cleanup(func() { broker.Stop(n.grace) })
	address, err := broker.Listen("127.0.0.1:0")
	check(err)
	conn, err := amqp.Dial(n.grace, "amqp://"+address.String(), nil)
	check(err)
	n.t.Cleanup(func() { conn.Close() })
	session, err := conn.NewSession(n.grace, nil)
	check(err)
	queue, err := session.NewReceiver(n.grace, "q", nil)
	check(err)
	_, err = n.table.Add("event:req/T", "amqp://"+address.String()+"/q")
	check(err)
	return func() {
		n.t.Helper()
		m, err := queue.Receive(n.grace, nil)
		if err != nil || m.Header == nil || !m.Header.Durable {
			n.t.Fatalf("no durable message: %v", err)
		}
		queue.AcceptMessage(n.grace, m)
	}
}

func TestAFullOutboxHoldsBackTheSendersAtOtherRouters(t *testing.T) {
	state := t.TempDir()
	near, hub, far := startNode(t), startNode(t), startNodeOf(t, smallOutbox, events.Options{Window: 100 * time.Millisecond}).withOutbox(state)
	accept := far.routeToBroker()
	sender := near.component(`{"op":"hello","name":"A"}`, shareT)
	hub.component(`{"op":"hello","name":"H"}`, shareT)
	far.component(`{"op":"hello","name":"B"}`, shareT)
	hub.linkTo(far)
	near.linkTo(hub)

	say(sender, largeEvent)
	near.read(sender)
	taken := 1
	near.until("an AMQP sender is refused", func() bool {
		err := near.send("event:req/T", `{"data":{}}`)
		if err == nil {
			taken++
		}
		return err != nil && strings.Contains(err.Error(), "resource-limit-exceeded")
	})
	say(sender, `{"op":"event","id":"2","type":"T","ref":2}`)
	near.until("the far router holds all that was taken", func() bool { return far.forwarder.Counters()["outbox"] == uint64(taken) })
	for range taken + 1 {
		accept()
	}
	if answer := near.read(sender); !strings.Contains(answer, "accepted") {
		t.Errorf("the component is told %s", answer)
	}
}

// publish sends a durable message to a name that leads to the events of type T, as the Rembus mesh does.
func (n *node) publish(body string) <-chan string {
	n.t.Helper()
	in := n.forwarder.NewInlet(dataplane.InletOptions{})
	payload, _ := amqp.NewMessage([]byte(body)).MarshalBinary()
	receipt, err := in.SendDurable("X", payload, dataplane.RetryAll)
	if in.Flush(); receipt == nil {
		n.t.Fatalf("the message is not durable: %v", err)
	}
	answer := make(chan string, 1)
	receipt.Then(func(o dataplane.Outcome) { answer <- o.Kind.String() })
	return answer
}

func TestADurableMessageStaysDurableThroughAnEventName(t *testing.T) {
	n := startNodeWith(t, smallOutbox)
	accept := n.routeToBroker()
	if _, err := n.table.Add("X", "event:req/T"); err != nil {
		t.Fatal(err)
	}
	if answer := <-n.publish("no event"); answer != "rejected" {
		t.Errorf("what can never be an event is %s", answer)
	}
	first, second := n.publish(largeEvent), n.publish(`{"data":{}}`)
	if held := n.forwarder.Counters()["outbox"]; held != 3 || len(first)+len(second) > 0 {
		t.Errorf("the outbox has %d messages, want the first, its event and the second, without answers", held)
	}
	accept()
	accept()
	if answers := <-first + " " + <-second; answers != "accepted accepted" {
		t.Errorf("the answers are %s", answers)
	}
}

func TestAnEventThatIsSentAgainReachesComponentsButNoBroker(t *testing.T) {
	near, far := startNodeWithoutItsBroker(t).withOutbox(t.TempDir()), startNodeWithoutItsBroker(t).withOutbox(t.TempDir())
	sender, subscriber := near.component(`{"op":"hello","name":"A"}`, shareT), far.component(`{"op":"hello","name":"B"}`, shareT, subscribeToT)
	near.linkTo(far)
	say(sender, `{"op":"event","id":"1","type":"T","ref":1,"again":"request"}`)
	if answer, copied := near.read(sender), far.read(subscriber); !strings.Contains(answer, "accepted") || !strings.Contains(copied, `"id":"1"`) {
		t.Fatalf("got %s and %s", answer, copied)
	}
	if held := near.forwarder.Counters()["outbox"] + far.forwarder.Counters()["outbox"]; held != 0 {
		t.Errorf("%d copies wait for brokers", held)
	}
}
