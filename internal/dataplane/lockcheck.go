package dataplane

import "sync"

// The race detector notices a missing lock only if a test happens to use the same data from another
// goroutine. So in its builds the main functions of a message's path assert their lock. That shows that
// somebody holds the lock, and not who. In other builds the constant checksLocks removes the calls.

func (c *conn) assertLocked() {
	if !checksLocks {
		return
	}
	if c.transport == nil {
		assertHeld(&c.mu, "an inlet")
		return
	}
	assertHeld(c.transport.Mutex(), "a connection")
}

func (q *sendQueue) assertLocked() {
	if checksLocks {
		assertHeld(q.mu, "a send queue")
	}
}

func assertHeld(mu *sync.Mutex, owner string) {
	if mu.TryLock() {
		mu.Unlock()
		panic("dataplane: the lock of " + owner + " is not held")
	}
}
