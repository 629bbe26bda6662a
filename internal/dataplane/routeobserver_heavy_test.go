//go:build heavy

package dataplane_test

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestWhichRouteIsAnOutlier(t *testing.T) {
	for name, c := range map[string]struct {
		stable, canary int64 // each rejects every nth message
		messages       int
		pause          time.Duration
		want           []bool
	}{
		"a canary that rejects one in five":     {0, 5, 500, 10 * time.Millisecond, []bool{false, true}},
		"one that gets a message every 5 s":     {0, 5, 520, 500 * time.Millisecond, []bool{false, true}},
		"one with fewer than 50 copies":         {0, 5, 490, 10 * time.Millisecond, []bool{false, false}},
		"one that rejects less than one in ten": {0, 12, 600, 10 * time.Millisecond, []bool{false, false}},
		"one that fails only four times more":   {20, 5, 600, 10 * time.Millisecond, []bool{false, false}},
		"the large side":                        {5, 0, 600, 50 * time.Millisecond, []bool{true, false}},
	} {
		runSimulated(t, name, func(t *testing.T) {
			a, _ := startRejecting(t, c.stable)
			b, _ := startRejecting(t, c.canary)
			r := startWithTable(t, dataplane.Options{}, weighted(a, 9), weighted(b, 1))
			r.sendEvery(c.pause, c.messages)
			if got := r.standings("pay"); got[0].Outlier != c.want[0] || got[1].Outlier != c.want[1] {
				t.Errorf("got %+v, want the outliers %v", got, c.want)
			}
		})
	}
}
