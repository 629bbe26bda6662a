package forwarder

import (
	"hash/crc32"
	"slices"
	"sync"

	"github.com/fingerpost/fingerpost/routetable"
)

// A hop without a name leads to the peer's anonymous terminus. On one link there, a slow receiver behind it or a large message would hold up all
// senders, so there are several: lanes. A link that comes in always takes the same, which keeps its order. Lane 0 is that of inlets; then come
// maxLanes for links with a target, by the target; then maxLanes that links without one have to themselves, until there are more.
const maxLanes = 255

// keyTo tells by which line the link's messages go to a hop. Where the hop has no name and the message no address, the target is what it was
// routed by here. Called under the lock.
func (l *inlink) keyTo(hop *routetable.Hop, routed string, hasTo bool) lineKey {
	switch {
	case hop.HasName:
		return lineKey{target: hop.Name}
	case !hasTo:
		return lineKey{target: routed}
	case l.l == nil:
		return lineKey{noName: true}
	case l.hasTarget:
		return lineKey{noName: true, lane: uint16(1 + crc32.ChecksumIEEE([]byte(l.target))%maxLanes)}
	case l.lane == 0:
		l.lane = l.c.n.lanes.enter()
	}
	return lineKey{noName: true, lane: l.lane}
}

// lanes counts the links without a target in each of their lanes.
type lanes struct {
	mu    sync.Mutex // a leaf
	links [maxLanes]int32
}

// enter gives the first of the lanes with the fewest links: senders that follow each other find theirs attached.
func (x *lanes) enter() uint16 {
	x.mu.Lock()
	defer x.mu.Unlock()
	i := slices.Index(x.links[:], slices.Min(x.links[:]))
	x.links[i]++
	return uint16(1 + maxLanes + i)
}

// leaveLane frees the lane of a link that is gone, once its last message is over: until then the next sender would wait behind them. Called
// under the lock.
func (l *inlink) leaveLane() {
	if l.lane != 0 && l.used == 0 {
		l.c.n.lanes.leave(l.lane)
		l.lane = 0
	}
}

// leave takes back what enter gave.
func (x *lanes) leave(lane uint16) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.links[lane-1-maxLanes]--
}

func (ln *line) isLane() bool { return ln.toHop != nil && ln.noName }

// isFull tells whether the line is at the hard limit. That is the hop's: a lane that does not keep up counts what waits in the others too. Called
// under the lock.
func (ln *line) isFull() bool {
	copies, bytes := ln.queue.n+len(ln.later), ln.bytes
	if ln.isLane() && (ln.l == nil || ln.stuckAt != 0 || ln.slow.Load()) {
		copies += ln.dialled.inLanes - int(ln.published)
		bytes += ln.dialled.inLanesBytes - int(ln.queuedBytes.Load())
	}
	return copies >= ln.n.options.HardQueue || bytes >= ln.n.options.HardQueueBytes
}
