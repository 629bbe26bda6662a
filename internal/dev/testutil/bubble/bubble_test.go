package bubble

import (
	"runtime"
	"sync"
	"testing"
	"time"
)

// With synctest.Test, two processors and the race detector, this crashes the process.
func TestManyTimersFireAtOnce(t *testing.T) {
	before := runtime.GOMAXPROCS(0)
	Test(t, func(t *testing.T) {
		var wg sync.WaitGroup
		for range 50 {
			wg.Go(func() {
				ticker := time.NewTicker(time.Second)
				defer ticker.Stop()
				for range 1000 {
					time.Sleep(time.Second)
					<-ticker.C
				}
			})
		}
		wg.Wait()
	})
	if after := runtime.GOMAXPROCS(0); after != before {
		t.Errorf("GOMAXPROCS is %d after the bubble, and was %d", after, before)
	}
}
