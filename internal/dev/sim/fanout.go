package sim

import (
	"cmp"
	"slices"
	"strings"
)

// In a strict fan-out a required route fares as it would alone: adding another route never turns its
// failure or its wait into accepted. A lenient fan-out skips a route to a name without a receiver.

// branch is a part of a fan-out that gets its own copy: a route with pick=all, or a group that picks
// one of its routes.
type branch struct {
	fate
	routes []*route
}

// addToBranch adds a route and the fate of its copy to the branch of its group, or as a new branch.
func addToBranch(branches []branch, r *route, one fate) []branch {
	if r.pick != "all" && r.receiver == "" {
		one.picked = one.copies
	}
	for i, b := range branches {
		first := b.routes[0]
		if r.pick != "all" && r.pick == first.pick && r.pattern == first.pattern && r.optional == first.optional {
			one.hasChoice = one.hasChoice || !r.optional
			one.hasOptionalChoice = one.hasOptionalChoice || r.optional
			branches[i] = branch{b.or(one), append(b.routes, r)}
			return branches
		}
	}
	return append(branches, branch{one, []*route{r}})
}

func (b branch) isRequired() bool { return isRequired(b.routes[0]) }

// hasHop reports whether some way leads a required copy to a hop.
func (a fate) hasHop() bool { return len(a.copies) > 0 || a.discards || a.relayed }

// lacksReceiver reports whether every way ends at a name that needs a receiver and has none.
func (a fate) lacksReceiver() bool { return a.void && !a.waived && !a.done && !a.hasHop() }

// isExemptFromStrictness reports whether a message is pre-settled, a publish or a carrier's.
func (a *attempt) isExemptFromStrictness() bool {
	return a.message.settled || a.message.durable || (a.pull != nil && a.pull.source.Carry)
}

// isStrict reports whether a fan-out is strict for the message. The model routes a
// message only at the member where it has entered, so that member decides.
func (f *flight) isStrict(at position) bool {
	return !f.isExempt && (f.pulled || f.settings[at.node].isStrict)
}

// fanOut is the fate of a message that goes to all the branches of a name.
func (f *flight) fanOut(at position, branches []branch) fate {
	isStrict := f.isStrict(at)
	result := fate{void: true}
	var required []fate
	for _, b := range branches {
		if isStrict && b.isRequired() {
			required = append(required, b.fate)
		} else {
			result = result.and(b.fate)
		}
	}
	if len(required) > 0 {
		result = result.and(allOf(required))
	}
	result.mayBeHeld = result.mayBeHeld || (len(required) > 1 && result.mayMiss)
	return result
}

// allOf is the fate of a message that needs each of some branches.
func allOf(branches []fate) fate {
	all := fate{void: true}
	isServed := true
	missing := 0
	for _, b := range branches {
		all = all.and(b)
		isServed = isServed && (b.done || b.waived)
		if b.lacksReceiver() {
			missing++
		}
	}
	all.done = all.done && isServed
	all.waived = all.waived && isServed
	all.excused = all.excused && isServed
	if all.hasHop() {
		all.missing += missing
	}
	return all
}

// onlySkipsRoutes reports whether the routes without a receiver cannot fail the message, because each
// is skipped beside a route that has one. Such messages must flow, or a queue would stop for nothing.
func (a fate) onlySkipsRoutes() bool {
	return !a.void && !a.mayBeHeld && !a.mayLoop && !a.mayDecline && !a.relayed
}

// isHeld reports whether a strict fan-out has lacked a receiver throughout the flight.
func (a fate) isHeld() bool { return a.missing > 0 && !a.changed && !a.hasChoice && !a.mayLoop }

// hasLetters reports whether each route without a receiver has its dead letter. A source's message
// waits instead, unless it has expired or the selectors have declined it.
func (m *message) hasLetters(f fate) bool {
	isWhole := m.expires() || f.mayDecline // One letter may then stand for the whole message.
	switch {
	case isWhole:
		return f.dropsLetters || m.countAcceptedLetters() > 0
	case m.isPulled():
		return false
	}
	return f.dropsLetters || m.countAcceptedLetters() >= f.missing
}

// checkHeld checks that no required route gets a message while another one lacks its receiver.
func (w *world) checkHeld(x *arrival) {
	m := x.message
	if len(m.attempts) > 1 { // The attempts may have met different tables.
		return
	}
	f := w.fateUntil(m, x.from)
	if f.isHeld() && f.requires(x.place) && !m.hasLetters(f) {
		w.violate(everyMatchCounts, "not held", m, "arrived at %s, although %d other routes had no receiver", x.place, f.missing)
	}
}

// checkMissingRoutes checks that an accepted message has a dead letter for each route without a receiver.
func (w *world) checkMissingRoutes(a *attempt, f fate) {
	if m := a.message; f.isHeld() && !m.hasLetters(f) {
		w.violate(everyMatchCounts, "dead letters", m, "was accepted with %d dead letters, although %d routes had no receiver",
			m.countAcceptedLetters(), f.missing)
	}
}

// checkAwaitedWorkers checks that no subscriber has accepted a job in place of its last worker, which had left less than
// the route wait before. It looks only at a single node or a single hub that has not restarted.
func (w *world) checkAwaitedWorkers(a *attempt) {
	m := a.message
	s := w.settings[a.node]
	name := cmp.Or(a.target, m.to)
	table := w.settings[w.tableOf(a.node)]
	if a.isExemptFromStrictness() || m.expires() || table.isMember || len(table.stops) > 0 || s.routeBy != "" || strings.HasPrefix(name, "topic:") {
		return
	}
	receivers := slices.DeleteFunc(slices.Clone(w.routes), func(r *route) bool { return !isOwnReceiver(r) || !w.hasRoute(a.node, r) || r.pattern != name })
	for _, left := range receivers {
		_, removed := w.lifeOf(left)
		hadLeft := competes(left) && len(left.colours) == 0 && left.added.to < removed.from && removed.to < a.from
		isWorkerSince := func(r *route) bool {
			return r != left && competes(r) && r.removed.to >= removed.from && r.added.from <= a.to
		}
		isWatching := func(r *route) bool { return !competes(r) && r.added.to < removed.from && m.isAcceptedAt(r.address) }
		isEarly := a.to-removed.from < min(s.routeWait, s.timeout)
		sinceLeft := span{removed.from, a.to}
		if w.isCutOffFromHub(a.node, sinceLeft) || w.isCutOffFromHub(left.node, sinceLeft) {
			continue
		}
		if hadLeft && isEarly && !slices.ContainsFunc(receivers, isWorkerSince) && slices.ContainsFunc(receivers, isWatching) {
			w.violate(everyMatchCounts, "workers", m, "was accepted by a subscriber %v after the worker %s had left", a.to-removed.to, left.address)
		}
	}
}
