package events_test

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/events"
	"github.com/fingerpost/fingerpost/internal/testutil/ports"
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

func TestAnEventStaysDurableAtALinkedRouter(t *testing.T) {
	const types = `{"op":"types","ref":0,"shareable":["T"]}`
	near, far := startNode(t), startNodeWithoutItsBroker(t)
	sender, subscriber := near.component(`{"op":"hello","name":"A"}`, types), far.component(`{"op":"hello","name":"B"}`, types, subscribeToT)
	web := httptest.NewServer(far.events.LinkHandler())
	t.Cleanup(web.Close)
	near.events.Dial(events.Link{URL: "ws" + strings.TrimPrefix(web.URL, "http") + "/router/link"})
	for end := time.Now().Add(time.Minute); len(near.table.Snapshot().OfOrigin("event:@"+far.forwarder.ID())) == 0; {
		if time.Now().After(end) {
			t.Fatal("the link has no route")
		}
		time.Sleep(time.Millisecond)
	}
	say(sender, `{"op":"event","id":"1","type":"T"}`)
	far.read(subscriber)
	say(sender, `{"op":"event","id":"2","type":"T","ref":1}`)
	far.read(subscriber)
	if got := far.forwarder.Counters()["outbox"]; got != 1 {
		t.Errorf("the far router holds %d events for its hop", got)
	}
}
