//go:build heavy

package dataplane_test

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestWhatBecomesOfLargeMessagesWithoutReceivers(t *testing.T) {
	if rerunSimulated(t, TestWhatBecomesOfLargeMessagesWithoutReceivers) {
		return
	}
	r := startStreaming(t, dataplane.Options{DeliveryTimeout: 500 * time.Millisecond}, "HAL9000 --> null", "AWAY --> amqp://127.0.0.1:1")
	for _, c := range []struct{ to, want string }{
		{"HAL9000", "accepted"}, {"NOWHERE", "rejected amqp:not-found"}, {"AWAY", "released"}, {"web:secret", "rejected amqp:unauthorized-access"},
	} {
		s := r.send("")
		for range 3 {
			x := s.begin(large(c.to, 6*mib), false, 2*mib)
			x.rest()
			if got := s.outcome(x.dispatch); got != c.want {
				t.Errorf("to %s: got %s, want %s", c.to, got, c.want)
			}
			s.begin(large(c.to, 6*mib), true, 6*mib+100)
		}
		y := s.put(body("HAL9000", 5), false)
		if got := s.outcome(y); got != "accepted" {
			t.Errorf("the next one after %s: %s", c.to, got)
		}
	}
}
