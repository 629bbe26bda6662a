package forwarder_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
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
			r := start(t, forwarder.Options{})
			worker := &steadyWorker{manualClient: r.recv("q")}
			r.flood("q", target, false, 3000)
			pass(time.Second)
			quiet := r.send(target)
			isOverloaded := func() bool {
				return slices.ContainsFunc(r.node.Links(), func(l forwarder.Link) bool { return l.Overloaded })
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
					t.Error("the receiver is overloaded before any copy has timed out")
				}
			}
			if !isOverloaded() {
				t.Error("copies have timed out, and the receiver is not overloaded")
			}
		})
	}
}

func TestAStopUnderSteadyTrafficConfirmsWhatItHasDelivered(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, forwarder.Options{})
		worker := &steadyWorker{manualClient: r.recv("q")}
		s := r.send("q")
		sent := []*dispatch{s.put(text("q", "job"), false)}
		pass(time.Second)
		began := time.Now()
		took := make(chan time.Duration, 1)
		go func() {
			r.stop(10 * time.Second)
			took <- time.Since(began)
		}()
		for len(took) == 0 {
			for range 8 - len(sent) + s.countAnswered(sent) {
				if x := s.try(text("q", "job"), false); x != nil {
					sent = append(sent, x)
				}
			}
			worker.step(100 * time.Millisecond)
		}
		if d := <-took; d < 5*time.Second || d > 7*time.Second {
			t.Errorf("the stop took %v, want a little more than half of the grace", d)
		}
		if confirmed := s.countAnswered(sent); confirmed != worker.arrived() {
			t.Errorf("%d messages were delivered, and %d have an outcome", worker.arrived(), confirmed)
		}
	})
}
