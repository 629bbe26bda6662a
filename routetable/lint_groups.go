package routetable

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/route/address"
)

// Messages are shared only among routes with the same pick. If a route is the only one of its
// pattern with "pick any" or "pick first", it therefore gets every message, although it was
// probably meant as a canary or a standby.

// maxLoneRoutes bounds the routes of a pattern that an edit or a file's check reads for this warning.
const maxLoneRoutes = 32

// warnLonePicks appends the warnings about the patterns that a small change touches.
func (s *Snapshot) warnLonePicks(dst []Warning, c *Change) []Warning {
	if len(c.Added)+len(c.Updated)+len(c.Removed) > bulk {
		return dst
	}
	var buffer [4]string
	checked := buffer[:0]
	for _, routes := range [...][]*Route{c.Added, c.Updated, c.Removed} {
		for _, r := range routes {
			if Configured(r.Origin) && !slices.Contains(checked, r.Pattern) {
				checked = append(checked, r.Pattern)
				dst = s.warnLonePickOf(dst, r.Pattern)
			}
		}
	}
	return dst
}

// warnLonePickOf calls warnLonePick for the routes of a pattern. It does not decode the routes if
// they all have the same pick, which is usual.
func (s *Snapshot) warnLonePickOf(dst []Warning, pattern string) []Warning {
	if s.index.Count(textKind(pattern), pattern) > maxLoneRoutes {
		return dst
	}
	picks := 0
	s.recordsOf(pattern, func(rec record) bool { picks |= 1 << rec.pick(); return true })
	if picks&(picks-1) == 0 {
		return dst
	}
	return s.warnLonePick(dst, s.routesOf(pattern))
}

// warnLonePicksOfFile appends the warnings about the routes of a file, all of which s holds.
func (s *Snapshot) warnLonePicksOfFile(dst []Warning, routes []Route) []Warning {
	checked := map[string]bool{}
	for i := range routes {
		if r := &routes[i]; r.Pick != PickAll && !checked[r.Pattern] {
			checked[r.Pattern] = true
			dst = s.warnLonePickOf(dst, r.Pattern)
		}
	}
	return dst
}

// warnLonePick warns of each "pick any" or "pick first" group that has only one route while the
// pattern has other required routes. All elements of routes must have the same pattern. The routes
// of receivers are temporary, so they count towards a group's size but never cause a warning.
func (s *Snapshot) warnLonePick(dst []Warning, routes []*Route) []Warning {
	if len(routes) < 2 {
		return dst
	}
	if mode := s.mode(routes[0].Pattern); mode != address.AllRoutes && mode != address.FirstPattern {
		return dst // Only one group is used.
	}
	isRequired := func(r *Route) bool { return !r.Optional && r.Mode == ModeMessage }
	size := map[groupKey]int{}
	for _, r := range routes {
		if isRequired(r) {
			size[groupOf(r)]++
		}
	}
	for _, r := range routes {
		if r.Pick == PickAll || !isRequired(r) || !Configured(r.Origin) || size[groupOf(r)] > 1 {
			continue
		}
		i := slices.IndexFunc(routes, func(o *Route) bool {
			return o.Pick != r.Pick && o.Fallback == r.Fallback && isRequired(o) && Configured(o.Origin)
		})
		if i < 0 {
			continue
		}
		hint := "to share the messages, use routectl split, or give both pick any"
		if r.Pick == PickFirst {
			hint = "for a standby, give both pick first"
		}
		w := warning(r, "it is the only route with pick "+r.Pick.String()+", so both it and "+
			short(arrowField(MaskUserinfo(routes[i].Address)))+" get every message: "+hint)
		w.isLonePick = true
		dst = append(dst, w)
	}
	return dst
}

// isShare reports whether a route has the form that routectl split creates.
func isShare(r *Route) bool {
	isWeighted := r.Balance == Weighted || (r.Balance == Hash && r.Weight != 0)
	return r.Pick == PickAny && isWeighted && !r.Optional && !r.Fallback && Configured(r.Origin)
}

// warnHashKey warns of a key that messages cannot have, or are unlikely to.
func warnHashKey(dst []Warning, r *Route) []Warning {
	if r.Pick != PickAny || r.Balance != Hash || r.Mode != ModeMessage {
		return dst
	}
	key := hashKey(r)
	_, _, isHeader := wire.JMSHeader(key)
	var why string
	switch {
	case hasCaptureSyntax(key):
		why = "gets no captured text: name a property, or write \"to\" for the whole address"
	case strings.HasPrefix(r.Pattern, "relay:") && key != "message-id" && key != "JMSMessageID":
		why = "is not in a relay request, which has only message-id"
	case !isHeader && strings.HasPrefix(strings.ToUpper(key), "JMS") && !strings.Contains(key, "_"):
		why = "is not a JMS header: check its spelling, as in JMSXGroupID"
	case strings.HasPrefix(key, "x-opt-"):
		why = "reads no annotation: name a property"
	case strings.ContainsAny(key, " ,"):
		why = "is one name, with its spaces and commas: name a single property"
	default:
		return dst
	}
	return append(dst, warning(r, "hash-key "+short(arrowField(key))+" "+why+"; all messages without the key take one route"))
}

// warnWeightedReceivers warns if a small change weights the routes of a pattern that has receivers too.
func (s *Snapshot) warnWeightedReceivers(dst []Warning, c *Change) []Warning {
	if len(c.Added)+len(c.Updated) > bulk {
		return dst
	}
	warned := ""
	for _, routes := range [...][]*Route{c.Updated, c.Added} {
		for _, r := range routes {
			if !isShare(r) || r.Pattern == warned || r.usesOneGroup() {
				continue
			}
			warned = r.Pattern
			competes, copies := s.receiversOf(r.Pattern)
			if competes {
				dst = append(dst, warning(r,
					"receivers that are attached to the pattern as competing consumers are in its group, each with the weight 1"))
			}
			if copies {
				dst = append(dst, warning(r, receiverOutsideSplit))
			}
		}
	}
	return dst
}

const receiverOutsideSplit = "a receiver that is attached to the pattern gets every message too: " +
	"to give it a share, attach it to another name, and split to route:NAME"

// warnReceiverOutsideSplit warns of a split beside a receiver that gets every message. All of
// routes must have the same pattern.
func (s *Snapshot) warnReceiverOutsideSplit(dst []Warning, routes []*Route) []Warning {
	if i := slices.IndexFunc(routes, isShare); i >= 0 {
		if _, copies := s.receiversOf(routes[i].Pattern); copies {
			return append(dst, warning(routes[i], receiverOutsideSplit))
		}
	}
	return dst
}

// receiversOf reports whether a pattern has receivers that compete for its messages, and receivers that get
// a copy of each. Taps do not count.
func (s *Snapshot) receiversOf(pattern string) (competes, copies bool) {
	read := 0
	s.recordsOf(pattern, func(rec record) bool {
		read++
		if isLive(rec.origin()) && !s.peekRoute(rec.slot()).Optional {
			competes = competes || rec.pick() == PickAny
			copies = copies || rec.pick() != PickAny
		}
		return read < manyRoutes
	})
	mode := s.mode(pattern) // In the other modes only one group is used.
	return competes, copies && (mode == address.AllRoutes || mode == address.FirstPattern)
}
