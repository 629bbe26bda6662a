package dataplane

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// A route to a name makes no copies itself, and the routes behind that name are no record of how it
// fares. They also serve other senders, and a receiver's route goes with its counters when the receiver
// crashes. So a configured route to a name has a second routeCount, for the copies that it causes:
//
//	pay     --> route:pay-new     counts the message as matched, and the copy in routeCount.caused
//	pay-new --> link:7            counts the copy, as any route to a hop does
//
// That second count is not in RouteStats, whose sums would otherwise double. The member of a cluster that has
// the receiver does not look at the configured routes (member_plan.go), so only one member counts a copy.
//
//	the copy                                   counts for the routes to names that lead to
//	is made, or ends                           its target
//	moves, after a hop has had it              the old target as failed, and the new one as made
//	moves before any hop has had it            only one of the two targets, in the same way
//	serves routes that planner.merge folds     any of them, once for each
//	serves a further route (shareCopy)         its own target only
//	is for null, or an optional route          nothing above that route
//	is shared by the subscribers at a member   each of them, so one's rejection shows at all those routes

// nameCounts lists the routeCount.caused of the routes that lead to a target. It is never changed in
// place, since targets share it.
type nameCounts []*routeCount

func (x nameCounts) with(more ...*routeCount) nameCounts {
	for _, r := range more {
		if !slices.Contains(x, r) {
			x = append(slices.Clip(x), r)
		}
	}
	return x
}

// noteName makes the route r, which leads to a name, count the copies behind its target.
func (b *planner) noteName(t *planTarget, r *routetable.Route) {
	if !routetable.Configured(r.Origin) {
		return
	}
	if t.route.caused.Load() == nil {
		t.route.caused.CompareAndSwap(nil, &routeCount{id: r.ID, isCaused: true})
	}
	t.names = t.names.with(t.route.caused.Load())
	b.plan.hasNames = true
}

// countMadeForNames counts a new copy for a target. The caller holds the lock.
func (c *conn) countMadeForNames(t *planTarget) {
	c.counters.hasNames = true
	for _, r := range t.names {
		c.tally(r).copied++
	}
}

// countEndedForNames counts the end of a copy. The caller holds the lock.
func (c *conn) countEndedForNames(cp *Copy) {
	for _, r := range cp.countedNames() {
		if cp.outcome.Kind == wire.Accepted {
			c.tally(r).countAccepted(cp)
		} else {
			c.countFailedCopy(r, cp)
		}
	}
}

// countMoveForNames counts a copy that is about to move to another target. The caller holds the lock.
func (c *conn) countMoveForNames(cp *Copy, to *planTarget) {
	from := cp.countedNames()
	wasTried := cp.state == copySent
	for _, r := range from {
		if wasTried || !slices.Contains(to.names, r) {
			c.countFailedCopy(r, cp)
		}
	}
	for _, r := range to.names {
		if wasTried || !slices.Contains(from, r) {
			c.tally(r).copied++
		}
	}
}

// countedNames returns the counts in which the copy is counted as made.
func (c *Copy) countedNames() nameCounts {
	if t := c.extras().madeFor; t != nil {
		return t.names
	}
	return c.plannedTarget().names
}

// counts returns a route's own counters and, if it has led to a name, those of the copies behind it. A
// route that is replaced in place may have used both.
func (c *routeCounts) counts(id uint64) (own, caused *routeCount) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if own = c.byID[id]; own == nil {
		return nil, nil
	}
	return own, own.caused.Load()
}

// causedBy returns the totals of the copies that a route has caused.
func (c *routeCounts) causedBy(id uint64) (sum admin.Caused) {
	own, caused := c.counts(id)
	for _, r := range [...]*routeCount{own, caused} {
		if r == nil || r.copied.Load() == 0 { // A route to null has no copies, but counts as delivered.
			continue
		}
		// A flush adds to delivered before preSettled, so their difference is never negative.
		preSettled := r.preSettled.Load()
		f := r.failures.read()
		sum.PreSettled += preSettled
		sum.Accepted += r.delivered.Load() - preSettled
		sum.Failed += f.rejected + f.modified
		sum.Released += f.released
		sum.Made += r.copied.Load()
	}
	return sum
}
