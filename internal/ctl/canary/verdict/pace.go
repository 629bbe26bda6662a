package verdict

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
)

// A source pulls only what its workers take. So a version that cannot keep up fails nothing, and no copy
// waits very long. Instead the whole name slows down, and the messages pile up at the broker. Where
// there is much credit, as between members, they first pile up at the new route.
//
// For example, the old version answers 100 messages a second, and is busy half of the time, so it could do
// 200. The new one can do 20. At a share of 50 % the name then gets only 40 answers a second. That is clearly
// less than 100, the new route's 20 are clearly less than 200, and its copies wait longer. So it falls behind.

const (
	clearlyLess = 0.75                   // a rate below this part of another one is no noise
	ageNoise    = 100 * time.Millisecond // ages that differ by less count as equal

	// The new route's oldest copy waits clearly longer if it is this many times as old as the old route's
	// oldest, or as its own was on average in the first step.
	olderThanOld   = 2
	olderThanStart = 3
)

// samples adds up what readings have shown of the unanswered copies.
type samples struct {
	count            int
	oldBusy, newBusy int           // the readings in which the route had an unanswered copy
	newAges          time.Duration // the sum of the ages of the new route's oldest copy
}

func (s *samples) add(oldRoute, newRoute admin.CanaryRoute) {
	s.count++
	if oldRoute.Unanswered > 0 {
		s.oldBusy++
	}
	if newRoute.Unanswered > 0 {
		s.newBusy++
		s.newAges += newRoute.Unanswered
	}
}

// Period holds the figures of an earlier part of a canary, which is usually a step.
type Period struct {
	old              Counts
	oldRate, newRate float64       // answers per second
	oldLoad          float64       // the part of the time in which the old route was busy
	oldAge           time.Duration // of the old route's oldest copy, at the end
	newAge           time.Duration // of the new route's oldest copy, on average while it had one
}

// PeriodOf returns the figures between two readings, on which v is the verdict.
func PeriodOf(v Verdict, first, last Reading) Period {
	seconds := max(last.At.Sub(first.At), time.Second).Seconds()
	oldRoute, _ := last.Routes()
	return Period{
		old:     v.Old,
		oldRate: float64(v.Old.Answered()) / seconds,
		newRate: float64(v.New.Answered()) / seconds,
		oldLoad: float64(last.samples.oldBusy-first.samples.oldBusy) / float64(max(last.samples.count-first.samples.count, 1)),
		oldAge:  oldRoute.Unanswered,
		newAge:  (last.samples.newAges - first.samples.newAges) / time.Duration(max(last.samples.newBusy-first.samples.newBusy, 1)),
	}
}

// periodBefore returns the figures before the step that begins with r. A run that has begun at this
// step has only the old route's totals.
func (r Reading) periodBefore() Period {
	if n := len(r.Earlier); n > 0 {
		return r.Earlier[n-1]
	}
	oldRoute, _ := r.Routes()
	return Period{old: countsOf(oldRoute.Caused)}
}

// fallsBehind reports whether messages pile up because the new route is slower than the old one.
func fallsBehind(v Verdict, first, last Reading) bool {
	if len(first.Earlier) == 0 {
		return false
	}
	now := PeriodOf(v, first, last)
	bestRate := 0.0
	for _, p := range first.Earlier {
		bestRate = max(bestRate, p.oldRate+p.newRate)
	}
	isNameSlower := now.oldRate+now.newRate < clearlyLess*bestRate
	isPilingUp := float64(v.New.Answered()+v.New.Released+v.New.PreSettled) < clearlyLess*float64(v.New.Made)
	if !isNameSlower && !isPilingUp {
		return false
	}

	// Behind a backlog, two versions do more than either one. The new one need only match what the old
	// one can do, which is its rate divided by its load.
	start := first.Earlier[0]
	if now.newRate*start.oldLoad > clearlyLess*start.oldRate {
		return false
	}

	// The traffic may have fallen. Then the new route's copies wait no longer than the old route's.
	if first.IsFullShare {
		now.oldAge = first.periodBefore().oldAge
	}
	_, newRoute := last.Routes()
	if newRoute.Unanswered <= olderThanOld*now.oldAge+ageNoise {
		return false
	}

	// Or they take longer by nature, and did so from the start, when a reading found a lone copy half
	// done on average. But a route that was at its limit even then still has the same rate.
	waitsLonger := newRoute.Unanswered > olderThanStart*start.newAge+ageNoise
	hasSameRate := min(now.newRate, start.newRate) >= clearlyLess*max(now.newRate, start.newRate)
	return waitsLonger || hasSameRate
}
