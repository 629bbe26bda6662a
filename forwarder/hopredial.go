package forwarder

import (
	"context"
	"time"

	"github.com/fingerpost/fingerpost/internal/net/backoff"
)

// stableAfter is how long a connection to a hop or a source's broker must last to reset the back-off.
const stableAfter = 5 * time.Second

// redial calls attempt until that returns false or ctx ends. The pauses between attempts grow up to
// longest, unless attempt resets them. New settings for hops end a pause, and so does wake, which may
// be nil.
func (n *Node) redial(ctx context.Context, longest time.Duration, wake <-chan struct{}, attempt func(*backoff.Backoff) (again bool)) {
	retry := backoff.Backoff{First: 100 * time.Millisecond, Max: longest}
	for hops := n.hops.Load(); attempt(&retry); hops = n.hops.Load() {
		select {
		case <-time.After(retry.Next()):
		case <-hops.changed:
		case <-wake:
		case <-ctx.Done():
			return
		}
	}
}
