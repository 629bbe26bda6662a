//go:build heavy

package pick_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestWeightsAreExactInEveryRound(t *testing.T) {
	many := make([]int, 1000)
	for i := range many {
		many[i] = 1 + i%5
	}
	for _, weights := range [][]int{{9999, 1}, {99_999, 1}, {1024, 1}, {2000, 1000, 3}, {1 << 20, 1 << 19}, many} {
		members := make([]member, len(weights))
		round := 0
		for i, w := range weights {
			members[i] = member{host: fmt.Sprint("h", i), weight: w}
			round += w
		}
		rule, in := ruleOf(t, routetable.PickAny, routetable.Weighted, members, new(pick.Cursor))
		for range 17 { // A round may begin at any turn.
			rule.Choose(in)
		}
		got := make([]int, len(weights))
		for range round {
			got[rule.Choose(in)]++
		}
		if !slices.Equal(got, weights) {
			t.Errorf("got %v, want %v", got, weights)
		}
	}
}
