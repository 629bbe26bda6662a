package routetable

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable/internal/index"
)

// Claim says which kind of route handles a link that attaches to an address.
//
// It serves the router itself.
type Claim uint8

// The values of Claim.
const (
	// ClaimNone means that no route claims the link.
	ClaimNone Claim = iota
	// ClaimMessages means that the link is a sender, and message routes handle its messages.
	ClaimMessages
	// ClaimLink means that link routes pass the link.
	ClaimLink
	// ClaimFallback means that no route claims the link, but fallback link routes would pass it.
	ClaimFallback
)

var claimNames = [...]string{"none", "messages", "link", "fallback"}

func (c Claim) String() string { return nameOf(claimNames[:], int(c)) }

// MarshalText returns the value's name, such as "link".
func (c Claim) MarshalText() ([]byte, error) { return []byte(c.String()), nil }

// UnmarshalText sets c from a value's name. It returns an error for an unknown name.
func (c *Claim) UnmarshalText(text []byte) error {
	n, err := readName("claim", claimNames[:], string(text))
	*c = Claim(n)
	return err
}

// HasLinkRoutes reports whether any route has ModeLink or ModeLinkSenders. It reads two counters.
//
// It serves the router itself.
func (s *Snapshot) HasLinkRoutes() bool { return s.links.count > s.links.standbys }

// linkSummary describes a table's link routes without listing them.
type linkSummary struct {
	count    int
	standbys int // the number of link routes with ModeLinkStandby
}

// replace updates the summary when a route changes from old to next. Either record may be nil.
func (x *linkSummary) replace(old, next record) {
	if old.isLink() {
		x.count--
	}
	if next.isLink() {
		x.count++
	}
	if old.mode() == ModeLinkStandby {
		x.standbys--
	}
	if next.mode() == ModeLinkStandby {
		x.standbys++
	}
}

// WithoutLinkRoutesFor returns a view of the table in which a lookup of address finds no link
// route. Lookups in the view are not cached.
//
// It serves the router itself.
func (s *Snapshot) WithoutLinkRoutesFor(address string) *Snapshot {
	view := *s
	view.unlinked = address
	return &view
}

// withoutHidden removes the link routes from routes if addr is the address that
// WithoutLinkRoutesFor was given.
func (s *Snapshot) withoutHidden(addr string, routes []*Route) []*Route {
	if s.unlinked == "" || s.unlinked != addr {
		return routes
	}
	return slices.DeleteFunc(slices.Clone(routes), func(r *Route) bool { return r.Mode != ModeMessage })
}

// LookupLink says which routes handle a client's link to an address. The first rule that applies
// decides:
//
//  1. ClaimLink: a link route that is not a fallback matches, and passes this kind of link.
//  2. ClaimMessages: the link is a sender, and a configured message route matches, whatever its
//     predicate. Fallback routes and optional routes claim nothing.
//  3. ClaimFallback: a fallback link route matches, and passes this kind of link.
//
// A route whose expanded address is not usable does not match.
//
// For ClaimLink and ClaimFallback, the group holds the matches of one pattern, each with an amqp or
// amqps Hop. Of several patterns a literal one wins, and otherwise the first in table order. In match
// mode first, table order alone decides. Under one pattern, ModeLinkSenders wins over ModeLink,
// unless a pick makes the routes one group. Standby routes claim nothing.
//
// LookupLink uses no cache of addresses. It allocates as [Snapshot.LookupUncached] does.
//
// It serves the router itself.
func (s *Snapshot) LookupLink(address string, isSender bool) (Group, Claim) {
	return s.LookupLinkAmong(address, isSender, nil)
}

// LookupLinkAmong is like [Snapshot.LookupLink], but considers only the routes for whose pattern
// takes returns true. If takes is nil, it considers all routes.
//
// It serves the router itself.
func (s *Snapshot) LookupLinkAmong(address string, isSender bool, takes func(pattern string) bool) (Group, Claim) {
	if !isSender && !s.HasLinkRoutes() {
		return Group{}, ClaimNone
	}
	m := s.caches.matchers.Get().(*Matcher)
	defer s.caches.putMatcher(m)
	m.find(s, address, index.Hash(address), nil) // Link routes have no predicate.
	routes := s.withoutHidden(address, m.sortedRoutes(s))
	if takes != nil {
		routes = slices.DeleteFunc(slices.Clone(routes), func(r *Route) bool { return !takes(r.Pattern) })
	}
	if g, _ := m.linkGroup(s, address, routes, isSender, false); len(g.Matches) > 0 {
		return withoutProblems(g), ClaimLink
	}
	if isSender && m.claimsMessages(s, address, routes, takes) {
		return Group{}, ClaimMessages
	}
	if g, _ := m.linkGroup(s, address, routes, isSender, true); len(g.Matches) > 0 {
		return withoutProblems(g), ClaimFallback
	}
	return Group{}, ClaimNone
}

// linkGroup returns the winning group of link routes among routes, which fit addr and are in table
// order. It considers either the fallback routes or the others. The group is empty if there is none.
// failed lists the groups that were passed over because none of their addresses is usable.
func (m *Matcher) linkGroup(s *Snapshot, addr string, routes []*Route, isSender, fallback bool) (winner Group, failed []Group) {
	return m.winningGroup(s, addr, routes, func(r *Route) bool { return r.Mode.Passes(isSender) && r.Fallback == fallback })
}

// winningGroup is linkGroup among the routes for which holds is true.
func (m *Matcher) winningGroup(s *Snapshot, addr string, routes []*Route, holds func(*Route) bool) (winner Group, failed []Group) {
	m.drafts = groupRoutes(m.drafts[:0], routes, holds)
	putSendersFirst(m.drafts)
	for i := range m.drafts {
		d := &m.drafts[i]
		literal := d.pattern.IsLiteral()
		if len(winner.Matches) > 0 && !literal {
			continue
		}
		if d.first().Pick == PickAll {
			// Only a mirror can have several such routes, because other tables refuse them.
			d.matches = d.matches[:1]
		}
		g := s.expandDraft(d, addr, 1)
		if !slices.ContainsFunc(g.Matches, Match.isUsable) {
			failed = append(failed, g)
			continue
		}
		winner = g
		if literal || s.mode(addr) != address.AllRoutes {
			break
		}
	}
	return winner, failed
}

// putSendersFirst swaps each group of link-senders routes with the first group of the same pattern.
func putSendersFirst(drafts []draftGroup) {
	for i := range drafts {
		if r := drafts[i].first(); r.Mode == ModeLinkSenders {
			first := slices.IndexFunc(drafts, func(d draftGroup) bool { return d.first().Pattern == r.Pattern })
			drafts[first], drafts[i] = drafts[i], drafts[first]
		}
	}
}

// claimsMessages reports whether a message route claims the senders of addr. routes lists the
// routes that m has found, which have no predicate. Routes with a predicate are searched too.
func (m *Matcher) claimsMessages(s *Snapshot, addr string, routes []*Route, takes func(string) bool) bool {
	claims := func(r *Route) bool {
		if r.Mode != ModeMessage || r.Fallback || r.Optional || !Configured(r.Origin) {
			return false
		}
		d := draftGroup{pattern: r.compiled.pattern, matches: r.compiled.match[:], template: !r.compiled.template.literal}
		return s.expandDraft(&d, addr, 1).Matches[0].isUsable()
	}
	if slices.ContainsFunc(routes, claims) {
		return true
	}
	if m.matched.Selective&SelectiveOther != 0 {
		for r := range s.fitting(addr) {
			if claims(r) && !s.isSpent(r, m.fitting.renamings) && (takes == nil || takes(r.Pattern)) {
				return true
			}
		}
	}
	return false
}

func (m Match) isUsable() bool { return m.Problem == "" }

// withoutProblems returns g with only its usable matches.
func withoutProblems(g Group) Group {
	unusable := func(m Match) bool { return !m.isUsable() }
	if slices.ContainsFunc(g.Matches, unusable) {
		g.Matches = slices.DeleteFunc(slices.Clone(g.Matches), unusable)
	}
	return g
}
