//go:build heavy

package interop

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
)

// These tests compare what a source does to a queue with what a consumer of that queue would.

func receiverWithCredit(t *testing.T, r *router, address string, credit int32) *amqp.Receiver {
	t.Helper()
	receiver, err := dialGo(t, r.url()).NewReceiver(within(t), address, &amqp.ReceiverOptions{Credit: credit})
	if err != nil {
		t.Fatal(err)
	}
	return receiver
}

func sourceConfig(q *rabbitQueue, settings string) string {
	return fmt.Sprintf("sources: [{name: in, url: %q, to: JOBS, %s}]", q.url(), settings)
}

func rabbitSourceRestarts(t *testing.T, b *rabbit) {
	const n, restarts = 500, 22
	q, seen := b.queue(t, "quorum"), map[string]bool{}
	q.fill(t, n)
	for range restarts {
		r := b.routerWith(t, sourceConfig(q, ""))
		receiver := receiverWithCredit(t, r, "JOBS", 2)
		for range 3 {
			seen[gotOf(acceptNext(t, receiver)).id] = true
		}
		receiver.Close(within(t))
		if s := r.source(t); s.Held+s.InFlight > 10 {
			t.Errorf("got %+v", s)
		}
		r.stop()
	}
	eventually(t, "unsettled messages return", func() bool { return len(seen)+q.length(t) >= n })
	for id := range q.copies(t) {
		seen[id] = true
	}
	if len(seen) != n {
		t.Errorf("%d of %d messages are left", len(seen), n)
	}
}

func rabbitSourceWarnsOfRedeliveries(t *testing.T, b *rabbit) {
	q := b.queue(t, "quorum")
	q.fill(t, 1)
	for range 12 {
		conn, session := b.connect(t, "/")
		if _, err := attachReceiver(t, session, q.address()).Receive(within(t), nil); err != nil {
			t.Fatal(err)
		}
		conn.Close()
	}
	r := b.routerWith(t, sourceConfig(q, ""))
	acceptNext(t, attachReceiver(t, dialGo(t, r.url()), "JOBS"))
	eventually(t, "the warning", func() bool { return strings.Contains(r.log.String(), "high delivery count") })
}

func rabbitSourceKeepsPriorities(t *testing.T, b *rabbit) {
	q := b.queue(t, "quorum")
	q.fill(t, 500)
	receiver := receiverWithCredit(t, b.routerWith(t, sourceConfig(q, "")), "JOBS", 1)
	for range 80 {
		acceptNext(t, receiver)
	}
	urgent := messageWithID("urgent")
	urgent.Header = &amqp.MessageHeader{Durable: true, Priority: 9}
	q.put(t, urgent)
	for later := 0; gotOf(acceptNext(t, receiver)).id != "urgent"; later++ {
		if later > 15 {
			t.Fatal("the urgent message has not overtaken the others")
		}
	}
}

func rabbitSourceIsDeleted(t *testing.T, b *rabbit, q *rabbitQueue) {
	const n = 900
	q.fill(t, n)
	r := b.router(t)
	receiver := receiverWithCredit(t, r, "JOBS", -1)
	receiver.IssueCredit(2)
	r.ctl(t, "source", "add", "in", q.url(), "--to", "JOBS")
	acceptNext(t, receiver)
	acceptNext(t, receiver)
	eventually(t, "copies wait", func() bool { s := r.source(t); return s.Accepted == 2 && s.InFlight > 0 })
	r.ctl(t, "source", "delete", "in")
	receiver.IssueCredit(100)
	eventually(t, "the other messages return", func() bool { return q.length(t) == n-2 })
	if m := receiver.Prefetched(); m != nil {
		t.Errorf("the message %s was delivered, and is in the queue too", gotOf(m).id)
	}
}

func rabbitSourceMeetsAFullQueue(t *testing.T, b *rabbit, q *rabbitQueue) {
	const n = 3000
	q.fill(t, n)
	full := b.queueWith(t, map[string]any{"x-max-length": 100, "x-overflow": "reject-publish"})
	r := b.routerWith(t, "deadLetter: DEAD")
	r.ctl(t, "add", "DEAD", "null")
	r.ctl(t, "add", "JOBS", full.url())
	r.ctl(t, "source", "add", "in", q.url(), "--to", "JOBS")
	r.awaitSource(t, "waiting", "capacity")
	began := time.Now()
	acceptAll(t, attachReceiver(t, b.session(t, "/"), full.address()), n)
	t.Logf("the backlog took %v", time.Since(began))
	r.finishSource(t, n, q, 0)
}

// The consumer accepts the second message, which shows that the first one's failures are no outage.
func rabbitSourceMeetsModified(t *testing.T, b *rabbit) {
	for undeliverable, want := range map[bool]int{true: 1, false: 10} {
		q, dead := b.queue(t, "quorum"), b.queue(t, "quorum")
		q.fill(t, 2)
		r := b.routerWith(t, "deadLetter: DEAD\n"+sourceConfig(q, ""))
		r.ctl(t, "add", "DEAD", dead.url())
		receiver := attachReceiver(t, dialGo(t, r.url()), "JOBS")
		for range want + 1 {
			m, err := receiver.Receive(within(t), nil)
			if err == nil && gotOf(m).id == "1" {
				err = receiver.AcceptMessage(within(t), m)
			} else if err == nil {
				err = receiver.ModifyMessage(within(t), m, &amqp.ModifyMessageOptions{DeliveryFailed: true, UndeliverableHere: undeliverable})
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		eventually(t, "the messages have left their queue", func() bool { return r.source(t).Accepted == 2 })
		if dead.wantHeld(t, "0"); receiver.Prefetched() != nil {
			t.Errorf("more than %d deliveries", want)
		}
	}
}

func rabbitSourceStandsByForAnotherConsumer(t *testing.T, b *rabbit) {
	q := b.queueWith(t, map[string]any{"x-queue-type": "quorum", "x-single-active-consumer": true})
	q.fill(t, 100)
	first := b.routerWith(t, sourceConfig(q, "detachWhenIdle: true"))
	first.awaitSource(t, "waiting", "JOBS")
	second := b.routerWith(t, sourceConfig(q, "detachWhenIdle: true"))
	receiver := attachReceiver(t, dialGo(t, second.url()), "JOBS")
	acceptAll(t, receiver, 100)
	eventually(t, "the broker has every outcome", func() bool { return second.source(t).Accepted == 100 })
	receiver.Close(within(t))
	second.awaitSource(t, "waiting", "detached")
	q.fill(t, 100)
	acceptAll(t, attachReceiver(t, dialGo(t, first.url()), "JOBS"), 100)
}

func rabbitSourceOnAStream(t *testing.T, b *rabbit) {
	q := b.queue(t, "stream")
	q.put(t, messageWithID("backlog"))
	r := b.routerWith(t, sourceConfig(q, ""))
	r.ctl(t, "add", "JOBS", "null")
	r.awaitSource(t, "paused", q.name+`" is a stream`)
	if status := r.ctl(t, "source", "list"); r.source(t).Accepted != 0 {
		t.Errorf("a message of the stream was routed: %s", status)
	}

	r = b.routerWith(t, sourceConfig(q, "capabilities: [topic]"))
	r.ctl(t, "add", "JOBS", "null")
	eventually(t, "the warning", func() bool {
		q.put(t, messageWithID("x"))
		return strings.Contains(r.ctl(t, "source", "list"), "keeps no position")
	})
}

func rabbitKeepsUntakenJobs(t *testing.T, b *rabbit, q *rabbitQueue) {
	for _, m := range regionalJobs() {
		q.put(t, m)
	}
	leaveUntakenJobs(t, b.routerWith(t, ""), q.url())
	q.wantHeld(t, "1", "3")
}

func rabbitQueueMovesBackAndForth(t *testing.T, b *rabbit) {
	const n = 200
	from, to := b.queue(t, "quorum"), b.queue(t, "quorum")
	from.fill(t, n)
	r := b.routerWith(t, "deadLetter: DEAD")
	r.ctl(t, "add", "DEAD", "null")
	for range 5 {
		r.ctl(t, "replace", "JOBS-NEW", to.url())
		r.ctl(t, "source", "add", "in", from.url(), "--to", "JOBS-NEW")
		eventually(t, "the queue has moved", func() bool { return r.source(t).Accepted == n })
		r.ctl(t, "source", "delete", "in")
		from, to = to, from
	}
	if got := len(from.drain(t)); got != n {
		t.Errorf("%d of %d messages are left", got, n)
	}
}
