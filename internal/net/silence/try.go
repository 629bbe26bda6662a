package silence

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/wake"
)

const (
	// TryFor is how long a replacement may take to answer, not counting the look-up of its name.
	TryFor = 2 * time.Second

	// A fresh try is several dials, one after each redialAfter, because a lossy line may drop some.
	freshTryFor = time.Second
	redialAfter = 100 * time.Millisecond
)

// Dial opens a TCP connection to host:port.
type Dial func(ctx context.Context, address string) (net.Conn, error)

// IsStillDead is the fresh try for a peer that was dialled. It reports whether the remote address of
// its socket accepts no new connection either, which takes a second to find out. Call it after a
// replacement has answered: a blip that cut both off has ended by then.
func IsStillDead(ctx context.Context, dial Dial, address string) bool {
	try, cancel := context.WithTimeout(ctx, freshTryFor)
	defer cancel()
	var dials sync.WaitGroup
	var isAlive atomic.Bool
	for try.Err() == nil {
		dials.Go(func() {
			if nc, err := dial(try, address); err == nil {
				nc.Close()
				isAlive.Store(true)
				cancel()
			}
		})
		wake.After(try.Done(), redialAfter)
	}
	dials.Wait()
	return !isAlive.Load() && ctx.Err() == nil
}
