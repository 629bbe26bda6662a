package routetable

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable/internal/index"
)

// An edit gives the warnings of Lint for the configured routes that it adds or updates. Its cost must
// not grow with the table, so it leaves out a check that would read many routes.

const (
	maxEditCandidates = 2 * manyRoutes // the most routes that one lookup of an edit's check may try
	editLookups       = 32             // the lookups that an edit may make for each of its routes
)

// warnTouched appends the warnings that depend on other routes, for a route of an edit.
func (s *Snapshot) warnTouched(dst []Warning, r *Route) []Warning {
	_, leadsToName := nextName(r)
	competes := r.Fallback || r.Pick == PickAny || s.mode(r.Pattern) != address.AllRoutes
	dependsOnOthers := competes || leadsToName || r.HasCaptures()
	if !dependsOnOthers || !Configured(r.Origin) {
		return dst
	}
	l := linter{snapshot: s, isForEdit: true}
	if r.Pick == PickAny || r.HasCaptures() {
		dst = l.warnOfOwnGroup(dst, r)
	}
	if r.Mode == ModeMessage {
		dst = l.warnShadowed(dst, r)
	}
	return l.warnNames(l.warnForm(dst, r), r)
}

// warnOfOwnGroup appends the warnings that compare r with the other routes of its group.
func (l *linter) warnOfOwnGroup(dst []Warning, r *Route) []Warning {
	if n := l.snapshot.index.Count(textKind(r.Pattern), r.Pattern); n < 2 || n > manyRoutes {
		return dst
	}
	isPartner := func(o *Route) bool { return groupOf(o) == groupOf(r) }
	same := &patternRoutes{groups: groupRoutes(nil, l.snapshot.routesOf(r.Pattern), isPartner)}
	dst = warnGroup(dst, r, same)
	if !r.HasCaptures() || MaskUserinfo(r.Address) != r.Address { // The warning would confirm a guessed password.
		return dst
	}
	for _, w := range l.snapshot.warnDuplicates(nil, same.groups[0].first(), same) {
		if w.Address == r.Address {
			dst = append(dst, w)
		}
	}
	return dst
}

// mayLookUp counts a lookup of a name, and reports whether the run can afford it.
func (l *linter) mayLookUp(name string) bool {
	if !l.isForEdit {
		return true
	}
	l.lookups++
	m := l.snapshot.caches.matchers.Get().(*Matcher)
	defer l.snapshot.caches.putMatcher(m)
	l.snapshot.index.Find(&m.probes, name, index.Hash(name))
	return l.lookups <= editLookups && m.probes.Len(&l.snapshot.index) <= maxEditCandidates
}

// coveringByLookup is covering without the linter's stars. A pattern "prefix*" that covers r's also
// matches the prefix of r's.
func (l *linter) coveringByLookup(r *Route, is func(*Route) bool) *Route {
	p := r.compiled.pattern
	prefix := p.Prefix()
	if !l.mayLookUp(prefix) || l.snapshot.index.Count(textKind(r.Pattern), r.Pattern) > maxEditCandidates {
		return nil
	}
	for _, o := range sortRoutes(slices.AppendSeq(l.snapshot.routesOf(r.Pattern), l.snapshot.fitting(prefix))) {
		_, isStar := o.compiled.pattern.StarPrefix()
		covers := o.Pattern == r.Pattern || ((isStar || p.IsLiteral()) && o.compiled.pattern.Covers(p))
		if covers && is(o) && o.alwaysCounts() {
			return o
		}
	}
	return nil
}

// MirroredWarnings joins the warnings that one change has got in a table and in its mirror (see
// [Table.Follow]). Only the mirror has the routes of receivers and files, so it alone says whether a
// name has a route.
//
// It serves the router itself.
func MirroredWarnings(source, mirror []Warning) []Warning {
	return JoinWarnings(slices.DeleteFunc(slices.Clone(source), Warning.IsUnroutedName), mirror)
}
