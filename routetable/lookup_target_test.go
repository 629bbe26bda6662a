package routetable_test

import (
	"slices"
	"testing"

	"github.com/fingerpost/fingerpost/routetable"
)

func TestExplainGoesByATargetThatDecides(t *testing.T) {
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
	decisive := []string{"any.x", "picky", "topic:news"}
	for _, target := range append(decisive, "in", "tapped", "last.x", "deleted", "unknown") {
		want := ""
		if slices.Contains(decisive, target) {
			want = target
		}
		if got := table.Snapshot().Explain("in", target, nil).Routed; got != want {
			t.Errorf("with the target %s: routed by %q, want %q", target, got, want)
		}
	}
}
