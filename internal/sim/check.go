package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// These are the promises.
const (
	oneOutcome     = "one outcome"
	acceptedIsTrue = "accepted is true"
	releasedIsTrue = "released is true"
	nothingMadeUp  = "nothing is made up"
	queuesAreSafe  = "queues are safe"
	gapsAreTold    = "gaps are told"
	tapsOnlyWatch  = "optional routes change nothing"
	noTrace        = "faults leave no trace"
)

// A Violation is a broken promise.
type Violation struct {
	Rule    string // the promise, and which part of it; shrinking keeps this
	Message string // the id of the message, if it is about one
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

// check holds the history against the promises. Each exception in these functions is one that the manual
// states. recovery.go has the last promise.
func (w *world) check() {
	w.breaks = append(w.breaks, w.net.closings()...)
	for _, n := range w.nodes {
		n.noteAcknowledgements()
	}
	for _, m := range w.messages {
		for _, a := range m.attempts {
			w.checkAnswered(a)
			w.checkOutcome(a)
			w.checkRemoved(a)
		}
		for i, x := range m.arrivals {
			w.checkRouted(x)
			w.checkRepeated(x, m.arrivals[:i])
			w.checkWithdrawn(x)
		}
		w.checkDiscarded(m)
	}
	w.checkOrder()
	for _, g := range w.gaps {
		w.checkGap(g)
	}
	for _, p := range w.pulls {
		w.checkPrefetch(p)
	}
}

// checkAnswered checks that a sender's message does not wait longer than the timeouts allow. Time counts
// while nothing happens that could start a timeout again, and no consumer has the message.
func (w *world) checkAnswered(a *attempt) {
	if a.m.durable {
		w.checkAcknowledged(a)
	}
	if a.m.settled || a.m.durable {
		return
	}
	end, allowed := min(a.to, w.now()), w.patience(a)
	if end-a.from <= allowed {
		return
	}
	busy := w.changes()
	for _, x := range a.m.arrivals {
		busy = append(busy, x.span)
	}
	for _, x := range w.silences {
		busy = append(busy, x.span)
	}
	for _, t := range w.breaks {
		busy = append(busy, span{t, t})
	}
	for _, m := range w.messages { // Others may wait behind a large message, or for its memory.
		for _, other := range m.attempts {
			if m != a.m && len(m.bare) > 64<<10 && other.from <= a.from {
				busy = append(busy, span{other.from, min(other.to, other.from+time.Minute)})
			}
		}
	}
	if idle := longestGap(span{a.from, end}, busy); idle > allowed {
		w.violate(oneOutcome, "late", a.m, "had no outcome after %v in which nothing happened; the timeouts allow %v", idle, allowed)
	}
}

// patience returns how long a message may wait: for a route, for its hop and for its dead letter. Each
// route of a group and each further node may add that again, and a node may be its own next one.
func (w *world) patience(a *attempt) time.Duration {
	if a.pull != nil { // A source routes it again and again.
		return never
	}
	var timeout, routeWait time.Duration
	for _, s := range w.settings {
		timeout, routeWait = max(timeout, s.timeout), max(routeWait, s.routeWait)
	}
	for _, r := range w.routes {
		timeout = max(timeout, r.timeout)
	}
	wait := routeWait + 2*timeout + time.Second
	if a.m.isStreamed() {
		wait += 30 * time.Second
	}
	if w.fateOf(a, min(a.to, w.now())).relayed {
		wait *= time.Duration(2 * len(w.settings))
	}
	return wait
}

// longestGap returns the length of the longest part of s that is in none of busy.
func longestGap(s span, busy []span) (longest time.Duration) {
	slices.SortFunc(busy, func(a, b span) int { return int(a.from - b.from) })
	for _, b := range busy {
		longest, s.from = max(longest, min(b.from, s.to)-s.from), max(s.from, b.to)
	}
	return max(longest, s.to-s.from)
}

// checkOutcome checks that an outcome is true, and that a broker gets none that would lose a message.
func (w *world) checkOutcome(a *attempt) {
	switch m := a.m; {
	case a.outcome == wire.StateNone:
	case a.outcome == wire.Accepted && m.isKept: // checkQueuesAreEmpty sees that it is delivered.
	case a.outcome == wire.Accepted:
		if !w.fateOf(a, a.to).done {
			w.violate(acceptedIsTrue, "lost", m, "was accepted, but not by every required receiver")
		}
	case a.pull != nil:
		if a.outcome != wire.Rejected || !m.expires {
			w.violate(queuesAreSafe, "outcome", m, "was %v to its broker", a.outcome)
		}
	case a.outcome == wire.Released:
		for _, x := range m.arrivals {
			if !w.isReleased(x) && w.fateOf(a, max(a.to, x.from)).requires(x.place) {
				w.violate(releasedIsTrue, "kept", m, "was released, but %s may have kept it", x.place)
			}
		}
	}
}

// fateUntil is the fate of all attempts of a message that had begun at a time.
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
	if !w.fateUntil(x.m, x.from).reaches(x.place) {
		w.violate(nothingMadeUp, "misrouted", x.m, "arrived at %s, where no table led", x.place)
	}
}

// checkRepeated checks that a copy has a reason to follow the earlier ones of its message.
func (w *world) checkRepeated(x *arrival, earlier []*arrival) {
	m := x.m
	since := span{m.attempts[0].from, x.from}
	f, pulled := w.fateUntil(m, x.from), m.attempts[0].pull != nil
	isOff := len(m.attempts) > 1 && !w.isOnlyRenewed(m, since) || w.hasBreak(since) || w.hasSilence(since) || !f.requires(x.place)
	w.noteCheck("duplicates, of arrivals", m, isOff)
	if isOff {
		return
	}
	here, all := 1, 1
	for _, e := range earlier {
		if f.requires(e.place) && !w.isReleased(e) && (!m.durable || e.answer == accept) && (!pulled || w.isFinalForSource(e, x, f)) {
			if all++; e.place == x.place {
				here++
			}
		}
	}
	if here > f.copies[x.place] {
		w.violate(nothingMadeUp, "duplicate", m, "arrived at %s %d times", x.place, here)
	} else if all > f.copies[inAll] && !pulled && !(m.durable && w.hasChange(since)) {
		w.violate(nothingMadeUp, "too many", m, "arrived at %d places, but the tables make %d copies", all, f.copies[inAll])
	}
}

// isFinalForSource reports whether a source that has the answer to one copy must not have sent a later
// one. A rejection pauses it for 10 s, or until something changes for any message that it has.
func (w *world) isFinalForSource(first, later *arrival, f fate) bool {
	own := first.m.attempts[0]
	isOneAttempt := len(first.m.attempts) == 1 || w.isOnlyRenewed(first.m, span{own.from, later.from})
	if (first.answer == reject || first.answer == mimic) && isOneAttempt && !first.m.isKept {
		since, expires := span{own.from, later.from}, false
		for _, a := range own.pull.attempts {
			if a.overlaps(span{first.to, later.from}) {
				since.from, expires = min(since.from, a.from), expires || a.m.expires
			}
		}
		return !w.hasChange(since) && since.to-since.from < 10*time.Second && !expires && f.copies[inAll] == 1
	}
	return first.answer == accept && !f.remote
}

// checkWithdrawn checks that a source's node begins no copy of a message that has returned to its queue.
func (w *world) checkWithdrawn(x *arrival) {
	if p := x.m.attempts[0].pull; p != nil && isTopic(p.queue) { // It returns nowhere, and the source may have kept it.
		return
	}
	var last *attempt
	for _, a := range x.m.attempts {
		if a.from > x.from {
			break
		}
		if a.pull == nil || a.outcome != wire.StateNone || a.to >= x.from {
			return
		}
		last = a
	}
	if w.actors[last.pull.broker].(*broker).tokens.mayHaveExpired(last.span) { // The source then keeps the message.
		return
	}
	if f := w.fateUntil(x.m, x.from); !f.remote && f.requires(x.place) && !w.hasSilence(span{last.from, x.from}) && !w.hasLargeMessages() {
		w.violate(nothingMadeUp, "not withdrawn", x.m, "arrived at %s %v after it had returned to its queue", x.place, x.from-last.to)
	}
}

func (w *world) hasLargeMessages() bool {
	return slices.ContainsFunc(w.messages, func(m *message) bool { return len(m.bare) > socketBuffer/16 })
}

// checkDiscarded checks that a message reaches its delivery limit only if the scenario has ended its link
// that often. A streamed message may end the link too: only the broker can send it again.
func (w *world) checkDiscarded(m *message) {
	streamed := func(x *message) bool {
		return x.isStreamed() && len(x.attempts) > 0 && x.attempts[0].link == m.attempts[0].link
	}
	if m.discarded && len(m.attempts) > w.outages && !slices.ContainsFunc(w.messages, streamed) {
		w.violate(queuesAreSafe, "discarded", m, "was delivered %d times, with %d faults that end links", len(m.attempts), w.outages)
	}
}

// checkPrefetch checks that a source takes only what its receivers can take: their credit, and a few
// more. Every restart costs each of these a redelivery. The bound does not hold once messages may wait
// while others flow: after a failure, without a receiver, or among several addresses or selectors.
// A renewal may read a subscription ahead.
func (w *world) checkPrefetch(p *pull) {
	if isTopic(p.queue) {
		return
	}
	var open []*attempt
	var all fate
	isBound := p.target != ""
	for _, a := range p.attempts {
		all = all.or(w.fateOf(a, a.from))
		failed := func(b *attempt) bool {
			return slices.ContainsFunc(b.m.arrivals, func(x *arrival) bool { return x.answer != accept && x.to <= a.from || x.wasIgnored })
		}
		open = append(slices.DeleteFunc(open, func(b *attempt) bool { return b.to <= a.from }), a)
		if p.prefetch > 0 && len(open) > p.prefetch && !w.hasSilence(span{p.from, a.from}) {
			w.violate(queuesAreSafe, "prefetch", a.m, "is one of %d that %s has taken with a prefetch of %d", len(open), p.node, p.prefetch)
			return
		}
		credit, ok := w.creditOf(all)
		isBound = isBound && ok && !all.mayFail && !slices.ContainsFunc(open, failed) && !w.hasSilence(span{p.from, a.from})
		if isBound && len(open) > credit+9 && !w.attachesAt(a.from, all) {
			w.violate(queuesAreSafe, "prefetch", a.m, "is one of %d that %s has taken for receivers with a credit of %d", len(open), p.node, credit)
			return
		}
	}
}

// attachesAt reports whether a receiver of required copies attaches in an instant. The broker may then use credit
// that it got for a null route.
func (w *world) attachesAt(t time.Duration, f fate) bool {
	isNew := func(r *route) bool { return f.copies[r.address] > 0 && r.added.contains(t) }
	return slices.ContainsFunc(w.routes, isNew) && slices.ContainsFunc(w.routes, func(r *route) bool { return r.address == "null" })
}

// creditOf adds up the credit of the places that get required copies. ok is false unless all are
// receivers at the first node, without a selector.
func (w *world) creditOf(f fate) (credit int, ok bool) {
	for place := range f.copies {
		if i := slices.IndexFunc(w.routes, func(r *route) bool { return r.address == place }); i >= 0 && w.routes[i].colours == nil {
			credit += w.routes[i].credit
		} else if place != inAll {
			return 0, false
		}
	}
	return credit, !f.remote
}

// checkOrder checks that like messages of one sender's link reach each place in the order of their sending.
func (w *world) checkOrder() {
	type lane struct{ link, node, to, colour, place string }
	latest := map[lane]*attempt{}
	for _, x := range w.arrivals {
		a := x.m.attempts[0]
		l := lane{a.link, a.node, x.m.to, x.m.colour, x.place}
		isOff := w.mayBeOvertaken(x)
		w.noteCheck("order, of arrivals", x.m, isOff)
		if ahead := latest[l]; ahead == nil || ahead.m.serial < x.m.serial {
			latest[l] = a
		} else if ahead != a && !isOff {
			w.violate(nothingMadeUp, "order", x.m, "arrived at %s after %s", x.place, ahead.m.id)
		}
	}
}

// hasRoutesApart reports whether one group has routes with different addresses to the broker of a place.
func (w *world) hasRoutesApart(place string) bool {
	broker, _, _ := strings.Cut(place, "/")
	leadsThere := func(r *route) bool {
		return r.address == "amqp://"+broker || strings.HasPrefix(r.address, "amqp://"+broker+"/")
	}
	return slices.ContainsFunc(w.routes, func(a *route) bool {
		return a.pick != "" && a.pick != "all" && leadsThere(a) && slices.ContainsFunc(w.routes, func(b *route) bool {
			return b.node == a.node && b.pattern == a.pattern && b.pick == a.pick && b.address != a.address && leadsThere(b)
		})
	})
}

// mayFailOver reports whether a group may have given a copy to another hop first, which is down or takes
// nothing. The copy then moves, or is released and tried again.
func (w *world) mayFailOver(x *arrival, f fate, during span) bool {
	if !f.hasChoice() {
		return false
	}
	for place := range f.copies {
		name, _, _ := strings.Cut(strings.Replace(place, "#", "/", 1), "/")
		hop, exists := w.actors[name].(consuming)
		if place != inAll && place != x.place && (!exists || hop.mayHoldUp(during) || w.hasSilence(during)) {
			return true
		}
	}
	return false
}

// mayBeOvertaken reports whether a copy may have been tried again or moved, or has several ways to go.
func (w *world) mayBeOvertaken(x *arrival) bool {
	a := x.m.attempts[0]
	since, f := span{a.from, x.from}, w.fateUntil(x.m, x.from)
	switch {
	case !f.requires(x.place), f.copies[x.place] > 1, w.hasBreak(since), w.hasChange(since), a.pull != nil && f.mayFail:
		return true
	case slices.ContainsFunc(x.m.arrivals, func(e *arrival) bool { return e != x && (e.answer != accept || e.place == x.place) }), len(x.m.attempts) > 1:
		return true
	case w.hasRoutesApart(x.place), w.mayFailOver(x, f, since):
		return true
	}
	hasOneWay := !f.remote && !f.hasChoice() && a.pull == nil
	return !hasOneWay && x.from > a.from
}
