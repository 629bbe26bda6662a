package hopconfig

import (
	"slices"
	"testing"
)

func TestTheLowestFreeContainerIDIsFoundWithoutASearch(t *testing.T) {
	var x ContainerIDs
	for range 1000 {
		x.Acquire("r")
	}
	if n := testing.AllocsPerRun(9, func() { x.Acquire("r") }); n > 10 {
		t.Errorf("an id beyond 1,000 others takes %v allocations", n)
	}
	for _, id := range []string{"r/7", "r", "r/900", "never acquired"} {
		x.Release(id)
	}
	got := []string{x.Acquire("r"), x.Acquire("r"), x.Acquire("r"), x.Acquire("r"), x.Acquire("r/7")}
	if want := []string{"r", "r/7", "r/900", "r/1011", "r/7/2"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
