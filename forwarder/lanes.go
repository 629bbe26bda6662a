package forwarder

import (
	"cmp"
	"hash/crc32"
	"slices"
	"sync"

	"github.com/fingerpost/fingerpost/routetable"
)

// A hop without a name leads to the peer's anonymous terminus. On one link there, a slow receiver behind it or a large message would hold up all
// senders, so there are several: lanes. A link that comes in always takes the same, which keeps its order. Lane 0 is that of inlets; then come
// maxLanes for links with a target, by the target; then maxLanes that links without one have to themselves, until there are more.
const maxLanes = 255

// keyTo tells by which line the link's messages go to a hop, where p is their plan. Where the hop has no name and the message no address, the
// target is what it was routed by here. Called under the lock.
func (l *inlink) keyTo(hop *routetable.Hop, p *plan, hasTo bool) lineKey {
	switch {
	case hop.HasName:
		return lineKey{target: hop.Name}
	case !hasTo:
		return lineKey{target: p.address}
	case l.c.n.peerFor(hop).noRelay.Load():
		return lineKey{target: p.ownTarget()}
	}
	return l.laneKey()
}

// laneKey names the link's lane. Called under the lock.
func (l *inlink) laneKey() lineKey {
	switch {
	case l.l == nil: // an inlet, or gone
	case l.hasTarget:
		return lineKey{noName: true, lane: uint16(1 + crc32.ChecksumIEEE([]byte(l.target))%maxLanes)}
	case l.lane == 0:
		l.lane = l.c.n.lanes.enter()
	}
	return lineKey{noName: true, lane: l.lane}
}

// lineTo is the line by which the link's copies go to a target, nil where that is none. Anonymous links share plans, and not lanes. Called under
// the lock; l may be nil.
func (l *inlink) lineTo(t *planTarget) *line {
	if !t.isLane {
		return t.line
	}
	return l.laneTo(t)
}

// ownLanes are the lanes of one link, as of a value of Node.pruned.
type ownLanes struct {
	to     map[*line]*line // by the lane in the plan
	pruned uint64
}

func (l *inlink) laneTo(t *planTarget) *line {
	if l == nil || l.hasTarget {
		return t.line
	}
	n := l.c.n
	if pruned := n.pruned.Load(); l.lanes == nil || l.lanes.pruned != pruned {
		l.lanes = &ownLanes{map[*line]*line{}, pruned}
	}
	ln := l.lanes.to[t.line]
	if ln == nil {
		key := l.laneKey()
		key.terminus = t.line.terminus
		ln = n.lineFor(t.hop, key)
		l.lanes.to[t.line] = ln
	}
	return ln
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

// lanes gives the peer's lanes.
func (p *peer) lanes() (all []*line) {
	p.linesMu.Lock()
	defer p.linesMu.Unlock()
	for _, ln := range p.lines {
		if ln.noName {
			all = append(all, ln)
		}
	}
	slices.SortFunc(all, func(a, b *line) int { return cmp.Compare(a.lane, b.lane) })
	return all
}

// refusesLanes tells whether the peer turns lanes away: each new sender need not find that out with its first messages.
func (p *peer) refusesLanes() bool {
	ln := p.refusedLane.Load()
	return ln != nil && ln.refused.Load()
}

// noteRefusal has the hop of a lane that was refused or closed count as away, unless the lane may join another. Called under the lock.
func (ln *line) noteRefusal() {
	if !ln.isLane() || ln.retired {
		return
	}
	if ln.sent != ln.sentBefore || !slices.ContainsFunc(ln.dialled.lanes(), func(x *line) bool { return x.l != nil }) {
		ln.dialled.refusedLane.Store(ln)
	}
}

// join has a lane that the peer gave no link share that of the least busy other lane: a peer may take few links. One that had a link and lost it
// stays apart, as its message may be why. Copies that end by it are added to over. Called under the lock.
func (ln *line) join(over []*Copy) []*Copy {
	if !ln.isLane() || !ln.refused.Load() || ln.l != nil || ln.sent != ln.sentBefore || ln.suspects != nil {
		return over
	}
	p := ln.dialled
	others := slices.DeleteFunc(p.lanes(), func(x *line) bool {
		return x.l == nil || x.terminus != ln.terminus || x.l.Credit() == 0 && x.sent == x.sentBefore
	})
	if len(others) == 0 {
		p.refusedLane.Store(ln)
		return over
	}
	other := slices.MinFunc(others, func(a, b *line) int { return a.Busy() - b.Busy() })
	p.linesMu.Lock()
	ln.joined = other
	p.linesMu.Unlock()
	ln.refused.Store(false)
	p.n.pruned.Add(1)
	return other.adopt(ln.takeAll(), over)
}

// takeAll empties the queue and returns its copies. Called under the lock.
func (ln *line) takeAll() []*Copy {
	copies := append(ln.takeOut(nil, func(*Copy) bool { return true }), ln.later...)
	ln.addBusy(-int32(len(ln.later)))
	ln.later = nil
	ln.tellRoom()
	return copies
}

// adopt takes copies from another queue of the same peer, and adds those that end to over. The queue
// must be neither gone nor retired. Called under the lock.
func (ln *line) adopt(copies, over []*Copy) []*Copy {
	over, _ = ln.take(copies, over)
	ln.taken()
	ln.tellRoom()
	return over
}

// carrier is the lane that the line has joined, else the line itself, which may be nil. Called under the lock, or under peer.linesMu.
func (ln *line) carrier() *line {
	for ln != nil && ln.isLane() && ln.joined != nil {
		ln = ln.joined
	}
	return ln
}

// retireJoined retires the lanes that have joined one that is retired. Only then can they try for links of their own and keep their order.
// Called under the lock.
func (p *peer) retireJoined(ln *line) {
	if !ln.isLane() {
		return
	}
	for _, x := range p.lanes() {
		if x.joined == ln {
			p.retire(x)
		}
	}
}
