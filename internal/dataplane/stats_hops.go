package dataplane

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/seriesset"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// maxHopSeries bounds the hops that have their own metric series. All other hops share one series.
// A hop with its own series keeps it until another needs it more: see hopClaims.
const maxHopSeries = 100

// otherSeries is the name of a shared counter.
const otherSeries = "other"

// hopCount is what the node counts for one hop.
type hopCount struct {
	name string
	// other is nil if these counters are a series. Otherwise it counts everything too, and is
	// statistics.otherHops or the series of the same name.
	other atomic.Pointer[hopCount]

	copies, accepted atomic.Uint64
	failures         failureLog
	// settleTimes holds the histogram's buckets, indexed like settleBounds.
	settleTimes [len(settleBounds) + 1]atomic.Uint64
	settleSum   atomic.Int64

	mu         sync.Mutex // guards the fields below; a leaf lock
	window     window
	wasFailing bool           // the state that was last logged
	settled    [2]settleTotal // the latest two readings that differ, the older first
}

// hopCountFor returns the counters of a hop. The caller holds Node.mu.
func (st *statistics) hopCountFor(name string) *hopCount {
	h := st.hops[name]
	if h != nil {
		return h
	}
	h = (&hopCount{name: name, window: newWindow(reading{at: now()})})
	if len(st.hops) < maxHopSeries {
		st.hops[name] = h
	} else {
		h.other.Store(&st.otherHops)
	}
	return h
}

// series returns the counters under which the metrics report the hop.
func (h *hopCount) series() *hopCount {
	if other := h.other.Load(); other != nil {
		return other.series()
	}
	return h
}

func (h *hopCount) add(copies, accepted uint32) {
	for ; h != nil; h = h.other.Load() {
		addTo(&h.copies, copies)
		addTo(&h.accepted, accepted)
	}
}

func (h *hopCount) addFailures(f *failures) {
	for ; h != nil; h = h.other.Load() {
		h.failures.add(f)
	}
}

func (h *hopCount) read(at int64) (reading, failures) {
	f := h.failures.read()
	return reading{at: at, accepted: uint32(h.accepted.Load()), failed: uint32(f.total()), refused: uint32(f.refused)}, f
}

// traffic returns the hop's outcomes and rates and, if it is failing, a sentence that says so.
func (h *hopCount) traffic() (t admin.Traffic, reason problem.Finding) {
	h.mu.Lock()
	defer h.mu.Unlock()
	latest, f := h.read(now())
	w := &h.window
	old := &h.window.forRates[0]
	t = f.report(h.accepted.Load())
	t.Rate = w.perSecond(latest.accepted-old.accepted+latest.failed-old.failed, latest.at)
	t.FailureRate = w.perSecond(latest.failed-old.failed, latest.at)
	refused, of, isFailing := w.judge(latest, f.at)
	t.Failing = isFailing
	if isFailing {
		reason = problem.Finding{Reason: fmt.Sprintf("%d of its last %d copies failed", refused, of), Error: t.LastError}
	}
	return t, reason
}

// setTraffic completes the description of a hop.
func (x *HopState) setTraffic(h *hopCount) {
	t, reason := h.traffic()
	t.Failing = t.Failing || x.Failing
	x.Traffic = t
	x.offerReason(reason)
}

// advanceHops takes a reading of each hop, and logs when a hop starts or stops failing.
func (st *statistics) advanceHops(at int64) {
	st.node.mu.Lock()
	all := slices.Collect(maps.Values(st.hops))
	peers := slices.Collect(maps.Values(st.node.hops.peers))
	st.node.mu.Unlock()
	unanswered := map[*hopCount]string{}
	for _, p := range peers {
		all = append(all, p.count)
		p.mu.Lock()
		if reason, isFailing := p.describeUnanswered(at); isFailing {
			unanswered[p.count] = reason
		}
		p.mu.Unlock()
	}
	for _, h := range all {
		_, failures := h.traffic()
		reason := cmp.Or(failures.String(), unanswered[h])
		hasChanged := h.advance(at, reason != "")
		if hasChanged && reason != "" {
			st.node.log.Warn("hop is failing", "hop", h.name, "reason", reason)
		} else if hasChanged {
			st.node.log.Info("hop is no longer failing", "hop", h.name)
		}
	}
}

// advance takes a reading, and reports whether the hop has started or stopped failing since the last one.
func (h *hopCount) advance(at int64, isFailing bool) (hasChanged bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	latest, _ := h.read(at)
	h.window.advance(latest)
	if total := h.settleTotal(); total != h.settled[1] {
		h.settled = [2]settleTotal{h.settled[1], total}
	}
	hasChanged = h.wasFailing != isFailing
	h.wasFailing = isFailing
	return hasChanged
}

// The time from sending a copy to its outcome is measured for a connection's first samplesInFull
// copies of each second, and then for one in sampleEvery. A sampled copy needs no extra field,
// because its send time can be derived from answerBy.
const (
	samplesInFull = 100
	sampleEvery   = 64

	// isSampled is the lowest bit of Copy.answerBy.
	isSampled = 1
)

var settleBounds = [...]time.Duration{
	250 * time.Microsecond, 500 * time.Microsecond, time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond, 10 * time.Millisecond,
	25 * time.Millisecond, 50 * time.Millisecond, 100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond,
	time.Second, 2500 * time.Millisecond, 5 * time.Second, 10 * time.Second, 30 * time.Second,
}

// settleSampler chooses the copies of a connection that are measured.
type settleSampler struct {
	skip  int // how many copies come before the next sample
	taken int // samples taken since began
	began int64
}

// sampleCopy marks an unsettled copy that has just been sent to a dialled hop. The caller holds the lock.
func (c *conn) sampleCopy(cp *Copy) {
	s := &c.counters.sampler
	at := c.clock()
	if at-s.began >= int64(time.Second) {
		s.began = at
		s.taken = 0
	}
	s.skip = 0
	s.taken++
	if s.taken >= samplesInFull {
		s.skip = sampleEvery - 1
	}
	cp.answerBy = (at + int64(c.node.options.FanOutTimeout)) | isSampled
}

// observeSettled records the time that a sampled copy has taken. The caller holds the lock.
func (c *conn) observeSettled(cp *Copy) {
	cp.answerBy &^= isSampled
	c.dialled.count.observe(time.Duration(c.clock()-cp.answerBy) + c.node.options.FanOutTimeout)
}

func (h *hopCount) observe(took time.Duration) {
	i, _ := slices.BinarySearch(settleBounds[:], took)
	h.series().settleTimes[i].Add(1)
	h.series().settleSum.Add(int64(took))
}

// settleTotal is a reading of a hop's sampled times.
type settleTotal struct {
	count uint64
	sum   time.Duration
}

func (h *hopCount) settleTotal() settleTotal {
	total := settleTotal{sum: time.Duration(h.settleSum.Load())}
	for i := range h.settleTimes {
		total.count += h.settleTimes[i].Load()
	}
	return total
}

// outcomeTime returns the mean of the sampled times in the last 5 to 10 s in which there were any, or 0.
func (h *hopCount) outcomeTime() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	total := h.settleTotal()
	return (total.sum - h.settled[0].sum) / time.Duration(max(total.count-h.settled[0].count, 1))
}

// Histogram is a cumulative histogram of durations.
type Histogram struct {
	// Count is the number of durations.
	Count uint64
	// Sum is the total of the durations, in seconds.
	Sum float64
	// Buckets maps an upper bound in seconds to the number of durations that do not exceed it.
	Buckets map[float64]uint64
}

func (h *hopCount) settleHistogram() *Histogram {
	x := &Histogram{Sum: time.Duration(h.settleSum.Load()).Seconds(), Buckets: map[float64]uint64{}}
	for i := range h.settleTimes {
		x.Count += h.settleTimes[i].Load()
		if i < len(settleBounds) {
			x.Buckets[settleBounds[i].Seconds()] = x.Count
		}
	}
	return x
}

// hopClaims lists the hops that exist, so that those in use can take the metric series of the others.
// That happens when the metrics are read, and costs nothing while every hop has a series.
type hopClaims struct {
	claims  map[string]seriesset.Claim
	waiting map[string][]*hopCount // the counters that add to the shared series, by the hop's name
}

func (x *hopClaims) add(h *hopCount, claim seriesset.Claim) {
	x.claims[h.name] = max(x.claims[h.name], claim)
	if h.series().name == otherSeries {
		x.waiting[h.name] = append(x.waiting[h.name], h)
	}
}

// findHopClaims looks at the node's peers, passed links, sources and routes. The caller holds no lock.
func (st *statistics) findHopClaims() *hopClaims {
	n := st.node
	x := &hopClaims{claims: map[string]seriesset.Claim{}, waiting: map[string][]*hopCount{}}
	n.mu.Lock()
	peers := slices.Collect(maps.Values(n.hops.peers))
	holders := slices.Collect(maps.Keys(st.hops))
	n.mu.Unlock()
	for _, p := range peers {
		if p.isHop() {
			x.add(p.count, seriesset.Lingering)
		} else {
			x.add(p.count, seriesset.InUse)
		}
	}
	for _, h := range n.passing.links.Hops() {
		if h.Connections > 0 {
			x.add(h.Counter.(passedHop).hopCount, seriesset.InUse)
		} else {
			x.add(h.Counter.(passedHop).hopCount, seriesset.Gone)
		}
	}
	if len(x.waiting) == 0 {
		return x
	}
	for _, s := range n.Sources() {
		x.claims[HopName(s.URL)] = seriesset.InUse
	}
	for name, isRouted := range n.hops.routed.among(slices.AppendSeq(holders, maps.Keys(x.waiting))) {
		if isRouted {
			x.claims[name] = seriesset.InUse
		}
	}
	return x
}

// reassignSeries hands series over. The caller holds Node.mu.
func (st *statistics) reassignSeries(x *hopClaims) {
	hasSeries := func(name string) bool { return st.hops[name] != nil }
	waiting := slices.DeleteFunc(slices.Collect(maps.Keys(x.waiting)), hasSeries)
	for _, handover := range seriesset.Reassign(slices.Collect(maps.Keys(st.hops)), waiting, x.claims) {
		st.hops[handover.From].other.Store(&st.otherHops)
		delete(st.hops, handover.From)
		heir := x.waiting[handover.To][0]
		heir.other.Store(nil)
		st.hops[handover.To] = heir
	}
	for name, counters := range x.waiting { // Passed links and message routes may have counted apart.
		for _, h := range counters {
			if holder := st.hops[name]; holder != nil && holder != h {
				h.other.Store(holder)
			}
		}
	}
}

func (h *hopCount) stats() *HopStats {
	f := h.failures.read()
	return &HopStats{Hop: h.name, Copies: h.copies.Load(), Outcomes: f.report(h.accepted.Load()).Outcomes, SettleTime: h.settleHistogram()}
}

// hopStats adds up the peers that share a name, and the peers that have no series of their own.
func (st *statistics) hopStats() []HopStats {
	claims := st.findHopClaims()
	st.node.mu.Lock()
	st.reassignSeries(claims)
	stats := make(map[*hopCount]*HopStats, len(st.hops)+1)
	for _, h := range st.hops {
		stats[h] = h.stats()
	}
	stats[&st.otherHops] = st.otherHops.stats()
	peers := slices.Collect(maps.Values(st.node.hops.peers))
	st.node.mu.Unlock()
	for _, p := range peers {
		h := stats[p.count.series()]
		if h == nil {
			continue // The peer is newer than stats.
		}
		if p.up.Load() {
			h.Connected++
		}
		for _, q := range p.allQueues() {
			h.Waiting += q.Busy()
		}
	}
	for _, p := range st.node.passing.links.Hops() {
		if h := stats[p.Counter.(passedHop).series()]; h != nil {
			h.Connected += p.Connections
		}
	}
	all := make([]HopStats, 0, len(stats))
	for _, h := range stats {
		all = append(all, *h)
	}
	slices.SortFunc(all, func(a, b HopStats) int { return strings.Compare(a.Hop, b.Hop) })
	return all
}
