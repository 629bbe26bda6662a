package failshare

import (
	"time"

	"github.com/fingerpost/fingerpost/routetable"
)

// Sample holds the recent copies of a route at one member of a cluster.
type Sample struct {
	Own, Rivals Counts        // Rivals are the competing routes; members exchange this name
	Span        time.Duration // how long the counts go back
	Lifetime    uint64        // all copies that the route has had at the member
}

// Sample returns the counts of the route's window. A route that has not failed lately has no window, so
// its counts are those of the last few seconds.
func (l *Look) Sample(r *routetable.Route) Sample {
	l.watch.mu.Lock()
	defer l.watch.mu.Unlock()
	g := l.groupOf(r)
	s := Sample{Lifetime: g.present.of[r.ID].Total()}
	if w, isOpen := l.watch.windows[r.ID]; isOpen && w.address == r.Address {
		s.Own = g.since(w.older, r.ID)
		s.Rivals, _ = g.competitorsSince(w.older, r.ID)
		s.Span = l.at.Sub(w.olderAt)
		return s
	}
	s.Own.Accepted = g.since(g.earlier, r.ID).Accepted // Any failures are those of an earlier address.
	s.Rivals, _ = g.competitorsSince(g.earlier, r.ID)
	s.Span = earlierAge
	return s
}

// Sum is the verdict on a route's copies at all members.
type Sum struct {
	Copies                  uint64 // the route's recent copies
	Share, CompetitorsShare float64
	IsOutlier               bool

	FaultShare float64
	IsDegraded bool
}

// SumOf judges a route by the samples of all members.
//
// A busy member's window is shorter than that of a quiet one, so the plain sum would overrate the quiet
// member. Each sample is therefore stretched to the longest span, as far as its member has had copies.
func SumOf(r *routetable.Route, samples []Sample) Sum {
	var longest time.Duration
	for _, s := range samples {
		longest = max(longest, s.Span)
	}
	var own, competitors, stretchedOwn, stretchedCompetitors Counts
	for _, s := range samples {
		stretch := 1.0
		if s.Own.Total() > 0 && s.Span > 0 {
			stretch = min(float64(longest)/float64(s.Span), float64(s.Lifetime)/float64(s.Own.Total()))
		}
		own.add(s.Own, 1)
		competitors.add(s.Rivals, 1)
		stretchedOwn.add(s.Own, stretch)
		stretchedCompetitors.add(s.Rivals, stretch)
	}
	return Sum{
		Copies:           own.Total(),
		Share:            stretchedOwn.Share(),
		CompetitorsShare: stretchedCompetitors.Share(),
		IsOutlier:        competes(r) && hasEnough(own, competitors) && isFarWorse(stretchedOwn, stretchedCompetitors),
		FaultShare:       stretchedOwn.FaultShare(),
		IsDegraded:       isDegraded(own.Total(), stretchedOwn.FaultShare()),
	}
}

func (c *Counts) add(more Counts, times float64) {
	c.Accepted += uint64(float64(more.Accepted) * times)
	c.Failed += uint64(float64(more.Failed) * times)
	c.Faults += uint64(float64(more.Faults) * times)
	c.Received += uint64(float64(more.Received) * times)
}
