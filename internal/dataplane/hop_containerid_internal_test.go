package dataplane

import (
	"slices"
	"testing"
)

func TestTheLowestFreeContainerIDIsFoundWithoutASearch(t *testing.T) {
	var x containerIDs
	for range 1000 {
		x.acquire("r")
	}
	if n := testing.AllocsPerRun(9, func() { x.acquire("r") }); n > 10 {
		t.Errorf("an id beyond 1,000 others takes %v allocations", n)
	}
	for _, id := range []string{"r/7", "r", "r/900", "never acquired"} {
		x.release(id)
	}
	got := []string{x.acquire("r"), x.acquire("r"), x.acquire("r"), x.acquire("r"), x.acquire("r/7")}
	if want := []string{"r", "r/7", "r/900", "r/1011", "r/7/2"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
