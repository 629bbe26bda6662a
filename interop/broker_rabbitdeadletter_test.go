//go:build heavy

package interop

import (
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
