package recent

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAResultIsSharedUntilItIsTooOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var v Value[int]
		searches := 0
		find := func() int { searches++; return searches }
		for i, step := range []struct {
			after, maxAge time.Duration
			want          int
		}{{0, time.Second, 1}, {999 * time.Millisecond, time.Second, 1}, {time.Millisecond, time.Second, 2}, {0, 0, 3}} {
			time.Sleep(step.after)
			if got := v.Get(step.maxAge, find); got != step.want {
				t.Errorf("step %d: got the result of search %d, want %d", i, got, step.want)
			}
		}
	})
}
