package diagnosis

import (
	"maps"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/problem"
)

// sightings remembers since when callers have seen each cause in the cluster's list. No member has a
// record of a problem that shows only in the sums, or only at an older member. The zero value is ready for use.
type sightings struct {
	mu    sync.Mutex // a leaf
	byKey map[sightingKey]sighting
}

type sightingKey struct {
	origin string
	harm   harm
	state  string
}

type sighting struct{ since, last time.Time }

// note sets the time since which each cause has lasted.
func (s *sightings) note(now time.Time, causes []*cause) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byKey == nil {
		s.byKey = map[sightingKey]sighting{}
	}
	maps.DeleteFunc(s.byKey, func(_ sightingKey, x sighting) bool { return now.Sub(x.last) > returnsWithin })
	for _, c := range causes {
		since := c.since
		if began := c.began(now); began.After(since) { // Its effects have done more harm since then.
			since = began
		}
		line := c.line()
		key := sightingKey{c.Key, c.harm(), problem.StateWord(line.Type, line.State)}
		if x, wasSeen := s.byKey[key]; wasSeen && !isDeliberate(line.Problem) { // The members know when that was done.
			since = earlier(since, x.since)
		}
		s.byKey[key] = sighting{since, now}
		c.setSince(since)
	}
}
