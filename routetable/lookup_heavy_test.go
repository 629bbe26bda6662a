//go:build heavy

package routetable

import (
	"fmt"
	"strings"
	"testing"
)

// TestResolveDoesNotExplode has eight levels of ten names that each lead to all of the next level.
func TestResolveDoesNotExplode(t *testing.T) {
	var b strings.Builder
	for level := range 8 {
		for i := range 10 {
			for j := range 10 {
				fmt.Fprintf(&b, "n%d/%d --> route:n%d/%d\n", level, i, level+1, j)
			}
		}
	}
	b.WriteString("n8/* --> h/$1\n")
	s := tableOf(t, b.String()).Snapshot()
	hops := map[string]bool{}
	for _, end := range s.Resolve(nil, s.LookupInto(nil, "n0/0", nil), nil, nil) {
		hops[end.Hop.Key] = true
	}
	if len(hops) != 10 {
		t.Errorf("got %d hops, want 10", len(hops))
	}
	if x := s.Explain("n0/0", "", nil); len(x.Hops) != 0 || !strings.Contains(x.Matches[0].Nowhere, "too many names") {
		t.Errorf("a router rejects the message, but it is explained as going to %q", x.Hops)
	}
}
