package dataplane

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/base/dedup"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// A route to a name without a receiver gets no target, so the plan's copies do not show that it is
// missing. The planner therefore sums up each lookup by its legs. A leg is a configured, required route,
// or a group of them that picks one. Suppose that only audit and eu have receivers:
//
//	the routes of WORK lead to          missing
//	jobs                                nothing: the plan is simply unmatched
//	jobs and audit                      jobs
//	jobs and us                         both, since each may have a dead letter
//	audit, and one of eu and us         nothing: the group picks eu
//	jobs, and WORK's own receivers      jobs
//	jobs, by way of a topic             jobs: only the topic's own subscribers may be away
//
// A route that is missing behind a group which picks one is listed at that group's target, since only
// the messages that go there miss it. fanout.go acts on these lists.

// missingRoute is a leg that leads to no receiver.
type missingRoute struct {
	route      *routeCount
	hop        *routetable.Hop // the name that lacks a receiver
	deadLetter string

	// declined is not 0 if the name has competing consumers, whose selectors decline the message.
	declined routetable.Selective
}

// letterKey is equal for routes that one dead letter serves, as one copy would.
type letterKey struct{ hop, deadLetter string }

func (m missingRoute) letter() letterKey { return letterKey{m.hop.Key, m.deadLetter} }

// reachKind says what some routes do with a message. A higher value outranks the lower ones.
type reachKind uint8

const (
	reachesNothing reachKind = iota
	needsNothing             // nobody wants the message, as at a topic without subscribers
	reachesHop               // a hop or null takes the message
)

// reach is what the planner has found behind a route, or behind all routes of a lookup.
type reach struct {
	kind    reachKind
	missing []missingRoute // may have repeats until sumUp
}

// add adds a route that gets the message as well.
func (x *reach) add(other reach) {
	x.kind = max(x.kind, other.kind)
	x.missing = append(x.missing, other.missing...)
}

// addAlternative adds a route that may get the message instead. Of those that reach nothing, the first
// with a dead letter stands for all.
func (x *reach) addAlternative(other reach) {
	other.missing = slices.Clip(other.missing) // A later add must not write to the array of other.
	switch {
	case other.kind < x.kind:
	case other.kind > x.kind:
		*x = other
	case other.kind != reachesNothing:
		x.add(other)
	case len(x.missing) == 0, other.hasDeadLetter() && !x.hasDeadLetter():
		*x = other
	}
}

func (x *reach) hasDeadLetter() bool {
	return slices.ContainsFunc(x.missing, func(m missingRoute) bool { return m.deadLetter != "" })
}

// legs collects the required routes of one lookup.
type legs struct {
	count      int   // the configured legs, without aliases
	configured reach // their sum
	own        reach // the name's own receivers
	aliases    reach
	hasAlias   bool
}

// isOwnRoute reports whether a route leads to a name's own receivers. A site's route to its hub does not.
func isOwnRoute(r *routetable.Route) bool { return !routetable.Configured(r.Origin) && !r.IsOfJoin() }

// addLeg adds a route, or the group that the route stands for.
func (b *planner) addLeg(x *legs, m *routetable.Match, found reach) {
	switch {
	case m.Route.Optional:
	case isOwnRoute(m.Route):
		x.own.kind = max(x.own.kind, found.kind)
	case m.Route.Pick == routetable.PickAll && pick.IsAlias(b.under.text, m.Hop):
		x.hasAlias = true
		x.aliases.addAlternative(found)
	default:
		x.count++
		x.configured.add(found)
	}
}

// addGroupAsLeg adds a group that picks one route. It is a leg if any of its routes is configured.
func (b *planner) addGroupAsLeg(x *legs, g *routetable.Group, found reach) {
	i := slices.IndexFunc(g.Matches, func(m routetable.Match) bool { return !isOwnRoute(m.Route) })
	b.addLeg(x, &g.Matches[max(i, 0)], found)
	isOwn := func(m routetable.Match) bool { return isOwnRoute(m.Route) && !m.Route.Optional }
	if i >= 0 && found.kind == reachesHop && slices.ContainsFunc(g.Matches, isOwn) {
		b.plan.hasOwnReceivers = true // They share their work with a configured route.
	}
}

// addChoice adds a target to the reach of a group that picks one.
func (b *planner) addChoice(group *reach, t *planTarget, found reach) {
	if found.kind == reachesHop && len(found.missing) > 0 {
		b.listMissing(t.lookup, found.missing)
		found.missing = nil
	}
	group.addAlternative(found)
}

const ownSelectors = routetable.SelectiveCopy | routetable.SelectiveCompeting

// sumUp returns the reach of the present lookup.
func (b *planner) sumUp(x *legs) reach {
	sum := x.configured
	b.plan.hasOwnReceivers = b.plan.hasOwnReceivers || x.own.kind == reachesHop
	b.plan.hasOwnSelectors = b.plan.hasOwnSelectors || b.under.selective&ownSelectors != 0
	if x.hasAlias {
		hasOnlySubscribers := b.under.selective&ownSelectors == routetable.SelectiveCopy
		if x.own.kind == reachesNothing && hasOnlySubscribers {
			x.own.kind = needsNothing // The name's own subscribers decline the message.
		}
		x.aliases.addAlternative(x.own)
		sum.add(x.aliases)
		b.hasAliasInFanOut = b.hasAliasInFanOut || x.count > 0
	} else {
		sum.add(x.own)
	}
	type missingKey struct {
		route  *routeCount
		letter letterKey
	}
	sum.missing = dedup.By(sum.missing, func(m missingRoute) missingKey { return missingKey{m.route, m.letter()} })
	hasOwnLeg := x.hasAlias || x.own.kind != reachesNothing
	b.hasFanOut = b.hasFanOut || x.count > 1 || (x.count == 1 && hasOwnLeg)
	return sum
}

// reachOfName returns the reach of a route to a name, given that name's groups and their reach.
func (b *planner) reachOfName(t *planTarget, groups []routetable.Group, inner reach) reach {
	var declined routetable.Selective
	if !slices.ContainsFunc(groups, pick.HasRequired) {
		declined = b.under.selective
	}
	switch {
	case t.optional:
		return reach{}
	case inner.kind != reachesNothing, len(inner.missing) > 1:
		return inner
	case len(inner.missing) == 1: // The operator can act only on the outer route, which is the leg.
		m := inner.missing[0]
		m.route = t.route
		return reach{missing: []missingRoute{m}}
	case b.under.isTopic(), declined != 0 && declined&routetable.SelectiveCompeting == 0:
		return reach{kind: needsNothing}
	}
	return reach{missing: []missingRoute{{route: t.route, hop: t.hop, deadLetter: t.deadLetter, declined: declined}}}
}

// concludeFanOut lists the routes that every message of the plan misses.
func (b *planner) concludeFanOut(found reach) {
	hasTopic := b.under.isTopic() || b.count.emptyTopics > 0 // It would accept the message.
	isAlone := found.kind == reachesNothing && len(found.missing) == 1 && !hasTopic
	if !isAlone {
		b.listMissing(&b.plan.lookup, found.missing)
	}
	if b.plan.hasMissing {
		b.plan.markMissing()
	}
}

func (b *planner) listMissing(in *lookup, missing []missingRoute) {
	in.missing = missing
	for _, m := range missing {
		b.plan.hasMissing = true
		if slices.Contains(b.depends.varying, m.hop.LookupName()) { // Errors and warnings quote the name.
			b.depends.bind()
		}
	}
}
