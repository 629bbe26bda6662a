package pull

import "time"

// The wait after back-pressure doubles from firstWait to longestWait.
const (
	firstWait   = 50 * time.Millisecond
	longestWait = time.Second
)

// PushBack is the wait after back-pressure. It is the same for all messages, so they keep their order.
type PushBack struct {
	until int64
	delay time.Duration // doubles until a message is accepted
}

// Begin starts a wait, unless one is running.
func (x *PushBack) Begin(at int64) {
	if x.IsOver(at) {
		x.delay = min(max(2*x.delay, firstWait), longestWait)
		x.until = at + int64(x.delay)
	}
}

func (x *PushBack) IsOver(at int64) bool { return at >= x.until }

// Relax makes the next wait short again.
func (x *PushBack) Relax() { x.delay = 0 }
