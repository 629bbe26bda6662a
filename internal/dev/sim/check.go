package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// These are the promises.
const (
	oneOutcome         = "one outcome"
	acceptedIsTrue     = "accepted is true"
	releasedIsTrue     = "released is true"
	failuresHaveCauses = "failures have causes"
	tokensAreRenewed   = "tokens are renewed"
	nothingMadeUp      = "nothing is made up"
	queuesAreSafe      = "queues are safe"
	everyMatchCounts   = "every match gets its copy"
	storesWait         = "senders with a store wait"
	gapsAreTold        = "gaps are told"
	likeOneRouter      = "a network is like one router"
	tapsOnlyWatch      = "optional routes change nothing"
	workIsShared       = "work is shared"
	noTrace            = "faults leave no trace"
)

// A Violation is a broken promise.
type Violation struct {
	Rule    string // the promise and its part; shrinking preserves the rule
	Message string // the id of the message concerned, if any
	Text    string
}

func (v Violation) String() string { return v.Rule + ": " + strings.TrimSpace(v.Message+" "+v.Text) }

func (w *world) violate(promise, part string, m *message, format string, args ...any) {
	v := Violation{Rule: promise + " (" + part + ")", Text: fmt.Sprintf(format, args...)}
	if m != nil {
		v.Message = m.id
	}
	w.violations = append(w.violations, v)
}

// check verifies the history against the promises. recovery.go checks the last promise, noTrace.
func (w *world) check() {
	w.collectBreaks()
	w.handshakes, w.bounces = w.net.firstContacts()
	for _, n := range w.nodes {
		n.noteAcknowledgements()
	}
	for _, m := range w.messages {
		for _, a := range m.attempts {
			w.checkAnswered(a)
			w.checkOutcome(a)
			w.checkWaited(a)
			w.checkRemoved(a)
		}
		for i, x := range m.arrivals {
			w.checkRouted(x)
			w.checkHeld(x)
			w.checkRepeated(x, m.arrivals[:i])
			w.checkWithdrawn(x)
			w.checkPulledLetter(x)
		}
	}
	w.checkOrder()
	for _, g := range w.gaps {
		w.checkGap(g)
	}
	for _, l := range w.lostLinks {
		w.checkLostLink(l)
	}
	for _, p := range w.pulls {
		w.checkPrefetch(p)
		w.checkEnd(p)
		if p.source.Carry {
			w.checkCarried(p)
		}
	}
}

// collectBreaks adds the breaks between nodes to the breaks that the brokers have seen. It widens
// the latter, because a node may have noticed such a break at a different time than the broker.
func (w *world) collectBreaks() {
	for i, b := range w.breaks {
		w.breaks[i].span = w.blur(b.from, b.first, b.second)
	}
	for _, cut := range w.net.cuts { // A broker sees no break if the connection has no link yet.
		isSeen := func(b linkBreak) bool { return b.between == cut.between && b.overlaps(cut.span) }
		if w.settings[cut.second] == nil && !slices.ContainsFunc(w.breaks, isSeen) {
			w.breaks = append(w.breaks, cut)
		}
	}
	for _, b := range w.net.closings() {
		if w.settings[b.second] != nil {
			w.breaks = append(w.breaks, b)
		}
	}
}

// checkAnswered checks that a sender's message does not wait longer than the timeouts allow. Time
// counts only while its consumers do not work, and nothing happens that could restart a timeout.
func (w *world) checkAnswered(a *attempt) {
	if a.message.durable {
		w.checkAcknowledged(a)
	}
	if a.message.settled || a.message.durable {
		return
	}
	end := min(a.to, w.now())
	allowed := w.patience(a)
	if end-a.from <= allowed {
		return
	}
	busy := slices.Concat(w.changes(), w.workOn(w.fateOf(a, end)), w.firstCrossings(a.message), w.waitsForCredit(a.message))
	for _, x := range a.message.arrivals {
		busy = append(busy, x.span)
	}
	for _, x := range w.silences {
		busy = append(busy, x.span)
	}
	for _, b := range w.breaksOn(w.fateOf(a, end).paths, a.span) {
		busy = append(busy, b.span)
	}
	for _, m := range w.messages { // Others may wait behind a large message, or for its memory.
		for _, other := range m.attempts {
			if m != a.message && len(m.bare) > 64<<10 && other.from <= a.from {
				busy = append(busy, span{other.from, min(other.to, other.from+time.Minute)})
			}
		}
	}
	if idle := longestGap(span{a.from, end}, busy); idle > allowed {
		w.violate(oneOutcome, "late", a.message, "had no outcome after %v in which nothing happened; the timeouts allow %v", idle, allowed)
	}
}

// patience returns how long a message may wait for a route, for its hop and for its dead letter.
// A network adds only its round trips, and a message without another way has one wait there.
func (w *world) patience(a *attempt) time.Duration {
	if a.pull != nil || a.message.stored { // It is routed again and again.
		return never
	}
	var routeWait time.Duration
	for _, s := range w.settings {
		routeWait = max(routeWait, s.routeWait)
	}
	wait := routeWait + 2*w.longestTimeout() + time.Second
	if f := w.fateOf(a, min(a.to, w.now())); f.relayed {
		if !f.hasChoice && !w.hasDeadLetters() {
			wait = max(routeWait, w.longestTimeout()) + time.Second
		}
		wait += offersTake + w.roundTrips()
		if w.mayAwaitWorkersAhead(a) {
			wait += routeWait
		}
	}
	if a.message.isStreamed() {
		wait += 30 * time.Second
	}
	return wait
}

// longestGap returns the length of the longest part of s that no span in busy covers.
func longestGap(s span, busy []span) (longest time.Duration) {
	slices.SortFunc(busy, func(a, b span) int { return int(a.from - b.from) })
	for _, b := range busy {
		longest = max(longest, min(b.from, s.to)-s.from)
		s.from = max(s.from, b.to)
	}
	return max(longest, s.to-s.from)
}

// fateUntil combines the fates of all attempts of a message that had begun by time t.
func (w *world) fateUntil(m *message, t time.Duration) (all fate) {
	for i, a := range m.attempts {
		sameWay := func(b *attempt) bool { return b.node == a.node }
		if a.from <= t && !slices.ContainsFunc(m.attempts[:i], sameWay) {
			all = all.or(w.fateOf(a, t))
		}
	}
	return all
}

func (w *world) checkRouted(x *arrival) {
	if !w.fateUntil(x.message, x.from).reaches(x.place) {
		w.violate(nothingMadeUp, "misrouted", x.message, "arrived at %s, where no table led", x.place)
	}
}

// hasLargeMessages reports whether messages large enough to fill sockets or memory may have been in
// flight during a period.
func (w *world) hasLargeMessages(during span) bool {
	return slices.ContainsFunc(w.messages, func(m *message) bool {
		return m.isLarge() && slices.ContainsFunc(m.attempts, func(a *attempt) bool { return a.overlaps(during) })
	})
}

// checkOrder checks that messages with the same link, address and colour reach each place in the
// order in which they were sent.
func (w *world) checkOrder() {
	type lane struct{ link, node, to, colour, place string }
	latest := map[lane]*attempt{}
	for _, x := range w.arrivals {
		a := x.message.attempts[0]
		l := lane{a.link, a.node, x.message.to, x.message.colour, x.place}
		isOff := w.mayBeOvertaken(x)
		w.noteCheck("order, of arrivals", x.message, isOff)
		if ahead := latest[l]; ahead == nil || ahead.message.serial < x.message.serial {
			latest[l] = a
		} else if ahead != a && !isOff && !w.mayPassWaiting(ahead.message, x) {
			w.violate(nothingMadeUp, "order", x.message, "arrived at %s after %s", x.place, ahead.message.id)
		}
	}
}

// mayFailOver reports whether a group may first have given a copy to another hop that is down or
// accepts nothing. The copy then moves, or is released and retried.
func (w *world) mayFailOver(x *arrival, f fate, during span) bool {
	isOtherHeldUp := func(p path) bool {
		return p.place != x.place && (w.mayHoldUp(p, during) || w.mayWaitForLine(p, during))
	}
	return f.hasChoice && slices.ContainsFunc(f.countingPaths(), isOtherHeldUp)
}

// mayBeRoutedAgain reports whether a message may first have gone to another member whose receiver
// had left. That member sends it back. A receiver that attached after the message was sent can be reached
// in no other way, so for that one the other may have left at any time.
func (w *world) mayBeRoutedAgain(x *arrival, f fate, during span) bool {
	if r := w.routeOf(x.place); r != nil && r.added.from >= during.from {
		during.from = 0
	} else if !w.settings[x.message.attempts[0].node].isMember {
		return false
	}
	hasLeftMember := func(p path) bool { return p.isRemote() && w.hasLeft(p.place, during) }
	if slices.ContainsFunc(f.countingPaths(), hasLeftMember) {
		return true
	}
	// An optional copy that comes back can only take another route of its group.
	hasReturnedOptional := func(p path) bool { return p.place != x.place && f.optional[p.place] > 0 && hasLeftMember(p) }
	return f.hasOptionalChoice && f.optional[x.place] > 0 && slices.ContainsFunc(f.paths, hasReturnedOptional)
}

// mayHaveWaitedAgain reports whether a sender's message was queued for a receiver that left, and has reached a place
// that it had no copy for then. It has waited for a route again (docs/reference/delivery.md, "A receiver leaves").
func (w *world) mayHaveWaitedAgain(x *arrival, f fate, during span) bool {
	a := x.message.attempts[0]
	if a.pull != nil || a.target == "" || a.message.settled {
		return false
	}
	r := w.routeOf(x.place)
	return slices.ContainsFunc(f.countingPaths(), func(p path) bool {
		if !w.hasLeft(p.place, during) || slices.ContainsFunc(a.message.arrivals, func(e *arrival) bool { return e.place == p.place }) {
			return false
		}
		// If a receiver came or went in the instant of the transfer, the model cannot tell which copies were made.
		isUnclear := w.hasLeft(p.place, span{a.from, a.from}) || (r != nil && r.added.contains(a.from))
		return isUnclear || !w.fateOf(a, a.from).reaches(x.place)
	})
}

// mayBeWithdrawn reports whether a receiver of a source's message attached while the message waited for a worker,
// which is a receiver that a group has picked. The source then routes it again (docs/reference/sources.md, "What becomes
// of a message"). That delays only the copies for the worker and for the new receiver.
func (w *world) mayBeWithdrawn(x *arrival, f fate, during span) bool {
	here := w.routeOf(x.place)
	if x.message.attempts[0].pull == nil || here == nil {
		return false
	}
	return slices.ContainsFunc(w.routes, func(later *route) bool {
		wasWaitedFor := func(r *route) bool {
			hadIt := func(e *arrival) bool { return e.place == r.address && e.from < later.added.from }
			isWorker := competes(r) || (r.receiver != "" && f.picked[r.address] > 0)
			return isWorker && r != later && (here == r || here == later) && f.reaches(r.address) &&
				r.added.from <= later.added.to && !slices.ContainsFunc(x.message.arrivals, hadIt)
		}
		return later.receiver != "" && later.added.overlaps(during) && f.reaches(later.address) &&
			slices.ContainsFunc(w.routes, wasWaitedFor)
	})
}

// mayJoinLate reports whether the receiver of an arrival has attached beside the route that its message had, which an
// operator has deleted only later. The message then follows that edit, but the receiver already has later ones.
func (w *world) mayJoinLate(x *arrival, during span) bool {
	here := w.routeOf(x.place)
	if here == nil || here.added.to < during.from {
		return false
	}
	return slices.ContainsFunc(w.routes, func(r *route) bool {
		wasBeside := r.receiver == "" && !r.optional && !r.fallback && r.node == here.node && r.added.from <= during.from
		return wasBeside && r.removed.from > here.added.to && r.removed.from <= during.to
	})
}

// mayBeOvertaken reports whether a copy may have been tried again or moved, or has several ways to go.
func (w *world) mayBeOvertaken(x *arrival) bool {
	a := x.message.attempts[0]
	since := span{a.from, x.from}
	f := w.fateUntil(x.message, x.from)
	ways := f.paths.to(x.place)
	isRetry := slices.ContainsFunc(x.message.arrivals, func(e *arrival) bool { return e != x && (e.answer != accept || e.place == x.place) })
	mayBeHeld := f.mayBeHeld || w.mayLackSite(f.paths, since)
	switch {
	case x.isLetter(), len(ways) > 1, isRetry, len(x.message.attempts) > 1, w.mayHaveBounced(x.message, f, since), w.mayComeBackLate(x):
		return true
	case slices.ContainsFunc(w.net.crossingsOf(x.message), func(c crossing) bool { return c.isRefused }) && w.mayExceedShare(a, since):
		return true
	case a.message.isTriedAgain() && w.hasSlowHandshake(since) && w.mayExceedShare(a, since):
		return true // Its hop was stuck for as long as it took to dial, so its copy was refused and made again.
	case a.message.isTriedAgain() && w.mayMeetFullLink(x, ways):
		return true
	case w.mayOverlapAtHub(x, f):
		return true
	case w.keepsItsPlace(x, f, since):
		return false
	case len(w.breaksOn(ways, since)) > 0, (a.pull != nil || a.message.stored) && f.mayFail(), w.mayFailOver(x, f, since), w.mayBeRoutedAgain(x, f, since):
		return true
	case w.mayHaveWaitedAgain(x, f, since), w.mayBeWithdrawn(x, f, since), w.mayJoinLate(x, since):
		return true
	case mayBeHeld && (f.dropsLetters || x.message.countAcceptedLetters() > 0): // It has waited for a missing route's letter.
		return true
	}
	// A source or a router resends a copy that has timed out, or that the next router has released.
	mayBeSentAgain := a.message.isTriedAgain() || (ways.areRemote() && (!w.hasJoin() || w.hasFailedOnLine(x)))
	return mayBeSentAgain && (f.mayMiss || w.mayHaveFailed(x, f.countingPaths()))
}
