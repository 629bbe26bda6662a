package forwarder_test

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
)

func TestAMessageWaitsForAMemberThatShutsDownOnlyUntilItsTimeout(t *testing.T) {
	for want, deadLetter := range map[string]string{"released": "", "accepted": "DEAD"} {
		runSimulated(t, want, func(t *testing.T) {
			p := startPair(t, forwarder.Options{DeliveryTimeout: 3 * time.Second})
			a, b := p.cluster[0], p.cluster[1]
			a.setDeadLetter(deadLetter)
			dead, busy := a.accepting("DEAD"), b.recv("topic:busy")
			busy.credit(10)
			p.agree()
			s := a.send("")
			s.put(body("topic:busy", 1), false)
			held := busy.message(0)
			go b.stop(time.Minute)
			pass(100 * time.Millisecond)
			second := s.put(body("topic:busy", 2), false)
			if pass(2 * time.Second); second.answers != 0 {
				t.Fatalf("the message has ended %s before its timeout", second)
			}
			if pass(1500 * time.Millisecond); second.answers == 0 || s.outcome(second) != want || busy.arrived() != 1 {
				t.Errorf("the message is %s, with %d deliveries and %d dead letters", second, busy.arrived(), dead.arrived())
			}
			busy.accept(held)
			pass(time.Second)
		})
	}
}
