package routetable

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
)

// A passed link goes to exactly one hop, which is chosen before any message is seen. The checks in
// this file refuse routes that would break that rule. They also warn of link routes that take
// addresses from other routes.

// checkLinkRoute refuses the columns and addresses that a link route cannot have.
func checkLinkRoute(r *Route) error {
	const seesNoMessage = "a link is passed before any message is seen: remove the column, or use mode message"
	switch {
	case r.Mode == ModeMessage:
		return nil
	case r.When != "":
		return &RefusedError{What: "a link route cannot have a when", Where: "mode", Hint: seesNoMessage}
	case r.Selector != "":
		return &RefusedError{What: "a link route cannot have a selector", Where: "mode", Hint: seesNoMessage}
	case r.Optional:
		return &RefusedError{
			What:  "a link route cannot be optional",
			Where: "mode",
			Hint:  "a link has one far end: remove optional, or use mode message",
		}
	// The address is empty for a replace-all op, which lists its addresses separately.
	case r.Address != "" && !mayBeAMQP(r.Address):
		return &RefusedError{
			What: "a link route cannot lead to " + short(arrowField(MaskUserinfo(r.Address))), Where: "mode",
			Hint: "write the amqp:// or amqps:// address of a broker, or use mode message",
		}
	}
	return nil
}

// mayBeAMQP reports whether a route's address can expand to an amqp or amqps hop. It leaves the
// refusal of a malformed address to compiled.compile.
func mayBeAMQP(text string) bool {
	t := compileTemplate(text)
	if t.literal {
		var h address.Parsed
		return h.Parse(t.value) != nil || h.Hop.IsDialled()
	}
	normal := strings.ToLower(templateKey(text)[1:])
	return normal[0] == '$' || strings.HasPrefix(normal, "amqp:") || strings.HasPrefix(normal, "amqps:")
}

// linkRank identifies a set of link routes from which a link uses only one route.
type linkRank struct {
	pattern  string
	fallback bool
	mode     Mode
}

func rankOf(rec record) linkRank { return linkRank{rec.pattern(), rec.fallback(), rec.mode()} }

// areOneGroup reports whether two link routes of one pattern form a group from which the pick
// column selects one route.
func areOneGroup(a, b record) bool { return a.pick() == b.pick() && a.pick() != PickAll }

// checkFanOut refuses a change after which a link would take two routes of one pattern and mode.
func (s *Snapshot) checkFanOut(changed ChangeLists) error {
	if s.links.count < 2 {
		return nil
	}
	crowded := map[linkRank]bool{} // A rank with many routes is checked only once.
	for _, routes := range [...]RouteList{changed.Added, changed.Updated} {
		for i := routes.Len() - 1; i >= 0; i-- {
			rec := s.record(uint32(routes.id(i)))
			if !rec.isLink() || crowded[rankOf(rec)] {
				continue
			}
			conflict, read := s.fanOutConflict(rec)
			if conflict != nil {
				r := routes.compiled(i)
				return &routeError{atLine(r, fanOutError(r, s.peekRoute(conflict.slot()))), r}
			}
			if read > manyRoutes {
				crowded[rankOf(rec)] = true
			}
		}
	}
	return nil
}

// fanOutConflict returns a link route that a link would use in addition to rec, or nil. It also
// returns the number of routes that it read.
func (s *Snapshot) fanOutConflict(rec record) (conflict record, read int) {
	rank := rankOf(rec)
	s.recordsOf(rec.pattern(), func(o record) bool {
		read++
		if o.isLink() && o.slot() != rec.slot() && !areOneGroup(o, rec) && rankOf(o) == rank {
			conflict = o
		}
		return conflict == nil
	})
	return conflict, read
}

func fanOutError(r, conflict *Route) error {
	return &RefusedError{
		What:  fmt.Sprintf("a link would take both %s (pick %s) and %s (pick %s)", routeText(conflict), conflict.Pick, routeText(r), r.Pick),
		Where: "mode",
		Hint:  "a link has one far end: give both routes pick first or both pick any, or replace the one by the other",
	}
}

// The bounds on the records that one edit and one lint read to find overlaps of wildcard patterns.
const (
	editOverlapReads = 50_000
	lintOverlapReads = 2_000_000
)

// maxOverlapWarnings bounds the warnings about one route.
const maxOverlapWarnings = 3

// overlapFinder warns where a link route shares addresses with another configured route.
type overlapFinder struct {
	snapshot *Snapshot
	reads    int // how many records it may still read
}

// warnOverlaps appends the warnings about the routes that a small change adds or updates.
func (s *Snapshot) warnOverlaps(dst []Warning, c *Change) []Warning {
	if s.links.count == 0 || len(c.Added)+len(c.Updated) > bulk {
		return dst
	}
	f := overlapFinder{s, editOverlapReads}
	for _, r := range slices.Concat(c.Added, c.Updated) {
		dst = f.warn(dst, r)
	}
	return dst
}

// warn appends the warnings about the routes that compete with r, where either is a link route.
func (f *overlapFinder) warn(dst []Warning, r *Route) []Warning {
	if r.Optional || !Configured(r.Origin) {
		return dst
	}
	n := 0
	f.overlapping(r, func(o *Route, addr string) {
		if what := f.snapshot.describeOverlap(r, o, addr); what != "" {
			n++
			if n <= maxOverlapWarnings {
				dst = append(dst, warning(r, what))
			}
		}
	})
	if n > maxOverlapWarnings {
		dst = append(dst, warning(r, fmt.Sprintf("it shares addresses with %d more routes", n-maxOverlapWarnings)))
	}
	return dst
}

// overlapping calls found for each route that shares an address with r, and passes that address. A
// wildcard pattern is compared with the whole table until the budget f.reads is spent. After that,
// only one sample address is looked up.
func (f *overlapFinder) overlapping(r *Route, found func(o *Route, addr string)) {
	s := f.snapshot
	p := r.compiled.pattern
	sample, ok := p.Sample()
	if !ok {
		return
	}
	if p.IsLiteral() || f.reads < s.Len() {
		for _, o := range s.RoutesFor(sample) {
			found(o, sample)
		}
		return
	}
	f.reads -= s.Len()
	for rec := range s.records {
		neitherIsLinkRoute := r.Mode == ModeMessage && !rec.isLink()
		if neitherIsLinkRoute || !Configured(rec.origin()) {
			continue
		}
		if !rec.isWild() && !p.Fits(rec.pattern()) {
			continue
		}
		o := s.peekRoute(rec.slot())
		if addr, ok := sharedAddress(p, sample, o.compiled.pattern); ok {
			found(o, addr)
		}
	}
}

// sharedAddress looks for an address that fits both patterns. It tries the sample of each pattern,
// and the two samples concatenated, which fits a prefix pattern and a suffix pattern. It may miss a
// shared address.
func sharedAddress(p *pattern.Pattern, sample string, q *pattern.Pattern) (string, bool) {
	other, _ := q.Sample()
	for _, addr := range [...]string{other, sample, sample + other, other + sample} {
		if addr != "" && p.Fits(addr) && q.Fits(addr) {
			return addr, true
		}
	}
	return "", false
}

// describeOverlap describes how r is affected by sharing addr with o, or returns "" if it is not
// affected. A fallback route is meant to give way to other routes, so that case is not reported.
func (s *Snapshot) describeOverlap(r, o *Route, addr string) string {
	if o.Optional || o.Fallback != r.Fallback || !Configured(o.Origin) || o.isStandby() != r.isStandby() {
		return ""
	}
	example := short(arrowField(addr))
	switch isLink, otherIsLink := r.Mode != ModeMessage, o.Mode != ModeMessage; {
	case isLink && !otherIsLink:
		return "it hides the message route " + routeText(o) + ", which gets no messages for " + example
	case !isLink && otherIsLink:
		return "it gets no messages for " + example + ": the link route " + routeText(o) + " hides it"
	case isLink && o.Pattern != r.Pattern:
		g, _ := s.LookupLink(addr, true)
		if r.isStandby() {
			g = s.LookupStandby(addr, nil)
		}
		what := "it overlaps the link route " + routeText(o)
		if len(g.Matches) > 0 {
			what += ": for " + example + " the pattern " + short(arrowField(g.Pattern)) + " wins"
		}
		return what
	}
	return ""
}
