package dataplane_test

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestARouteWithAFailureIsNotActiveOnceItHasLeftTheTable(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{})
		receiver := r.answering("q", &wire.State{Kind: wire.Rejected})
		s := r.send("q")
		s.outcome(s.put(text("q", "x"), false))
		pass(10 * time.Minute)
		if got := r.node.ActiveRoutes(); len(got) != 1 {
			t.Fatalf("got %v, want the route that has failed", got)
		}
		receiver.close()
		pass(6 * time.Second)
		if got := r.node.ActiveRoutes(); len(got) != 0 {
			t.Errorf("got %v, want none", got)
		}
	})
}
