package absentworkers

import (
	"fmt"
	"maps"
	"slices"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/problem"
	routepattern "github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// CheckEdit refuses an edit by which one of the names gets a further copying route.
func (w *Watch) CheckEdit(names []string, before, after *routetable.Snapshot) error {
	for _, name := range names {
		was := copyingRoutes(before, name)
		now := copyingRoutes(after, name)
		if countCopies(now) <= countCopies(was) {
			continue
		}
		isNew := func(r *routetable.Route) bool {
			return !slices.ContainsFunc(was, func(old *routetable.Route) bool { return old.ID == r.ID })
		}
		culprit := now[max(slices.IndexFunc(now, isNew), 0)]
		return admin.Refuse(admin.StatusConflict,
			"competing consumers read %q, and while they restart, the route %s would accept their jobs, which no worker then gets: %s; "+
				"to move the name, make that route a fallback, and stop the workers",
			routetable.MaskUserinfo(name), nameOf(culprit), safeForms(name, now))
	}
	return nil
}

// EditWarnings returns a warning for each edited route that copies the messages of competing consumers.
// It serves the changes that CheckEdit does not see, such as loads.
func (w *Watch) EditWarnings(edited []*routetable.Route, after *routetable.Snapshot) (all []routetable.Warning) {
	type routeKey struct{ pattern, address string }
	names := map[routeKey][]string{}
	var patterns []string
	for _, r := range edited {
		patterns = append(patterns, r.Pattern)
	}
	for _, name := range w.NamesUnder(patterns) {
		for _, r := range copyingRoutes(after, name) {
			key := routeKey{r.Pattern, r.Address}
			names[key] = append(names[key], fmt.Sprintf("%q", routetable.MaskUserinfo(name)))
		}
	}
	for _, r := range edited {
		if copied := names[routeKey{r.Pattern, r.Address}]; len(copied) > 0 {
			all = append(all, routetable.Warning{Pattern: r.Pattern, Address: r.Address, What: fmt.Sprintf(
				"competing consumers read %s, and will miss the messages that the route accepts while they restart: %s",
				problem.ListSome(copied), advice)})
		}
	}
	return all
}

// NamesUnder returns, sorted, the names with competing consumers that some patterns may match.
func (w *Watch) NamesUnder(patterns []string) (names []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, pattern := range patterns {
		name, isLiteral := routepattern.LiteralOf(pattern)
		if !isLiteral {
			return slices.Sorted(maps.Keys(w.consumers))
		}
		if len(w.consumers[name]) > 0 {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
