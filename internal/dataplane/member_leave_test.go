package dataplane_test

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestAMessageWaitsForAMemberThatShutsDownOnlyUntilItsTimeout(t *testing.T) {
	for want, deadLetter := range map[string]string{"released": "", "accepted": "DEAD"} {
		runSimulated(t, want, func(t *testing.T) {
			p := startPair(t, dataplane.Options{DeliveryTimeout: 3 * time.Second})
			a, b := p.cluster[0], p.cluster[1]
			a.setDeadLetter(deadLetter)
			dead, busy := a.accepting("DEAD"), b.recv("topic:busy")
			busy.credit(10)
			p.awaitAgreement()
			s := a.send("")
			s.put(body("topic:busy", 1), false)
			held := busy.message(0)
			go b.stop(time.Minute)
			pass(100 * time.Millisecond)
			sentAt := time.Now()
			got := s.outcome(s.put(body("topic:busy", 2), false))
			if took := time.Since(sentAt); got != want || took.Truncate(time.Second) != 3*time.Second || busy.arrived() != 1 {
				t.Errorf("got %s after %v, with %d deliveries and %d dead letters", got, took, busy.arrived(), dead.arrived())
			}
			busy.accept(held)
			pass(time.Second)
		})
	}
}
