package sim

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A message whose receiver is missing behind later routers waits as it would at one router: once, for the whole
// route wait, and in its place among the messages of its link.

// offersTake is how long a wait may go on for the last offer of a copy, and for the pause before it.
const offersTake = 2 * time.Second

// roundTrips bounds what the delays of a network add to a wait. A hop's first copy waits for a connection, a
// session and a link.
func (h *history) roundTrips() time.Duration {
	return 8 * h.lineDelay() * time.Duration(len(h.settings)-1)
}

func (h *history) hasDeadLetters() bool {
	for _, s := range h.settings {
		if s.deadLetter != "" {
			return true
		}
	}
	return slices.ContainsFunc(h.routes, func(r *route) bool { return r.deadLetter != "" })
}

// sharesLink reports whether two crossings have used the same link.
func (c crossing) sharesLink(other crossing) bool {
	return c.between == other.between && c.link == other.link
}

// isOn reports whether a path may use the link of the crossing.
func (c crossing) isOn(p path) bool {
	for l := range p.legs {
		if l.between == c.between && (l.target == c.target || l.target == "") {
			return true
		}
	}
	return false
}

// hasCrossed reports whether a message has had a certain kind of crossing on one of some paths during a period.
func (w *world) hasCrossed(m *message, ps paths, during span, isKind func(crossing) bool) bool {
	return slices.ContainsFunc(w.net.crossingsOf(m), func(c crossing) bool {
		return isKind(c) && c.overlaps(during) && slices.ContainsFunc(ps, c.isOn)
	})
}

// firstCrossings returns when a message first went on each link between nodes. Its wait for that hop ends then. A
// transfer that was refused at once does not count as the first.
func (w *world) firstCrossings(m *message) (times []span) {
	all := w.net.crossingsOf(m)
	for i, c := range all {
		if !slices.ContainsFunc(all[:i], func(earlier crossing) bool { return c.sharesLink(earlier) && !earlier.isRefused }) {
			times = append(times, span{c.from, c.from})
		}
	}
	return times
}

// waitsForCredit returns the periods in which other messages held the credit of a link between nodes, before the
// message first crossed it. The next router counts as a hop that works, even if it only times them out,
// or its selectors decline them.
func (w *world) waitsForCredit(m *message) (periods []span) {
	own := w.net.crossingsOf(m)
	for _, other := range w.messages {
		for _, c := range w.net.crossingsOf(other) {
			hasCrossed := func(x crossing) bool { return x.between == c.between && x.from < c.to }
			hasWorked := c.hasTimedOut || (c.outcome == wire.Accepted && slices.ContainsFunc(own, c.sharesLink))
			if hasWorked && !slices.ContainsFunc(own, hasCrossed) {
				periods = append(periods, c.span)
			}
		}
	}
	return periods
}

// mayAwaitWorkersAhead reports whether a later router may have held the message for competing consumers that had left.
// It does so if the name has another route, and that wait fails no message.
func (h *history) mayAwaitWorkersAhead(a *attempt) bool {
	return slices.ContainsFunc(h.routes, func(r *route) bool { return !h.hasRoute(a.node, r) && h.mayAwaitWorker(a, r) })
}

// mayAwaitWorker reports whether r is a competing consumer that has left lately, and whose name has another route
// or a subscriber.
func (h *history) mayAwaitWorker(a *attempt, r *route) bool {
	hasRouteBeside := func(o *route) bool {
		isOtherTaker := (o.receiver == "" && o.node == r.node && !o.fallback) || (isOwnReceiver(o) && !competes(o) && h.hasRoute(r.node, o))
		return isOtherTaker && captures(o.pattern, r.pattern) != nil
	}
	return competes(r) && r.removed.overlaps(span{a.from - h.settings[r.node].routeWait, a.to}) && slices.ContainsFunc(h.routes, hasRouteBeside)
}

// mayWaitInNetwork reports whether the message is of a kind that later routers hand back.
func (a *attempt) mayWaitInNetwork() bool {
	m := a.message
	return a.target != "" && !m.settled && !m.durable && !m.isLarge() && m.forebears == 0
}

// onlyAwaitsReceivers reports whether nothing but receivers that come and go can have held up a message in a network.
func (w *world) onlyAwaitsReceivers(a *attempt, f fate, during span) bool {
	lately := span{during.from - recoveryTakes, during.to}
	if !f.relayed || !a.mayWaitInNetwork() || f.hasChoice || f.mayDecline || w.hasLargeMessages(lately) || w.hasNetworkFault(lately) {
		return false
	}
	isEdited := func(r *route) bool {
		return r.receiver == "" && (r.added.from > during.from && r.added.overlaps(during) || r.removed.overlaps(during))
	}
	isSlow := func(p path) bool {
		end, exists := w.actors[p.last.second].(consuming)
		isRefusal := func(x *arrival) bool { return x.consumer == p.last.second && x.answer != accept && x.overlaps(lately) }
		return !exists || end.mayHoldUp(lately) || w.isInterrupted(paths{p}, lately) || slices.ContainsFunc(w.arrivals, isRefusal)
	}
	return !slices.ContainsFunc(w.routes, isEdited) && !slices.ContainsFunc(f.countingPaths(), isSlow) && !w.mayExceedShare(a, during)
}

// hasNetworkFault reports whether any node may have been unable to reach another during a period.
func (w *world) hasNetworkFault(during span) bool {
	for from := range w.settings {
		for to := range w.settings {
			if w.mayBeApart(from, to, during) {
				return true
			}
		}
	}
	return false
}

// shortestLimit returns the least of all route waits and timeouts.
func (h *history) shortestLimit() time.Duration {
	limit := never
	for _, s := range h.settings {
		limit = min(limit, s.routeWait, s.timeout)
	}
	for _, r := range h.routes {
		if r.timeout > 0 {
			limit = min(limit, r.timeout)
		}
	}
	return limit
}

// keepsItsPlace reports whether a copy must arrive in order, although receivers have come and gone. The causes of
// one router remain: a message is tried again after its wait or a failure, and a fan-out is routed again after its
// other copies.
func (w *world) keepsItsPlace(x *arrival, f fate, during span) bool {
	a := x.message.attempts[0]
	outlastsWait := a.message.isTriedAgain() || a.message.countAcceptedLetters() > 0
	if !w.onlyAwaitsReceivers(a, f, during) || (outlastsWait && during.to-during.from >= w.shortestLimit()) {
		return false
	}
	ways := f.countingPaths()
	if w.mayBeRetriedInDoubt(x, ways) {
		return false
	}
	return !slices.ContainsFunc(ways, func(left path) bool {
		isBeside := func(p path) bool {
			return p.place != left.place && p.place != x.place && (p.leaves(left.last.first) || w.hasJoin())
		}
		return w.hasLeft(left.place, during) && slices.ContainsFunc(ways, isBeside)
	})
}

// mayBeRetriedInDoubt reports whether a receiver may have left while a copy was on its way to it. Such a copy is
// in doubt, and its retry comes behind later messages, as at one router.
func (w *world) mayBeRetriedInDoubt(x *arrival, ways paths) bool {
	m := x.message
	sentAt := m.attempts[0].from
	hasLeftHere := func(p path) bool { return !p.isRemote() && w.hasLeft(p.place, span{sentAt, sentAt}) }
	hasLeftThere := func(c crossing) bool { return c.outcome == wire.Modified && c.to <= x.from }
	return m.isTriedAgain() && (slices.ContainsFunc(ways, hasLeftHere) || slices.ContainsFunc(w.net.crossingsOf(m), hasLeftThere))
}

// comeBackTime is how long later messages wait for an earlier one that a later router may yet hand back.
const comeBackTime = 2 * time.Second

// mayComeBackLate reports whether a later router has kept a message for longer than that, after the receiver of the
// arrival had attached at an earlier one. The message has come back by a release or a break.
func (w *world) mayComeBackLate(x *arrival) bool {
	r := w.routeOf(x.place)
	if r == nil || x.message.attempts[0].from > r.added.to {
		return false
	}
	return slices.ContainsFunc(w.net.crossingsOf(x.message), func(c crossing) bool {
		keptFor := min(c.to, x.from) - max(c.from, r.added.from)
		return c.mayHaveFailedBy(x.from) && w.hasRoute(c.first, r) && keptFor >= comeBackTime
	})
}

// mayExceedShare reports whether the waiting messages may have used a quarter of the credit of a link whose other
// messages a selector takes. Further ones are then released, so that the link keeps flowing.
func (w *world) mayExceedShare(a *attempt, during span) bool {
	waiting := 0
	for _, m := range w.messages {
		if slices.ContainsFunc(m.attempts, func(b *attempt) bool { return b.to-b.from >= stuckAfter && b.overlaps(during) }) {
			waiting++
		}
	}
	return slices.ContainsFunc(w.routes, func(r *route) bool {
		credit := w.settings[r.node].credit
		return len(r.colours) > 0 && captures(r.pattern, a.target) != nil && credit > 0 && waiting > credit/4
	})
}

// mayPassWaiting reports whether a message may have passed an earlier one that was handed back. Later routers
// cannot hand back a message that is pre-settled or streamed. On an anonymous link, a pre-settled message also passes
// a job that waits for workers (docs/reference/delivery.md, "Workers beside a copying route").
func (w *world) mayPassWaiting(ahead *message, x *arrival) bool {
	a := x.message.attempts[0]
	isAwaited := func(r *route) bool { return w.hasRoute(a.node, r) && w.mayAwaitWorker(a, r) }
	if a.target == "" && ahead.settled && !x.message.settled && slices.ContainsFunc(w.routes, isAwaited) {
		return true
	}
	f := w.fateUntil(x.message, x.from)
	return (ahead.settled || ahead.isStreamed()) && f.relayed && (f.mayMiss || f.changed)
}

// checkWaited checks that a message which a network has given up for lack of a receiver has had its whole wait.
func (w *world) checkWaited(a *attempt) {
	m := a.message
	isNotFound := a.outcome == wire.Rejected && a.condition == wire.CondNotFound
	if (!isNotFound && a.outcome != wire.Released) || len(m.arrivals) > 0 {
		return
	}
	f := w.fateOf(a, a.to)
	if !w.onlyAwaitsReceivers(a, f, a.span) {
		return
	}
	if w.hasJoin() && f.changed && f.mayBeUnwanted { // One router does not wait either, while the name has other subscribers.
		return
	}
	wait := w.shortestLimit()
	// Once a wait for a receiver that has left was in vain, later messages do not wait.
	followsFailure := slices.ContainsFunc(w.messages[:m.serial], func(earlier *message) bool {
		return slices.ContainsFunc(earlier.attempts, func(b *attempt) bool { return b.outcome != wire.Accepted && b.from <= a.to-wait })
	})
	if a.to-a.from < wait && (isNotFound || !followsFailure) {
		w.violate(likeOneRouter, "no wait", m, "was %v after %v, although it may wait for %v", a.outcome, a.to-a.from, wait)
	}
}

// hasSlowHandshake reports whether a connection between two routers has taken so long to open that its hop was stuck.
func (h *history) hasSlowHandshake(during span) bool {
	lately := span{during.from - stuckAfter, during.to}
	return slices.ContainsFunc(h.handshakes, func(x linkBreak) bool { return x.to-x.from >= stuckAfter && x.overlaps(lately) })
}
