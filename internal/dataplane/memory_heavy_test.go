//go:build heavy

package dataplane_test

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestManySendersStayWithinTheBudget(t *testing.T) {
	const limit, senders, each = 16 << 20, 24, 6
	for name, warmUp := range map[string]bool{"their messages are large from the first": false, "they have credit for small messages": true} {
		t.Run(name, func(t *testing.T) {
			r := start(t, dataplane.Options{Memory: limit, DeliveryTimeout: time.Minute}, "free --> null")
			to := r.recv("A")
			for range senders {
				s := r.send("")
				if warmUp {
					s.outcome(s.put(body("free", 1), false))
				}
				r.floodBy(s, body("A", 250_000), false, each)
			}
			r.until("the budget is short", func() bool { return r.node.Budget().Used() > limit/3 })
			r.wantMessagePasses()
			if used := r.node.Budget().Used(); used > limit*5/4 {
				t.Errorf("%d bytes are used of %d", used, limit)
			}
			to.conn.Do(func() { to.auto = func(a *arrival) { a.incoming.Settle(isAccepted); a.message.Data = nil } })
			to.credit(senders * each)
			to.message(senders*each - 1)
			r.until("no memory is counted", func() bool { return r.node.Budget().Used() == 0 })
		})
	}
}
