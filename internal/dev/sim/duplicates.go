package sim

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A hop gets one copy of a message, however many routes lead there. The manual gives three reasons for
// another one:
//
//   - The earlier copy was released, or its link broke before the answer. A source and an outbox also
//     repeat a copy of a fan-out whose answer is overdue.
//   - A connection between two routers on its path broke, or its source's broker delivered it again. Each such
//     event repeats the message once.
//   - A router tries the message again after a failure, and cannot know which places behind the next one have it.
//     Each transfer to that router which fails repeats the message once.

// duplicateCheck is the key of checkRepeated in the tally.
const duplicateCheck = "duplicates, of arrivals"

// checkRepeated checks that a copy has a reason to follow the earlier ones of its message.
func (w *world) checkRepeated(x *arrival, earlier []*arrival) {
	m := x.message
	f := w.fateUntil(x.message, x.from)
	since := span{m.attempts[0].from, x.from}
	ways := f.paths.to(x.place)
	if len(ways) == 0 { // checkRouted reports that.
		return
	}
	isOff := w.mayBeRepeatedUnseen(x, f)
	retries := w.countRetries(x, earlier, f)
	passes := w.countPasses(m, ways, since) + retries
	isInDoubt := func(e *arrival) bool { return e.place == x.place && w.isInDoubt(e) }
	w.noteCheck(duplicateCheck, m, isOff)
	w.noteCheck("the second copy after a break, a retry or a redelivery, of arrivals",
		m, !isOff && (passes > 1 || slices.ContainsFunc(earlier, isInDoubt)))
	// After a silence, the earlier copy may arrive last.
	if isOff || (w.isInDoubt(x) && w.hasSilenceOn(ways, since)) {
		return
	}
	here := 1
	required := 1
	for _, e := range earlier {
		if !w.isFinal(e, x, f) {
			continue
		}
		if e.place == x.place {
			here++
		}
		if f.requires(e.place) {
			required++
		}
	}
	if w.mayMeetOpenMirror(x, earlier, f) {
		here--
	}
	if here > passes*max(f.mostAt(x.place), countHopsInTurn(m, f, ways)) {
		w.violate(nothingMadeUp, "duplicate", m, "arrived at %s %d times", x.place, here)
		return
	}
	isRoutedOnce := !m.isPulled() && !m.stored && !(m.durable && (f.changed || w.hasStop(m.attempts[0].node, since)))
	isRoutedOnce = isRoutedOnce && !(f.changed && w.mayHaveBounced(m, f, since))                            // It then follows the present table.
	hasWaitedAgain := func(e *arrival) bool { return w.mayHaveWaitedAgain(e, f, span{since.from, e.from}) } // Likewise.
	isRoutedOnce = isRoutedOnce && !(f.changed && (hasWaitedAgain(x) || slices.ContainsFunc(earlier, hasWaitedAgain)))
	isRoutedOnce = isRoutedOnce && !w.mayFollowToSuccessor(x, earlier)
	made := f.copies[inAll]
	if f.changed && f.mayMissInPart { // A copy that waits for a route may follow the edit to a place.
		made = max(made, f.ends)
	}
	if isRoutedOnce && f.requires(x.place) && required > (w.countPasses(m, f.paths, since)+retries)*made {
		w.violate(nothingMadeUp, "too many", m, "arrived at %d places, but the tables make %d copies", required, made)
	}
}

// mayFollowToSuccessor reports whether a waiting copy has left its fallback for a new receiver, while a receiver that
// had the message has left. The whole message is then routed again, and that receiver's successor gets it too
// (docs/reference/delivery.md, "An edit re-routes what waits").
func (w *world) mayFollowToSuccessor(x *arrival, earlier []*arrival) bool {
	since := span{x.message.attempts[0].from, x.from}
	isAtNewReceiver := func(e *arrival) bool {
		r := w.routeOf(e.place)
		return r != nil && r.added.to >= since.from
	}
	endsFallback := func(e *arrival) bool {
		return isAtNewReceiver(e) && slices.ContainsFunc(w.routes, func(r *route) bool {
			return r.fallback && captures(r.pattern, w.routeOf(e.place).pattern) != nil
		})
	}
	hasLeft := func(e *arrival) bool { return e.answer == accept && w.hasLeft(e.place, since) }
	return isAtNewReceiver(x) && slices.ContainsFunc(earlier, hasLeft) && (endsFallback(x) || slices.ContainsFunc(earlier, endsFallback))
}

// mayMeetOpenMirror reports whether a change of the table may have made a hop required, or made a source retry, while
// the message's optional copy for that hop had no answer. The router cannot rely on that copy (docs/reference/delivery.md).
func (w *world) mayMeetOpenMirror(x *arrival, earlier []*arrival, f fate) bool {
	isOpen := func(e *arrival) bool {
		return e.place == x.place && w.blur(e.to, e.consumer, e.link.node).to >= w.blur(x.from, x.consumer, x.link.node).from
	}
	return f.changed && f.optional[x.place] > 0 && (f.copies[x.place] > 0 || x.message.isPulled()) && slices.ContainsFunc(earlier, isOpen)
}

// countHopsInTurn returns by how many hops the retries of a message may have reached one place, as the table changed.
// A bare host and that host with the message's address are two hops, and the second is not known to have the message.
func countHopsInTurn(m *message, f fate, ways paths) int {
	if !f.changed || !m.isTriedAgain() {
		return 0
	}
	hops := map[*leg]bool{}
	for _, way := range ways {
		hops[way.first()] = true
	}
	return len(hops)
}

// countPasses returns how often a message may have been sent along some paths: once for each
// delivery by its broker, and once more for each break between two routers. A break between members,
// or on the way to a site, counts only for a pulled message, because only sources resend there.
func (w *world) countPasses(m *message, ps paths, during span) (n int) {
	for _, a := range m.attempts {
		if a.from <= during.to {
			n++
		}
	}
	for _, b := range w.breaksOn(ps, during) {
		next := w.settings[b.second]
		if next != nil && ((!w.areMembers(b.first, b.second) && !next.isSite()) || m.isPulled() || m.stored) {
			n++
		}
	}
	return n
}

// mayBeRepeatedUnseen reports whether a source or an outbox may have resent a message to a place
// after failures inside its node, which the checker cannot count.
func (w *world) mayBeRepeatedUnseen(x *arrival, f fate) bool {
	m := x.message
	since := span{m.attempts[0].from, x.from}
	switch {
	case !m.isTriedAgain():
		return false
	case since.to-since.from >= fanOutTimeout && w.hasSilenceOn(f.paths.to(x.place), since): // It may have given up on the answer.
		return true
	}
	// A break fails a copy at once, so the retry may come in the instant in which the message was sent.
	hasBreak := len(w.breaksOn(f.countingPaths(), since)) > 0
	return !f.requires(x.place) && (f.mayFail() || hasBreak || w.mayHaveFailed(x, f.paths)) // It remembers only required hops.
}

// countRetries returns how often a router may have resent a message to the next router, although a
// place behind that router already had it. Each retry needs a transfer between the two that
// delivered a copy to the place and then failed, and a cause for the failure.
func (w *world) countRetries(x *arrival, earlier []*arrival, f fate) (n int) {
	ways := f.paths.to(x.place)
	if !ways.areRemote() || !w.mayFailBeside(x, f) {
		return 0
	}
	for _, c := range w.net.crossingsOf(x.message) {
		leadsThere := func(p path) bool {
			// A required place has no copy of a released transfer, and later routers retry nothing
			// else.
			if f.requires(x.place) {
				return slices.Contains(w.legsUsing(c.between), p.first().between) && c.outcome != wire.Released
			}
			return slices.ContainsFunc(w.legsUsing(c.between), p.dials)
		}
		mayHaveBrought := func(e *arrival) bool {
			mayBeLate := c.outcome == wire.StateNone || w.hasSilenceOn(ways, span{c.from, x.from})
			mayHaveQueued := !f.requires(x.place) && c.from <= e.from // No outcome waits for an optional copy.
			return e.place == x.place && (c.contains(e.from) || mayBeLate || mayHaveQueued)
		}
		if c.mayHaveFailedBy(x.from) && slices.ContainsFunc(ways, leadsThere) && slices.ContainsFunc(earlier, mayHaveBrought) {
			n++
		}
	}
	return n + w.countAskedAgain(x, f)
}

// countAskedAgain returns how often a source or an outbox may have resent a message to a router
// that had accepted it. That happens once for each hop, if the message has failed at another hop
// and the table has changed.
func (w *world) countAskedAgain(x *arrival, f fate) int {
	if !f.changed || !x.message.isTriedAgain() {
		return 0
	}
	hops := map[*leg]bool{}
	for _, way := range f.paths.to(x.place) {
		others := slices.DeleteFunc(f.countingPaths(), func(p path) bool { return p.first() == way.first() })
		if way.isRemote() && w.mayHaveFailed(x, others) {
			hops[way.first()] = true
		}
	}
	return len(hops)
}

// mayFailBeside reports whether another copy may have failed, so that the message is resent to the
// router that precedes the arrival's place.
func (w *world) mayFailBeside(x *arrival, f fate) bool {
	mayWaitInLoop := f.mayLoop && w.mayBeStuckInLoop(x, f)
	beside := f.countingPaths().beside(f.paths.to(x.place))
	switch {
	case !f.requires(x.place) && f.mayOptionalMiss: // An optional copy for a router is sent again too.
		return true
	case !x.message.isTriedAgain(): // It is sent again only if no required receiver has it.
		return !f.requires(x.place) && (f.mayMiss || mayWaitInLoop || w.mayHaveFailed(x, f.countingPaths()))
	case !f.requires(x.place): // mayBeRepeatedUnseen covers all such failures.
		return false
	case f.mayMissInPart, mayWaitInLoop, w.mayMeetFullLink(x, beside):
		return true
	case f.changed:
		return w.mayHaveFailed(x, f.countingPaths())
	}
	return w.mayHaveFailed(x, beside)
}

// mayMeetFullLink reports whether a later router may have given up a copy on one of some paths, before an arrival of
// its message. That happens if a link has little credit, and other messages use it up while they wait in vain. The
// message then cannot wait (docs/reference/networks.md).
func (w *world) mayMeetFullLink(x *arrival, ps paths) bool {
	since := span{x.message.attempts[0].from, x.from}
	fillsLink := func(c crossing) bool {
		return c.hasTimedOut && (w.settings[c.first].credit > 0 || w.settings[c.second].credit > 0)
	}
	return slices.ContainsFunc(w.messages, func(m *message) bool {
		return m != x.message && w.hasCrossed(m, ps, since, fillsLink)
	})
}

// stuckAfter is how long a hop must have accepted nothing before further messages for it are
// released at once.
const stuckAfter = time.Second

// shortestWait returns how soon a copy that waits on one of some paths can fail. A route's timeout
// may be below stuckAfter.
func (w *world) shortestWait(ps paths) time.Duration {
	wait := stuckAfter
	for _, r := range w.routes {
		isOnPath := func(p path) bool { return p.uses(between{first: r.node}) }
		if r.timeout > 0 && slices.ContainsFunc(ps, isOnPath) {
			wait = min(wait, r.timeout)
		}
	}
	return wait
}

// mayBeStuckInLoop reports whether the message of an arrival, or an earlier one in the same loop, has waited for the
// credit that it holds itself. Later messages then fail at once at that hop.
func (w *world) mayBeStuckInLoop(x *arrival, f fate) bool {
	began := x.message.attempts[0].from
	longAgo := x.from - w.shortestWait(f.paths)
	if began <= longAgo {
		return true
	}
	isOnOwnWay := func(p path) bool {
		return p.isRemote() && slices.ContainsFunc(f.paths, func(own path) bool { return own.dials(p.first().between) })
	}
	return slices.ContainsFunc(w.messages, func(m *message) bool {
		if !slices.ContainsFunc(m.attempts, func(a *attempt) bool { return a.from <= longAgo && a.to >= began }) {
			return false
		}
		other := w.fateUntil(m, x.from)
		return other.mayLoop && slices.ContainsFunc(other.paths, isOnOwnWay)
	})
}

// mayHaveFailed reports whether a copy on one of some paths may have failed before an arrival of its message.
func (w *world) mayHaveFailed(x *arrival, ps paths) bool {
	since := span{x.message.attempts[0].from, x.from}
	return slices.ContainsFunc(ps, func(p path) bool {
		isFailure := func(e *arrival) bool { return e != x && e.place == p.place && e.answer != accept && e.to <= x.from }
		hasFailed := slices.ContainsFunc(x.message.arrivals, isFailure) || w.hasLeft(p.place, since)
		mayBeStuck := w.mayHoldUp(p, span{since.from - stuckAfter, since.from - stuckAfter})
		return hasFailed || ((since.from < since.to || mayBeStuck) && w.mayHoldUp(p, since))
	})
}

// isInDoubt reports whether the link of a copy broke before the node was sure to have the answer.
func (h *history) isInDoubt(x *arrival) bool {
	return x.link.brokenAt != never && h.blur(x.link.brokenAt, x.consumer, x.link.node).from <= x.to
}

// isFinal reports whether the answer to the copy first leaves the node no reason to send the copy
// later.
func (w *world) isFinal(first, later *arrival, f fate) bool {
	m := first.message
	switch {
	case w.isReleased(first), w.isInDoubt(first), first.answer == undeliverable && first.place != later.place:
		return false
	case later.expiredWithoutCopies && first.isLetter() && !first.expiredWithoutCopies:
		return false // The first was the letter of a fan-out's missing route, and the later is the message's own.
	case !m.isTriedAgain():
		return true
	case first.answer == accept:
		// The answer may cross the tick at which the node gives the copy up.
		isOverdue := f.copies[inAll] > 1 && first.to-first.from >= fanOutTimeout
		return !isOverdue
	}
	return m.isPulled() && first.answer.isRefusal() && f.requires(first.place) && w.staysPaused(first, later, f)
}

// staysPaused reports whether a source that paused when the copy first was rejected must still have
// been paused when the copy later arrived. A source pauses for 10 s, or until something changes for
// any message that it holds.
func (w *world) staysPaused(first, later *arrival, f fate) bool {
	own := first.message.attempts[0]
	since := span{own.from, later.from}
	expires := false
	for _, a := range own.pull.attempts {
		if a.overlaps(span{first.to, later.from}) {
			since.from = min(since.from, a.from)
			expires = expires || a.message.expires()
		}
	}
	isUnchanged := !w.hasChange(since) && !w.mayLackRoutes(own.node, since) && !w.isInterrupted(f.paths, since) && !expires
	return len(first.message.attempts) == 1 && f.copies[inAll] == 1 && isUnchanged && since.to-since.from < 10*time.Second
}

// checkWithdrawn checks that a source's node starts no copy of a message after the message has
// returned to its queue.
func (w *world) checkWithdrawn(x *arrival) {
	var last *attempt
	for _, a := range x.message.attempts {
		if a.from > x.from {
			break
		}
		if a.pull == nil || a.outcome != wire.StateNone || a.to >= x.from {
			return
		}
		last = a
	}
	f := w.fateUntil(x.message, x.from)
	since := span{last.from, x.from}
	ways := f.paths.to(x.place)
	mayBeUnderWay := ways.areRemote() || w.hasSilenceOn(ways, since) || w.hasLargeMessages(since) || w.mayBeLateProbe(x, last.to)
	isNoticed := w.blur(last.to, last.pull.broker, last.node).to < x.from
	if f.requires(x.place) && isNoticed && !mayBeUnderWay {
		w.violate(nothingMadeUp, "not withdrawn", x.message, "arrived at %s %v after it had returned to its queue", x.place, x.from-last.to)
	}
}

// probeWaits is how long a copy in doubt, once it is begun on a link of its own, waits for that link's credit.
const probeWaits = 5 * time.Second

// mayBeLateProbe reports whether the node may have begun to repeat a copy in doubt by some time, and its broker has
// kept that waiting.
func (w *world) mayBeLateProbe(x *arrival, begunBy time.Duration) bool {
	wasInDoubt := func(e *arrival) bool { return e.place == x.place && w.isInDoubt(e) && e.link.brokenAt <= begunBy }
	b, isBroker := w.actors[x.consumer].(*broker)
	return isBroker && x.from-begunBy <= probeWaits && b.mayHoldUp(span{begunBy, x.from}) && slices.ContainsFunc(x.message.arrivals, wasInDoubt)
}
