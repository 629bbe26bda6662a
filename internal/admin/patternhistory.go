package admin

import (
	"iter"

	"github.com/fingerpost/fingerpost/routetable"
)

// The bounds of a HISTORY of one pattern.
const (
	// To compare an old revision with its predecessor, the table undoes every later change. The
	// search ends when it has undone this many changes of routes in all, which takes about 0.2 s.
	patternHistoryWork = 200_000

	maxPatternChanges = 20   // entries of the answer
	maxPatternRows    = 1000 // routes of one entry
)

// patternHistory returns the recent changes of a pattern's routes, newest first. Each entry also has
// rows, the pattern's differences, their total, and summaries. The first has before, the pattern's
// configured routes before that change.
func (c *Core) patternHistory(caller Caller, pattern string, limit int) []any {
	list := []any{}
	summaries := summariser{core: c}
	for r, diff := range c.changesOf(pattern) {
		rows := make([]any, min(diff.Len(), maxPatternRows))
		for i := range rows {
			rows[i], _ = c.differenceMap(caller, new(diff.At(i)))
		}
		entry := revisionMap(r)
		entry["rows"] = rows
		entry["total"] = uint64(diff.Len())
		entry["summaries"] = summaryMaps(summaries.ofPattern(r, pattern))
		if len(list) == 0 {
			if before, ok := c.routesAt(caller, pattern, r.Revision-1); ok {
				entry["before"] = before
			}
		}
		list = append(list, entry)
		if len(list) == min(limit, maxPatternChanges) {
			break
		}
	}
	return list
}

// recentRevisions yields the revisions that can all be compared within patternHistoryWork, newest first.
func (c *Core) recentRevisions() iter.Seq[routetable.Revision] {
	return func(yield func(routetable.Revision) bool) {
		var later, work int
		for _, r := range c.shared.History(0, maxHistory) {
			later += 1 + r.Added + r.Removed + r.Updated
			work += later
			if work > patternHistoryWork || !yield(r) {
				return
			}
		}
	}
}

// changesOf yields the recent changes of a pattern's routes, newest first, each with the pattern's differences.
func (c *Core) changesOf(pattern string) iter.Seq2[routetable.Revision, *routetable.PackedDiff] {
	return func(yield func(routetable.Revision, *routetable.PackedDiff) bool) {
		for r := range c.recentRevisions() {
			diff, err := c.shared.PackedDiff(r.Revision-1, r.Revision)
			if err != nil {
				return // The history cannot restore this revision, or any older one.
			}
			diff.DeleteFunc(func(d routetable.Difference) bool {
				return !hasPattern(d.Before, pattern) && !hasPattern(d.After, pattern)
			})
			if diff.Len() > 0 && !yield(r, diff) {
				return
			}
		}
	}
}

func hasPattern(r *routetable.Route, pattern string) bool { return r != nil && r.Pattern == pattern }

// routesAt returns the configured routes of a pattern at a past revision, in table order. ok is
// false if that revision cannot be restored, or if the routes are too many.
func (c *Core) routesAt(caller Caller, pattern string, revision uint64) (maps []any, ok bool) {
	past, err := c.shared.Rehearse(Rollback{To: revision}.plan)
	if err != nil {
		return nil, false
	}
	routes, ok := past.After.RowsOf(pattern, maxPatternRows)
	maps = []any{}
	for _, r := range routes {
		if routetable.Configured(r.Origin) {
			maps = append(maps, c.rowMap(caller, r))
		}
	}
	return maps, ok
}
