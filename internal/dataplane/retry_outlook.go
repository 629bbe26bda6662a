package dataplane

import "slices"

// A copy keeps the plan that its message had on arrival. If the table changes meanwhile, the clock looks the
// message up again (retry_follow.go), and gives the copy an outlook. That is the only answer to where the
// table leads the copy now. For a copy that waits for the hop old:
//
//	the change                                      displaced   successors
//	its route is replaced by one to new             yes         new
//	its route is deleted from a group               yes         the group's other routes
//	its route is a fallback, and a worker attaches  yes         the worker
//	its route is deleted from a fan-out             yes         none, even if a subscriber attaches
//	a standby is added to its route                 no          the standby

// outlook is what a later plan means for the copies of one target. It is immutable.
type outlook struct {
	from *planTarget
	plan *plan

	isDisplaced   bool          // plan does not require the hop of from
	successors    []*planTarget // the required hops that may take its place
	isDiscarded   bool          // a route to null has taken its place
	gainsReceiver bool          // a name has receivers of its own, which it lacked

	beside served // what the earlier plan has left to the message's other copies
}

var noOutlook outlook // never written

// outlook returns the copy's outlook, which is empty unless the table has changed. The caller has the copy.
func (c *Copy) outlook() *outlook {
	if x := c.extras().outlook; x != nil && x.from == c.plannedTarget() {
		return x
	}
	return &noOutlook
}

// hasWayOn reports whether the table has put something in the place of a displaced copy's hop.
func (x *outlook) hasWayOn() bool { return x.isDisplaced && (len(x.successors) > 0 || x.isDiscarded) }

// isAlone reports whether the earlier plan has required no other copy.
func (x *outlook) isAlone() bool { return len(x.beside.hops) == 0 && len(x.beside.picks) == 0 }

// newOutlook compares a copy's plan with a later one. The caller holds the lock of the sender's connection.
func (c *Copy) newOutlook(later *plan) *outlook {
	d := c.delivery
	old := c.plan()
	x := &outlook{from: c.plannedTarget(), plan: later}
	isReachedByHub := x.from.isAnnounced && later.hops.hub // The hub would only send the copy back.
	x.isDisplaced = !later.requires(x.from) && !isReachedByHub
	x.beside = c.servedBeside()

	// An adapter's own message, and a copy that an adapter takes over, are retried by that adapter.
	if role := &d.extras().durable; d.link.kind == inletLink && role.step != brokerAttempt {
		return x
	}
	if _, lacksReceiver := later.awaitedByAll(later.lookup.missing, later.roots); lacksReceiver && d.needsEveryRoute() {
		return x
	}
	x.gainsReceiver = later.hasOwnReceivers && !old.hasOwnReceivers
	for g, t := range old.wayTo(c.place()) {
		x.addSuccessors(c, g, t)
	}
	if x.isDisplaced {
		x.addSharedSuccessors(old)
	}
	x.isDiscarded = x.isDisplaced && len(later.lookup.nulls) > len(old.lookup.nulls) && !later.hasFallback
	return x
}

// addSuccessors adds the hops that may take the place of one step on a copy's way: the route own of the group
// ownGroup. They lie behind the routes that the same name has now.
func (x *outlook) addSuccessors(c *Copy, ownGroup *planGroup, own *planTarget) {
	type route struct{ pattern, hop string }
	isOld := map[route]bool{}
	lastLearned := uint64(0) // A receiver that attaches gets a route with a higher id.
	// The subscribers of a publish do not stand for its broker.
	hadOthers := c.keeper() == keptByOutbox && !own.isHub
	for g, t := range c.plan().targets {
		if g.id.via != ownGroup.id.via || t.optional {
			continue
		}
		hadOthers = hadOthers || (t != own && (g != ownGroup || g.rule.All()))
		if t.isLearned {
			lastLearned = max(lastLearned, t.route.id)
		} else {
			isOld[route{g.pattern, t.hop.Text}] = true
		}
	}
	var home *planGroup // the group that has the route own now
	for g, t := range x.plan.targets {
		if g.id.via == ownGroup.id.via && g.pattern == ownGroup.pattern && t.hop.Text == own.hop.Text && !t.optional {
			home = g
		}
	}
	for g, t := range x.plan.targets {
		isNew := (t.isLearned && t.route.id > lastLearned) || (!t.isLearned && !isOld[route{g.pattern, t.hop.Text}])
		isUnrelated := t.isLearned && hadOthers
		wasAlternative := g.id == ownGroup.id && !g.rule.All()
		replaces := home == nil && x.isDisplaced && ((isNew && !isUnrelated) || wasAlternative)
		standsBy := g == home && !x.isDisplaced && isNew && !g.rule.All()
		if g.id.via != ownGroup.id.via || !(replaces || standsBy) {
			continue
		}
		x.plan.eachHop(t, func(hop *planTarget) bool {
			if hop.outlet != nil && !hop.optional && !hop.isNull {
				x.successors = append(x.successors, hop)
			}
			return true
		})
	}
}

// addSharedSuccessors adds the copies for members that a new route has joined. That route has no target of its own.
func (x *outlook) addSharedSuccessors(old *plan) {
	isNew := func(r *routeCount) bool { return !old.hasRoute(r.id) }
	for _, t := range x.plan.targets {
		if t.member == nil || t.inPickOneGroup || len(t.member.entries) == 1 {
			continue
		}
		for in, routes := range t.member.names {
			if !t.member.entries[in].Optional && slices.ContainsFunc(routes, isNew) {
				x.successors = append(x.successors, t)
			}
		}
	}
}

// requires reports whether the plan has a required route to the hop of a target of an earlier plan.
func (p *plan) requires(own *planTarget) bool {
	for _, t := range p.targets {
		if t.isSameHop(own) && !t.optional && (own.member == nil || t.member.requiresAll(own.member)) {
			return true
		}
	}
	return false
}

// isSameHop reports whether a target has the hop of a target of an earlier plan, whose queue may have been retired.
func (t *planTarget) isSameHop(own *planTarget) bool {
	return t.outlet == own.outlet || (t.outlet != nil && own.member == nil && t.hop.Key == own.hop.Key)
}

// followsTable reports whether an ordinary lookup alone has decided where the message goes. Any holder of a
// copy may call it.
func (d *delivery) followsTable() bool {
	if d.link == nil || d.link.kind == memberLink || !d.link.rules().isTraffic {
		return false
	}
	hasOwnPlan := d.extras().durable.plan != nil || d.plan.hidden != nil || d.extras().letter.isLetter
	return !hasOwnPlan && !d.isCarried()
}
