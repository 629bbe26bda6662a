package seriesset

import (
	"slices"
	"testing"
)

func TestOnlyAStrongerClaimTakesASeries(t *testing.T) {
	claims := map[string]Claim{"used": InUse, "idle": Lingering, "new": InUse, "brief": Lingering}
	got := Reassign([]string{"used", "idle", "gone"}, []string{"brief", "new", "new", "left"}, claims)
	if want := []Handover{{From: "gone", To: "new"}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
