package dataplane_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestALargeGroupIsPlannedOnceForARead(t *testing.T) {
	for _, c := range []struct{ name, target, to string }{
		{"a target", "A", ""},
		{"a target and an address", "A", "A"},
		{"an anonymous link", "", "A"},
		{"a wildcard", "", "work/1"},
	} {
		runSimulated(t, c.name, func(t *testing.T) {
			r := start(t, dataplane.Options{}, "work/* --> route:A")
			// The group changes again whenever a link finds that it has changed, as if planning were slow.
			var keepsChanging atomic.Bool
			var changes atomic.Int32
			change := func() {
				r.table.Add("A", fmt.Sprint("route:nobody/", changes.Add(1)), routetable.WithPick(routetable.PickAny))
			}
			r.node.JudgeChangesBy(func(s *routetable.Snapshot, generation uint64, name string) bool {
				hasChanged := s.ChangedSince(generation, name)
				if hasChanged && keepsChanging.Load() {
					change()
				}
				return hasChanged
			})
			consumers, got := r.crowd()
			consumers[0].credit(100)
			s := r.send(c.target)
			s.put(body(c.to, 1), true)
			<-got
			synctest.Wait()

			change()
			keepsChanging.Store(true)
			before := r.node.Plans()
			payload := encoded(t, body(c.to, 1))
			s.conn.Do(func() { // The messages leave in one write.
				for range 20 {
					s.link.Send(&engine.OutDelivery{}, true, 0, nil, payload)
				}
			})
			synctest.Wait()
			keepsChanging.Store(false)
			if plans := r.node.Plans() - before; plans != 1 || len(got) != 20 {
				t.Errorf("%d plans were made, and %d of 20 messages arrived", plans, len(got))
			}

			late := r.recv("A") // The next read must see this receiver.
			late.credit(1)
			s.put(body(c.to, 1), true)
			late.message(0)
		})
	}
}

func TestLinksShareThePlanOfALargeGroup(t *testing.T) {
	for _, to := range []string{"", "A"} {
		runSimulated(t, "to="+to, func(t *testing.T) {
			r := start(t, dataplane.Options{})
			consumers, got := r.crowd()
			consumers[0].credit(100)
			var senders []*manualClient
			for range 10 {
				senders = append(senders, r.send("A"))
			}
			synctest.Wait()
			consumers[1].close()
			synctest.Wait()
			before := r.node.Plans()
			for _, s := range senders {
				s.put(body(to, 1), true)
				<-got
				synctest.Wait()
			}
			// A link's credit goes by the plan of messages without an address, which may be a second one.
			if plans := r.node.Plans() - before; plans < 1 || plans > 2 {
				t.Errorf("%d links have made %d plans", len(senders), plans)
			}
		})
	}
}

func TestCreditForALargeGroupNeedsNoNewPlan(t *testing.T) {
	if rerunSimulated(t, TestCreditForALargeGroupNeedsNoNewPlan) {
		return
	}
	r := start(t, dataplane.Options{LinkCredit: 1})
	consumers, got := r.crowd()
	consumers[0].credit(1)
	s := r.send("A")
	s.put(body("", 1), false)
	<-got
	consumers[1].close()
	synctest.Wait()
	before := r.node.Plans()
	consumers[0].accept(consumers[0].message(0))
	synctest.Wait()
	if plans := r.node.Plans() - before; plans != 0 || s.credits() != 1 {
		t.Errorf("%d plans were made, and the sender has %d credits", plans, s.credits())
	}
}
