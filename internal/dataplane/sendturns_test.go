package dataplane_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// steadyWorker is a receiver that finishes one message at each step.
type steadyWorker struct {
	*manualClient
	done int
}

func (w *steadyWorker) step(takes time.Duration) {
	w.credit(1)
	pass(takes)
	if w.arrived() > w.done {
		w.accept(w.message(w.done))
		w.done++
	}
	pass(0)
}

func (h *manualClient) countAnswered(sent []*dispatch) (n int) {
	h.conn.Do(func() {
		for _, x := range sent {
			n += x.answers
		}
	})
	return n
}

func TestABatchDoesNotStarveAQuietSender(t *testing.T) {
	for _, target := range []string{"q", ""} {
		simulated(t, func(t *testing.T) {
			r := start(t, dataplane.Options{})
			worker := &steadyWorker{manualClient: r.recv("q")}
			r.flood("q", target, false, 3000)
			pass(time.Second)
			quiet := r.send(target)
			isOverloaded := func() bool {
				return slices.ContainsFunc(r.node.Links(), func(l dataplane.Link) bool { return l.Overloaded })
			}
			var sent []*dispatch
			for second := range 40 {
				for range 20 {
					worker.step(50 * time.Millisecond)
				}
				quiet.wantAcceptedAtOnce(sent...)
				sent = nil
				for i := range 2 {
					x := quiet.try(text("q", fmt.Sprint(second, i)), false)
					if x == nil {
						t.Fatalf("after %d s the quiet sender has no credit", second)
					}
					sent = append(sent, x)
				}
				if second == 20 && isOverloaded() {
					t.Error("the receiver is overloaded before any copy has waited for its timeout")
				}
			}
			if !isOverloaded() {
				t.Error("copies have waited beyond their timeout, and the receiver is not overloaded")
			}
		})
	}
}

// The worker has hung for longer than the timeout, so its backlog is old when it resumes.
func TestAWorkerThatCatchesUpIsNotOverloaded(t *testing.T) {
	for name, c := range map[string]struct {
		takes time.Duration
		want  bool
	}{
		"it soon catches up":      {50 * time.Millisecond, false},
		"it stays too slow":       {2 * time.Second, true},
		"its jobs stay very long": {40 * time.Second, true},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := start(t, dataplane.Options{})
			worker := &steadyWorker{manualClient: r.recv("q")}
			r.flood("q", "q", false, 60)
			pass(time.Second)
			worker.step(45 * time.Second)
			for began := time.Now(); time.Since(began) < 50*time.Second; {
				worker.step(c.takes)
			}
			if got := slices.ContainsFunc(r.node.Links(), func(l dataplane.Link) bool { return l.Overloaded }); got != c.want {
				t.Errorf("overloaded is %v, want %v", got, c.want)
			}
		})
	}
}

// A worker takes 10 messages a second. Four senders together send 7, and a fifth sends a batch.
func TestABatchThatIsOvertakenWaitsForAWorkingHop(t *testing.T) {
	for name, c := range map[string]struct {
		route       string
		ttl         time.Duration
		batch       int
		least, most int // how many messages of the batch are accepted
	}{
		"a batch that fits into the timeout arrives":   {route: "in --> route:q", batch: 60, least: 60, most: 60},
		"so does one that takes longer":                {route: "in --> route:q", batch: 200, least: 200, most: 200},
		"the timeout of a route bounds the whole wait": {route: "in --> route:q ; timeout=10s", batch: 60, least: 25, most: 45},
		"so does a ttl": {route: "in --> route:q", ttl: 10 * time.Second, batch: 60, least: 25, most: 45},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := startWithTable(t, dataplane.Options{DeliveryTimeout: 10 * time.Second}, c.route)
			worker := &steadyWorker{manualClient: r.recv("q")}
			steady := []*manualClient{r.send("q"), r.send("q"), r.send("q"), r.send("q")}
			bulk := r.send("in")
			var batch []*dispatch
			for range c.batch {
				m := text("", "batch")
				m.Header = &wire.Header{TTL: uint32(c.ttl.Milliseconds()), HasTTL: c.ttl > 0}
				batch = append(batch, bulk.put(m, false))
			}
			for step := range 700 {
				if step%10 < 7 {
					steady[step%4].put(text("", "steady"), false)
				}
				worker.step(100 * time.Millisecond)
			}
			accepted := 0
			for _, x := range batch {
				if bulk.outcome(x) == "accepted" {
					accepted++
				}
			}
			if accepted < c.least || accepted > c.most {
				t.Errorf("%d of the batch were accepted, want %d to %d", accepted, c.least, c.most)
			}
		})
	}
}

func TestTheLinksOfASessionKeepTheirOrder(t *testing.T) {
	for name, c := range map[string]struct {
		priority uint8
		place    int
	}{"at the same priority": {4, 60}, "unless one has a higher priority": {9, 0}} {
		runSimulated(t, name, func(t *testing.T) {
			r := start(t, dataplane.Options{})
			worker := &steadyWorker{manualClient: r.recv("free")}
			s := r.send("free")
			second := s.sibling()
			for range 60 {
				s.put(text("", "first"), false)
			}
			pass(10 * time.Millisecond)
			m := text("", "second")
			m.Header = &wire.Header{Priority: c.priority, HasPriority: true}
			payload, _ := m.Append(nil)
			x := &dispatch{}
			x.out.Context = x
			s.conn.Do(func() { second.Send(&x.out, false, 0, nil, payload) })
			pass(time.Second)
			for range 61 {
				worker.step(50 * time.Millisecond)
			}
			if worker.message(c.place).message.Header == nil {
				t.Errorf("the second link's message is not at place %d", c.place)
			}
		})
	}
}

func TestTheRoutersOwnMessageTimesOutAfterBeingOvertaken(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{DeliveryTimeout: 10 * time.Second})
		worker := r.recv("q")
		s := r.send("q")
		own, _ := text("q", "own").Append(nil)
		r.node.Send("q", own)
		r.node.Send("q", own)
		pass(time.Millisecond)
		s.put(text("q", "overtakes the second"), false)
		pass(time.Second)
		worker.credit(2)
		worker.accept(worker.message(0))
		worker.accept(worker.message(1))
		pass(time.Second)
		if left := r.node.Kept()["copies"]; left != 1 {
			t.Fatalf("%d copies wait before the timeout, want 1", left)
		}
		pass(10 * time.Second)
		if left := r.node.Kept()["copies"]; left != 0 {
			t.Errorf("%d copies wait after the timeout", left)
		}
	})
}
