package dataplane

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/pick"
)

// One copy serves all routes that lead to its hop (Copy.isShared). It must not fail over for the sake
// of one route and leave another without its message:
//
//	orders --> amqp://a/orders ; pick=first
//	orders --> amqp://b/orders ; pick=first
//	order* --> amqp://a/orders
//
// The copy for a may not move to b, since the last route needs a itself. It could move if that route
// were in a second group that picks one of a and b.

// mayMoveTo reports whether a copy may move from its hop to the target next. One copy serves all
// routes to a hop, so every other group that requires the current hop must also be able to pick the
// new hop.
func (c *Copy) mayMoveTo(next *planTarget) bool {
	return c.othersAll(func(g *planGroup) bool { return !g.rule.All() && g.requires(next.outlet) })
}

// othersAll reports whether a condition holds for every other group that may rely on the copy.
func (c *Copy) othersAll(holds func(*planGroup) bool) bool {
	groups := c.plan().groups
	for gi := 0; c.isShared && gi < len(groups); gi++ {
		if g := &groups[gi]; int32(gi) != c.group && g.requires(c.outlet()) && !holds(g) {
			return false
		}
	}
	return true
}

// requires reports whether a required route of the group leads straight to an outlet.
func (g *planGroup) requires(o Outlet) bool {
	return o != nil && slices.ContainsFunc(g.targets, func(t planTarget) bool { return t.outlet == o && !t.optional })
}

// withBarred adds to tried the targets of a group that the copy may not move to.
func (c *Copy) withBarred(gi int32, tried pick.Tried) pick.Tried {
	targets := c.plan().groups[gi].targets
	mayBar := c.isShared || c.plan().hidesMissing(gi)
	for i := 0; mayBar && i < len(targets); i++ {
		if !c.mayMoveTo(&targets[i]) || c.wouldSkipRoute(&targets[i]) {
			tried = tried.With(int32(i))
		}
	}
	return tried
}
