package forwarder

import (
	"math"
	"time"
)

// A rate is the difference between a counter and an earlier reading of it. The node's clock takes the
// readings, so a message costs nothing for them.

const (
	// readEvery is the time between two readings. A rate covers one to two such periods.
	readEvery = 5 * time.Second

	// A route or a hop is failing if it has lately refused enoughCopies, and more than it has accepted.
	// With little traffic, "lately" stretches until it has that many copies, by up to judgeFor.
	enoughCopies = 5
	judgeFor     = time.Minute

	// failingFor is how long after its last failure a route or a hop that gets no copies is still failing.
	failingFor = 30 * time.Second
)

// reading is the counters of a route or a hop at one time. They wrap, since only differences matter.
type reading struct {
	at                        int64
	matched, picked           uint32 // of a route: see routeCount.isPicked
	accepted, failed, refused uint32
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

// perSecond returns the rate, to two decimals, of a counter that has grown by some since the older reading.
func (w *window) perSecond(grown uint32, at int64) float64 {
	return math.Round(100*float64(grown)/max(time.Duration(at-w.forRates[0].at).Seconds(), 1)) / 100
}

// judge returns how many copies were lately refused, of how many, and whether that is failing.
func (w *window) judge(r reading, lastFailure int64) (refused, of uint32, isFailing bool) {
	refused, accepted := r.refused-w.forVerdict[0].refused, r.accepted-w.forVerdict[0].accepted
	return refused, refused + accepted, refused >= enoughCopies && refused > accepted && r.at-lastFailure < int64(failingFor)
}

// isIdle reports whether nothing has happened since any of the readings.
func (w *window) isIdle(r reading) bool {
	rates, verdict := w.forRates[0], w.forVerdict[0]
	rates.at = r.at
	return rates == r && verdict.refused == r.refused
}
