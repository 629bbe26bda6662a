package dataplane

import (
	"cmp"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable"
)

// A route's address may be another name, which the planner looks up at once. The route's target then
// has no outlet, and lists the groups of that lookup in planTarget.inner.
//
// Two routes may lead to one name, and its hops must still get one copy between them:
//
//	orders  --> route:billing
//	order*  --> route:billing
//	billing --> amqp://a/billing ; pick=any
//	billing --> amqp://b/billing ; pick=any
//
// If billing were followed twice, its group would pick twice, and both a and b could get the message.
// So the second route gets no target. A name without such a group is simply followed again, since
// planner.merge folds its hops into the earlier targets.

// choosingName is a literal name that every message reaches, and behind which a group picks one
// route. It includes the options of the route that leads to it.
type choosingName struct {
	name, deadLetter string
	optional         bool
	timeout          time.Duration
	retry            int
}

// followName adds the groups of the name that the route r leads to, and makes them the inner groups of
// r's target. It returns false if the name leads nowhere, or needs no second target.
func (b *planner) followName(t *planTarget, r *routetable.Route, from *lookupContext) (reach, bool) {
	key := choosingName{t.hop.Key, t.deadLetter, t.optional, t.timeout, t.retry}
	isCertain := !t.inPickOneGroup && !r.HasCaptures() && b.seesWholeTable()
	if found, isFollowed := b.choosing[key]; isCertain && isFollowed {
		return found, false
	}
	b.lookups++
	if from.depth > routetable.MaxDepth {
		b.noteTooDeep(t)
		return reach{kind: needsNothing}, false // No receiver would mend a loop.
	}

	b.noteName(t, r)
	outerName := b.under
	outerTable := b.table
	groups := b.descend(t, r)
	used := from.used
	if t.inPickOneGroup { // The name's routes count as matched only for the messages that pick it.
		used = &lookup{}
		t.lookup = used
	}
	endingsBefore := b.count.endings()
	groupsBefore := len(b.plan.groups)
	inner, found := b.groups(groups, used, *t, from.depth+1)
	t.inner = inner
	found = b.reachOfName(t, groups, found)
	if isCertain && b.seesWholeTable() && anyPicksOne(b.plan.groups[groupsBefore:]) {
		if b.choosing == nil {
			b.choosing = map[choosingName]reach{}
		}
		b.choosing[key] = found
	}
	t.onlyTaps = !t.optional && b.count.endings() == endingsBefore
	b.noteRetained(t, b.under.varies)
	b.under = outerName
	b.table = outerTable
	b.path = b.path[:len(b.path)-1]

	if len(t.inner) == 0 {
		b.noteDeadEnd(t, from)
		return found, false
	}
	return found, true
}

// noteTooDeep records a route that is not followed. If its path has a circle, the first round has
// reached every receiver.
func (b *planner) noteTooDeep(t *planTarget) {
	names := append(slices.Clone(b.path), t.hop.LookupName())
	slices.Sort(names)
	isCircle := len(slices.Compact(names)) <= len(b.path)
	b.isCutShort = b.isCutShort || (!t.optional && !isCircle)
	b.count.isTooDeep = true
}

// seesWholeTable reports whether no route is hidden from the present lookup. Some routes, such as a
// fallback, are hidden from the names that they lead to: see routetable.Snapshot.Behind.
func (b *planner) seesWholeTable() bool { return b.table == b.depends.inquiry.snapshot }

func anyPicksOne(groups []planGroup) bool {
	return slices.ContainsFunc(groups, func(g planGroup) bool { return !g.rule.All() })
}

// descend moves the planner to the name of a target, and returns that name's groups.
func (b *planner) descend(t *planTarget, r *routetable.Route) []routetable.Group {
	name := t.hop.LookupName()
	b.under = b.depends.inner(r, name, b.under)
	b.table = b.table.Behind(r, name)
	b.path = append(b.path, name)
	groups := b.table.Inner(nil, t.hop, b.depends.inquiry.property)
	if t.optional { // The predicates behind an optional route never affect the sender.
		return groups
	}
	b.plan.selective = b.plan.selective || b.under.selective != 0
	if slices.ContainsFunc(groups, pick.HasRequired) {
		return groups
	}
	b.under.leaveSpentOut(b.table)
	b.plan.declined |= b.under.selective
	return groups
}

// noteDeadEnd records a name that has added no group with a target.
func (b *planner) noteDeadEnd(t *planTarget, from *lookupContext) {
	if t.inPickOneGroup { // The name can never be picked, so its routes count for every message.
		from.used.routes = append(from.used.routes, t.lookup.routes...)
	}
	switch {
	case !address.AllowsNoSubscriber(t.hop.Scheme):
		b.plan.problem.unmatchedName = cmp.Or(b.plan.problem.unmatchedName, t.hop.LookupName())
	case !t.optional:
		b.count.emptyTopics++
	}
}
