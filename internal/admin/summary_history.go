package admin

import (
	"cmp"
	"slices"
	"sync"

	"github.com/fingerpost/fingerpost/routetable"
)

// A summary of a past change needs the tables before and after it. Restoring one reads every route, in
// about 50 ms for a million. So one answer restores only a few large tables, and the summaries are
// cached. The console asks every few seconds, and gets the older ones with its later requests.

const (
	restoreWork = 4_000_000 // the routes that one answer may read

	maxCachedSummaries     = 2000
	maxSummarisedRevisions = 50 // as many as the console shows
)

// summaryKey names a change, or its part in one pattern. A restored backup may repeat a revision's number.
type summaryKey struct {
	revision  uint64
	at        int64
	ofPattern bool
	pattern   string
}

type summaryCache struct {
	mu  sync.Mutex // a leaf lock
	all map[summaryKey][]summary
}

func (c *summaryCache) get(key summaryKey) (list []summary, isKnown bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	list, isKnown = c.all[key]
	return list, isKnown
}

func (c *summaryCache) put(key summaryKey, list []summary) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.all == nil || len(c.all) == maxCachedSummaries {
		c.all = map[summaryKey][]summary{}
	}
	c.all[key] = list
}

// summariser finds the summaries for one answer.
type summariser struct {
	core *Core
	work int
}

// find returns the cached summaries of a change, or else those that tell returns. It returns nil if the
// work of the answer is used up, or if the history cannot restore the change.
func (s *summariser) find(key summaryKey, tell func(before, after *routetable.Snapshot) []summary) []summary {
	list, isKnown := s.core.summaries.get(key)
	if isKnown || s.work >= restoreWork {
		return list
	}
	s.work += 2 * s.core.shared.Snapshot().Len()
	before, beforeErr := s.core.shared.Rehearse(Rollback{To: key.revision - 1}.plan)
	after, afterErr := s.core.shared.Rehearse(Rollback{To: key.revision}.plan)
	if beforeErr == nil && afterErr == nil {
		list = tell(before.After, after.After)
	}
	s.core.summaries.put(key, list)
	return list
}

// ofPattern returns the summary of what a change has done to one pattern, if there is one.
func (s *summariser) ofPattern(r routetable.Revision, pattern string) []summary {
	key := summaryKey{revision: r.Revision, at: r.At.UnixNano(), ofPattern: true, pattern: pattern}
	return s.find(key, func(before, after *routetable.Snapshot) []summary {
		return s.core.summariesOfRevision(r, before, after, []string{pattern})
	})
}

// ofChange returns the summaries of a change if they tell all of it, and otherwise nil.
func (s *summariser) ofChange(r routetable.Revision) []summary {
	return s.find(summaryKey{revision: r.Revision, at: r.At.UnixNano()}, func(before, after *routetable.Snapshot) []summary {
		diff, err := s.core.shared.PackedDiff(r.Revision-1, r.Revision)
		if err != nil {
			return nil
		}
		var patterns []string
		for i := range diff.Len() {
			d := diff.At(i)
			patterns = append(patterns, cmp.Or(d.After, d.Before).Pattern)
		}
		list := s.core.summariesOfRevision(r, before, after, patterns)
		if len(list) < len(slices.Compact(slices.Sorted(slices.Values(patterns)))) {
			return nil
		}
		return list
	})
}

// recentSummaries returns the summaries of the small changes below a revision, by revision. 0 stands for
// no bound. The steps of a move get none, since they only move links.
func (c *Core) recentSummaries(below uint64) map[uint64][]summary {
	s := summariser{core: c}
	all := map[uint64][]summary{}
	for r := range c.recentRevisions() {
		size := r.Added + r.Removed + r.Updated
		switch {
		case len(all) == maxSummarisedRevisions:
			return all
		case below > 0 && r.Revision >= below:
		case size > 0 && size <= maxChangeRows && r.Objects == 0 && !isStepOfMove(r):
			all[r.Revision] = s.ofChange(r)
		}
	}
	return all
}

func isStepOfMove(r routetable.Revision) bool { return r.Purpose().Move != "" }
