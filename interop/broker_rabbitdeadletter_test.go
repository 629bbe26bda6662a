//go:build heavy

package interop

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
)

// A dead letter rests in a queue although its message has expired, and so does a pulled message that loops.
func rabbitKeepsDeadLetters(t *testing.T, b *rabbit, dead *rabbitQueue) {
	circle := b.queue(t, "quorum")
	r := b.router(t, "DLQ", dead.url())
	r.ctl(t, "add", "WORK", "route:STUCK", "--dead-letter", "DLQ")
	r.ctl(t, "add", "CIRCLE", circle.url(), "--dead-letter", "DLQ")
	if _, err := dialGo(t, r.url()).NewReceiver(within(t), "STUCK", &amqp.ReceiverOptions{Credit: -1}); err != nil {
		t.Fatal(err)
	}
	m := messageWithID("expired")
	m.Header.TTL, m.Properties.AbsoluteExpiryTime = time.Millisecond, new(time.Now().Add(50*time.Millisecond))
	wantOutcome(t, senderTo(t, r, "WORK"), m, "accepted")

	trace := r.startTrace(t, "DLQ", "--count", "1")
	circle.put(t, messageWithID("looped"))
	r.ctl(t, "source", "add", "in", circle.url(), "--to", "CIRCLE")
	if e := trace.next(); e.text("outcome") != "accepted" {
		t.Fatalf("the dead letter of the loop: got %v", e)
	}

	held := dead.drain(t)
	if len(held) != 2 {
		t.Fatalf("the queue holds %d dead letters, want 2", len(held))
	}
	for i, want := range [][2]string{{"expired", "WORK"}, {"rejected", "CIRCLE"}} {
		why := held[i].Annotations
		if why["x-opt-dead-letter-reason"] != want[0] || why["x-opt-dead-letter-address"] != want[1] {
			t.Errorf("letter %d has the reason %v and the address %v, want %s and %s", i, why["x-opt-dead-letter-reason"], why["x-opt-dead-letter-address"], want[0], want[1])
		}
		if held[i].Header.TTL != 0 || !held[i].Header.Durable {
			t.Errorf("letter %d has the header %+v, want it durable, without a TTL", i, held[i].Header)
		}
	}
}

// The dead letters' queue is RabbitMQ's usual delay queue. The rejections also make a burst of dead letters.
func rabbitDelaysRetries(t *testing.T, b *rabbit, jobs *rabbitQueue) {
	const rejections, goodJobs = 12, 20
	delay := b.queueWith(t, map[string]any{
		"x-queue-type": "quorum", "x-message-ttl": 200, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": jobs.name,
	})
	jobs.put(t, messageWithID("bad"))
	jobs.fill(t, goodJobs)
	r := b.router(t, "LATER", delay.url())
	r.ctl(t, "add", "WORK", "route:workers", "--dead-letter", "LATER")
	r.ctl(t, "source", "add", "in", jobs.url(), "--to", "WORK")

	worker := attachReceiver(t, dialGo(t, r.url()), "workers")
	var rejected, firstSize int
	for range 1 + rejections + goodJobs {
		m, err := worker.Receive(within(t), nil)
		if err != nil {
			t.Fatalf("after %d rejections: %v; the source: %+v", rejected, err, r.source(t))
		}
		isBad := gotOf(m).id == "bad"
		if isBad && rejected > 0 {
			encoded, _ := m.MarshalBinary()
			firstSize = cmp.Or(firstSize, len(encoded))
			if m.Annotations["x-opt-dead-letter-source"] != "in" || len(encoded) > firstSize+50 {
				t.Errorf("return %d has %d bytes, the first had %d; its annotations are %v", rejected, len(encoded), firstSize, m.Annotations)
			}
		}
		if isBad && rejected < rejections {
			rejected++
			err = worker.RejectMessage(within(t), m, nil)
		} else {
			err = worker.AcceptMessage(within(t), m)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	var status string
	defer func() { t.Log(status) }()
	eventually(t, "status counts the dead letters", func() bool {
		status = r.ctl(t, "status")
		return strings.Contains(status, fmt.Sprint(rejections, " dead letters"))
	})
	r.finishSource(t, 1+rejections+goodJobs, jobs, 0)
	delay.wantHeld(t)
}
