package forwarder

import (
	"runtime/metrics"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Sample is the node's main counters at one time.
type Sample struct {
	Time time.Time `json:"time"`

	Received uint64 `json:"received"`
	Copies   uint64 `json:"copies"`
	Unrouted uint64 `json:"unrouted"`
	Outcomes        // that senders were told

	Passed PassedTotals `json:"passed"` // the counters above leave passed links out

	MessageMemory int64  `json:"messageMemory"` // bytes that the budget counts
	ProcessMemory uint64 `json:"processMemory"` // bytes that the Go runtime holds of the system
}

// PassedTotals sums up the counters of passed links.
type PassedTotals = admin.PassedTotals

// maxSamples covers an hour.
const maxSamples = int(time.Hour/readEvery) + 1

// sampleLog has the samples of the last hour.
type sampleLog struct {
	due int64 // of the next one; the node's clock owns it

	mu  sync.Mutex // guards all; a leaf
	all []Sample
}

// takeReadings reads the counters of the node, its routes and its hops, if that is due. The node's clock calls it.
func (n *Node) takeReadings(at int64) {
	x := &n.samples
	if at < x.due {
		return
	}
	x.due = at + int64(readEvery)
	n.routeCounts.active.advance(at)
	n.advanceHops(at)
	s := n.Sample()
	x.mu.Lock()
	defer x.mu.Unlock()
	x.all = append(x.all[max(0, len(x.all)+1-maxSamples):], s)
}

// Sample returns the counters as they are now.
func (n *Node) Sample() Sample {
	c := &n.count
	memory := [...]metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(memory[:])
	return Sample{
		Time: time.Now().UTC(), Received: c.received(), Copies: sumOf(c.by.copies[:]), Unrouted: c.unrouted.Load(),
		Outcomes:      Outcomes{Accepted: c.outcome(wire.Accepted), Rejected: c.outcome(wire.Rejected), Released: c.outcome(wire.Released), Modified: c.outcome(wire.Modified)},
		Passed:        n.links.Counts().Totals(),
		MessageMemory: n.budget.Used(), ProcessMemory: memory[0].Value.Uint64() - memory[1].Value.Uint64(),
	}
}

// Samples returns a sample for every 5 s of the last hour, the oldest first.
func (n *Node) Samples() []Sample {
	n.samples.mu.Lock()
	defer n.samples.mu.Unlock()
	return slices.Clone(n.samples.all)
}
