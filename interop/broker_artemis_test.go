//go:build heavy

package interop

import (
	"slices"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
)

// Message routes and sources do with ActiveMQ Artemis what docs/reference/brokers.md says.
func TestArtemis(t *testing.T) {
	t.Parallel()
	b := startArtemis(t)
	run := func(name string, test func(*testing.T, *artemis)) {
		t.Run(name, func(t *testing.T) { test(t, b) })
	}
	run("route/messages of every client arrive", artemisTakesFromAll)
	run("route/capabilities choose the kind of address", artemisCapabilities)
	run("route/a hop without a name", artemisAnonymousLink)
	run("route/a deleted queue comes back", artemisQueueComesBack)
	run("route/a job can be forwarded to a topic", artemisJobCanBeForwarded)
	run("route/a JmsTemplate's jobs are stored", artemisStoresFromJMS)
	run("route/dead letters are stored", artemisStoresDeadLetters)
	run("route/refusals", artemisRefusals)
	run("route/a wrong password", artemisWrongPassword)
	run("route/a sender dies in a large message", artemisSenderDies)
	run("source/delivers in order", artemisSourceDelivers)
	run("source/without the capability", artemisSourceWithoutCapability)
	run("source/a topic", artemisSourceReadsATopic)
	run("source/a job that nobody takes stays", artemisKeepsUntakenJobs)
	run("source/a selector", artemisSourceSelector)
	run("source/a missing queue", artemisSourceIsRefused)
	run("source/the router is killed", artemisSourceSurvivesAKill)
	run("source/a restart is no failed delivery", artemisSourceRestarts)
	run("outage/the broker restarts and crashes", artemisRestarts)
}

// router runs a router that logs in at the broker with all permissions.
func (b *artemis) router(t *testing.T, patternsAndAddresses ...string) *router {
	t.Helper()
	return startBrokerRouter(t, rows(patternsAndAddresses...), rabbitHop(b.addr, brokers.User))
}

// consumer attaches straight to an address of a kind: queue or topic.
func (b *artemis) consumer(t *testing.T, kind, address string) *amqp.Receiver {
	t.Helper()
	receiver, err := b.session(t).NewReceiver(within(t), address, &amqp.ReceiverOptions{Credit: 200, SourceCapabilities: []string{kind}})
	if err != nil {
		t.Fatal(err)
	}
	return receiver
}

// drain empties a queue and returns what it held. A last message marks the end.
func (b *artemis) drain(t *testing.T, queue string) (held []*amqp.Message) {
	t.Helper()
	const last = "end of the queue"
	b.put(t, queue, messageWithID(last))
	receiver := b.consumer(t, "queue", queue)
	defer receiver.Close(within(t))
	for m := acceptNext(t, receiver); gotOf(m).id != last; m = acceptNext(t, receiver) {
		held = append(held, m)
	}
	return held
}

// wantHeld empties a queue, which must hold these messages in this order.
func (b *artemis) wantHeld(t *testing.T, queue string, want ...string) {
	t.Helper()
	var ids []string
	for _, m := range b.drain(t, queue) {
		ids = append(ids, gotOf(m).id)
	}
	if !slices.Equal(ids, want) {
		t.Errorf("the queue %s holds %q, want %q", queue, ids, want)
	}
}

func artemisTakesFromAll(t *testing.T, b *artemis) {
	r := b.router(t, "JOBS", b.url("all"))
	var want, have []got
	for _, kind := range allClients {
		batch := batchOf{address: "JOBS", to: "JOBS", id: kind, count: 10, sizes: []int{0, 10, 5_000, 200_000, 2 << 20}}
		wantAllOutcomes(t, kind, sendBy(t, kind, r.url(), batch), "accepted")
		want = append(want, batch.want()...)
	}
	for _, m := range b.drain(t, "all") {
		have = append(have, gotOf(m))
	}
	sameMessages(t, "the queue", have, want)
}

func artemisCapabilities(t *testing.T, b *artemis) {
	r := b.router(t, "QUEUE", b.url("anycast")+" ; capabilities=queue", "TOPIC", b.url("multicast")+" ; capabilities=topic",
		"topic:new", b.url("unknown"), "DEFINED", b.url("orders"))
	wantOutcome(t, senderTo(t, r, "QUEUE"), messageWithID("kept"), "accepted")
	b.wantHeld(t, "anycast", "kept")
	wantOutcome(t, senderTo(t, r, "DEFINED"), messageWithID("kept"), "accepted")
	b.wantHeld(t, "orders", "kept")

	for name, address := range map[string]string{"TOPIC": "multicast", "topic:new": "unknown"} {
		sender := senderTo(t, r, name)
		wantOutcome(t, sender, messageWithID("lost"), "accepted")
		subscribers := []*amqp.Receiver{b.consumer(t, "topic", address), b.consumer(t, "topic", address)}
		wantOutcome(t, sender, messageWithID("copied"), "accepted")
		for _, subscriber := range subscribers {
			if id := gotOf(acceptNext(t, subscriber)).id; id != "copied" {
				t.Errorf("a subscriber of %s got %s first", address, id)
			}
		}
	}
}

func artemisAnonymousLink(t *testing.T, b *artemis) {
	r := b.router(t, "*", "amqp://"+b.addr)
	m := messageWithID("by to")
	m.Properties.To = new("orders")
	wantOutcome(t, senderTo(t, r, "orders"), m, "accepted")
	b.wantHeld(t, "orders", "by to")

	m.Properties.To = new("missing.queue")
	wantRejected(t, sendAll(t, senderTo(t, r, "missing.queue"), m)()[0], "amqp:not-found", "does not exist")

	states := sendAll(t, senderTo(t, r, ""), messageTo("missing.other", "1"), messageTo("secret.plans", "2"), messageTo("orders", "3"))()
	if got, want := inWords(states), []string{"rejected amqp:not-found", "rejected amqp:unauthorized-access", "accepted"}; !slices.Equal(got, want) {
		t.Errorf("an anonymous sender gets %q, want %q", got, want)
	}
	b.wantHeld(t, "orders", "3")
}

func artemisRefusals(t *testing.T, b *artemis) {
	r := b.router(t, "SMALL", b.url("small.queue"))
	small := senderTo(t, r, "SMALL")
	wantOutcome(t, small, messageWithID("fits"), "accepted")
	wantRejected(t, sendAll(t, small, messageWithID("too many"))()[0], "amqp:resource-limit-exceeded", "is full")

	for name, reason := range map[string]string{"missing.queue": "amqp:not-found", "secret.plans": "amqp:unauthorized-access"} {
		r := b.router(t, "JOBS", b.url(name)+" ; timeout=2s")
		wantOutcome(t, senderTo(t, r, "JOBS"), messageWithID("job"), "released")
		r.awaitHops(t, reason)
	}
}

// awaitHops waits until routectl hops shows a text.
func (r *router) awaitHops(t *testing.T, text string) {
	t.Helper()
	eventually(t, "routectl hops shows "+text, func() bool { return strings.Contains(r.ctl(t, "hops"), text) })
}

func artemisWrongPassword(t *testing.T, b *artemis) {
	hop := strings.Replace(rabbitHop(b.addr, brokers.User), ": password", ": wrong-password", 1)
	r := startBrokerRouter(t, rows("JOBS", b.url("orders")+" ; timeout=2s"), hop)
	wantOutcome(t, senderTo(t, r, "JOBS"), messageWithID("job"), "released")
	r.awaitHops(t, "the credentials were refused")
}

// The bytes before the cut are a valid message, and the broker must not store them.
func artemisSenderDies(t *testing.T, b *artemis) {
	c := layCable(t, b.addr)
	r := startStreamingRouter(t, rows("JOBS", "amqp://"+c.addr+"/cut"), rabbitHop(c.addr, brokers.User))
	parts := watchForParts(c)
	message, boundary := largeMessage("cut")
	dying := newRawSender(t, r.addr, []byte("JOBS"))
	dying.sendPart(t, message[:boundary], false)
	eventually(t, "the message is being forwarded", parts.sprung.Load)
	dying.rawConn.Close()
	wantOutcome(t, senderTo(t, r, "JOBS"), messageWithID("next"), "accepted")
	b.wantHeld(t, "cut", "next")
}

func artemisSourceDelivers(t *testing.T, b *artemis) {
	messages := numberedMessages(1500)
	messages[700].Data[0] = bodyOf(0, 3<<20)
	b.put(t, "pulled", messages...)
	r := b.router(t)
	r.ctl(t, "source", "add", "in", b.url("pulled"), "--to", "JOBS")
	receiver := attachReceiver(t, dialGo(t, r.url()), "JOBS")
	for i, want := range messages {
		if m := acceptNext(t, receiver); gotOf(m) != gotOf(want) {
			t.Fatalf("message %d is %v", i, gotOf(m))
		}
	}
	q := b.queue(t, "pulled")
	eventually(t, "the queue is empty", func() bool { return q.length(t) == 0 })
}

func artemisSourceWithoutCapability(t *testing.T, b *artemis) {
	b.put(t, "existing", messageWithID("job"))
	r := b.router(t)
	r.ctl(t, "source", "add", "in", b.url("existing"), "--to", "JOBS")
	acceptNext(t, attachReceiver(t, dialGo(t, r.url()), "JOBS"))

	// A new address is a queue, which keeps its jobs when the source has gone.
	r.ctl(t, "source", "delete", "in")
	r.ctl(t, "source", "add", "in", b.url("absent"), "--to", "JOBS")
	r.awaitSource(t, "running", "")
	r.ctl(t, "source", "delete", "in")
	b.put(t, "absent", messageWithID("job"))
	b.wantHeld(t, "absent", "job")
	b.wantKinds(t, "absent", "ANYCAST")
}

func artemisSourceSelector(t *testing.T, b *artemis) {
	messages := numberedMessages(4)
	for i, m := range messages {
		m.ApplicationProperties = map[string]any{"odd": i%2 == 1}
	}
	b.put(t, "selected", messages...)
	r := b.router(t, "JOBS", "null")
	r.ctl(t, "source", "add", "in", b.url("selected"), "--to", "JOBS", "--selector", "odd = TRUE")
	q := b.queue(t, "selected")
	eventually(t, "two messages are taken", func() bool { return q.length(t) == 2 })
	r.awaitSource(t, "running", "")
	b.wantHeld(t, "selected", "0", "2")
}

func artemisSourceIsRefused(t *testing.T, b *artemis) {
	r := b.router(t, "JOBS", "null")
	r.ctl(t, "source", "add", "in", b.url("missing.queue"), "--to", "JOBS")
	r.awaitSource(t, "refused", "amqp:not-found")
}

func artemisSourceSurvivesAKill(t *testing.T, b *artemis) {
	const n = 300
	b.put(t, "killed", numberedMessages(n)...)
	r := b.router(t)
	r.ctl(t, "source", "add", "in", b.url("killed"), "--to", "JOBS")
	if _, err := attachReceiver(t, dialGo(t, r.url()), "JOBS").Receive(within(t), nil); err != nil {
		t.Fatal(err)
	}
	r.kill()
	acceptAll(t, b.consumer(t, "queue", "killed"), n)
}

// The broker gives a message up after ten failed deliveries, and a restart must not count as one.
func artemisSourceRestarts(t *testing.T, b *artemis) {
	b.put(t, "held", messageWithID("job"))
	for range 3 {
		r := b.router(t)
		r.ctl(t, "source", "add", "in", b.url("held"), "--to", "JOBS")
		m, err := attachReceiver(t, dialGo(t, r.url()), "JOBS").Receive(within(t), nil)
		if err != nil {
			t.Fatal(err)
		}
		if m.Header.DeliveryCount != 0 {
			t.Errorf("the delivery count is %d", m.Header.DeliveryCount)
		}
		r.stop()
	}
}

// A route writes to a queue and a source reads it. Every accepted message must come out.
func artemisRestarts(t *testing.T, b *artemis) {
	r := b.router(t, "IN", b.url("restarted"))
	r.ctl(t, "source", "add", "in", b.url("restarted"), "--to", "OUT")
	s := startSteady(t, r, "IN")
	for _, end := range []func(*process){(*process).stop, (*process).kill} {
		end(b.process)
		b.run(t)
		s.awaitAccepted(t)
	}
	s.wantNoneRejected(t)
	missing := map[string]bool{}
	for _, id := range s.accepted {
		missing[id] = true
	}
	for receiver := attachReceiver(t, dialGo(t, r.url()), "OUT"); len(missing) > 0; {
		delete(missing, gotOf(acceptNext(t, receiver)).id)
	}
}
