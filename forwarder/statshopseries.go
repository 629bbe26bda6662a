package forwarder

import (
	"maps"
	"slices"

	"github.com/fingerpost/fingerpost/internal/base/seriesset"
)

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
