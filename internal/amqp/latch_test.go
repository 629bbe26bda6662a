package amqp

import (
	"sync"
	"testing"
)

func TestALatchReleasesThoseWhoWaitBeforeAndAfterItIsSet(t *testing.T) {
	for range 100 {
		var l Latch
		var waiters sync.WaitGroup
		for range 3 {
			waiters.Go(func() { <-l.Wait() })
		}
		l.Set()
		l.Set()
		waiters.Wait()
	}
	select {
	case <-new(Latch).Wait():
		t.Error("a new latch is set")
	default:
	}
}
