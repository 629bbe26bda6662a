package forwarder

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/routetable"
)

// A drained hop gets no new copies. It counts as down, so groups pick their other routes, and a copy
// that can go nowhere else is held in the hop's send queue until its timeout. Copies that the queue
// had before the drain are still sent, unless the hop is stuck and another route can take them.
//
// A drain is an object of the table. The node follows the objects and not the commands, so a restart
// and a rollback need no code of their own.

// drainPrefix precedes the name of the hop in the name of a drain's object.
const drainPrefix = "drain/"

// drainedHop is a dialled endpoint, or one target at it. It has no login, so it stands for all.
type drainedHop struct {
	endpoint string // scheme://host[:port]
	target   string // empty for all targets
}

// drainedHopOf returns the endpoint and the target of a hop. ok is false if the hop is not dialled.
func drainedHopOf(h *routetable.Hop) (_ drainedHop, ok bool) {
	if h.Scheme != "amqp" && h.Scheme != "amqps" {
		return drainedHop{}, false
	}
	authority, _ := cutName(h.Text)
	authority = authority[len(h.Scheme):]
	return drainedHop{h.Scheme + "://" + authority[strings.LastIndexByte(authority, '@')+1:], h.Name}, true
}

// parseDrainedHop is drainedHopOf for an address as a route has it.
func parseDrainedHop(address string) (_ drainedHop, ok bool) {
	h, err := routetable.ParseHop(address)
	if err != nil {
		return drainedHop{}, false
	}
	return drainedHopOf(h)
}

func (h drainedHop) String() string {
	if h.target == "" {
		return h.endpoint
	}
	return h.endpoint + "/" + h.target
}

// covers reports whether draining h drains x.
func (h drainedHop) covers(x drainedHop) bool {
	return h.endpoint == x.endpoint && (h.target == "" || h.target == x.target)
}

// drainSet is the drained hops. It is replaced, and never changed.
type drainSet map[drainedHop]bool

// drainsOf returns the drains of a table.
func drainsOf(s *routetable.Snapshot) drainSet {
	drains := drainSet{}
	for name := range s.Objects() {
		if address, ok := strings.CutPrefix(name, drainPrefix); ok {
			if h, ok := parseDrainedHop(address); ok {
				drains[h] = true
			}
		}
	}
	return drains
}

func (s drainSet) covers(h drainedHop) bool { return s[h] || s[drainedHop{endpoint: h.endpoint}] }

// isDrained reports whether a hop's address is drained.
func (n *Node) isDrained(address string) bool {
	n.mu.Lock()
	drains := n.drains
	n.mu.Unlock()
	h, ok := parseDrainedHop(address)
	return ok && drains.covers(h)
}

// drainedHop returns what a queue to a peer leads to. A neighbour's queue gives the zero value.
func (q *sendQueue) drainedHop() drainedHop {
	h, _ := drainedHopOf(&q.peer.endpoint)
	h.target = q.target
	return h
}

// noteDrains follows the drains if a change of the table affects them.
func (n *Node) noteDrains(c routetable.Change) {
	if slices.ContainsFunc(c.Objects, func(o routetable.ObjectChange) bool { return strings.HasPrefix(o.Name, drainPrefix) }) {
		n.followDrains()
	}
}

// followDrains applies the table's drains to the send queues. A drain is in force when it returns.
// The caller may hold a connection's lock.
func (n *Node) followDrains() {
	var undrained []*sendQueue
	n.mu.Lock()
	n.drains = drainsOf(n.table.Snapshot())
	for q := range n.queues {
		if n.markDrained(q) {
			undrained = append(undrained, q)
		}
	}
	n.mu.Unlock()
	n.pruned.Add(1) // A plan may point to a retired queue, which was not marked.
	n.runOnClock(func() {
		for _, q := range undrained {
			q.sendHeld()
		}
	})
}

// markDrained updates q.drain, and reports whether a drain has ended. The caller holds Node.mu.
func (n *Node) markDrained(q *sendQueue) (ended bool) {
	if len(n.drains) == 0 || !n.drains.covers(q.drainedHop()) {
		return q.drain.Swap(0) != 0
	}
	if q.drain.Load() == 0 {
		q.drain.Store(n.nextID.Add(1))
	}
	return false
}

func (q *sendQueue) isDrained() bool { return q.outboundLink != nil && q.drain.Load() != 0 }

// hold is add for a drained queue. A copy that another route can take is added to back.
func (q *sendQueue) hold(copies, back []*Copy) []*Copy {
	for _, cp := range copies {
		cp.queue, cp.state = q, copyQueued
		if cp.hasAlternative() {
			cp.end(cause.Returned, nil)
			back = append(back, cp)
			continue
		}
		q.arriving++
		back = q.enqueue(cp, back)
	}
	return back
}

// holds reports whether a waiting copy came after the queue was drained. The caller holds the lock.
func (q *sendQueue) holds(cp *Copy) bool {
	by := cp.extras().heldBy
	return by != 0 && q.outboundLink != nil && by == q.drain.Load()
}

// sendHeld sends what waited for the end of a drain. The caller holds no lock.
func (q *sendQueue) sendHeld() {
	q.mu.Lock()
	defer q.unlock()
	if q.busy.Load() > 0 && !q.retired {
		q.attach()
		q.peer.ensureConnected()
		q.sendWaiting()
	}
}

// countDrained returns how many of the queue's copies are held, and how many are still to be sent or
// settled. The caller holds no lock.
func (q *sendQueue) countDrained() (held, inFlight int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i := range q.waiting.n {
		if q.holds(q.waiting.at(i)) {
			held++
		}
	}
	return held, q.Busy() - held
}
