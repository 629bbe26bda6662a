package amqp

import "sync/atomic"

// Latch is an event that happens once. Unlike a channel, which takes 112 bytes, it needs memory
// only from the first Wait until Set. A connection has several.
type Latch struct{ waiting atomic.Pointer[chan struct{}] }

// isSet stands for the channel of every Latch that is set.
var isSet = func() *chan struct{} {
	closed := make(chan struct{})
	close(closed)
	return &closed
}()

// Wait returns a channel that is closed by Set.
func (l *Latch) Wait() <-chan struct{} {
	if l.waiting.Load() == nil {
		l.waiting.CompareAndSwap(nil, new(make(chan struct{})))
	}
	return *l.waiting.Load()
}

// Set lets all go on who wait, or will.
func (l *Latch) Set() {
	if waiting := l.waiting.Swap(isSet); waiting != nil && waiting != isSet {
		close(*waiting)
	}
}
