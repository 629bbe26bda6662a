package forwarder

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// Missed is a hop that did not get all ordered messages, such as events, and cannot be told so. A
// receiver that attached here is told by a detach instead.
type Missed struct {
	Hop   string
	Count uint64
	Last  time.Time
}

// maxMissed bounds the hops that are counted separately.
const maxMissed = 100

// missedLogEvery is the least time between warnings about one hop.
const missedLogEvery = 5 * time.Second

// missedTally counts missed messages by hop.
type missedTally struct {
	mu  sync.Mutex // guards what follows; a leaf
	of  map[string]*missedHop
	new bool // there may be something to log
}

type missedHop struct {
	Missed
	logged   uint64
	loggedAt time.Time
}

func (t *missedTally) note(hop string, at time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.of[hop] == nil && len(t.of) >= maxMissed {
		hop = otherSeries
	}
	x := t.of[hop]
	if x == nil {
		x = &missedHop{Missed: Missed{Hop: hop}}
		if t.of == nil {
			t.of = map[string]*missedHop{}
		}
		t.of[hop] = x
	}
	x.Count++
	x.Last, t.new = at, true
}

// dueForLog returns the hops to log now, with what they missed since they were last logged.
func (t *missedTally) dueForLog(now time.Time) (all []Missed) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.new {
		return nil
	}
	t.new = false
	for _, x := range t.of {
		switch {
		case x.Count == x.logged:
		case now.Sub(x.loggedAt) < missedLogEvery:
			t.new = true
		default:
			all = append(all, Missed{x.Hop, x.Count - x.logged, x.Last})
			x.logged, x.loggedAt = x.Count, now
		}
	}
	return all
}

// missed counts an ordered copy that did not reach its hop. The caller holds the lock of its sender.
func (n *Node) missed(cp *Copy) {
	t := cp.plannedTarget()
	if t.optional || cp.outcome.Kind == wire.Accepted {
		return
	}
	if q := t.queue; q != nil && q.isClientReceiver() && (cp.cause == cause.Busy || cp.cause == cause.Gone) {
		return // The receiver learns of it by the detach.
	}
	n.count.eventsMissed.Add(1)
	n.missedEvents.note(label(routetable.MaskUserinfo(t.hop.Text)), wallTime(cp.in.conn.clock()))
}

func (n *Node) logMissed() {
	for _, x := range n.missedEvents.dueForLog(time.Now()) {
		n.log.Warn("events did not reach a hop that they are routed to: it is too slow or not connected", "hop", x.Hop, "events", x.Count)
	}
}

// Missed returns the hops that did not get all events, sorted by name.
func (n *Node) Missed() []Missed {
	t := &n.missedEvents
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make([]Missed, 0, len(t.of))
	for _, x := range t.of {
		all = append(all, x.Missed)
	}
	slices.SortFunc(all, func(a, b Missed) int { return cmp.Compare(a.Hop, b.Hop) })
	return all
}
