package wake

import (
	"iter"
	"time"
)

// Signal wakes the goroutine that waits on c, which has a capacity of one. It never blocks.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// IsClosed reports whether c is closed. Nothing may be sent on c.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// After waits for d. It returns false if done is closed first.
func After(done <-chan struct{}, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-done:
		return false
	}
}

// Every yields the time after each period, until done is closed. A slow loop misses ticks.
func Every(done <-chan struct{}, period time.Duration) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		ticker := time.NewTicker(period)
		defer ticker.Stop()
		for {
			select {
			case <-done:
				return
			case at := <-ticker.C:
				if !yield(at) {
					return
				}
			}
		}
	}
}
