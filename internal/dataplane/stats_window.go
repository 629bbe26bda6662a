package dataplane

import (
	"math"
	"runtime/metrics"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A rate is the difference between a counter and an earlier reading of it. The node's clock takes the
// readings, so a message costs nothing for them.

const (
	// readEvery is the time between two readings. A rate covers one to two such periods.
	readEvery = 5 * time.Second

	// A route or a hop is failing if it has recently refused at least enoughCopies, and more than
	// it has accepted. With little traffic, the period stretches by up to judgeFor until it covers
	// that many copies.
	enoughCopies = 5
	judgeFor     = time.Minute

	// failingFor is how long a route or a hop that gets no more copies still counts as failing
	// after its last failure.
	failingFor = 30 * time.Second
)

// reading is a snapshot of the counters of a route or a hop. The counters may wrap, since only
// differences matter.
type reading struct {
	at                        int64
	matched, picked           uint32 // only for a route: see routeCount.isPicked
	received                  uint32 // only for a link route
	accepted, failed, refused uint32
	faults                    uint32 // only for a route
}

// window holds the earlier readings, the older of each pair first.
type window struct{ forRates, forVerdict [2]reading }

func newWindow(r reading) window { return window{[2]reading{r, r}, [2]reading{r, r}} }

// advance takes a new reading.
func (w *window) advance(r reading) {
	if r.at == w.forRates[1].at { // Several peers may share the counters of a hop.
		return
	}
	w.forRates = [2]reading{w.forRates[1], r}
	if last := w.forVerdict[1]; r.accepted-last.accepted+r.refused-last.refused >= enoughCopies || r.at-last.at >= int64(judgeFor) {
		w.forVerdict = [2]reading{last, r}
	}
}

// perSecond returns the rate, to two decimals, of a counter that has increased by grown since the
// older reading.
func (w *window) perSecond(grown uint32, at int64) float64 {
	return math.Round(100*float64(grown)/max(time.Duration(at-w.forRates[0].at).Seconds(), 1)) / 100
}

// judge returns how many recent copies were refused, out of how many, and whether that counts as
// failing.
func (w *window) judge(r reading, lastFailure int64) (refused, of uint32, isFailing bool) {
	refused = r.refused - w.forVerdict[0].refused
	accepted := r.accepted - w.forVerdict[0].accepted
	return refused, refused + accepted, refused >= enoughCopies && refused > accepted && r.at-lastFailure < int64(failingFor)
}

// isIdle reports whether nothing has happened since any of the readings.
func (w *window) isIdle(r reading) bool {
	rates := w.forRates[0]
	verdict := w.forVerdict[0]
	rates.at = r.at
	return rates == r && verdict.refused == r.refused
}

// Sample is a snapshot of the node's main counters. The counts are totals since the node started.
type Sample struct {
	// Time is when the sample was taken, in UTC.
	Time time.Time `json:"time"`

	// Received counts the messages received, except management requests.
	Received uint64 `json:"received"`
	// Copies counts the copies sent.
	Copies uint64 `json:"copies"`
	// Unrouted counts the messages that had no route.
	Unrouted uint64 `json:"unrouted"`
	// Outcomes counts the outcomes that senders were given.
	admin.Outcomes

	// Passed counts the traffic of passed links, which the counters above exclude.
	Passed admin.PassedTotals `json:"passed"`

	// MessageMemory is the number of bytes in use in the [memory.Budget].
	MessageMemory int64 `json:"messageMemory"`
	// ProcessMemory is the number of bytes that the Go runtime holds from the operating system.
	ProcessMemory uint64 `json:"processMemory"`
}

// maxSamples covers an hour.
const maxSamples = int(time.Hour/readEvery) + 1

// sampleLog has the samples of the last hour.
type sampleLog struct {
	due int64 // when the next sample is due; owned by the node's clock

	mu  sync.Mutex // guards all; a leaf
	all []Sample
}

// takeReadings reads the counters of the node, its routes and its hops, if that is due. The node's clock calls it.
func (st *statistics) takeReadings(at int64) {
	x := &st.samples
	if at < x.due {
		return
	}
	x.due = at + int64(readEvery)
	st.routes.active.advance(at, st.node.table.Snapshot())
	st.advanceHops(at)
	s := st.node.Sample()
	x.mu.Lock()
	defer x.mu.Unlock()
	x.all = append(x.all[max(0, len(x.all)+1-maxSamples):], s)
}

// Sample returns the counters as they are now.
func (n *Node) Sample() Sample {
	c := &n.stats.count
	memory := [...]metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(memory[:])
	return Sample{
		Time: time.Now().UTC(), Received: c.received(), Copies: sumOf(c.by.copies[:]), Unrouted: c.unrouted.Load(),
		Outcomes:      admin.Outcomes{Accepted: c.outcome(wire.Accepted), Rejected: c.outcome(wire.Rejected), Released: c.outcome(wire.Released), Modified: c.outcome(wire.Modified)},
		Passed:        n.passing.links.Counts().Totals(),
		MessageMemory: n.budget.Used(), ProcessMemory: memory[0].Value.Uint64() - memory[1].Value.Uint64(),
	}
}

// Samples returns a sample for every 5 s of the last hour, the oldest first.
func (n *Node) Samples() []Sample {
	n.stats.samples.mu.Lock()
	defer n.stats.samples.mu.Unlock()
	return slices.Clone(n.stats.samples.all)
}
