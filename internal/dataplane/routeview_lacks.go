package dataplane

import (
	"hash/maphash"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// A router does not announce its receivers to the routers that dial it. They only learn from its answers that a name
// has none, and show the routes there as down. The routing and the predictions ignore that, since only the next copy
// can tell that the receiver is back.

const (
	// lackKeptFor is how long such an answer is shown if no further copy asks.
	lackKeptFor = time.Minute
	// maxLacks bounds the names that are remembered for one hop, since senders can invent them.
	maxLacks = 1024
)

// hopLacks holds the names that had no receiver at a router's latest answer. The peer's lock guards it.
type hopLacks struct {
	byName map[uint64]lackSpan // by the name's hash
	lastAt int64               // the latest of all spans
}

// lackSpan is the time from the first to the last of a name's answers in a row that it has no receiver.
type lackSpan struct{ firstAt, lastAt int64 }

// noteLack takes an answer to a copy. The caller holds the lock.
func (p *peer) noteLack(c *Copy, why cause.Cause) {
	x := &p.lacks
	isLack := why == cause.HandedBack || why == cause.NoRouteAhead || why == cause.NoReceiverAhead
	if (!isLack && len(x.byName) == 0) || why == cause.Behind || !p.isHop() {
		return
	}
	at := now()
	if at-x.lastAt > int64(lackKeptFor) {
		x.byName = nil
	}
	name := c.queue.target
	if d := c.delivery; c.queue.anonymous && !d.Settled && c.reader() == nil { // The others may have lost their payloads.
		name = c.plan().addressOf(&d.Message)
	}
	key := maphash.String(planSeed, name)
	if !isLack || name == "" {
		delete(x.byName, key)
		return
	}
	x.add(key, at)
}

func (x *hopLacks) add(key uint64, at int64) {
	span, isKnown := x.byName[key]
	if !isKnown || at-span.lastAt > int64(lackKeptFor) {
		span.firstAt = at
	}
	span.lastAt = at
	if !isKnown && len(x.byName) == maxLacks {
		for other := range x.byName {
			delete(x.byName, other)
			break
		}
	}
	if x.byName == nil {
		x.byName = map[uint64]lackSpan{}
	}
	x.byName[key] = span
	x.lastAt = at
}

// lacksReceiver reports whether a router had no receiver for a name at its latest answer.
func (v *routeView) lacksReceiver(x *peerView, name string) bool {
	span, isKnown := x.lacks[maphash.String(planSeed, name)]
	keptFor := lackKeptFor
	if v.isForProblems && span.lastAt-span.firstAt <= int64(v.observer.node.restartTime()) {
		keptFor = lackShownFor // The receiver may have restarted since, which is no problem.
	}
	return isKnown && now()-span.lastAt <= int64(keptFor)
}
