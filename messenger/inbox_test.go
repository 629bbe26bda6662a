package messenger

import (
	"context"
	"testing"
	"testing/synctest"
)

// lateContext wakes nobody when it ends, as if it had ended just after a delivery woke its waiter.
type lateContext struct{ context.Context }

func (lateContext) Done() <-chan struct{} { return nil }

func TestACancelledGetLeavesTheDeliveryToTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newInbox()
		defer b.close()
		ctx, cancel := context.WithCancel(t.Context())
		go b.pop(lateContext{ctx})
		synctest.Wait()
		var got *Delivery
		go func() { got, _ = b.pop(t.Context()) }()
		synctest.Wait()
		cancel()
		b.push(&Delivery{})
		synctest.Wait()
		if got == nil {
			t.Error("the second Get still waits, although the inbox has a delivery")
		}
	})
}
