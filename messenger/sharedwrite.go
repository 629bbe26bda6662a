package messenger

import "time"

// A system call costs more than all else in a Put or an Accept, so the calls of a burst share one.
// They leave their frames to a goroutine that the first of them starts, and that writes as soon as
// it runs. No write therefore waits for a timer, or for the application's next call.

// burstGap is the longest time between two calls of a burst. An application that takes longer gains
// little from sharing, and each of its outcomes is written before it begins its next message.
const burstGap = 50 * time.Microsecond

// release unlocks the connection after a call of the application. It writes first, unless the call
// is part of a burst. hasMore says that the link has other messages under way.
func (c *conn) release(hasMore bool) {
	if !hasMore {
		c.transport.Release()
		return
	}
	now := time.Since(c.openedAt)
	previous := time.Duration(c.lastCall.Swap(int64(now)))
	if now-previous > burstGap {
		c.transport.Release()
		c.lastCall.Store(int64(time.Since(c.openedAt))) // The write is no part of the gap.
		return
	}
	mustStart := c.transport.Hold(c)
	if !mustStart {
		return
	}
	hasStarted := c.messenger.spawn(c.transport.ReleaseHeld)
	if !hasStarted {
		c.transport.ReleaseHeld()
	}
}
