package routetable_test

import (
	"slices"
	"testing"

	"github.com/fingerpost/fingerpost/routetable"
)

func TestWhichTargetsOfARouterDecide(t *testing.T) {
	table := routetable.New()
	edited := func(_ routetable.Change, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	edited(table.Add("in", "amqp://in"))
	edited(table.Add("any.*", "amqp://out"))
	edited(table.Add("picky", "amqp://out", routetable.WithSelector("n = 1")))
	edited(table.Add("tapped", "amqp://out", routetable.WithOptional(true)))
	edited(table.Add("*", "null", routetable.WithFallback(true)))
	edited(table.Add("last.*", "null", routetable.WithFallback(true), routetable.WithSelector("n = 1")))
	edited(table.Add("deleted", "amqp://out"))
	edited(table.Delete("deleted", "amqp://out"))
	decisive := []string{"any.x", "picky", "topic:news", "in"}
	for _, target := range append(decisive, "tapped", "last.x", "deleted", "unknown") {
		s := table.Snapshot()
		if got := s.TargetDecides(target); got != slices.Contains(decisive, target) {
			t.Errorf("the target %s decides: %t", target, got)
		}
		if got := s.Explain("own", target, nil).Routed; got != target {
			t.Errorf("an application's message on a link to %s is routed by %q", target, got)
		}
	}
}
