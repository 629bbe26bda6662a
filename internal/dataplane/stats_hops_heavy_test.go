//go:build heavy

package dataplane_test

import (
	"slices"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestAReplacedHopGivesItsSeriesToTheOneInUse(t *testing.T) {
	for _, mode := range []routetable.Mode{routetable.ModeMessage, routetable.ModeLink} {
		simulated(t, func(t *testing.T) {
			r := start(t, dataplane.Options{})
			use := func(pattern string) string {
				b := startBroker(t, brokerScript{})
				r.edited(r.table.Replace(pattern, b.url+"/q", routetable.WithMode(mode)))
				s := r.send(pattern)
				s.wantAccepted(s.put(text(pattern, "x"), false))
				s.close()
				pass(0)
				return b.url
			}
			lasting := use("lasting")
			for i := range 110 {
				latest := use("q")
				hops := r.node.Stats().Hops
				for _, name := range []string{lasting, latest} {
					if !slices.ContainsFunc(hops, func(h dataplane.HopStats) bool { return h.Hop == name && h.Outcomes.Accepted == 1 }) {
						t.Fatalf("mode %v: after %d replacements no series has the message to %s", mode, i, name)
					}
				}
				if len(hops) > 101 {
					t.Fatalf("there are %d series, want at most 100 and the shared one", len(hops))
				}
				if passed := r.node.Sample().Passed.ToBrokers; mode == routetable.ModeLink && passed != uint64(i+2) {
					t.Fatalf("the total of passed messages is %d, want %d", passed, i+2)
				}
			}
		})
	}
}
