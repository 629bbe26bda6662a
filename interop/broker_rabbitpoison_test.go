//go:build heavy

package interop

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
)

// poisonWithID returns a message at which RabbitMQ ends the session: an annotation key lacks "x-".
func poisonWithID(id string) *amqp.Message {
	m := messageWithID(id)
	m.Annotations = amqp.Annotations{"poison": true}
	return m
}

// wantBlamed checks that a poison message was rejected with RabbitMQ's own error.
func wantBlamed(t *testing.T, state amqp.DeliveryState) {
	t.Helper()
	if got, want := stateInWords(state), "rejected amqp:internal-error"; got != want {
		t.Errorf("the poison message: got %s, want %s", got, want)
	} else if text := state.(*amqp.StateRejected).Error.Description; !strings.Contains(text, "reserved_annotation_key") {
		t.Errorf("the rejection lacks the broker's text: %q", text)
	}
}

// sendWithPoison sends 21 messages of a size, with poison at the given places, while another sender uses the
// same queue. It checks the good messages of both and returns the outcomes of the poison.
func sendWithPoison(t *testing.T, b *rabbit, q *rabbitQueue, size int, places ...int) (poisoned []amqp.DeliveryState) {
	t.Helper()
	r := b.router(t, "JOBS", q.url())
	other := startSteady(t, r, "JOBS")
	messages := make([]*amqp.Message, 21)
	for n := range messages {
		if messages[n] = messageWithID(fmt.Sprint(n)); slices.Contains(places, n) {
			messages[n] = poisonWithID(fmt.Sprint(n))
		}
		messages[n].Data = [][]byte{make([]byte, size)}
	}
	states := sendAll(t, senderTo(t, r, "JOBS"), messages...)()
	copies := other.wantAllStored(t, q, 2)
	for n, state := range states {
		outcome, stored := stateInWords(state), copies[fmt.Sprint(n)]
		if slices.Contains(places, n) {
			poisoned = append(poisoned, state)
		} else if outcome != "accepted" || stored < 1 || stored > 2 {
			t.Errorf("good message %d: %s and stored %d times, want accepted and stored once or twice", n, outcome, stored)
		}
	}
	return poisoned
}

func rabbitPoisonAmongGood(t *testing.T, b *rabbit, q *rabbitQueue) {
	wantBlamed(t, sendWithPoison(t, b, q, 10, 10)[0])
}

// The link breaks in the middle of a message of many frames.
func rabbitLargePoisonAmongGood(t *testing.T, b *rabbit, q *rabbitQueue) {
	wantBlamed(t, sendWithPoison(t, b, q, 3<<19, 10)[0])
}

// Two messages that fail alike could be an outage, but the good ones around them show that it is none.
func rabbitTwoPoisons(t *testing.T, b *rabbit, q *rabbitQueue) {
	for _, state := range sendWithPoison(t, b, q, 10, 10, 11) {
		wantBlamed(t, state)
	}
}

func rabbitLonePoison(t *testing.T, b *rabbit, q *rabbitQueue) {
	sender := senderTo(t, b.router(t, "JOBS", q.url()), "JOBS")
	wantBlamed(t, sendAll(t, sender, poisonWithID("poison"))()[0])
	wantOutcome(t, sender, messageWithID("good"), "accepted")
	q.wantHeld(t, "good")
}

// The socket is lost three times with one message alone in flight, which must not be blamed.
func rabbitSocketCut(t *testing.T, b *rabbit, q *rabbitQueue) {
	c := layCable(t, b.addr)
	r := startBrokerRouter(t, rows("JOBS", q.via(c.addr)), rabbitHop(c.addr, "carrot"))
	var cutNext func(times int)
	cutNext = func(times int) {
		c.set(&trap{up: true, code: transfer, at: middle, nth: 1, spring: func(s *strand) {
			if times > 1 {
				cutNext(times - 1)
			}
			s.reset()
		}})
	}
	cutNext(3)
	wantOutcome(t, senderTo(t, r, "JOBS"), messageWithID("job"), "accepted")
	q.wantHeld(t, "job")
}

// RabbitMQ forces a connection closed with amqp:internal-error, the condition that poison draws too.
func rabbitForcedClose(t *testing.T, b *rabbit, q *rabbitQueue) {
	const closes = 3
	r := startBrokerRouter(t, rows("JOBS", q.url()), rabbitHop(b.addr, "evicted"))
	s := startSteady(t, r, "JOBS")
	for range closes {
		b.ctl(t, "close_all_user_connections", "evicted", "maintenance")
		s.awaitAccepted(t)
	}
	s.wantAllStored(t, q, 1+closes)
}

// Messages wait while their queue is missing, and are delivered when it has been declared again.
func rabbitQueueDeleted(t *testing.T, b *rabbit, q *rabbitQueue) {
	kind := q.manage(t, "GET", amqp.Null{})["type"]
	r := b.router(t, "JOBS", q.url())
	s := startSteady(t, r, "JOBS")
	q.manage(t, "DELETE", amqp.Null{})
	eventually(t, "messages wait for the queue", func() bool {
		var hops []struct{ Waiting int }
		r.ctlJSON(t, &hops, "hops")
		return len(hops) == 1 && hops[0].Waiting > 200
	})
	waiting := sendAll(t, senderTo(t, r, "JOBS"), messageWithID("waiting"))
	q.declare(t, map[string]any{"x-queue-type": kind})
	wantAllOutcomes(t, "sent while the queue was missing", inWords(waiting()), "accepted")
	s.awaitAccepted(t)
	s.wantNoneRejected(t)
	if q.copies(t)["waiting"] != 1 {
		t.Error("the message that waited is not in the new queue exactly once")
	}
}

// Whatever was accepted is in the queue after a shutdown and after a crash.
func rabbitRestarts(t *testing.T, b *rabbit) {
	queues := map[string]*rabbitQueue{"CLASSIC": b.queue(t, "classic"), "QUORUM": b.queue(t, "quorum")}
	r := b.router(t, "CLASSIC", queues["CLASSIC"].url(), "QUORUM", queues["QUORUM"].url())
	senders := map[string]*steady{"CLASSIC": startSteady(t, r, "CLASSIC"), "QUORUM": startSteady(t, r, "QUORUM")}
	for _, stop := range []func(){func() { b.shutDown(t) }, func() { b.kill() }} {
		stop()
		b.run(t)
		for _, s := range senders {
			s.awaitAccepted(t)
		}
	}
	for name, s := range senders {
		s.wantNoneRejected(t)
		copies := queues[name].copies(t)
		lost := slices.DeleteFunc(s.accepted, func(id string) bool { return copies[id] > 0 })
		if len(lost) > 0 {
			t.Errorf("%s: accepted, but not in the queue: %v", name, lost)
		}
	}
}
