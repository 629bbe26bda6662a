//go:build heavy

package dataplane_test

import (
	"fmt"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// However large its messages, a sender whose hop takes them goes on.
func TestCreditForLargerMessagesComesBack(t *testing.T) {
	for _, c := range []struct{ size, n int }{{200 << 10, 120}, {900 << 10, 110}, {20 << 20, 3}} {
		runSimulated(t, fmt.Sprint(c.size), func(t *testing.T) {
			r := start(t, dataplane.Options{LinkCredit: 100})
			rcv := r.recv("q")
			got := 0
			rcv.auto = func(a *arrival) { got++; a.incoming.SettleAs(wire.Accepted) }
			rcv.credit(1000)
			s := r.send("q")
			payload, _ := body("", c.size).Append(nil)
			for range c.n {
				s.putEncoded(payload, false)
			}
			rcv.until("all of them", func() bool { return got == c.n })
		})
	}
}
