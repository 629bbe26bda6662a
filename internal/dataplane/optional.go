package dataplane

import (
	"cmp"
	"slices"

	"github.com/fingerpost/fingerpost/routetable"
)

// Optional routes, which include the routes of taps, have one rule: a sender gets the outcome that it
// would get if they were not in the table. An operator can therefore tap or mirror any address safely.
//
// The sender's outcome ignores their copies (see copyRole), but that is not enough. Suppose that
// orders has a receiver, and an optional route to a hop that takes at most 1 MiB. A larger message is
// rejected as a whole if any hop of its plan cannot take it. So such a message is routed by a second
// plan, without any of the optional routes.
//
// The rule has one exception: with a tap, an address whose names nest too deeply fails as unrouted, and
// not as a loop (plan_result.go). Three other places keep the rule:
//
//	planner.merge, shareCopy   a required and an optional route lead to one hop
//	retry_again.go              a message that has optional copies waits for a new receiver
//	retry_merge.go              a required copy fails over to the hop of an optional copy

// skipsOptional reports whether a message is routed without the optional routes of its plan. It does
// not find out which route is the obstacle: if a required one is, the second plan fails too.
func (l *inboundLink) skipsOptional(d *delivery, p *plan) bool {
	switch {
	case d.extras().reroute.hasOptionalCopies, l.isBackFromFallback(d, p):
		return true // The message is routed again, and these routes have had their copies.
	case d.extras().unrouted.wasOrphaned() && d.served() != nil && d.served().taken:
		return true // Its other hops have it, and a new tap's copy must not pass for that of the receiver that left.
	case p.hops.foreign && (l.isTooLargeForAdapters(d) || d.isOpaque()):
		return true // An adapter's outlet takes only AMQP messages of a limited size.
	case p.isRefused():
		return true
	}
	// A hop that routes the message on may need a permission that the sender lacks.
	return p.hops.onward && !l.conn.mayUse(l, d, p)
}

// requiredPlan returns the plan that a message would have in place of p if no route were optional. It
// is not cached. The caller holds the lock.
func (l *inboundLink) requiredPlan(d *delivery, p *plan) (required *plan) {
	c := l.conn
	to, hasTo := d.lookupName()
	for range maxPlanAttempts {
		table := cmp.Or(p.hidden, c.node.table.Snapshot())
		required, _ = c.node.plans.planRoutes(c.inquire(table, &d.Message), l, string(to), hasTo, omissions{skipsOptional: true})
		if p.hidden != nil || !required.mayHaveLostHop(c.node, table) {
			break
		}
	}
	// Clearing tested keeps the link's next message from finding this plan in the decision tree.
	required.hidden = p.hidden
	required.tested = false
	return required
}

// areOptional reports whether all routes of the groups are optional.
func areOptional(groups []routetable.Group) bool {
	return !slices.ContainsFunc(groups, func(g routetable.Group) bool {
		return slices.ContainsFunc(g.Matches, func(m routetable.Match) bool { return !m.Route.Optional })
	})
}

func (p *plan) isOptionalGroup(gi int32) bool {
	return !slices.ContainsFunc(p.groups[gi].targets, func(t planTarget) bool { return !t.optional })
}
