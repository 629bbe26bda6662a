package sim

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"
)

// The model follows a message through the tables as the manual describes it, without regard to cost.
// Where the router has a choice, or a table changed during the flight, it follows every possibility.

// fate summarizes the ways that a message may go from some point on. The zero value contains no
// way.
type fate struct {
	// done is set if, on some way, the copies that consumers have accepted justify the outcome
	// accepted.
	done    bool
	void    bool // some way leads nowhere, which a lenient fan-out skips beside an accepted copy
	waived  bool // like void, and a strict fan-out skips it too: an echo, a topic, or a name whose routes decline
	excused bool // like waived, and the previous router skips it too
	remote  bool // some way leads through another node
	relayed bool // the message or its dead letter may wait at another node
	inTurn  bool // some way shares a link with messages for its target, which may wait for a route

	isEcho    bool // on some way, the node refuses the message, having routed it by that name: see echo.go
	leadsBack bool // some way ends at a route that is left out as an echo

	// isExcusedAhead is set if, on some way, a copy is skipped only once a later router has answered it. Until
	// then it counts, and may be released like any other.
	isExcusedAhead bool

	hasChoice bool // one table gives it several ways
	changed   bool // a table that it may have met has changed during its flight

	hasOptionalChoice bool // like hasChoice, for a copy that does not count
	mayOptionalMiss   bool // like mayMiss, for such a copy

	// On some way, the message fails even if every consumer accepts it:
	mayLoop       bool // because it loops
	mayMiss       bool // because no route accepts it
	mayMissInPart bool // like mayMiss, while another copy has a route
	mayDecline    bool // like mayMiss, because all matching routes decline it
	mayBeHeld     bool // like mayMissInPart, in a fan-out that may be strict

	mayBeUnwanted bool // on some way, the name has subscribers, and they all decline it

	// missing is the maximum number of routes without a receiver that hold the message at its first node.
	missing int

	discards     bool // some way leads a required copy to null, which accepts it
	dropsLetters bool // some way leads a dead letter to null

	// copies holds the maximum number of copies that each place gets on one way, if each route
	// makes one copy. The key inAll holds their sum.
	copies map[string]int
	// optional is the same for the copies that do not count for the outcome.
	optional map[string]int
	// picked is the same for the required copies whose route a group has picked.
	picked map[string]int
	// ends is the maximum number of copies on one way, including copies that end at a node for lack
	// of a route or in a loop.
	ends int
	// paths holds the paths to the places in copies and optional.
	paths paths
	// nulls holds the paths to the later nodes at which a required copy is discarded.
	nulls paths
}

const inAll = ""

var (
	nowhere  = fate{void: true, mayMiss: true, ends: 1}
	looping  = fate{void: true, waived: true, mayLoop: true, ends: 1}
	refused  = fate{isEcho: true, ends: 1}
	declined = fate{mayMiss: true, mayDecline: true, ends: 1}
	filtered = fate{void: true, waived: true, excused: true, mayMiss: true, mayDecline: true, ends: 1}
)

// or is the fate of a message that goes one way or the other.
func (a fate) or(b fate) fate {
	either := a.join(b, larger)
	either.done = a.done || b.done
	either.void = a.void || b.void
	either.waived = a.waived || b.waived
	either.excused = a.excused || b.excused
	return either
}

// and is the fate of a message that goes both ways.
func (a fate) and(b fate) fate {
	both := a.join(b, add)
	both.done = (a.done && (b.done || b.void)) || (a.void && b.done)
	both.void = a.void && b.void
	both.waived = both.void && (a.waived || b.waived)
	both.excused = both.void && (a.excused || b.excused)
	both.mayMissInPart = both.mayMissInPart || (a.mayMiss && len(b.copies) > 0) || (b.mayMiss && len(a.copies) > 0)
	return both
}

func (a fate) mayFail() bool { return a.mayLoop || a.mayMiss }

func add(x, y int) int { return x + y }

func larger(x, y int) int { return max(x, y) }

// join is what or and and have in common.
func (a fate) join(b fate, combine func(x, y int) int) fate {
	return fate{
		mayMiss: a.mayMiss || b.mayMiss, mayMissInPart: a.mayMissInPart || b.mayMissInPart,
		remote: a.remote || b.remote, relayed: a.relayed || b.relayed, isEcho: a.isEcho || b.isEcho, leadsBack: a.leadsBack || b.leadsBack,
		inTurn: a.inTurn || b.inTurn, hasChoice: a.hasChoice || b.hasChoice, changed: a.changed || b.changed, mayLoop: a.mayLoop || b.mayLoop,
		hasOptionalChoice: a.hasOptionalChoice || b.hasOptionalChoice, mayOptionalMiss: a.mayOptionalMiss || b.mayOptionalMiss,
		mayDecline: a.mayDecline || b.mayDecline, dropsLetters: a.dropsLetters || b.dropsLetters,
		copies: merge(a.copies, b.copies, combine), optional: merge(a.optional, b.optional, combine), paths: a.paths.with(b.paths),
		ends: combine(a.ends, b.ends), discards: a.discards || b.discards, nulls: a.nulls.with(b.nulls),
		mayBeUnwanted: a.mayBeUnwanted || b.mayBeUnwanted, isExcusedAhead: a.isExcusedAhead || b.isExcusedAhead,
		mayBeHeld: a.mayBeHeld || b.mayBeHeld, missing: combine(a.missing, b.missing), picked: merge(a.picked, b.picked, combine),
	}
}

// aside is the fate of a copy that does not count for the outcome.
func (a fate) aside() fate {
	return fate{
		void: true, remote: a.remote, optional: merge(a.copies, a.optional, add), ends: a.ends, paths: a.paths,
		hasOptionalChoice: a.hasChoice || a.hasOptionalChoice, mayOptionalMiss: a.mayMiss || a.mayOptionalMiss,
	}
}

// mostAt returns how many copies a place gets at most. A hop gets one however many routes lead there, so each
// copy needs a path of its own. But each copy that fails has its own dead letter.
func (a fate) mostAt(place string) int {
	most := min(a.copies[place]+a.optional[place], len(a.paths.to(place)))
	if !strings.HasSuffix(place, asLetter) {
		return most
	}
	return most * max(a.copies[inAll]+a.optional[inAll], a.ends, 1)
}

// countingPaths returns the paths to the places whose copies may count for the outcome.
func (a fate) countingPaths() paths {
	return slices.DeleteFunc(slices.Clone(a.paths), func(p path) bool { return a.copies[p.place] == 0 })
}

func (a fate) reaches(place string) bool { return a.copies[place]+a.optional[place] > 0 }

// requires reports whether every copy at a place counts for the outcome.
func (a fate) requires(place string) bool {
	return a.copies[place] > 0 && a.optional[place] == 0 && !strings.HasSuffix(place, asLetter)
}

func merge(a, b map[string]int, combine func(x, y int) int) map[string]int {
	if len(a) == 0 {
		return b
	}
	if len(b) > 0 {
		a = maps.Clone(a)
		for place, n := range b {
			a[place] = combine(a[place], n)
		}
	}
	return a
}

// flight is a message on its way during a period.
type flight struct {
	*history
	span
	address, colour string // the message's to and its property
	pulled          bool
	isJob           bool // it is pulled, and neither its source nor its name is a topic's
	isSettled       bool
	isExempt        bool          // no fan-out is strict for the message
	mayReturn       bool          // the message may have passed any node before it entered its queue
	mayExpire       bool          // the message may have expired while it had no copies
	routedBy        time.Duration // later changes at its first node do not affect it, except by mayTakeOver
	accepted        string        // ",PLACE," for each place that has accepted it by the end of the period
	released        string        // the same for the places that have released it
}

// question is the key under which history.fates caches the result for messages that are alike.
type question struct {
	flight
	position
}

// position is where a message is, and what it carries that affects its route.
type position struct {
	node     string
	name     string // the message's to, or the name that a source or a dead letter has given it
	target   string // the target of the link that the message arrived on
	byTarget bool   // the target has decided at this node, in place of name
	isLetter bool
	passes   string // "NODE=NAME " for each earlier lookup at a node, or "NODE=NAME! " if it has left by a fallback
	aliases  string // "NAME " for each name that has led to this one, at this node
	ledBack  string // "PATTERN " for each route that has led back to its own pattern, at this node
	matched  string // "ROUTE=NAME " for each use of a wildcard's route to a bare host by those names
	last     *leg   // the leg that the message arrived on, or nil

	excuse   excuse
	fallback fallbackWay
}

// fateOf follows an attempt from the time at which its message was first sent until the given time.
func (h *history) fateOf(a *attempt, until time.Duration) fate {
	return h.fateIfRoutedBy(a, never, until)
}

// fateIfRoutedBy is fateOf for a message that its first node has routed by some time.
func (h *history) fateIfRoutedBy(a *attempt, routedBy, until time.Duration) fate {
	f := flight{
		history: h, span: span{a.message.attempts[0].from, until}, address: a.message.to, colour: a.message.colour,
		pulled: a.pull != nil, mayReturn: a.message.forebears > 0, routedBy: routedBy, accepted: ",",
		released: ",", isExempt: a.isExemptFromStrictness(), isSettled: a.message.settled || a.message.durable,
	}
	at := position{node: a.node, name: a.message.to, target: a.target}
	if f.pulled {
		at.name = cmp.Or(a.target, a.message.to)
		f.isJob = !slices.Contains(a.pull.source.Capabilities, "topic") && !strings.HasPrefix(at.name, "topic:")
	}
	if f.pulled || a.hasExpiredWithoutCopies() {
		f.mayExpire = a.message.expires() && until-f.from >= a.message.ttl
	}
	for _, x := range a.message.arrivals {
		if h.isHandedBack(x) && x.to <= until {
			f.released += x.place + ","
		}
		if x.answer == accept && x.to <= until {
			f.accepted += x.place + "," + h.laterConsumers(a, x) + f.earlierConsumers(x) + h.fellowSubscribers(a, x)
		}
	}
	for _, r := range h.routes {
		if a.message.durable && r.receiver != "" { // Its copy is pre-settled.
			f.accepted += r.address + ","
		}
	}
	return f.enter(at)
}

// laterConsumers returns "PLACE," for each competing consumer that has joined a pool after the pool got a
// source's message, or has outlasted the one that got it. A pool does a job once, so its acceptance holds for them too (docs/reference/sources.md).
func (h *history) laterConsumers(a *attempt, x *arrival) (places string) {
	own := h.routeOf(x.place)
	if a.pull == nil || x.isLetter() || own == nil || !competes(own) || !h.hasRoute(a.node, own) {
		return ""
	}
	for _, r := range h.routes {
		if competes(r) && r.pattern == own.pattern && h.hasRoute(a.node, r) && (r.added.to >= x.from || own.removed.to != never) {
			places += r.address + ","
		}
	}
	return places
}

// fellowSubscribers returns "PLACE," for each subscriber that has joined another one at a member
// after that got the message, or has left it since the message was sent. They count as one hop,
// which a retry spares (servedHops in internal/dataplane/retry_served.go).
func (h *history) fellowSubscribers(a *attempt, x *arrival) (places string) {
	own := h.routeOf(x.place)
	if !a.message.isTriedAgain() || x.isLetter() || own == nil || competes(own) || !h.shareReceivers(a.node, own.node) || own.node == a.node {
		return ""
	}
	for _, r := range h.routes {
		isAlike := r.receiver != "" && !competes(r) && r.node == own.node && r.pattern == own.pattern && slices.Equal(r.colours, own.colours)
		hasLeft := r.removed.to != never && span{a.from, a.to}.contains(r.removed.to)
		if isAlike && (r.added.to >= x.from || hasLeft) {
			places += r.address + ","
		}
	}
	return places
}

// enter is the fate of a message that arrives at a node.
func (f *flight) enter(at position) fate {
	result, ok := f.fates[question{*f, at}]
	if ok {
		return result
	}
	if strings.Count(at.passes, at.node+"=") >= 4 {
		return looping
	}
	result = f.lookUpFirst(at)
	if f.mayReturn || strings.Contains(at.passes, at.node+"=") { // A message that returns is routed by its link's target.
		returned := at
		returned.name = cmp.Or(at.target, at.name)
		result = result.or(f.lookUp(returned, false, returned.name))
	}
	if f.mayReturn { // It may be in a loop.
		result = result.or(looping).or(refused)
	}
	result = result.concludeEchoes(at)
	if f.mayReturn || f.mayExpire {
		for _, r := range f.routes { // The whole message then goes to the dead letter of one of its routes.
			if r.node == f.tableOf(at.node) {
				result = result.or(f.deadLetter(at, r.deadLetter))
			}
		}
	}
	result = result.or(f.deadLetter(at, f.settings[at.node].deadLetter))
	result.relayed = result.relayed || f.isInJoin(at.node)
	f.fates[question{*f, at}] = result
	return result
}

// lookUpFirst routes a message by its own address or by its link's target, as its sender and listener say.
func (f *flight) lookUpFirst(at position) fate {
	routeBy := f.settings[at.node].routeBy
	isFromApplication := at.last == nil
	var may, must bool
	switch {
	case routeBy == "to", at.target == "", at.name == "", at.name == at.target:
	case isFromApplication:
		may, must = true, true
	default:
		may, must = f.targetDecides(at, routeBy == "target")
	}
	if !may {
		return f.lookUp(at, false, at.name, at.target)
	}
	decided := at
	decided.byTarget = true
	if isFromApplication || routeBy == "target" { // The next node goes by the same name.
		decided.name = at.target
	}
	byTarget := f.lookUp(decided, false, at.target)
	if must {
		return byTarget
	}
	return byTarget.or(f.lookUp(at, false, at.name, at.target))
}

// targetDecides reports whether the target of a node's link may have decided, and whether it must have. A name that has
// had a receiver only may, since a node that restarts forgets it.
func (f *flight) targetDecides(at position, countsFallbacks bool) (may, must bool) {
	if strings.HasPrefix(at.target, "topic:") {
		return true, true
	}
	hasRequired := func(routes []*route) bool { return slices.ContainsFunc(routes, isRequired) }
	for _, fallback := range slices.Compact([]bool{false, countsFallbacks}) {
		tables := f.tables(at, at.target, fallback)
		n := len(tables)
		routed := len(slices.DeleteFunc(tables, func(routes []*route) bool { return !hasRequired(routes) }))
		may = may || routed > 0
		must = must || (routed > 0 && routed == n)
	}
	hadReceiver := slices.ContainsFunc(f.routes, func(r *route) bool {
		return r.receiver != "" && !r.optional && r.added.from <= f.to && f.hasRoute(at.node, r) && captures(r.pattern, at.target) != nil
	})
	return may || hadReceiver, must
}

// deadLetter is the fate of the dead letter that a failure may cause. In the model one dead letter
// represents all copies that failed at a node, and checkFailedCopies counts them.
func (f *flight) deadLetter(at position, name string) fate {
	if name == "" || at.isLetter {
		return fate{}
	}
	letter := f.enter(position{node: at.node, name: name, isLetter: true, last: at.last})
	return fate{
		done:         letter.done,
		relayed:      letter.relayed,
		dropsLetters: letter.dropsLetters,
		optional:     letter.aside().optional,
		paths:        letter.paths,
	}
}

// lookUp routes a message by the first of some names that has a route, or else by a fallback route.
func (f *flight) lookUp(at position, fallback bool, names ...string) fate {
	names = slices.Compact(slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == "" }))
	hadOwnReceivers := at.excuse.hasOwnReceivers
	mayHaveOwnReceivers := hadOwnReceivers
	var result fate
	var besideFallback map[string]int // the copies of optional routes where no required route matches
	for _, name := range names {
		if at.aliases == "" && f.hasRouted(at, name) {
			return result.or(refused)
		}
		if at.aliases == "" && f.hasRouted(at, name+leftByFallback) {
			at.fallback.isBack = true
			if at.fallback.mayBeEcho || f.isSettled {
				result = result.or(refused)
			}
		}
		goesOn := false
		tables := f.tables(at, name, fallback)
		result.changed = result.changed || len(tables) > 1
		for _, routes := range tables {
			isOwn := func(r *route) bool { return isOwnReceiver(r) && (f.holds(r) || at.last == nil) }
			at.excuse.hasOwnReceivers = hadOwnReceivers || slices.ContainsFunc(routes, isOwn)
			mayHaveOwnReceivers = mayHaveOwnReceivers || at.excuse.hasOwnReceivers
			taking := slices.DeleteFunc(slices.Clone(routes), func(r *route) bool { return !f.holds(r) })
			sets := f.byMatchMode(at.node, name, taking)
			result.hasChoice = result.hasChoice || len(sets) > 1
			for _, used := range sets {
				at := at
				isUnhidden := func(r *route) bool { // A receiver that the mode "first" hides is like one whose selector declines.
					return isOwn(r) && (slices.Contains(used, r) || (len(r.colours) > 0 && at.last == nil))
				}
				at.excuse.hasOwnReceivers = hadOwnReceivers || slices.ContainsFunc(routes, isUnhidden)
				followed := f.follow(at, name, used)
				result = result.or(followed)
				if required := slices.DeleteFunc(slices.Clone(used), func(r *route) bool { return r.optional }); at.excuse.isGiven && len(required) > 1 {
					fanned := at
					fanned.excuse.fansOut = true
					result = result.or(f.follow(fanned, name, used))
				}
				if !slices.ContainsFunc(used, isRequired) {
					besideFallback = merge(besideFallback, followed.optional, larger)
				}
				if followed.void && followed.leadsBack { // The routes that decline it may be all that are left.
					result = result.or(f.untaken(at, name, slices.DeleteFunc(slices.Clone(routes), f.holds)))
				}
				needsNobody := followed.waived || (followed.void && !f.isStrict(at))
				if needsNobody && !followed.remote && strings.HasPrefix(name, "topic:") && !f.pulled && !at.isLetter {
					result = result.or(fate{done: true, mayMiss: true}) // The topic has no subscriber, not even behind a name.
				}
			}
			if !slices.ContainsFunc(taking, isRequired) {
				goesOn = true
				result = result.or(f.untaken(at, name, routes))
			}
		}
		if !goesOn {
			return result
		}
	}
	if fallback {
		return result.or(nowhere)
	}
	at.excuse.hasOwnReceivers = mayHaveOwnReceivers
	byFallback := f.lookUp(at, true, names...)
	byFallback.optional = merge(byFallback.optional, besideFallback, add)
	return result.or(byFallback)
}

// byMatchMode returns each subset of the accepting routes that the node may have used. In the mode
// "first" that is the required routes of the first pattern. The model keeps the optional routes of
// all patterns.
func (f *flight) byMatchMode(node, name string, taking []*route) (sets [][]*route) {
	modes := f.settings[node].matchFirst
	mayBeFirst := slices.ContainsFunc(modes, f.overlaps) && !strings.Contains(name, ":") && slices.ContainsFunc(taking, isRequired)
	isFirst := mayBeFirst && slices.ContainsFunc(modes, func(s span) bool { return s.from < f.from && f.to < s.to })
	if len(taking) > 0 && !isFirst {
		sets = append(sets, taking)
	}
	for _, first := range taking {
		isBefore := func(r *route) bool { return !r.optional && f.precedes(node, r, first) }
		if mayBeFirst && !first.optional && !slices.ContainsFunc(taking, isBefore) {
			isHidden := func(r *route) bool { return !r.optional && r.pattern != first.pattern }
			sets = append(sets, slices.DeleteFunc(slices.Clone(taking), isHidden))
		}
	}
	return sets
}

// precedes reports whether a is surely before b in a node's table: by its order, or else by when it was added.
func (h *history) precedes(node string, a, b *route) bool {
	switch {
	case a.order != b.order:
		return a.order < b.order
	case a.receiver == "" && b.receiver == "":
		return slices.Index(h.routes, a) < slices.Index(h.routes, b)
	case a.node != node: // A member adds the route when it learns of the receiver, and again after a separation.
		return a.added.to+knownAfter < b.added.from && !h.mayLackRoutes(node, span{a.added.from, never})
	case b.node != node: // One route stands for all such receivers of that member, so it may be older than b.
		return !slices.ContainsFunc(h.routes, func(r *route) bool {
			return r.receiver != "" && r.node == b.node && r.pattern == b.pattern && r.added.from <= a.added.to
		})
	}
	return a.added.to < b.added.from
}

func isRequired(r *route) bool { return !r.optional }

func competes(r *route) bool { return r.receiver != "" && r.pick == "any" }

func (f *flight) holds(r *route) bool {
	return !slices.ContainsFunc(r.colours, func(colour string) bool { return colour != f.colour })
}

// untaken is the fate of a message that none of a name's required routes accepts, unless a route of
// another name does.
func (f *flight) untaken(at position, name string, routes []*route) fate {
	subscribes := func(r *route) bool { return r.receiver != "" && !r.optional }
	isTopic := strings.HasPrefix(name, "topic:")
	unwanted := fate{done: true, mayMiss: true, mayBeUnwanted: slices.ContainsFunc(routes, subscribes)}
	if f.isJob { // It leaves its queue only if another route takes it.
		unwanted = filtered
	}
	switch {
	case at.isLetter, slices.ContainsFunc(routes, competes):
	case slices.ContainsFunc(routes, subscribes), isTopic && (!f.pulled || slices.ContainsFunc(routes, isRequired)):
		return unwanted
	case strings.HasPrefix(at.aliases, "topic:") && slices.ContainsFunc(routes, isRequired): // These are the topic's routes.
		return unwanted
	case at.aliases != "" && slices.ContainsFunc(routes, isRequired): // The name's own routes do not want it.
		return filtered
	}
	if slices.ContainsFunc(routes, isRequired) {
		return declined
	}
	return fate{}
}

// tables returns each set of matching routes that a node may have had during the flight.
func (f *flight) tables(at position, name string, fallback bool) (all [][]*route) {
	node := at.node
	type life struct {
		*route
		added, removed span
	}
	var matching []life
	times := []time.Duration{f.from}
	for _, r := range f.routes {
		if !f.hasRoute(node, r) || (r.fallback != fallback && !r.hasRenamed(name)) || captures(r.pattern, name) == nil {
			continue
		}
		if strings.Contains(" "+at.ledBack, " "+r.pattern+" ") && r.leadsBack() {
			continue
		}
		added, removed := f.lifeAt(node, r)
		if isFixed := at.last == nil && !at.isLetter && r.node == node && !f.settings[node].isSite(); isFixed {
			if added.from > f.routedBy && !f.mayTakeOver(r) {
				continue
			}
			if removed.from > f.routedBy {
				removed = span{never, never}
			}
		}
		if f.overlaps(span{added.from, removed.to}) {
			matching = append(matching, life{r, added, removed})
			times = append(times, added.from, removed.from, added.to, removed.to)
		}
	}
	// A set has one byte for each route in matching, which is 1 if the route is in the set.
	known := map[string]bool{}
	for _, t := range slices.Compact(slices.Sorted(slices.Values(times))) {
		if !f.contains(t) {
			continue
		}
		in := make([]byte, len(matching))
		changing := []int{}
		for i, r := range matching {
			if r.added.contains(t) || r.removed.contains(t) {
				changing = append(changing, i)
			} else if r.added.to < t && t < r.removed.from {
				in[i] = 1
			}
		}
		for _, subset := range subsets(len(changing)) {
			for bit, i := range changing {
				in[i] = byte(subset >> bit & 1)
			}
			set := string(in)
			if known[set] {
				continue
			}
			var routes []*route
			for i, r := range matching {
				if set[i] == 1 {
					routes = append(routes, r.route)
				}
			}
			known[set] = true
			all = append(all, usedAmong(routes, name, fallback))
		}
	}
	return all
}

// usedAmong returns the fallback routes or the others, without those that skip a renamed name.
func usedAmong(routes []*route, name string, fallback bool) []*route {
	return slices.DeleteFunc(slices.Clone(routes), func(r *route) bool {
		isRenamed := slices.ContainsFunc(routes, func(o *route) bool { return o.pattern == r.pattern && o.hasRenamed(name) })
		return r.fallback != fallback || (isRenamed && r.leadsBack())
	})
}

// subsets returns the subsets of n routes as bit masks. For more than 8 routes it returns only the
// subsets that contain or lack at most two, because trying all would take too long. The model then
// allows fewer outcomes, so it may report a false violation.
func subsets(n int) (masks []uint64) {
	all := uint64(1)<<n - 1
	if n <= 8 {
		for mask := range all + 1 {
			masks = append(masks, mask)
		}
		return masks
	}
	for i := range n + 1 {
		for j := range i + 1 {
			mask := (1<<i | 1<<j) & all
			masks = append(masks, mask, all^mask)
		}
	}
	return masks
}

// lifeOf returns when a route entered and left its node's table, as exactly as an outsider can know.
func (h *history) lifeOf(r *route) (added, removed span) {
	if r.receiver == "" {
		return r.added, r.removed
	}
	removed = h.blur(r.removed.to, r.receiver, r.node)
	for _, stop := range h.settings[r.node].stops {
		if stop.overlaps(span{r.added.from, r.removed.to}) {
			removed.from = min(removed.from, stop.from)
		}
	}
	return r.added, removed
}

// follow is the fate of a message that some routes accept. Each group gets the message, on all of
// its routes or on one.
func (f *flight) follow(at position, name string, routes []*route) fate {
	var branches []branch
	fates := make([]fate, len(routes))
	for _, r := range routes {
		if r.namesNoSite() {
			at.matched += r.key() + name + " "
		}
	}
	for i, r := range routes {
		fates[i] = f.hop(at, name, r)
	}
	for i, r := range routes {
		one := fates[i]
		for j, other := range fates { // A hop gets one copy, so the dead letter of another route to it serves both.
			one.done = one.done || (!routes[j].optional && f.sharesLetter(one, other))
			isStoodInFor := r.fallback && one.void && one.leadsBack && j != i && !routes[j].optional && other.done
			one.waived = one.waived || isStoodInFor // Its echo is like a receiver that has left, and another fallback applies.
		}
		if r.optional {
			one = one.aside()
		}
		branches = addToBranch(branches, r, one)
	}
	result := f.fanOut(at, branches)
	for _, r := range routes {
		result = result.or(f.deadLetter(at, r.deadLetter))
	}
	return result
}

// sharesLetter reports whether a's only copy may be the same as b's copy, where no hop accepted
// that copy but its dead letter was accepted.
func (f *flight) sharesLetter(a, b fate) bool {
	isShared := false
	for place := range b.copies {
		if place != inAll && strings.Contains(f.accepted, ","+place+",") {
			return false
		}
		isShared = isShared || (place != inAll && a.copies[place] > 0)
	}
	return isShared && b.done && strings.Contains(f.accepted, asLetter+",") && a.copies[inAll] == 1 && !a.remote
}

// hop is the fate of one route's copy.
func (f *flight) hop(at position, name string, r *route) fate {
	address := r.address
	for i, text := range captures(r.pattern, name) {
		if r.encodes {
			text = url.QueryEscape(text)
		}
		address = strings.ReplaceAll(address, "$"+string(rune('0'+i)), text)
	}
	at.fallback = at.fallback.through(r, at.aliases == "")
	var result fate
	switch scheme, rest, _ := strings.Cut(address, ":"); {
	case at.fallback.isBack && r.optional:
		result = fate{void: true}
	case at.fallback.isBack && r.fallback:
		result = at.echoOf(r)
	case r.receiver != "":
		at = f.passHub(at)
		if r.node != at.node {
			at.last = f.extend(at.last, at.node, r.node, "")
		}
		at.last = f.extend(at.last, r.node, r.receiver, "")
		result = f.place(at, address)
		result.remote = f.pulled && r.node != at.node // To a source, another member is one hop.
	case address == "null":
		at = f.passHub(at)
		result = fate{done: true, discards: true, dropsLetters: at.isLetter}
		if at.last != nil {
			result.nulls = paths{{address, at.last}}
		}
	case scheme == "route":
		result = f.alias(at, r, name, rest)
	case scheme == "topic":
		result = f.alias(at, r, name, address)
	default:
		host, target, _ := strings.Cut(strings.TrimPrefix(rest, "//"), "/")
		if given := at.nameAtHost(r, name); target == "" && given != "" {
			target = given
			if at.name != "" {
				at.name = given
			}
		}
		at.excuse.passesOn = f.passesExcuse(at, name, r)
		result = f.readEcho(at, r, host, f.dial(f.passHub(at), name, host, target))
	}
	return result
}

// namesNoSite reports whether a route leads the names of a wildcard to one bare host.
func (r *route) namesNoSite() bool {
	host, isDialled := strings.CutPrefix(r.address, "amqp://")
	return isDialled && !strings.ContainsAny(host, "/$") && (strings.ContainsAny(r.pattern, "*%") || globs[r.pattern] != nil)
}

// host returns the host that a route dials, or "".
func (r *route) host() string {
	rest, isDialled := strings.CutPrefix(r.address, "amqp://")
	if !isDialled {
		return ""
	}
	host, _, _ := strings.Cut(rest, "/")
	return host
}

func (r *route) key() string { return fmt.Sprintf("%p=", r) }

// nameAtHost returns the name that the bare host of a route gets, or "" if that is the first one at this node.
func (at position) nameAtHost(r *route, name string) string {
	way := strings.Fields(at.aliases + name)
	given := 0
	for i, earlier := range way {
		if strings.HasPrefix(earlier, "topic:") {
			given = min(i+1, len(way)-1)
		}
	}
	if r.namesNoSite() {
		given = slices.IndexFunc(way, func(earlier string) bool { return strings.Contains(at.matched, r.key()+earlier+" ") })
	}
	if given == 0 {
		return ""
	}
	return way[given]
}

// alias is the fate of a copy for a route that leads from one name to another.
func (f *flight) alias(at position, r *route, from, to string) fate {
	at.aliases += from + " "
	if r.leadsBack() {
		at.ledBack += r.pattern + " "
	}
	// A name may come again, without the routes that have led back to it.
	if strings.Count(at.aliases, " ") > 8 || strings.Count(" "+at.aliases, " "+to+" ") > strings.Count(at.ledBack, " ") {
		return looping
	}
	result := f.lookUp(at, false, to)
	if strings.HasPrefix(to, "topic:") && (result.done || f.pulled || at.isLetter || !f.isStrict(at)) {
		result.waived = result.void
		result.excused = result.void
	}
	return result
}

// leadsBack reports whether a route leads to a name that its own pattern matches.
func (r *route) leadsBack() bool {
	name, isRoute := strings.CutPrefix(r.address, "route:")
	return (isRoute || strings.HasPrefix(name, "topic:")) && captures(r.pattern, name) != nil
}

// hasRenamed reports whether a route leads back to its own pattern with the given name. Scenarios
// have no captures in such routes.
func (r *route) hasRenamed(name string) bool {
	return r.leadsBack() && strings.TrimPrefix(r.address, "route:") == name
}

// dial is the fate of a copy for a dialled hop. A hop without a name routes by the message's "to".
// If the message has no "to", or is a dead letter, the link's target is the name that the message
// was given, or else the name that it was routed by. A link's target that has decided stays the target.
func (f *flight) dial(at position, name, host, target string) fate {
	first, _, _ := strings.Cut(at.aliases+name, " ")
	at.last = f.extend(at.last, at.node, host, target)
	switch {
	case target != "":
	case at.byTarget:
		target = at.target
	case f.address == "" || at.isLetter:
		target = cmp.Or(at.name, first)
	}
	if f.settings[host] == nil {
		result := f.place(at, host+"/"+cmp.Or(target, f.address))
		if target == "" && at.name != f.address { // A broker without an anonymous link may get a source's name.
			result = result.or(f.place(at, host+"/"+at.name))
		}
		return result
	}
	next := position{
		node:     host,
		name:     at.name,
		target:   target,
		isLetter: at.isLetter,
		passes:   at.passes + at.node + "=" + first + " ",
		last:     at.last,
		excuse:   excuse{isGiven: at.excuse.passesOn},
	}
	var result fate
	if !at.fallback.isCertain {
		result = f.enter(next)
	}
	if at.fallback.isPossible {
		next.passes = at.passes + at.node + "=" + first + leftByFallback + " "
		next.fallback.mayBeEcho = true
		result = result.or(f.enter(next))
	}
	result.remote = true
	result.relayed = true
	result.void = result.excused // The next router's "no route" or loop is a failed copy.
	result.waived = result.excused
	result.isExcusedAhead = result.isExcusedAhead || result.excused
	result.missing = 0
	if target != "" && target != at.name && len(f.pulls) > 0 {
		next.name = target
		result.inTurn = result.inTurn || f.enter(next).mayFail()
	}
	return result
}

// place is the fate of a copy for a receiver's link or a broker's queue.
func (f *flight) place(at position, place string) fate {
	if at.isLetter {
		place += asLetter
	}
	return fate{
		done:   strings.Contains(f.accepted, ","+place+","),
		copies: map[string]int{place: 1, inAll: 1},
		ends:   1,
		paths:  paths{{place, at.last}},
	}
}

// globs maps each glob to the names that it matches, among the names that scenarios use.
var globs = map[string][]string{"glob:eu/*": {"eu/x"}, "glob:eu/**": {"eu/x", "eu/y/z"}, "glob:{orders,j?bs}": {"orders", "jobs"}}

// captures returns $0 and $1 if a name matches a pattern, which may end in one wildcard, or be
// one of the globs.
func captures(pattern, name string) []string {
	if matches, ok := globs[pattern]; ok {
		if !slices.Contains(matches, name) {
			return nil
		}
		return []string{name}
	}
	prefix := strings.TrimRight(pattern, "*%")
	rest, ok := strings.CutPrefix(name, prefix)
	wildcard := pattern[len(prefix):]
	coversRest := (wildcard != "" || rest == "") && (wildcard != "%" || !strings.Contains(rest, "/"))
	isInOtherSpace := prefix == "" && strings.Contains(name, ":")
	if !ok || !coversRest || isInOtherSpace {
		return nil
	}
	return []string{name, rest}
}
