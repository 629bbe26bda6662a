package sim

import (
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// checkOutcome checks that an outcome is true, and that a broker gets none that would lose a message.
func (w *world) checkOutcome(a *attempt) {
	switch m := a.message; {
	case a.outcome == wire.StateNone:
	case a.outcome == wire.Accepted:
		w.checkAccepted(a)
	case a.pull != nil:
		if a.outcome != wire.Rejected || !a.mayHaveExpired() {
			w.violate(queuesAreSafe, "outcome", m, "was %v to its broker", a.outcome)
		}
	case a.outcome == wire.Rejected:
		w.checkRejected(a)
	case a.outcome == wire.Modified:
		w.checkModified(a)
	case a.outcome == wire.Released:
		w.checkReleased(a)
	}
}

// checkAccepted checks that the accepted copies are all that some table required.
func (w *world) checkAccepted(a *attempt) {
	m := a.message
	f := w.fateOf(a, a.to)
	isRoutedOnce := !m.isTriedAgain()
	routedBy := never
	if isRoutedOnce && f.changed && !w.mayBeExcusedLater(a, f) {
		routedBy = w.lastRouting(a, f)
	}
	if !f.done || (f.changed && !w.fateIfRoutedBy(a, routedBy, a.to).done) {
		w.violate(acceptedIsTrue, "lost", m, "was accepted, but not by every required receiver")
		return
	}
	w.checkMissingRoutes(a, f)
	w.checkAwaitedWorkers(a)
	if isRoutedOnce {
		w.checkFailedCopies(a, f)
	}
}

// lastRouting returns the time after which the tables of a message's first node no longer count. A
// sender's message is not routed again once a required copy has been accepted. Only a copy that still
// waits follows a later edit (docs/reference/delivery.md), and a hop of that edit must then accept it, or have done so.
func (w *world) lastRouting(a *attempt, f fate) time.Duration {
	m := a.message
	accepted := slices.DeleteFunc(slices.Clone(m.arrivals), func(x *arrival) bool {
		return x.answer != accept || !f.requires(x.place)
	})
	routedBy := never
	for _, x := range accepted {
		routedBy = min(routedBy, x.from)
	}
	original := w.fateIfRoutedBy(a, routedBy, a.to)
	unanswered := slices.DeleteFunc(original.countingPaths(), func(p path) bool { return m.isAcceptedAt(p.place) })
	mayWait := len(unanswered) > 0 || !original.done // A copy that waits for a route has no path.
	copies := map[string]int{}
	for _, x := range accepted {
		copies[x.place]++ // The new hop may lead to a place that another copy has reached by way of a router.
		isForNewHop := !original.requires(x.place) || copies[x.place] > original.copies[x.place]
		if isForNewHop && mayWait {
			routedBy = max(routedBy, x.from)
		}
		if hasNewRoute := f.copies[x.place] > original.copies[x.place]; hasNewRoute && !isForNewHop && len(unanswered) > 0 {
			return never // That hop gets no second copy, so no arrival shows when the waiting one has followed.
		}
	}
	return routedBy
}

// checkFailedCopies checks that each required copy that failed has a dead letter, however the table
// has changed since. Behind another router, one dead letter may cover all copies that failed there.
// A message that expires before it gets any copy has one letter (docs/reference/delivery.md).
func (w *world) checkFailedCopies(a *attempt, f fate) {
	var failed []string
	for place := range f.copies {
		if place != inAll && w.hasFailedAt(a, f, place) {
			failed = append(failed, place)
		}
	}
	needed := len(failed)
	if f.remote || w.settings[a.node].isMember || w.hasJoin() || a.hasExpiredWithoutCopies() {
		needed = min(needed, 1)
	}
	letters := a.message.countAcceptedLetters()
	if letters < needed && !f.dropsLetters {
		slices.Sort(failed)
		w.violate(acceptedIsTrue, "failed copy", a.message, "was accepted with %d dead letters, but has failed at %v", letters, failed)
	}
}

// hasExpiredWithoutCopies reports whether the message's time had passed, and its last arrival is a dead
// letter that says so. Only the letters of a fan-out's missing routes may have come before.
func (a *attempt) hasExpiredWithoutCopies() bool {
	arrivals := a.message.arrivals
	isCopy := func(x *arrival) bool { return !strings.HasSuffix(x.place, asLetter) }
	return a.mayHaveExpired() && len(arrivals) > 0 && arrivals[len(arrivals)-1].expiredWithoutCopies && !slices.ContainsFunc(arrivals, isCopy)
}

func (m *message) countAcceptedLetters() (n int) {
	for _, x := range m.arrivals {
		if x.isLetter() && x.answer == accept {
			n++
		}
	}
	return n
}

// hasFailedAt reports whether a required place has not accepted the message, and no other place can
// substitute for it.
func (w *world) hasFailedAt(a *attempt, f fate, place string) bool {
	if !f.requires(place) || a.message.isAcceptedAt(place) {
		return false
	}
	if !f.changed && !f.hasChoice && !f.remote && !f.mayFail() {
		return true
	}
	if len(w.breaksOn(f.paths.to(place), a.span)) > 0 { // It may have been sent again, and by another way.
		return false
	}
	return slices.ContainsFunc(a.message.arrivals, func(x *arrival) bool { return x.place == place && !w.isHandedBack(x) })
}

// checkRejected checks that the error of a rejection has come from a hop, or is true.
func (w *world) checkRejected(a *attempt) {
	f := w.fateOf(a, a.to)
	hasCause := slices.ContainsFunc(a.message.arrivals, func(x *arrival) bool {
		return f.copies[x.place] > 0 && x.condition == a.condition
	})
	switch a.condition {
	case wire.CondNotFound:
		hasCause = hasCause || f.mayFail() || w.mayLackRoutes(a.node, a.span) || w.mayLackSite(f.paths, a.span) || w.mayShareEcho(f, a.span)
	case "fingerpost:loop":
		hasCause = f.mayLoop
	case "fingerpost:expired":
		hasCause = a.mayHaveExpired()
	}
	if !hasCause {
		w.violate(failuresHaveCauses, "rejected", a.message, "was rejected with %q, for which neither a hop nor a table gave a reason",
			a.condition)
	}
}

// mayHaveExpired reports whether a message's time to live had passed at its outcome. A queue passes on what
// is left of it, and routers round that down to milliseconds.
func (a *attempt) mayHaveExpired() bool {
	const rounding = 10 * time.Millisecond
	return a.message.expires() && (a.message.forebears > 0 || a.to-a.message.attempts[0].from >= a.message.ttl-rounding)
}

// checkModified checks that a copy was modified or is in doubt, or that only some may have been released.
func (w *world) checkModified(a *attempt) {
	m := a.message
	f := w.fateOf(a, a.to)
	ways := f.countingPaths()
	isLost := func(x *arrival) bool {
		return f.copies[x.place] > 0 && (x.answer == modify || x.answer == undeliverable || x.answer == "")
	}
	hasLeft := func(p path) bool { return w.hasLeft(p.place, a.span) }
	isInDoubt := slices.ContainsFunc(m.arrivals, isLost) || slices.ContainsFunc(ways, hasLeft) || w.isInterrupted(ways, a.span)
	isInDoubt = isInDoubt || w.mayBeLostOnLine(a)
	isOpen := func(p path) bool { return p.isRemote() || m.countAcceptedAt(p.place) < len(ways.to(p.place)) }
	mayBeMixed := f.copies[inAll] > 1 || f.discards || f.isExcusedAhead || (f.remote && f.mayFail())
	open := slices.DeleteFunc(slices.Clone(ways), func(p path) bool { return !isOpen(p) })
	if !isInDoubt && !m.isStreamed() && !(mayBeMixed && w.mayBeReleased(a, f, open)) {
		w.violate(failuresHaveCauses, "modified", m, "was modified, but no copy has failed or is in doubt")
	}
	isOnlyCopy := len(ways) == 1 && !ways.areRemote() && !mayBeMixed
	hasEnded := len(m.arrivals) > 0 || slices.ContainsFunc(ways, hasLeft) || len(w.breaksOn(ways, a.span)) > 0
	isEarly := a.pull == nil && a.to-a.from < w.settings[a.node].timeout
	isImpatient := isOnlyCopy && !hasEnded && isEarly
	if m.isStreamed() && isImpatient {
		w.violate(failuresHaveCauses, "stalled", m, "was given up before the delivery timeout, although it held up no other copy")
	}
}

func (m *message) countAcceptedAt(place string) (n int) {
	for _, x := range m.arrivals {
		if x.place == place && x.answer == accept {
			n++
		}
	}
	return n
}

// checkReleased checks that no consumer has kept a released message, and that something prevented
// its delivery.
func (w *world) checkReleased(a *attempt) {
	for _, x := range a.message.arrivals {
		mayBeKept := !w.isHandedBack(x) && !(x.answer == full && a.message.stored) // A store's message is routed again after a full queue.
		if mayBeKept && w.fateOf(a, max(a.to, x.from)).requires(x.place) {
			w.violate(releasedIsTrue, "kept", a.message, "was released, but %s may have kept it", x.place)
		}
	}
	f := w.fateOf(a, a.to)
	w.checkPatience(a, f)
	if a.message.stored {
		w.checkStoredRelease(a, f)
	}
	if !w.mayBeReleased(a, f, f.countingPaths()) {
		w.violate(failuresHaveCauses, "released", a.message, "was released, although its receivers were ready")
	}
}

// mayBeReleased reports whether a message lacks a route, or a copy on one of some paths may have been given up.
// A link between routers also carries the messages for other receivers, and a large message takes their memory.
func (w *world) mayBeReleased(a *attempt, f fate, ps paths) bool {
	lately := span{a.from - recoveryTakes, a.to}
	isHeldUp := func(p path) bool { return w.mayHoldUp(p, a.span) }
	isCutOff := func(p path) bool { return w.mayCutOff(p, lately) }
	if f.mayFail() || w.isUnsteady(a.node, lately) || slices.ContainsFunc(ps, isHeldUp) || slices.ContainsFunc(f.nulls, isCutOff) {
		w.noteCheck("the cause of a release, of released copies", a.message, false)
		return true
	}
	isOff := (ps.areRemote() && !w.hasJoin()) || f.isExcusedAhead || w.hasLargeMessages(a.span)
	w.noteCheck("the cause of a release, of released copies", a.message, isOff)
	return isOff
}
