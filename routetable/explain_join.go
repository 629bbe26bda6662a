package routetable

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/route/pattern"
)

// JoinEffect says what a site's join does to a route. The rule is in lookup_join.go.
//
// It serves the router itself.
type JoinEffect uint8

// These are the effects of a join.
const (
	// JoinNoEffect is for a route that takes part in the lookup, as it would without a join.
	JoinNoEffect JoinEffect = iota
	// JoinViaHub is for a receiver that gets the site's own messages only by way of the hub.
	JoinViaHub
	// JoinLeavesOut is for a route that gets none of the name's messages.
	JoinLeavesOut
)

func (x *listedName) effectOn(r *Route) JoinEffect {
	switch {
	case x.whyUnused(r) == "":
		return JoinNoEffect
	case r.isReceivers() && x.announces(r):
		return JoinViaHub
	}
	return JoinLeavesOut
}

// JoinEffects returns the effects of a join on some routes of one pattern, by Route.ID. It has only those
// that hold for all names of the pattern. A route with a predicate has the effect for the messages that
// satisfy it.
//
// It serves the router itself.
func (s *Snapshot) JoinEffects(routes []*Route) map[uint64]JoinEffect {
	mayBeLeftOut := func(r *Route) bool { return r.Fallback || !Configured(r.Origin) }
	if !slices.ContainsFunc(routes, mayBeLeftOut) {
		return nil
	}
	var effects map[uint64]JoinEffect
	for i, name := range probesOf(routes[0].compiled.pattern) {
		found := s.joinEffectsAt(name, routes)
		if i == 0 {
			effects = found
		}
		for id, effect := range effects {
			if found[id] != effect {
				delete(effects, id)
			}
		}
		if len(effects) == 0 {
			return nil
		}
	}
	return effects
}

func probesOf(p *pattern.Pattern) []string {
	if p.IsLiteral() {
		return p.Literals
	}
	return p.Probes()
}

// joinEffectsAt is JoinEffects for one name.
func (s *Snapshot) joinEffectsAt(name string, routes []*Route) map[uint64]JoinEffect {
	all := s.RoutesFor(name)
	if !slices.ContainsFunc(all, (*Route).listsNames) {
		return nil
	}
	matching := byPredicate(all)
	effects := map[uint64]JoinEffect{}
	for predicate, own := range byPredicate(routes) {
		applying := matching[predicateTexts{}]
		if predicate != (predicateTexts{}) {
			applying = slices.Concat(applying, matching[predicate])
		}
		x, isListed := s.findListedName(name, applying)
		if !isListed {
			return nil
		}
		for _, r := range own {
			if effect := x.effectOn(r); effect != JoinNoEffect {
				effects[r.ID] = effect
			}
		}
	}
	return effects
}

type predicateTexts struct{ when, selector string }

func byPredicate(routes []*Route) map[predicateTexts][]*Route {
	found := map[predicateTexts][]*Route{}
	for _, r := range routes {
		key := predicateTexts{r.When, r.Selector}
		found[key] = append(found[key], r)
	}
	return found
}

// PassesHub reports whether the configured routes of a site lead all messages of a name to its hub,
// which then serves the receivers here.
//
// It serves the router itself.
func (s *Snapshot) PassesHub(name string) bool {
	x, isListed := s.findListedName(name, byPredicate(s.RoutesFor(name))[predicateTexts{}])
	return isListed && x.hasOwnRoute && x.needsHub
}

// Without returns a copy of the table that lacks some of its routes.
//
// It serves the router itself.
func (s *Snapshot) Without(routes []*Route) (*Snapshot, error) {
	ops := make([]Op, len(routes))
	for i, r := range routes {
		ops[i] = Op{Verb: VerbDelete, Route: NewRoute(r.Pattern, r.Address), Origin: r.Origin}
	}
	after, _, err := s.newRehearsal(history{}).rehearse(ops)
	return after, err
}
