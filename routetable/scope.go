package routetable

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/brokername"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
)

// Scope is the part of a table that a user may edit: the routes whose patterns match only certain
// names, and which lead only to certain addresses. [Scope.Confine] restricts an edit to it. A Scope
// is immutable. The zero value covers nothing, and a nil *Scope covers everything.
//
// It serves the router itself.
type Scope struct {
	names, addresses []span // the addresses are in the form that canonicalSpan returns
}

// NewScope returns the scope with the given names and addresses. It returns an error for an entry
// that [CheckScopeName] or [CheckScopeAddress] refuses. If addresses is nil, routes may lead to
// null and to the names themselves.
//
// It serves the router itself.
func NewScope(names, addresses []string) (*Scope, error) {
	sc := &Scope{}
	for _, entry := range names {
		s, err := parseNameEntry(entry)
		if err != nil {
			return nil, fmt.Errorf("name %.200q: %w", entry, err)
		}
		sc.names = append(sc.names, s)
		if addresses == nil {
			sc.addresses = append(sc.addresses, span{routeScheme + s.text, s.open})
		}
	}
	if addresses == nil {
		sc.addresses = append(sc.addresses, span{text: NullAddress})
	}
	for _, entry := range addresses {
		s, err := parseAddressEntry(entry)
		if err != nil {
			return nil, fmt.Errorf("address %.200q: %w", MaskUserinfo(entry), err)
		}
		sc.addresses = append(sc.addresses, s)
	}
	return sc, nil
}

// ScopeError refuses an edit that reaches outside a [Scope]. The table is unchanged.
//
// It serves the router itself.
type ScopeError struct {
	// What names the first route, object or setting that is outside the scope, and says why.
	What string
}

func (e *ScopeError) Error() string { return e.What + ": nothing was changed" }

// Covers reports whether a pattern is valid, and can match only names of the scope.
func (sc *Scope) Covers(text string) bool {
	if sc == nil {
		return true
	}
	if pattern.IsPlain(text) {
		return sc.hasNames(span{text: text})
	}
	p, err := pattern.Compile(text)
	return err == nil && !slices.ContainsFunc(spansOf(p), func(s span) bool { return !sc.hasNames(s) })
}

// spansOf returns spans that hold every name which p matches.
func spansOf(p *pattern.Pattern) (spans []span) {
	for _, name := range p.Literals {
		spans = append(spans, span{text: name})
	}
	for i := range p.Forms {
		spans = append(spans, span{p.Forms[i].Prefix, true})
	}
	return spans
}

// hasNames reports whether names are within the scope. As in a pattern, a "*" does not match a
// reserved scheme or a leading "$".
func (sc *Scope) hasNames(names span) bool {
	return names.isWithin(sc.names, pattern.MinPrefix(names.text))
}

// isWithin reports whether one of the entries contains all of s. An open entry counts only if its
// literal text has at least spelled bytes.
func (s span) isWithin(entries []span, spelled int) bool {
	return slices.ContainsFunc(entries, func(e span) bool {
		if !e.open {
			return e == s
		}
		return len(e.text) >= spelled && strings.HasPrefix(s.text, e.text)
	})
}

// hasAddresses reports whether addresses are within the scope. A span that leaves the host open
// never is. A "*" does not match the reserved names of this router or of the next, so that no route
// reaches a management endpoint by accident.
func (sc *Scope) hasAddresses(addresses span) bool {
	if addresses.open && !hasWholeAuthority(addresses.text) {
		return false
	}
	key, name, err := canonicalSpan(addresses)
	spelled := 0
	if least := pattern.MinPrefix(name); least > 0 && !address.IsAlsoPlain(name) {
		spelled = len(key.text) - len(name) + least
	}
	return err == nil && key.isWithin(sc.addresses, spelled)
}

// checkPattern refuses a route whose pattern is outside the scope.
func (sc *Scope) checkPattern(r *Route) error {
	if sc.Covers(r.Pattern) {
		return nil
	}
	return outside(r, "its pattern can match names outside this user's edit list")
}

// checkRoute refuses a route that the scope may not hold. r need not be compiled.
func (sc *Scope) checkRoute(r *Route) error {
	switch err := sc.checkPattern(r); {
	case err != nil:
		return err
	case r.DynamicHost:
		return outside(r, "dynamic-host needs an operator without an edit list")
	case !sc.holdsResults(r):
		return outside(r, "it can lead to an address outside this user's edit-to list")
	case r.DeadLetter != "" && !sc.hasAddress(routeScheme+r.DeadLetter):
		return outside(r, "its dead letters go to "+arrowField(routeScheme+r.DeadLetter)+", which is outside this user's edit-to list")
	}
	return nil
}

func outside(r *Route, why string) error {
	what := "the pattern " + arrowField(shown(r.Pattern))
	if r.Address != "" {
		what = "the route " + arrowField(shown(r.Pattern)) + " --> " + arrowField(shown(MaskUserinfo(r.Address)))
	}
	return &ScopeError{what + " is out of scope: " + why}
}

// holdsResults reports whether every address that r can expand to is within the scope.
func (sc *Scope) holdsResults(r *Route) bool {
	t := compileTemplate(r.Address)
	if t.literal {
		return sc.hasAddress(t.value)
	}
	p, err := pattern.Compile(r.Pattern)
	if err != nil {
		return false
	}
	for _, names := range spansOf(p) {
		// Empty captures can bring a reserved name to the front, as in "route:$1$$management".
		shortest, _ := t.expand(names.text, nil, r.Encode)
		if !sc.hasAddresses(t.results(names, p.Groups, r.Encode)) || (hasReservedName(shortest) && !sc.hasAddresses(span{text: shortest})) {
			return false
		}
		if !sc.hasEachName(t.outline(names, p.Groups, r.Encode)) {
			return false
		}
	}
	return true
}

// hasAddress reports whether one address is within the scope, however a broker reads it.
func (sc *Scope) hasAddress(text string) bool {
	return sc.hasAddresses(span{text: text}) && sc.hasEachName(text)
}

func hasReservedName(text string) bool {
	_, name, _ := canonicalSpan(span{text: text})
	return pattern.MinPrefix(name) > 0
}

// results returns a span that contains the template's expansions for all of names. Its text is the
// part before the first unknown capture. groups is the number of the pattern's captures.
func (t *template) results(names span, groups int, e Encoding) span {
	var known []byte
	for _, p := range t.parts {
		switch {
		case p.lit != "":
			known = append(known, p.lit...)
		case p.group == 0:
			known = e.appendTo(known, names.text)
			if names.open || len(known) > MaxTextBytes {
				return span{string(known), true}
			}
		case p.group > 0 && p.group <= groups:
			return span{string(known), true}
		}
	}
	return span{text: string(known)}
}

// A broker may read several names from one address, as in "a.x,b.q". Each name that a route writes
// must be within its scope. Names that a sender adds through a capture are checked against the
// sender's own allow list.

// anyText is the placeholder for a capture in the outline of an address. A route that contains it
// literally is only judged more strictly.
const anyText = "…"

// outline returns the expansion for some names, with anyText for whatever is not known.
func (t *template) outline(names span, groups int, e Encoding) string {
	var text []byte
	for _, p := range t.parts {
		switch {
		case p.lit != "":
			text = append(text, p.lit...)
		case p.group == 0 && len(text) <= MaxTextBytes:
			text = e.appendTo(text, names.text)
			if names.open {
				text = append(text, anyText...)
			}
		case p.group >= 0 && p.group <= groups:
			text = append(text, anyText...)
		}
	}
	return string(text)
}

// hasEachName reports whether the scope has every name that a broker can read from an address or an outline.
func (sc *Scope) hasEachName(outline string) bool {
	if !strings.ContainsAny(outline, ",?*>#") && !strings.Contains(outline, "::") {
		return true
	}
	key, name, err := canonicalSpan(span{text: outline})
	if err != nil {
		return false
	}
	at := namesAtHop{sc, strings.TrimSuffix(outline, name)}
	if strings.HasPrefix(key.text, routeScheme) {
		at.head = routeScheme
	}
	return brokername.Limit{List: at}.CheckAddress(name) == nil
}

// namesAtHop is the brokername.List of a scope's addresses that begin with head.
type namesAtHop struct {
	scope *Scope
	head  string
}

func (h namesAtHop) Has(name string) bool {
	known, _, isOpen := strings.Cut(name, anyText)
	return h.scope.hasAddresses(span{h.head + known, isOpen})
}

func (h namesAtHop) HasAll(prefix string) bool { return h.Has(prefix + anyText) }

func (h namesAtHop) Spells(name string) bool {
	key, _, err := canonicalSpan(span{text: h.head + name})
	return err == nil && slices.Contains(h.scope.addresses, key)
}
