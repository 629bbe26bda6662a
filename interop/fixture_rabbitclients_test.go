//go:build heavy

package interop

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
)

// sendAll sends messages back to back and returns a function that waits for their outcomes.
func sendAll(t *testing.T, sender *amqp.Sender, messages ...*amqp.Message) func() []amqp.DeliveryState {
	t.Helper()
	var receipts []amqp.SendReceipt
	for n, m := range messages {
		receipt, err := sender.SendWithReceipt(within(t), m, nil)
		if err != nil {
			t.Fatalf("send message %d: %v", n, err)
		}
		receipts = append(receipts, receipt)
	}
	return func() (states []amqp.DeliveryState) {
		t.Helper()
		for n, receipt := range receipts {
			state, err := receipt.Wait(within(t))
			if err != nil {
				t.Fatalf("outcome of message %d: %v", n, err)
			}
			states = append(states, state)
		}
		return states
	}
}

// inWords is stateInWords for several outcomes.
func inWords(states []amqp.DeliveryState) (words []string) {
	for _, s := range states {
		words = append(words, stateInWords(s))
	}
	return words
}

// steady sends 200 numbered durable messages a second and records their outcomes.
type steady struct {
	stop func() // stops sending and waits for the outcomes

	mu       sync.Mutex // guards what follows
	accepted []string   // message ids
	others   map[string]int
	longest  time.Duration // from a send to its outcome
}

// startSteady returns once the first messages have been accepted.
func startSteady(t *testing.T, r *router, address string) *steady {
	t.Helper()
	sender := senderTo(t, r, address)
	sending, stopSending := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	s := &steady{others: map[string]int{}, stop: func() { stopSending(); wg.Wait() }}
	t.Cleanup(s.stop)
	wg.Go(func() {
		tick := time.NewTicker(5 * time.Millisecond)
		defer tick.Stop()
		for n := 0; sending.Err() == nil; n++ {
			id, began := fmt.Sprint("steady-", n), time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), rabbitPatience)
			receipt, err := sender.SendWithReceipt(ctx, messageWithID(id), nil)
			if err != nil {
				cancel()
				s.record(id, began, nil, err)
				return
			}
			wg.Go(func() {
				defer cancel()
				state, err := receipt.Wait(ctx)
				s.record(id, began, state, err)
			})
			<-tick.C
		}
	})
	s.awaitAccepted(t)
	return s
}

func (s *steady) record(id string, began time.Time, state amqp.DeliveryState, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.longest = max(s.longest, time.Since(began))
	if err != nil {
		s.others[err.Error()]++
	} else if outcome := stateInWords(state); outcome != "accepted" {
		s.others[outcome]++
	} else {
		s.accepted = append(s.accepted, id)
	}
}

// awaitAccepted waits until 50 more messages have been accepted.
func (s *steady) awaitAccepted(t *testing.T) {
	t.Helper()
	count := func() int {
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.accepted)
	}
	had := count()
	eventually(t, "the steady sender's messages are accepted", func() bool { return count() >= had+50 })
}

// wantAllStored stops the sender. Each of its messages must have been accepted, and be in the queue
// at least once and at most maxCopies times. It returns the counts of the queue's other messages.
func (s *steady) wantAllStored(t *testing.T, q *rabbitQueue, maxCopies int) map[string]int {
	t.Helper()
	s.stop()
	t.Logf("the steady sender waited at most %v", s.longest)
	if len(s.others) > 0 {
		t.Errorf("the steady sender had %d messages accepted, but also %v", len(s.accepted), s.others)
	}
	copies, wrong := q.copies(t), map[int]int{}
	for _, id := range s.accepted {
		if n := copies[id]; n < 1 || n > maxCopies {
			wrong[n]++
		}
		delete(copies, id)
	}
	for n, messages := range wrong {
		t.Errorf("%d accepted messages of the steady sender are stored %d times, want 1 to %d", messages, n, maxCopies)
	}
	return copies
}

// wantNoneRejected stops the sender. In an outage its messages may only have run out of time.
func (s *steady) wantNoneRejected(t *testing.T) {
	t.Helper()
	s.stop()
	for outcome, n := range s.others {
		if outcome != "released" && outcome != "modified" {
			t.Errorf("%d messages: %s", n, outcome)
		}
	}
}

// rabbitHop returns an entry of hops: that logs in at host. Settings are further "key: value" pairs.
func rabbitHop(host, user string, settings ...string) string {
	login := fmt.Sprintf(`url: "amqp://%s", user: %s, passwordFile: password`, host, user)
	return "{" + strings.Join(append([]string{login}, settings...), ", ") + "}"
}

// startBrokerRouter runs a router with a table and entries of hops:. The files password and
// wrong-password lie beside its configuration. A message that takes 15 s has failed.
func startBrokerRouter(t *testing.T, table string, hops ...string) *router {
	t.Helper()
	return startWithMemory(t, "0", table, hops)
}

// startStreamingRouter is startBrokerRouter with so little memory that every message over 1 MiB is streamed.
func startStreamingRouter(t *testing.T, table string, hops ...string) *router {
	t.Helper()
	return startWithMemory(t, "16MiB", table, hops)
}

func startWithMemory(t *testing.T, memory, table string, hops []string) *router {
	t.Helper()
	dir := t.TempDir()
	writeTexts(t, dir, map[string]string{
		"r.routes":       table,
		"password":       rabbitPassword + "\n",
		"wrong-password": "wrong\n",
		"r.yaml": "tables: [r.routes]\nlisteners: [{url: \"amqp://127.0.0.1:0\"}]\n" +
			"limits: {deliveryTimeout: 15s, memory: " + memory + "}\nshutdownGrace: 1s\nhops: [" + strings.Join(hops, ", ") + "]\n",
	})
	p := start(t, "router", routerProgram, "--config", filepath.Join(dir, "r.yaml"))
	return &router{process: p, addr: strings.TrimPrefix(p.line(), "ready amqp://")}
}

// router runs a router that logs in at the broker as carrot.
func (b *rabbit) router(t *testing.T, patternsAndAddresses ...string) *router {
	t.Helper()
	return startBrokerRouter(t, rows(patternsAndAddresses...), rabbitHop(b.addr, "carrot"))
}

// messageWithID returns a durable message whose body is its id.
func messageWithID(id string) *amqp.Message {
	m := amqp.NewMessage([]byte(id))
	m.Header = &amqp.MessageHeader{Durable: true}
	m.Properties = &amqp.MessageProperties{MessageID: id}
	return m
}

// wantOutcome sends a message, and checks its outcome in words.
func wantOutcome(t *testing.T, sender *amqp.Sender, m *amqp.Message, want string) {
	t.Helper()
	if got := sendOne(t, sender, m); got != want {
		t.Fatalf("message %s: got %s, want %s", gotOf(m).id, got, want)
	}
}

// wantHeld empties the queue, which must hold each of these messages once, and no other.
func (q *rabbitQueue) wantHeld(t *testing.T, ids ...string) {
	t.Helper()
	want := map[string]int{}
	for _, id := range ids {
		want[id] = 1
	}
	if got := q.copies(t); !maps.Equal(got, want) {
		t.Errorf("the queue holds %v, want %v", got, want)
	}
}

// ctlJSON runs routectl and decodes its JSON output.
func (r *router) ctlJSON(t *testing.T, into any, args ...string) {
	t.Helper()
	out := r.ctl(t, append(args, "-o", "json")...)
	if err := json.Unmarshal([]byte(out), into); err != nil {
		t.Fatalf("routectl %q: %v\n%s", args, err, out)
	}
}

// length returns the number of messages that wait in the queue. It leaves out unsettled ones.
func (q *rabbitQueue) length(t *testing.T) int {
	t.Helper()
	n, ok := q.manage(t, "GET", amqp.Null{})["message_count"].(uint64)
	if !ok {
		t.Fatalf("the queue %s has no message_count", q.name)
	}
	return int(n)
}

// acceptAll takes messages until it has had the n that fill has put.
func acceptAll(t *testing.T, receiver *amqp.Receiver, n int) {
	t.Helper()
	for seen := map[string]bool{}; len(seen) < n; {
		seen[gotOf(acceptNext(t, receiver)).id] = true
	}
}

// queueWith declares a queue with a new name and these arguments.
func (b *rabbit) queueWith(t *testing.T, arguments map[string]any) *rabbitQueue {
	t.Helper()
	q := b.newName("/")
	q.declare(t, arguments)
	return q
}

// rabbitScopes allow everything in every virtual host.
var rabbitScopes = []string{"rabbitmq.read:*/*", "rabbitmq.write:*/*"}
