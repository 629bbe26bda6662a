package web

import (
	"slices"
	"sync"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// maxSourceSeries limits how many sources get their own series. The remaining sources share the
// series labelled otherSources.
const (
	maxSourceSeries = 100
	otherSources    = "other"
)

// sourceCounts holds the counters of a source: its retries, and then its message counts in the
// order of sourceFates.
type sourceCounts [5]uint64

var sourceFates = [...]string{"received", "accepted", "dead-lettered", "expired"}

// sourceSeries remembers between scrapes which series each source is counted in. A source keeps its
// series while it exists. Counts that it has added to the series "other" stay there, so that no
// counter jumps.
type sourceSeries struct {
	mu  sync.Mutex
	own map[string]bool // the sources with series of their own
	// shared holds the counts of the remaining sources at the last scrape.
	shared map[string]sourceCounts
	other  sourceCounts
}

// collect emits the series of the sources that are in use.
func (x *sourceSeries) collect(list func() []dataplane.SourceState, put func(d metric, v float64, labels ...string)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	// An unused source may have the same name as another source.
	sources := slices.DeleteFunc(list(), func(s dataplane.SourceState) bool { return problem.SourceState(s.State) == problem.SourceUnused })
	own := map[string]bool{}
	shared := map[string]sourceCounts{}
	for _, s := range sources {
		if x.own[s.Name] {
			own[s.Name] = true
		}
	}
	otherStates := map[string]int{}
	var otherHeld, otherAside int
	for _, s := range sources {
		counts := sourceCounts{s.Retries, s.Received, s.Accepted, s.DeadLettered, s.Expired}
		last, wasShared := x.shared[s.Name]
		getsSeries := !wasShared && len(own) < maxSourceSeries && s.Name != otherSources
		if own[s.Name] || getsSeries {
			own[s.Name] = true
			putSource(put, s.Name, map[string]int{s.State: 1}, s.Held, s.SetAside, counts)
			continue
		}
		x.other.addGrowth(last, counts)
		shared[s.Name] = counts
		otherStates[s.State]++
		otherHeld += s.Held
		otherAside += s.SetAside
	}
	x.own = own
	x.shared = shared
	if len(shared) > 0 {
		putSource(put, otherSources, otherStates, otherHeld, otherAside, x.other)
	}
}

// addGrowth adds the increase of a source's counters between two scrapes. The counters of a source
// restart at zero when the source is changed.
func (c *sourceCounts) addGrowth(last, now sourceCounts) {
	for i := range c {
		if now[i] >= last[i] {
			now[i] -= last[i]
		}
		c[i] += now[i]
	}
}

func putSource(put func(d metric, v float64, labels ...string), name string, states map[string]int, held, aside int, counts sourceCounts) {
	for state, n := range states {
		put(sourceState, float64(n), name, state)
	}
	put(sourceHeld, float64(held), name)
	put(sourceSetAside, float64(aside), name)
	put(sourceRetries, float64(counts[0]), name)
	for i, fate := range sourceFates {
		put(sourceMessages, float64(counts[1+i]), name, fate)
	}
}
