package forwarder

import (
	"sync/atomic"
	"time"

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
	c := &n.count
	for _, x := range []struct {
		counter *dropCounter
		reason  string
	}{
		{&c.droppedBusy, "their hop does not keep up and is at its hard limit"},
		{&c.droppedGone, "their hop or their sender went away"},
		{&c.droppedLate, "their hop did not take them within the delivery timeout"},
		{&c.droppedRefused, "they have no route, are not allowed, or their hop refused them"},
		{&c.droppedExpired, "their time to live is over"},
		{&c.droppedUnfinished, "their hop stopped taking or answering them"},
	} {
		d := x.counter
		total := d.Load()
		if total == d.warned || at-d.warnedAt < int64(dropWarnEvery) {
			continue
		}
		attrs := []any{"count", total - d.warned}
		if hop := d.lastHop.Swap(nil); hop != nil {
			attrs = append(attrs, "lastHop", label(routetable.MaskUserinfo(hop.Text)))
		}
		n.log.Warn("pre-settled or optional messages were dropped: "+x.reason, attrs...)
		d.warned, d.warnedAt = total, at
	}
}
