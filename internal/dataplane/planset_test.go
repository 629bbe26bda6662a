//go:build heavy

package dataplane

import (
	"strconv"
	"testing"

	"github.com/fingerpost/fingerpost/routetable"
)

// Whatever shares a bucket or a tag with it, a plan is found by its own name and scheme alone, and the newest is.
func TestSharedPlansAreFoundByTheirNames(t *testing.T) {
	t.Parallel()
	var x sharedPlans
	s := routetable.New().Snapshot()
	var all []*plan
	for i := range 3 * bucketPlans * sharedBuckets {
		p := &plan{name: strconv.Itoa(i / 4)}
		p.generation.Store(s.Generation())
		x.put([]string{"", "peer"}[i%2], p.name, p)
		if got := x.get(nil, s, p.scheme, []byte(p.name)); got != p {
			t.Fatalf("%q of %q: got %+v, want the plan that was just put", p.name, p.scheme, got)
		}
		if i%4 >= 2 {
			all = append(all, p)
		}
	}
	kept := 0
	for _, p := range all {
		if got := x.get(nil, s, p.scheme, []byte(p.name)); got == p {
			kept++
		} else if got != nil {
			t.Fatalf("%q of %q: got another plan, for %q of %q", p.name, p.scheme, got.name, got.scheme)
		}
	}
	if places := bucketPlans * sharedBuckets; kept < places*9/10 {
		t.Errorf("%d plans are kept in %d places", kept, places)
	}
}
