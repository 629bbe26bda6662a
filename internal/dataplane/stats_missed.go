package dataplane

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/routetable"
)

// Missed describes a hop that did not get all ordered messages, such as events, and cannot be
// notified of the gap. A receiver that attached here is notified by a detach instead.
type Missed struct {
	// Hop is the hop's address, without credentials.
	Hop string
	// Count is the number of messages that the hop has missed.
	Count uint64
	// Last is when the hop last missed a message.
	Last time.Time
}

// maxMissed bounds the hops that are counted separately.
const maxMissed = 100

// missedLogEvery is the least time between warnings about one hop.
const missedLogEvery = 5 * time.Second

// missedTally counts missed messages by hop.
type missedTally struct {
	logged map[string]missedWarning // the latest warning for each hop; owned by the node's clock

	mu sync.Mutex // guards the fields below; a leaf lock
	of map[string]Missed
}

type missedWarning struct {
	count uint64
	at    int64
}

func (t *missedTally) note(hop string, at time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.of[hop].Count == 0 && len(t.of) >= maxMissed {
		hop = otherSeries
	}
	t.of[hop] = Missed{hop, t.of[hop].Count + 1, at}
}

// countMissed counts an ordered copy that did not reach its hop. The caller holds the sender's lock.
func (st *statistics) countMissed(cp *Copy) {
	t := cp.plannedTarget()
	if t.optional || cp.outcome.Kind == wire.Accepted {
		return
	}
	if q := t.queue; q != nil && q.isClientReceiver() && (cp.cause == cause.Busy || cp.cause == cause.Gone) {
		return // The receiver learns of it by the detach.
	}
	st.count.eventsMissed.Add(1)
	st.missed.note(label(routetable.MaskUserinfo(t.hop.Text)), wallTime(cp.delivery.conn.clock()))
}

// logMissed warns of what each hop has missed since its last warning. The node's clock calls it.
func (st *statistics) logMissed(at int64) {
	for _, x := range st.node.Missed() {
		if last := st.missed.logged[x.Hop]; x.Count > last.count && at-last.at >= int64(missedLogEvery) {
			st.missed.logged[x.Hop] = missedWarning{x.Count, at}
			st.node.log.Warn("events dropped: their hop is too slow or not connected", "hop", x.Hop, "events", x.Count-last.count)
		}
	}
}

// Missed returns the hops that did not get all events, sorted by name.
func (n *Node) Missed() []Missed {
	t := &n.stats.missed
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.SortedFunc(maps.Values(t.of), func(a, b Missed) int { return cmp.Compare(a.Hop, b.Hop) })
}
