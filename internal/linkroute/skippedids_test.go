package linkroute_test

import (
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// go-amqp leaves an id out when a Send is cancelled. The broker gets ids without gaps, and may answer a range.
func TestASenderMayLeaveDeliveryIDsOut(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		near, far := passed(client, old, 0, sender("s", "q"))
		passCredit(far, near, 5)
		var ids []uint32
		for i, gap := range []uint32{0, 1, 100_000} {
			near.nextID += gap
			ids = append(ids, near.say("x"))
			got, _ := far.receive()
			w.wantEqual("the id at the broker", got.DeliveryID, uint32(i))
		}
		accepted := []byte(wire.EncodedAccepted)
		old.send(&wire.Disposition{Role: wire.RoleReceiver, First: 0, Last: 2, Settled: true, State: accepted})
		for _, id := range ids {
			want := wire.Disposition{Role: wire.RoleReceiver, First: id, Last: id, Settled: true, State: accepted}
			w.wantEqual("the outcome", *expect[*wire.Disposition](client), want)
		}
		w.wantEqual("in flight", w.link("s").InFlight, 0)
	})
}

func TestADeliveryIDMayNotComeAgain(t *testing.T) {
	for name, steps := range map[string][]uint32{"backwards": {1<<32 - 1}, "around": {1 << 29, 1 << 29, 1 << 29}} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				client, old := w.atHome()
				near, far := passed(client, old, 0, sender("s", "q"))
				passCredit(far, near, 5)
				near.say("first")
				for _, step := range steps {
					near.nextID += step
					near.say("later")
				}
				w.wantEqual("the error", expect[*wire.End](client).Error.Condition, wire.Symbol(wire.CondInvalidField))
			})
		})
	}
}
