package survey

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestTheFirstAddressesWithAMessageHaveTheirOwnTotals(t *testing.T) {
	s := New(at(0))
	s.Join(linkTo("idle", "old", true), at(0))
	for _, name := range []string{"4f1c", "77ab"} {
		reply := linkTo(name, "old", false)
		reply.Kind = Temporary
		s.Join(reply, at(0)).Add(1, at(1))
	}
	s.Join(linkTo("other", "old", true), at(0)).Add(7, at(1))
	for i := range maxTotalled + 4 {
		s.Join(linkTo(fmt.Sprint("q", i), "old", true), at(0)).Add(1, at(1))
	}
	s.Join(linkTo("q0", "new", false), at(0)).Add(3, at(1))
	got := s.Totals()
	for flow, want := range map[Flow]uint64{
		{"other", "old", true}: 7, {"q98", "old", true}: 1, {"q99", "old", true}: 0, {"", "old", true}: 5,
		{"q0", "new", false}: 3, {"(temporary at old)", "old", false}: 2,
	} {
		if got[flow] != want {
			t.Errorf("%+v: got %d, want %d", flow, got[flow], want)
		}
	}
}

func TestTotalsOutlastWhatTheSurveyDrops(t *testing.T) {
	s := New(at(0))
	send := func(hop string) {
		tally := s.Join(linkTo("orders", hop, true), at(0))
		tally.Add(1, at(1))
		tally.Add(2, at(1))
		s.Leave(tally)
	}
	send("old")
	s.Forget(func(string) bool { return true }, func(func(*Tally) bool) {})
	send("old")
	for i := range 2 * maxTotalled { // An address keeps fewer tallies.
		send(fmt.Sprint("hop", i))
	}
	for range 2 {
		got := s.Totals()
		if got[Flow{"orders", "old", true}] != 6 || got[Flow{"orders", "other", true}] != 3*(maxTotalled+1) {
			t.Errorf("got %v", got)
		}
	}
}

func TestAnIdleOrForgottenAddressGivesItsTotalsUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(at(0))
		send := func(address string) {
			tally := s.Join(linkTo(address, "old", true), at(0))
			tally.Add(1, at(1))
			s.Leave(tally)
		}
		for i := range maxTotalled {
			send(fmt.Sprint("q", i))
		}
		s.Forget(func(name string) bool { return name == "q1" }, func(func(*Tally) bool) {})
		send("second")
		if got := s.Totals(); got[Flow{"second", "old", true}] != 1 || got[Flow{"q1", "old", true}] != 0 {
			t.Errorf("want second in place of q1, got %v", got)
		}
		time.Sleep(totalledFor)
		send("q0")
		send("third")
		if got := s.Totals(); len(got) != 4 || got[Flow{"q0", "old", true}] != 2 || got[Flow{"third", "old", true}] != 1 {
			t.Errorf("want only q0, third and the shared flows, got %v", got)
		}
	})
}
