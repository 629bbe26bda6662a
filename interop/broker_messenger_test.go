//go:build heavy

package interop

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
	"github.com/fingerpost/fingerpost/messenger"
)

func TestMessengerAtBrokers(t *testing.T) {
	t.Parallel()
	rabbit := startRabbit(t)
	artemis := startArtemis(t)
	atArtemis := func(queue string) string {
		return "q --> amqp://" + artemis.addr + "/" + queue
	}
	t.Run("a request at RabbitMQ", func(t *testing.T) { messengerRequests(t, "q --> "+rabbit.queue(t, "classic").url()) })
	t.Run("a request at Artemis", func(t *testing.T) { messengerRequests(t, atArtemis("service")) })
	t.Run("dynamic subscriptions", func(t *testing.T) {
		for _, host := range []string{rabbit.addr, artemis.addr} {
			c := newGoClient(t, brokers.User, "* --> amqp://"+host+"/$1")
			c.wantAccepted(c.put(messenger.Message{Address: c.subscribe("#").Address()}))
			c.must(c.get().Accept())
		}
	})
	t.Run("many links at RabbitMQ", func(t *testing.T) { messengerHasManyLinks(t, rabbit) })
	t.Run("two workers at Artemis share the jobs", func(t *testing.T) {
		c := newGoClient(t, brokers.User, atArtemis("jobs"))
		c.must(c.subscribe("q").Close(c.ctx))
		c.subscribe("q")
		c.subscribe("q")
		for i := range uint64(20) {
			c.wantAccepted(c.put(messenger.Message{Address: "q", MessageID: i}))
			if got := c.get().Message.MessageID; got != i {
				t.Fatalf("got job %v, want %d", got, i)
			}
		}
	})
	t.Run("Artemis makes a queue, and keeps a topic", func(t *testing.T) {
		subscriber := artemis.consumer(t, "topic", "news")
		c := newGoClient(t, brokers.User, "* --> "+artemis.url("$1"))
		c.wantAccepted(c.put(messenger.Message{Address: "new", MessageID: "job"}))
		artemis.wantHeld(t, "new", "job")
		c.subscribe("news")
		c.wantAccepted(c.put(messenger.Message{Address: "news"}))
		c.must(c.get().Accept())
		acceptNext(t, subscriber)
		artemis.wantKinds(t, "news", "MULTICAST")
	})
	t.Run("Artemis as a bare host keeps every message", func(t *testing.T) {
		subscriber := artemis.consumer(t, "topic", "bare.news")
		c := newGoClient(t, brokers.User, "* --> amqp://"+artemis.addr)
		var trackers []*messenger.Tracker
		var ids []string
		for i := range 10 {
			ids = append(ids, fmt.Sprint(i))
			trackers = append(trackers, c.put(messenger.Message{Address: "bare.new", MessageID: ids[i]}))
		}
		const addresses = 1100 // more than a Messenger keeps links for
		for i := range addresses {
			trackers = append(trackers, c.put(messenger.Message{Address: fmt.Sprint("bare.", i), MessageID: "job"}))
		}
		c.wantAccepted(append(trackers, c.put(messenger.Message{Address: "bare.news"}))...)
		artemis.wantHeld(t, "bare.new", ids...)
		artemis.wantHeld(t, "bare.0", "job")
		artemis.wantHeld(t, fmt.Sprint("bare.", addresses-1), "job")
		acceptNext(t, subscriber)
		artemis.wantKinds(t, "bare.news", "MULTICAST")
	})
	t.Run("a request at Artemis as a bare host", func(t *testing.T) {
		messengerRequests(t, "q --> "+artemis.url("q")+"\n* --> amqp://"+artemis.addr+" ; fallback")
	})
	t.Run("a JMS topic's messages are forwarded to a queue", func(t *testing.T) {
		artemis.consumer(t, "topic", "prices")
		c := newGoClient(t, brokers.User, "in --> "+artemis.url("prices")+"\nprices --> "+artemis.url("prices.kept"))
		c.subscribe("in")
		messages := topicMessages(5)
		for i, m := range messages {
			m.Header = &amqp.MessageHeader{TTL: time.Duration(i) * time.Hour}
			m.Properties = &amqp.MessageProperties{To: new("prices")}
			m.Annotations["x-opt-other"] = "kept"
		}
		carrierEnd{session: artemis.session}.send(t, "topic", "prices", messages...)
		for range messages {
			c.must(c.Forward(c.ctx, c.get()))
		}
		for i, m := range acceptNumbered(t, artemis.consumer(t, "queue", "prices.kept"), len(messages)) {
			if m.Annotations["x-opt-other"] != "kept" || (i > 0 && m.Header.TTL == 0) {
				t.Errorf("message %d has the annotations %v and the header %+v", i, m.Annotations, m.Header)
			}
		}
	})
	t.Run("producer and consumer fail over together", func(t *testing.T) {
		const columns = " ; pick=first ; retry=3\n"
		c := newGoClient(t, brokers.User, atArtemis("failover")+columns+"q --> "+rabbit.queue(t, "classic").url()+columns)
		c.subscribe("q")
		c.wantAccepted(c.put(messenger.Message{Address: "q"}))
		c.must(c.get().Accept())
		artemis.kill()
		c.wantAccepted(c.put(messenger.Message{Address: "q"}))
		c.must(c.get().Accept())
	})
}

func messengerRequests(t *testing.T, routes string) {
	service := newGoClient(t, brokers.User, routes)
	service.subscribe("q")
	client := newGoClient(t, brokers.User, routes)
	client.wantAccepted(client.put(messenger.Message{Address: "q", ReplyTo: "~", Value: []map[string][]string{{"k": {"v"}}}}))
	request := service.get()
	tracker, err := request.Reply(service.ctx, &messenger.Message{Value: request.Message.Value})
	service.must(err)
	service.wantAccepted(tracker)
	if reply := client.get(); !reply.IsReply() || fmt.Sprint(reply.Message.Value) != "[[{k [v]}]]" {
		t.Errorf("got %+v", reply.Message)
	}
}

// messengerHasManyLinks has links refused while 600 others send, and 100 hold unsettled deliveries.
func messengerHasManyLinks(t *testing.T, b *rabbit) {
	q := b.queue(t, "classic")
	q.bind(t, "amq.topic", "#")
	routes := "q --> " + q.url() + "\nkey/* --> amqp://" + b.addr + "//exchanges/amq.topic/$1"
	writer := newGoClient(t, brokers.User, routes)
	reader := newGoClient(t, "reader", routes)
	var subscriptions []*messenger.Subscription
	for range 100 {
		subscriptions = append(subscriptions, reader.subscribe("q"))
	}
	var good, bad []*messenger.Tracker
	for i := range 600 {
		good = append(good, writer.put(messenger.Message{Address: fmt.Sprint("key/", i)}))
		if i%100 == 0 {
			bad = append(bad, writer.put(messenger.Message{Address: fmt.Sprint("key/no/such/", i)}))
		}
	}
	writer.wantAccepted(good...)
	var held []*messenger.Delivery
	for range good {
		held = append(held, reader.get())
	}
	for _, tracker := range append(bad, reader.put(messenger.Message{Address: "key/forbidden"})) {
		if o, _ := tracker.Wait(reader.ctx); o.State != messenger.Released || errors.Is(o.Err, messenger.ErrNotSent) {
			t.Errorf("got %v, want a refusal", o)
		}
	}
	if _, err := reader.Subscribe(reader.ctx, q.url()+"-missing", nil); !strings.Contains(fmt.Sprint(err), "not-found") {
		t.Errorf("a missing queue: %v", err)
	}
	for _, d := range held {
		reader.must(d.Accept())
	}
	b.ctl(t, "delete_queue", q.name)
	for _, s := range subscriptions {
		eventually(t, "the subscription ends with its queue", func() bool { return s.Err() != nil })
	}
}
