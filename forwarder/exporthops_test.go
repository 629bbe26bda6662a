package forwarder

import (
	"context"
	"maps"
	"slices"
	"time"
)

// TakeOverClock stops the node's clock until ctx ends. It returns a function that does to the dialled
// hops what the clock would do in a span of time.
func (n *Node) TakeOverClock(ctx context.Context) (pass func(time.Duration)) {
	const tick = 250 * time.Millisecond
	held := make(chan struct{})
	n.runOnClock(func() { close(held); <-ctx.Done() })
	<-held
	at := time.Now().Add(-2 * time.Minute)
	return func(span time.Duration) {
		for ; span > 0; span -= tick {
			at = at.Add(tick)
			n.mu.Lock()
			peers := slices.Collect(maps.Values(n.peers))
			n.mu.Unlock()
			for _, p := range peers {
				p.tick(at.UnixNano())
			}
		}
	}
}
