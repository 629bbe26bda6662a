//go:build heavy

package interop

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// The tests TestHardMoves… have the cases in which a move could hang, or lose or strand messages. Each
// ends with every message delivered, or with a refusal that leaves the routes as they were.

// moveOf returns the arguments of a routectl move that does not wait for an older survey.
func moveOf(arguments ...string) []string {
	return slices.Concat([]string{"move"}, arguments, []string{"--observed", "0s", "--quiet", "1s", "--accept", "other-protocols"})
}

// move runs routectl move, which must succeed and print some texts.
func (r *router) move(t *testing.T, arguments []string, texts ...string) {
	t.Helper()
	out := r.ctl(t, arguments...)
	t.Log(out)
	for _, text := range texts {
		if !strings.Contains(out, text) {
			t.Errorf("routectl %q has not printed %q", arguments, text)
		}
	}
}

// wantReceiversAt checks that an address has receivers at a hop, and at no other.
func (r *router) wantReceiversAt(t *testing.T, address, hop string) {
	t.Helper()
	var report survey.Report
	if err := json.Unmarshal([]byte(r.ctl(t, "survey", "-o", "json")), &report); err != nil {
		t.Fatal(err)
	}
	var hops []string
	for _, a := range report.Addresses {
		for _, e := range a.Receivers {
			if a.Address == address && e.Links > 0 {
				hops = append(hops, e.Hop)
			}
		}
	}
	if !slices.Equal(hops, []string{hop}) {
		t.Errorf("%s has receivers at %q, want %s", address, hops, hop)
	}
}

// wantCarriers checks from which hops the carriers take messages. It needs one hop for each carrier.
func (r *router) wantCarriers(t *testing.T, hops ...string) {
	t.Helper()
	list := r.ctl(t, "source", "list")
	isMissing := func(hop string) bool { return !strings.Contains(list, hop+"/") }
	if strings.Count(list, "\ncarry-") != len(hops) || slices.ContainsFunc(hops, isMissing) {
		t.Errorf("want carriers at %q, got:\n%s", hops, list)
	}
}

// dialAsUser connects to a broker or a router until the test ends. virtualHost may be empty.
func dialAsUser(t *testing.T, addr, virtualHost string) (*amqp.Conn, *amqp.Session) {
	t.Helper()
	conn, err := amqp.Dial(within(t), "amqp://"+addr, &amqp.ConnOptions{SASLType: amqp.SASLTypePlain(brokers.User, brokers.Password), HostName: virtualHost})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	session, err := conn.NewSession(within(t), nil)
	if err != nil {
		t.Fatal(err)
	}
	return conn, session
}

// clientsOf returns an end whose links each have their own connection.
func clientsOf(addr, virtualHost string) carrierEnd {
	return carrierEnd{addr, virtualHost, func(t *testing.T) *amqp.Session {
		_, session := dialAsUser(t, addr, virtualHost)
		return session
	}}
}

// clients returns the listener to which the applications connect.
func (r homeRouter) clients() carrierEnd { return clientsOf(r.front, "") }

// url returns the address of its hop.
func (b carrierEnd) url() string { return "amqp://" + b.addr }

// workload is senders and receivers of go-amqp, which go on until their links end.
type workload struct {
	ids                 atomic.Int64
	isStopped, isPaused atomic.Bool
	senders, receivers  sync.WaitGroup

	mu                sync.Mutex
	accepted, arrived map[string]bool
	faults            []error // of senders
}

// workloadPace is the time between two messages of a sender.
const workloadPace = 50 * time.Millisecond

// newWorkload returns a workload without clients. The test's end waits for those that it gets.
func newWorkload(t *testing.T) *workload {
	w := &workload{accepted: map[string]bool{}, arrived: map[string]bool{}}
	t.Cleanup(w.senders.Wait)
	t.Cleanup(w.receivers.Wait)
	return w
}

// startWorkload returns a workload with a receiver and a sender of a queue, once messages arrive.
func startWorkload(t *testing.T, at carrierEnd, queue string) *workload {
	t.Helper()
	w := newWorkload(t)
	w.read(t, at.consume(t, "queue", queue))
	w.feed(t, at, "queue", queue)
	w.awaitMore(t)
	return w
}

func (w *workload) note(ids map[string]bool, id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	ids[id] = true
}

// feed sends messages that have the property wanted.
func (w *workload) feed(t *testing.T, at carrierEnd, kind, address string) {
	t.Helper()
	sender, err := at.session(t).NewSender(within(t), address, &amqp.SenderOptions{TargetCapabilities: []string{kind}})
	if err != nil {
		t.Fatal(err)
	}
	w.senders.Go(func() {
		for pace := time.Tick(workloadPace); !w.isStopped.Load(); <-pace {
			id := fmt.Sprint("w", w.ids.Add(1))
			m := messageWithID(id)
			m.ApplicationProperties = map[string]any{"wanted": true}
			if err := sender.Send(t.Context(), m, nil); err != nil {
				w.mu.Lock()
				defer w.mu.Unlock()
				w.faults = append(w.faults, err)
				return
			}
			w.note(w.accepted, id)
		}
	})
}

// read accepts a receiver's messages, except while the workload is paused.
func (w *workload) read(t *testing.T, receiver *amqp.Receiver) {
	w.receivers.Go(func() {
		for pace := time.Tick(workloadPace); ; {
			m, err := receiver.Receive(t.Context(), nil)
			if err != nil {
				return
			}
			for w.isPaused.Load() && t.Context().Err() == nil {
				<-pace
			}
			w.note(w.arrived, gotOf(m).id)
			receiver.AcceptMessage(t.Context(), m) // A failure ends the next Receive too.
		}
	})
}

// poll attaches a receiver with a selector for each message, as a caller does on a shared reply queue.
func (w *workload) poll(t *testing.T, at carrierEnd, queue string) {
	session := at.session(t)
	w.receivers.Go(func() {
		for {
			receiver, err := session.NewReceiver(t.Context(), queue, wantedOnly(1))
			if err != nil {
				return
			}
			call, cancel := context.WithTimeout(t.Context(), 400*time.Millisecond)
			if m, err := receiver.Receive(call, nil); err == nil {
				w.note(w.arrived, gotOf(m).id)
				receiver.AcceptMessage(t.Context(), m) // A failure ends the next attach too.
			}
			cancel()
			receiver.Close(t.Context())
		}
	})
}

func wantedOnly(credit int32) *amqp.ReceiverOptions {
	return &amqp.ReceiverOptions{Credit: credit, SourceCapabilities: []string{"queue"}, Filters: []amqp.LinkFilter{amqp.NewSelectorFilter("wanted = true")}}
}

// count returns how many messages were accepted, and how many of those have not arrived.
func (w *workload) count(t *testing.T) (accepted, missing int) {
	t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.faults) > 0 {
		t.Fatalf("a sender has failed: %v", w.faults)
	}
	for id := range w.accepted {
		if !w.arrived[id] {
			missing++
		}
	}
	return len(w.accepted), missing
}

func (w *workload) awaitMore(t *testing.T) {
	t.Helper()
	before, _ := w.count(t)
	eventually(t, "more messages arrive", func() bool {
		accepted, missing := w.count(t)
		return accepted-missing >= before+10
	})
}

// fallBehind pauses the receivers, so that a move stays in the step empty.
func (w *workload) fallBehind(t *testing.T) {
	t.Helper()
	w.isPaused.Store(true)
	eventually(t, "there is a backlog", func() bool { _, missing := w.count(t); return missing > 20 })
}

// wantAll stops the senders after some more messages, and waits until all have arrived.
func (w *workload) wantAll(t *testing.T) {
	t.Helper()
	w.isPaused.Store(false)
	w.awaitMore(t)
	w.isStopped.Store(true)
	w.senders.Wait()
	eventually(t, "every message has arrived", func() bool { _, missing := w.count(t); return missing == 0 })
}

// jmsParties is a running testdata/jms/Parties.java.
type jmsParties struct{ destinations }

// on resets the program when a test ends. Call it after the test's router has started.
func (p jmsParties) on(t *testing.T) jmsParties {
	t.Cleanup(func() { p.do(t, "reset") })
	return p
}

func (p jmsParties) count(t *testing.T, what string) int {
	t.Helper()
	answer := p.ask(t, what)
	n, err := strconv.Atoi(answer)
	if err != nil {
		t.Fatalf("the application reports %s", answer)
	}
	return n
}

func (p jmsParties) awaitMore(t *testing.T) {
	t.Helper()
	goal := p.count(t, "sent") + 10
	eventually(t, "more messages arrive", func() bool { return p.count(t, "arrived") >= goal })
}

// wantAll stops the producer, and waits until all its messages have arrived.
func (p jmsParties) wantAll(t *testing.T) {
	t.Helper()
	p.do(t, "stop")
	sent := p.count(t, "sent")
	eventually(t, fmt.Sprintf("all %d messages have arrived", sent), func() bool { return p.count(t, "arrived") == sent })
}

// startRestartable runs a router with some entries of hops, and without routes. restart runs it again
// with its state.
func startRestartable(t *testing.T, hops ...string) (_ homeRouter, restart func()) {
	t.Helper()
	front, control, dir := ports.Reserve(t), ports.Reserve(t), t.TempDir()
	writeTexts(t, dir, map[string]string{"password": brokers.Password, "router.yaml": fmt.Sprintf(`
state: state
listeners: [{url: "amqp://%s", home: MAIN}, {url: "amqp://%s"}]
hops: [%s]`, front, control, strings.Join(hops, ", "))})
	r := startRouterIn(t, dir, control)
	return homeRouter{r, front}, func() { r.process = startRouterIn(t, dir, control).process }
}
