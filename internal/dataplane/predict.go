package dataplane

import (
	"cmp"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable"
)

// routeView.predict says what becomes of the next message to a name. Explanations, previews and
// warnings all ask it, and the role of a route to a name comes from the same plan.
//
// The planner makes the plan as for a real message, but from the view's table, which may have an edit
// or a drain that is only supposed. Each hop is a hopView in place of its send queue, and each route
// has counters that nobody reads, so a prediction changes nothing and needs no connection's lock.
// A blank delivery then asks the rules of forward.go. TestPredictions compares the result with the
// fates of real messages.

// supposedMessage is the message of a prediction.
type supposedMessage struct {
	name     string
	property func(string) (string, bool) // nil if it has no properties
	echoes   []string                    // the texts of the hops that have routed it already: see loop_echo.go
	passage  routetable.Passage

	// group, if not nil, is the result of the first lookup. It serves for a route whose wildcard or
	// predicate does not tell which message would take it.
	group *routetable.Group

	// isAny stands for all such messages, and not for the next. It takes each route that a group
	// could pick now, and no optional route.
	isAny bool
}

// forecast is a prediction with the way that has led to it.
type forecast struct {
	pick.Prediction

	plan    *plan
	hops    []*planTarget   // the targets that get a copy, one for each hop
	taken   map[uint64]bool // the routes that the message takes, by Route.ID
	missing []missingRoute  // the routes of its fan-outs that have no receiver

	leadsBack bool // the message is an excused copy that only leads back
}

// predict is the only function that says what becomes of a message without sending it.
func (v *routeView) predict(m supposedMessage) *forecast {
	n := v.observer.node
	l, p := v.planFor(m, m.omissions(m.isAny))
	f := &forecast{plan: p, taken: map[uint64]bool{}}
	f.noteLookup(&p.lookup)
	copied := map[Outlet]int{}
	for _, x := range p.fixed {
		f.follow(x.to, m, copied)
	}
	for _, gi := range p.picking {
		f.followGroup(gi, m, copied)
	}

	d := &delivery{conn: l.conn, link: l}
	d.ensureExtras().fanOut = fanOutState{plan: p, missing: f.missing, isStrict: l.isStrict()}
	d.extra.loop.isExcused = m.passage.IsExcused
	awaited := d.extra.fanOut.awaited()
	var lead pick.Lead
	if m.group == nil { // Lead reads all routes of the name, which may have thousands of groups.
		lead = pick.Links{Snapshot: v.table, Drains: v.drains}.Lead(pick.Link{Address: m.name, Name: m.name, IsSender: true})
	}
	switch {
	case lead.Way == pick.ByLinkRoute && len(lead.Places) > 0:
		f.Fate = pick.Passed
		for _, place := range lead.Places {
			f.Hops = append(f.Hops, place.Hop.Text)
		}
	case len(awaited) > 0:
		clear(f.taken)
		f.Prediction = v.predictFanOut(d, f, awaited)
	case p.isRefused():
		clear(f.taken)
		f.Prediction = n.predictFailure(cause.Unroutable, p.deadLetter, p.problem.text)
	case p.hasReceiver():
		f.Prediction = v.predictCopies(f.hops)
		v.addWaitForWorkers(f, m)
	case d.needsNoCopy(p):
		f.leadsBack = true
		f.Prediction = pick.Prediction{Fate: pick.Discarded, Reason: "this copy only leads back, and does not count"}
		v.addWaitForWorkers(f, m)
	default:
		f.Prediction = v.predictWithoutReceiver(d, p)
	}
	if f.Fate != pick.Passed && m.group == nil {
		v.addWaitForJoin(f, m)
	}
	return f
}

// planFor returns the link of a supposed message, and its plan.
func (v *routeView) planFor(m supposedMessage, omitted omissions) (*inboundLink, *plan) {
	n := v.observer.node
	l := &inboundLink{conn: n.self, target: m.name, hasTarget: true}
	// An adapter that owns the name's scheme routes the message from inside it.
	l.inlet.inside, _ = address.ReservedScheme(m.name)
	x := &inquiry{snapshot: v.table, property: m.readProperty, view: v}
	if m.group == nil {
		p, _ := n.plans.planRoutes(x, l, "", false, omitted)
		return l, p
	}
	b := n.plans.newPlanner(x, l, "", false, omitted)
	b.plan.address = m.name
	b.under = askedName{text: m.name}
	b.planGroups([]routetable.Group{*m.group})
	return l, b.plan
}

func (m supposedMessage) omissions(skipsOptional bool) omissions {
	return omissions{
		skipsOptional: skipsOptional || m.passage.IsBack, skipsFallbacks: m.passage.IsBack,
		echoes: m.echoes, unserved: m.passage.Unserved,
	}
}

func (m supposedMessage) readProperty(name string) (string, bool) {
	if m.property == nil {
		return "", false
	}
	return m.property(name)
}

// noteLookup records the routes that the message takes without a pick, and those that it misses.
func (f *forecast) noteLookup(x *lookup) {
	for _, r := range x.routes {
		f.taken[r.id] = f.taken[r.id] || !r.isPicked.Load()
	}
	f.missing = append(f.missing, x.missing...)
}

// followGroup is delivery.copyToGroup without copies. copied has the index in f.hops of each outlet.
func (f *forecast) followGroup(gi int32, m supposedMessage, copied map[Outlet]int) {
	p := f.plan
	g := &p.groups[gi]
	isUp := func(i int) bool { return p.isUp(&g.targets[i]) }
	reused := slices.IndexFunc(g.reusable, func(ti int32) bool {
		at, ok := copied[g.targets[ti].outlet]
		return ok && (!f.hops[at].optional || p.isOptionalGroup(gi))
	})
	chosen := -1
	switch {
	case reused >= 0:
		chosen = int(g.reusable[reused])
	case !g.rule.All():
		busy := func(i int) (int, bool) { return g.targets[i].busy(), isUp(i) }
		chosen = g.passOverTaps(g.rule.Choose(&pick.Input{Up: isUp, Busy: busy, Property: m.readProperty}))
	}
	for i := range g.targets {
		if g.rule.All() || i == chosen || (m.isAny && reused < 0 && g.rule.SameTier(i, chosen) && isUp(i)) {
			f.follow(&g.targets[i], m, copied)
		}
	}
}

func (f *forecast) follow(t *planTarget, m supposedMessage, copied map[Outlet]int) {
	if t.route != nil {
		f.taken[t.route.id] = true
	}
	if t.lookup != nil {
		f.noteLookup(t.lookup)
	}
	switch at, isCopied := copied[t.outlet]; {
	case t.outlet == nil:
		for _, gi := range t.inner {
			f.followGroup(gi, m, copied)
		}
	case !isCopied:
		copied[t.outlet] = len(f.hops)
		f.hops = append(f.hops, t)
	case f.hops[at].optional && !t.optional:
		f.hops[at] = t
	}
}

// predictCopies returns the fate of a message that gets copies. Its sender has an outcome when the
// last required copy has one.
func (v *routeView) predictCopies(hops []*planTarget) pick.Prediction {
	x := pick.Prediction{Fate: pick.Delivered}
	for _, t := range hops {
		h := viewOfTarget(t)
		switch {
		case t.optional, t.isNull:
		case h.Present():
			x.Hops = append(x.Hops, h.text)
		default:
			letter := v.observer.node.deadLetterName(t.deadLetter)
			if x.Fate != pick.Waits || letter == "" { // One failure without a letter reaches the sender.
				x.DeadLetter = letter
			}
			if t.timeout > x.Wait() {
				x.Awaits = h.place()
				x.Reason = h.downReason
				x.WaitMillis = t.timeout.Milliseconds()
			}
			x.Fate = pick.Waits
			x.Then = pick.Fails
		}
	}
	if x.Fate == pick.Delivered && x.Hops == nil {
		return pick.Prediction{Fate: pick.Discarded, Reason: "its route leads to null"}
	}
	return x
}

// predictFanOut returns the fate of a message that awaits missing routes. Its other routes get their
// copies only after each of those has had a dead letter: see fanout_letters.go.
func (v *routeView) predictFanOut(d *delivery, f *forecast, awaited []missingRoute) pick.Prediction {
	x := v.predictWithoutReceiver(d, f.plan.alone(awaited[0]))
	if slices.ContainsFunc(awaited, func(m missingRoute) bool { return v.observer.node.deadLetterName(m.deadLetter) == "" }) {
		x.DeadLetter = ""
		return x
	}
	rest := v.predictCopies(f.hops)
	if rest.Fate == pick.Waits {
		rest.WaitMillis += x.WaitMillis
		return rest
	}
	x.Hops = rest.Hops
	return x
}

// addWaitForWorkers adds the wait of unrouted_workers.go, which comes before any copy is made.
func (v *routeView) addWaitForWorkers(f *forecast, m supposedMessage) {
	n := v.observer.node
	at := time.Now()
	name, left := n.awaitedWorkers(f.plan, nil, n.options.RouteWait, at)
	if left > 0 && f.plan.hasOptional {
		_, required := v.planFor(m, m.omissions(true))
		name, left = n.awaitedWorkers(required, nil, n.options.RouteWait, at)
	}
	if left <= 0 {
		return
	}
	f.WaitMillis += left.Round(time.Second).Milliseconds()
	if f.Fate != pick.Waits {
		f.Then = f.Fate
		f.Fate = pick.Waits
		f.Awaits, f.Reason = v.describeAbsence(name)
	}
}

// predictWithoutReceiver returns the fate of a message that no required receiver would get.
func (v *routeView) predictWithoutReceiver(d *delivery, p *plan) pick.Prediction {
	l := d.link
	n := l.conn.node
	switch {
	case l.mayAwaitRoute(d, p) && l.routeWait() > 0:
		x := n.predictFailure(cause.NoRoute, p.deadLetter, "")
		x.Fate = pick.Waits
		x.Awaits, x.Reason = v.describeAbsence(cmp.Or(p.problem.unmatchedName, l.target))
		x.WaitMillis = l.routeWait().Milliseconds()
		x.Then = pick.Fails
		x.NeedsTarget = true
		return x
	case p.declined != 0:
		if why, _ := d.declinedOutcome(p); why != cause.Accepted {
			return n.predictFailure(why, p.deadLetter, reasonDeclined)
		}
		return pick.Prediction{Fate: pick.Discarded, Reason: reasonDeclined}
	case p.lacksSubscriber(), l.needsNoReceiver(d):
		return pick.Prediction{Fate: pick.Discarded, Reason: "no subscriber"}
	}
	return n.predictFailure(cause.NoRoute, p.deadLetter, l.noRouteText(d, p))
}

func (n *Node) predictFailure(why cause.Cause, routesDeadLetter, reason string) pick.Prediction {
	x := pick.Prediction{Fate: pick.Fails, Reason: reason}
	if why.Rule().Letter != cause.NoLetter {
		x.DeadLetter = n.deadLetterName(routesDeadLetter)
	}
	return x
}
