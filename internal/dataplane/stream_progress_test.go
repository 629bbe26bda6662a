package dataplane_test

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// pauseMidway sends a large message to a receiver that closes its window after the first 2 MiB.
func pauseMidway(from, to *manualClient) *tale {
	to.credit(1)
	x := from.begin(large("", 12*mib), false, 2*mib)
	to.awaitBytes(2*mib - 64)
	to.conn.Do(func() { to.link.Session().SetWindow(0) })
	pass(tick)
	x.rest()
	return x
}

func TestACopyThatHoldsUpNoOtherHasTheDeliveryTimeout(t *testing.T) {
	for want, pause := range map[string]time.Duration{"accepted": 29 * time.Second, "modified failed": 31 * time.Second} {
		runSimulated(t, want, func(t *testing.T) {
			r := startStreaming(t, dataplane.Options{})
			to := r.recv("q")
			to.auto = func(a *arrival) { a.incoming.SettleAs(wire.Accepted) }
			from := r.send("q")
			x := pauseMidway(from, to)
			pass(pause)
			to.conn.Do(func() { to.link.Session().SetWindow(1000) })
			if got := from.outcome(x.dispatch); got != want {
				t.Errorf("after a pause of %v: got %s", pause, got)
			}
		})
	}
}

func TestOnlyTheLastRouterJudgesAReceiversProgress(t *testing.T) {
	if rerunSimulated(t, TestOnlyTheLastRouterJudgesAReceiversProgress) {
		return
	}
	last := startStreaming(t, dataplane.Options{DeliveryTimeout: time.Minute})
	first := startStreaming(t, dataplane.Options{}, "q --> amqp://"+last.hop+"/q")
	to := last.recv("q")
	to.auto = func(a *arrival) { a.incoming.SettleAs(wire.Accepted) }
	from := first.send("q")
	x := pauseMidway(from, to)
	pass(45 * time.Second)
	to.conn.Do(func() { to.link.Session().SetWindow(1000) })
	if got := from.outcome(x.dispatch); got != "accepted" {
		t.Errorf("got %s, want accepted", got)
	}
}
