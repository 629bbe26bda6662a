package dataplane

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/dedup"
)

// The other routes of a fan-out must not accept a message for a route that has no receiver. The rule is
// that a required route fares as it would alone:
//
//	WORK --> route:jobs      its worker is restarting
//	WORK --> route:audit
//
// The message is routed by a plan that has only the first route. So it waits and fails as any message
// without a receiver does (unrouted.go, source_hold.go), and audit gets no copy meanwhile. If the missing
// routes get dead letters, the message is routed again for the others (fanout_letters.go).
//
// The rule holds for a source's messages, and without Options.LenientFanOut for a sender's and for dead
// letters. Any other message skips the missing routes, which is counted when it is accepted.
// planner_fanout.go finds those routes.

// SetLenientFanOut changes [Options.LenientFanOut] for the messages that are routed from now on.
func (n *Node) SetLenientFanOut(isLenient bool) {
	n.lenientFanOut.Store(isLenient)
	n.sites.reviewAfter(n.sites.markAll)
}

// fanOutState is what a message notes about the missing routes of its latest plan.
type fanOutState struct {
	plan     *plan              // nil unless that plan has missing routes
	picks    []targetRef        // what the groups with hidesMissing have picked
	missing  []missingRoute     // the routes that it misses by those picks; may share its array with the plan
	lettered map[letterKey]bool // the routes whose dead letters were accepted
	isStrict bool               // the rule holds for the message
}

// begin finds the routes that a message misses in a plan.
func (x *fanOutState) begin(d *delivery, p *plan) {
	var earlier []targetRef
	if x.plan == p {
		earlier = x.picks
	}
	*x = fanOutState{lettered: x.lettered}
	if !p.hasMissing {
		return
	}
	x.plan = p
	x.isStrict = d.needsEveryRoute()
	x.missing = slices.Clip(p.lookup.missing)
	d.plan = p
	x.pickAhead(d, p.picking, earlier)
}

// pickAhead makes the picks that decide which routes are missing. A message that waits keeps its earlier
// route of a split, since a new pick at each recheck would give the other routes all messages.
func (x *fanOutState) pickAhead(d *delivery, groups []int32, earlier []targetRef) {
	for _, gi := range groups {
		switch g := &x.plan.groups[gi]; {
		case !g.hidesMissing:
		case g.rule.All():
			for i := range g.targets {
				x.pickAhead(d, g.targets[i].inner, earlier)
			}
		default:
			ti, wasPicked := pickOfGroup(earlier, gi)
			if !wasPicked || !g.rule.SameTier(0, int(ti)) || !x.plan.isUp(&g.targets[ti]) {
				ti = d.pickTarget(g, nil)
			}
			x.picks = append(x.picks, targetRef{gi, ti})
			x.notePicked(&g.targets[ti])
			x.pickAhead(d, g.targets[ti].inner, earlier)
		}
	}
}

func pickOfGroup(picks []targetRef, group int32) (target int32, ok bool) {
	for _, at := range picks {
		if at.group == group {
			return at.target, true
		}
	}
	return 0, false
}

// notePicked adds the routes that are missing behind a target which the message takes.
func (x *fanOutState) notePicked(t *planTarget) {
	if x.plan != nil {
		x.missing = append(x.missing, t.missing()...)
	}
}

func (x *fanOutState) noteLettered(routes []missingRoute) {
	if x.lettered == nil {
		x.lettered = map[letterKey]bool{}
	}
	for _, m := range routes {
		x.lettered[m.letter()] = true
	}
}

func (x *fanOutState) hasLetters() bool { return len(x.lettered) > 0 }

// awaits reports whether the message may not go on without a missing route.
func (x *fanOutState) awaits(m missingRoute) bool {
	return x.isStrict && !x.lettered[m.letter()]
}

// isHeld reports whether the message may not go on without some missing route.
func (x *fanOutState) isHeld() bool { return slices.ContainsFunc(x.missing, x.awaits) }

// awaited returns the routes without which the message may not go on, one for each dead letter. A name
// that has no receiver at all comes first, since the message may wait for that.
func (x *fanOutState) awaited() (routes []missingRoute) {
	for _, m := range x.missing {
		if x.awaits(m) {
			routes = append(routes, m)
		}
	}
	routes = dedup.By(routes, missingRoute.letter)
	slices.SortStableFunc(routes, func(a, b missingRoute) int { return int(a.declined) - int(b.declined) })
	return routes
}

// needsEveryRoute reports whether the rule holds for the message.
func (d *delivery) needsEveryRoute() bool {
	switch l := d.link; {
	case d.Settled, d.isCarried():
		return false
	case l.kind == sourceLink, d.isPulled():
		return true
	case d.extras().letter.isLetter:
		return !d.conn.node.lenientFanOut.Load()
	default:
		return l.isStrict()
	}
}

func (l *inboundLink) isStrict() bool {
	return (l.kind == senderLink || l.inlet.isClient) && !l.conn.node.lenientFanOut.Load()
}

// letsOthersPass reports whether a message without a receiver must not hold up its link. An earlier router
// sends the messages of its sources and its senders on one link, and a lenient fan-out takes the latter.
func (l *inboundLink) letsOthersPass(d *delivery) bool {
	x := &d.extras().fanOut
	return x.isStrict && !l.isStrict() && x.plan.hasReceiver() && d.stream == nil
}

// applyFanOutRule returns the plan by which a message goes on: p, or that of a missing route alone. The
// caller holds the lock.
func (l *inboundLink) applyFanOutRule(d *delivery, p *plan) *plan {
	if l.kind == inletLink && !l.inlet.isClient { // An adapter may hide routes from its plans, so a name can look unread.
		return p
	}
	x := &d.ensureExtras().fanOut
	x.begin(d, p)
	if len(x.missing) > 0 && !x.isStrict && !d.Settled {
		l.conn.node.sites.noteSkipped(x.missing)
	}
	awaited := x.awaited()
	if len(awaited) == 0 || d.isUnreadableFor(p) {
		return p
	}
	if l.kind != sourceLink { // A source reports itself what it waits for.
		l.conn.node.observer.noteAwaited(p, awaited)
	}
	return p.alone(awaited[0])
}

// alone returns the plan that the address would have with only a missing route. It is not cached.
func (p *plan) alone(m missingRoute) *plan {
	alone := &plan{
		name: p.name, address: p.address, anyName: p.anyName, byOwnName: p.byOwnName, tested: p.tested, selective: p.selective, deps: p.deps,
		declined:   m.declined,
		deadLetter: m.deadLetter,
		lookup:     lookup{routes: []*routeCount{m.route}},
		problem:    planProblem{condition: wire.CondNotFound, unmatchedName: m.hop.LookupName()},
	}
	alone.generation.Store(p.generation.Load())
	return alone
}

// wouldSkipRoute reports whether a copy that failed over to a target could break the rule. Any holder of
// the copy may call it.
func (c *Copy) wouldSkipRoute(t *planTarget) bool {
	return c.delivery.extras().fanOut.isStrict && c.plan().mayHold(t.missing(), t.inner)
}

// hasLostPickedReceiver reports whether the message lacks a receiver that has left, behind a split whose
// other routes have served the link since. The link's latest plan then no longer shows that receiver.
func (l *inboundLink) hasLostPickedReceiver(d *delivery) bool {
	x := &d.extras().fanOut
	return x.plan == l.plans.last && slices.ContainsFunc(x.awaited(), func(m missingRoute) bool {
		_, hadReceiver := l.conn.node.table.Snapshot().Emptied(m.hop.LookupName())
		return hadReceiver
	})
}
