package linkroute

import (
	"maps"
	"slices"

	"github.com/fingerpost/fingerpost/internal/base/seriesset"
)

// maxSeries limits the number of hops that have their own metric series.
const maxSeries = 100

// hopSeries says which hops have their own series. Each hop counts for itself, and the counts of those
// without a series move to a shared one when the metrics are read. Router.mu guards it.
type hopSeries struct {
	holders map[string]bool // each is in Router.hops
	other   series
	former  series // the series that were given up, so that the totals do not fall
}

func (x *hopSeries) admit(hop string) {
	if len(x.holders) < maxSeries {
		x.holders[hop] = true
	}
}

// moveTo adds the counters to another series, and resets them.
func (s *series) moveTo(to *series) {
	s.toBroker.moveTo(&to.toBroker)
	s.toClient.moveTo(&to.toClient)
	for i := range s.refusals {
		to.refusals[i].Add(s.refusals[i].Swap(0))
	}
}

func (m *messageCounts) moveTo(to *messageCounts) {
	to.messages.Add(m.messages.Swap(0))
	to.accepted.Add(m.accepted.Swap(0))
	to.rejected.Add(m.rejected.Swap(0))
	to.released.Add(m.released.Swap(0))
	to.modified.Add(m.modified.Swap(0))
	to.noOutcome.Add(m.noOutcome.Swap(0))
}

// reassignSeries gives the series of unused hops to those that lack one. The caller holds no lock.
func (r *Router) reassignSeries() {
	r.mu.Lock()
	names := slices.Collect(maps.Keys(r.hops))
	r.mu.Unlock()
	if len(names) > maxSeries {
		r.Survey.KeepTotalsOf(r.handOverSeries(r.Node.AreRouted(names)))
	}
}

// handOverSeries returns the hops that have a series afterwards. It forgets the unused ones that have none.
func (r *Router) handOverSeries(isRouted map[string]bool) (holders []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	x := &r.series
	claims := map[string]seriesset.Claim{}
	var waiting []string
	for name, h := range r.hops {
		switch {
		case isRouted[name] || h.links.Load() > 0:
			claims[name] = seriesset.InUse
		case h.users > 0 || h.isMissed():
			claims[name] = seriesset.Lingering
		}
		if !x.holders[name] {
			waiting = append(waiting, name)
		}
	}
	for _, handover := range seriesset.Reassign(slices.Collect(maps.Keys(x.holders)), waiting, claims) {
		r.hops[handover.From].series.moveTo(&x.former)
		delete(x.holders, handover.From)
		x.holders[handover.To] = true
	}
	for name, h := range r.hops {
		if claims[name] == seriesset.Gone && !x.holders[name] {
			h.series.moveTo(&x.other)
			delete(r.hops, name)
		}
	}
	return slices.Collect(maps.Keys(x.holders))
}
