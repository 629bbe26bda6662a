package dataplane_test

import (
	"context"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// go-amqp often uses up a delivery-id for a Send that it gives up. There are more of them than the link has credit.
func TestACancelledSendDoesNotEndTheSession(t *testing.T) {
	r := start(t, dataplane.Options{LinkCredit: 10}, "q --> null")
	s := r.sender("q")
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	for i := range 200 {
		if s.Send(cancelled, message("", "given up"), nil) == nil {
			t.Fatal("a cancelled Send has succeeded")
		}
		if err := s.Send(within(t), message("", "next"), nil); err != nil {
			t.Fatalf("after %d cancelled calls: %v", i+1, err)
		}
	}
}
