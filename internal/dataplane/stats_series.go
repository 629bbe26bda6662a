package dataplane

import (
	"maps"
	"sync"

	"github.com/fingerpost/fingerpost/internal/admin"
)

// RouteStats counts a copy for the last route on its way. That is often a receiver's, and all of those
// share the series "other". The series here name the configured routes that led to a copy, and the
// address whose receivers failed it.

// CausedSeries implements admin.RouteObserver.
func (o *routeObserver) CausedSeries() []admin.CausedSeries {
	return o.node.stats.routes.causedSeries()
}

func (c *routeCounts) causedSeries() (all []admin.CausedSeries) {
	c.mu.Lock()
	series := maps.Clone(c.series)
	c.mu.Unlock()
	for id, name := range series {
		all = append(all, admin.CausedSeries{Pattern: name.pattern, Address: name.address, Caused: c.causedBy(id)})
	}
	return all
}

// ReceiverFailures implements admin.RouteObserver.
func (o *routeObserver) ReceiverFailures() map[string]admin.Outcomes {
	return o.node.stats.routes.receivers.collect(now())
}

// receiverFailures counts failed copies by their receiver's address, so a total outlasts the receivers.
// An address gets its series with its first failure, and healthy ones therefore use none up.
type receiverFailures struct {
	mu        sync.Mutex // a leaf
	byAddress map[string]*receiverSeries
	other     receiverSeries
}

type receiverSeries struct {
	outcomes admin.Outcomes
	failedAt int64
}

func (x *receiverFailures) add(address string, f *failures) {
	x.mu.Lock()
	defer x.mu.Unlock()
	series := x.byAddress[address]
	switch {
	case series != nil:
	case len(x.byAddress) >= maxRouteSeries || address == otherSeries:
		series = &x.other
	default:
		series = &receiverSeries{}
		x.byAddress[address] = series
	}
	series.outcomes.Add(admin.Outcomes{Rejected: f.rejected, Released: f.released - f.reassigned, Modified: f.modified})
	series.failedAt = f.at
}

// collect returns the totals. If all series are taken, it first frees those that have long had no failure.
func (x *receiverFailures) collect(at int64) map[string]admin.Outcomes {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.byAddress) >= maxRouteSeries {
		maps.DeleteFunc(x.byAddress, func(_ string, s *receiverSeries) bool { return at-s.failedAt > int64(failuresListedFor) })
	}
	totals := map[string]admin.Outcomes{otherSeries: x.other.outcomes}
	for address, series := range x.byAddress {
		totals[address] = series.outcomes
	}
	return totals
}
