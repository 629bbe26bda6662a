package admin

import (
	"testing"

	"github.com/fingerpost/fingerpost/routetable"
)

func TestTheWarningsOfALargeFileAreAllCounted(t *testing.T) {
	f := &routetable.File{}
	for i := range 5000 {
		f.Warnings = append(f.Warnings, routetable.Warning{Line: i + 1, Pattern: string(rune('a' + i)), What: "odd"})
	}
	change := routetable.Change{Warnings: f.Warnings[:1]}
	got := takeWarnings(f).answer(Caller{}, change).body.(map[string]any)["warnings"].([]any)
	if len(got) != maxChangeRows+1 || got[maxChangeRows] != "and 4900 more" || f.Warnings != nil {
		t.Errorf("got %d lines, the last is %q, and the file has %d left", len(got), got[len(got)-1], len(f.Warnings))
	}
}
