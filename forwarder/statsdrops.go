package forwarder

import (
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/routetable"
)

// dropWarnEvery is the least time between warnings of drops for one reason.
const dropWarnEvery = 10 * time.Second

// dropCounter counts the messages or copies that were dropped for one reason, and of which no sender
// is told: pre-settled ones, and those of optional routes.
type dropCounter struct {
	atomic.Uint64
	lastHop atomic.Pointer[routetable.Hop] // the hop of the latest copy since the last warning, or nil

	// The node's clock owns these.
	warned   uint64
	warnedAt int64
}

// addCopy counts a copy and remembers its hop.
func (c *dropCounter) addCopy(cp *Copy) {
	c.lastHop.Store(cp.Hop())
	c.Add(1)
}

// warnOfDrops logs the drops since the last warning. The node's clock calls it.
func (n *Node) warnOfDrops(at int64) {
	for reason := cause.NoDrop + 1; reason < cause.Drops; reason++ {
		d := &n.count.dropped[reason]
		total := d.Load()
		if total == d.warned || at-d.warnedAt < int64(dropWarnEvery) {
			continue
		}
		attrs := []any{"count", total - d.warned}
		if hop := d.lastHop.Swap(nil); hop != nil {
			attrs = append(attrs, "lastHop", label(routetable.MaskUserinfo(hop.Text)))
		}
		n.log.Warn("pre-settled or optional messages were dropped: "+reason.String(), attrs...)
		d.warned, d.warnedAt = total, at
	}
}
