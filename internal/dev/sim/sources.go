package sim

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/deadletter"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// These checks verify the promises of sources.

// settlingTakes is how long a source that is deleted may keep its link for the messages that receivers have.
const settlingTakes = 6 * time.Second

// checkEnd checks that the link of a source ends only for a reason. Each end costs the unsettled messages a
// redelivery, which brings them closer to their queue's limit, or deletes them with their subscription.
func (w *world) checkEnd(p *pull) {
	if p.to == never || (p.to == p.from && len(p.attempts) == 0) { // Nothing depended on this link.
		return
	}
	isStreamed := func(a *attempt) bool { return a.message.isStreamed() } // Only the broker can send it again.
	isOff := p.source.DetachWhenIdle || slices.ContainsFunc(p.attempts, isStreamed)
	w.tally.note("the reason for the end, of ended links of sources", isOff)
	isReturned := func(a *attempt) bool { return a.outcome == wire.StateNone && !a.isTakenBack }
	switch {
	case isOff, w.hasReasonToEnd(p):
	case !p.isRenewed:
		w.violate(queuesAreSafe, "link", nil, "%s has ended its link to %s/%s at %v without a reason", p.node, p.broker, p.queue, p.to)
	case !p.mayFollow:
		w.violate(tokensAreRenewed, "source", nil, "%s has moved its link to %s/%s, which should stay on its connection",
			p.node, p.broker, p.queue)
	case slices.ContainsFunc(p.attempts, isReturned):
		m := p.attempts[slices.IndexFunc(p.attempts, isReturned)].message
		w.violate(tokensAreRenewed, "returned", m, "was unsettled when a renewal ended the link of its source")
	}
}

// hasReasonToEnd reports whether the broker, the network or the operator may have ended the link of a source.
func (w *world) hasReasonToEnd(p *pull) bool {
	end := w.blur(p.to, p.node, p.broker)
	lately := span{end.from - settlingTakes, end.to}
	isCause := func(f *fault) bool {
		return (f.kind == broken && f.covers(p.node, p.broker) && f.overlaps(end)) || (f.kind == removed && f.first == p.node && f.overlaps(lately))
	}
	isSilent := end.from < end.to
	isDeleted := slices.ContainsFunc(w.settings[p.node].deletions[p.source.Name], lately.contains)
	// A carrier ends a link that it no longer needs only once the broker has answered the attach.
	isAnsweredLate := lately.contains(p.from) && len(p.attempts) == 0 && w.hasChange(w.blur(p.from, p.node, p.broker))
	isRerouted := p.source.Carry && (w.hasChange(lately) || isAnsweredLate)
	return p.isForced || isSilent || w.mayYield(p, lately) || isDeleted || isRerouted || w.hasStop(p.node, end) || slices.ContainsFunc(w.faults, isCause)
}

// checkNotDeleted checks that a source which asks for a link exists, or that its attach may be an old one.
func (c *brokerConn) checkNotDeleted(name string) {
	w := c.broker.world
	n := w.actors[c.node].(*node)
	deletions := n.deletions[name]
	if len(deletions) == 0 || slices.ContainsFunc(n.sources, func(s dataplane.Source) bool { return s.Name == name }) {
		return
	}
	if since := (span{deletions[len(deletions)-1], w.now()}); since.from < since.to && !w.isDisturbed(c.conn, since) {
		w.violate(queuesAreSafe, "deleted", nil, "the source %s at %s attaches, although it is deleted", name, c.node)
	}
}

// checkSources checks that each source is attached after the faults, and has delivered all that it can.
func (w *world) checkSources(n *node) {
	for _, source := range n.sources {
		var pulls []*pull
		for _, p := range w.pulls {
			if p.node == n.name && p.source.Name == source.Name {
				pulls = append(pulls, p)
			}
		}
		broker, _, _ := strings.Cut(source.Name, ".")
		isAttached := len(pulls) > 0 && pulls[len(pulls)-1].to == never
		if isAttached {
			w.checkRunsOnce(pulls[len(pulls)-1])
		}
		leadsOn := true
		isKnown := true
		if source.Carry {
			leadsOn, isKnown = w.carrierLeadsOn(n.name, broker)
		}
		w.checkPoisoned(pulls)
		switch {
		case w.actors[broker] == nil:
		case !isAttached && w.runsElsewhere(n, source.Name): // That member's source has these checks.
		case isKnown && !leadsOn:
			if isAttached {
				w.violate(queuesAreSafe, "carrier", nil, "the carrier %s at %s has a link, although its name leads to no other broker",
					source.Name, n.name)
			}
		case !isKnown, mayBackOff(pulls), !isAttached && source.DetachWhenIdle:
			w.tally.note(emptiedQueue, true)
		case !isAttached:
			w.violate(noTrace, "source link", nil, "the source %s at %s has no link", source.Name, n.name)
		case w.mayAwaitResume(pulls):
			w.tally.note(emptiedQueue, true)
		default:
			w.checkNewReceivers(pulls[len(pulls)-1])
			w.checkEmptied(pulls)
		}
	}
}

const emptiedQueue = "an emptied queue, of sources"

// mayBackOff reports whether a source may wait for longer than the minute after the faults. It waits 5 s after the
// failure of a streamed message, or the fifth end of its link without an acceptance. The wait doubles each time.
func mayBackOff(pulls []*pull) bool {
	const endsForAMinute = 5 + 4
	ends := 0
	for _, p := range pulls {
		for _, a := range p.attempts {
			if a.outcome == wire.Accepted {
				ends = 0
			}
			if a.message.isStreamed() && !a.message.isSettled() {
				return true
			}
		}
		if p.to != never && len(p.attempts) > 0 {
			ends++
		}
	}
	return ends >= endsForAMinute
}

// mostHeld is how many messages may wait for a destination before their source stops fetching.
const mostHeld = 100

// checkEmptied checks that a source has only messages without a destination left, unless a message
// has paused the source or the source holds its maximum.
func (w *world) checkEmptied(pulls []*pull) {
	p := pulls[len(pulls)-1]
	held := p.unsettled()
	left := slices.Concat(held, *w.actors[p.broker].(*broker).outletOf(p).ready)
	canFlow := func(m *message) bool {
		return !m.mayBeSetAside() && w.isSafe(*m, attempt{node: p.node, target: p.source.To, pull: p})
	}
	mayPause := func(m *message) bool { return w.mayPause(p, m) }
	mayAwaitWorkers := func(m *message) bool { // A source has its node's route wait, which is an hour beside a listener's.
		hasLeft := func(r *route) bool {
			return competes(r) && w.hasRoute(p.node, r) && r.removed.to != never && r.pattern == cmp.Or(p.source.To, m.to)
		}
		return w.settings[p.node].boundsStores && slices.ContainsFunc(w.routes, hasLeft)
	}
	isLarge := func(m *message) bool { return m.isLarge() }
	isFull := len(held) >= min(mostHeld, cmp.Or(p.source.Prefetch, mostHeld), cmp.Or(w.settings[p.node].credit, mostHeld)) || slices.ContainsFunc(held, isLarge)
	isOff := slices.ContainsFunc(unanswered(pulls), mayPause) || slices.ContainsFunc(held, mayAwaitWorkers)
	w.tally.note(emptiedQueue, isOff)
	if (isFull && !slices.ContainsFunc(held, canFlow)) || isOff {
		return
	}
	if i := slices.IndexFunc(left, canFlow); i >= 0 {
		w.violate(noTrace, "source", left[i], "is one of %d that are still in %s/%s", len(left), p.broker, p.queue)
	}
}

// unanswered returns the messages that the links of a source received and never gave an outcome. A
// pause outlasts the link, even if its message has since gone to another consumer or was deleted
// with its subscription.
func unanswered(pulls []*pull) (all []*message) {
	for _, p := range pulls {
		for _, a := range p.attempts {
			all = slices.DeleteFunc(all, func(m *message) bool { return m == a.message })
			if a.outcome == wire.StateNone {
				all = append(all, a.message)
			}
		}
	}
	return all
}

// mayBeSetAside reports whether a job may have used up its ten attempts (docs/reference/sources.md).
func (m *message) mayBeSetAside() bool {
	failed := slices.DeleteFunc(slices.Clone(m.arrivals), func(x *arrival) bool { return x.answer == accept })
	return len(failed) >= 10
}

// mayPause reports whether a message that a source has had may have paused it: a hop or a table has refused it.
func (w *world) mayPause(p *pull, m *message) bool {
	for _, x := range m.arrivals {
		if x.answer.isRefusal() || x.answer == undeliverable || x.condition == wire.CondInternalError {
			return true
		}
	}
	f := w.fateUntil(m, w.now())
	hasNoAddress := m.to == "" && p.source.To == ""
	return hasNoAddress || f.mayLoop || f.mayDecline || (f.remote && f.mayFail())
}

// checkPulledLetter checks that no router has made a dead letter of a source's message that only waits for a
// receiver or a hop.
func (w *world) checkPulledLetter(x *arrival) {
	m := x.message
	if !x.isLetter() || !m.isPulled() || m.forebears > 0 {
		return
	}
	var head wire.Message
	must(head, head.Parse(x.head))
	f := w.fateUntil(m, x.from)
	hasOwnLetter := func(r *route) bool { return r.optional && r.deadLetter != "" } // Its copy does not wait.
	mayBeOptional := len(f.optional) > 0 && slices.ContainsFunc(w.routes, hasOwnLetter)
	isRefused := true
	switch reason, _ := head.MessageAnnotations.Get(deadletter.ReasonKey); reason {
	case "no-route":
		isRefused = mayBeOptional || f.mayDecline || f.mayLoop || cmp.Or(m.to, m.attempts[0].target) == ""
	case "timeout":
		// A router gives up the copy of a deleted route. Nobody keeps the message for that copy any more.
		isGivenUp := func(c crossing) bool { return f.changed && c.outcome == wire.StateNone && c.to <= x.from }
		isRefused = mayBeOptional || slices.ContainsFunc(m.arrivals, w.isReleased) || slices.ContainsFunc(w.routes, (*route).limitsRetries) ||
			slices.ContainsFunc(w.net.crossingsOf(m), isGivenUp)
	}
	if !isRefused {
		w.violate(queuesAreSafe, "letter", m, "arrived at %s, although it only had to wait", x.place)
	}
}

func (r *route) limitsRetries() bool {
	var op routetable.Op
	for _, column := range r.columns {
		column(&op)
	}
	return op.Columns&routetable.ColRetry != 0
}

// checkNewReceivers checks that a message that a source holds after a rejection is offered to the receivers
// of copies that have attached since.
func (w *world) checkNewReceivers(p *pull) {
	if slices.ContainsFunc(p.attempts, func(a *attempt) bool { return a.message.isStreamed() }) || len(w.settings[p.node].matchFirst) > 0 {
		return
	}
	for _, m := range p.unsettled() {
		if len(m.arrivals) == 0 {
			continue
		}
		last := m.arrivals[len(m.arrivals)-1]
		now := attempt{span: span{from: w.now()}, node: p.node, target: p.source.To, pull: p}
		now.message = &message{to: m.to, colour: m.colour, forebears: m.forebears, attempts: []*attempt{&now}}
		f := w.fateOf(&now, w.now())
		if last.answer != reject || f.mayFail() || f.remote || len(f.copies)-1 != f.copies[inAll] {
			continue
		}
		if w.awaitsLaterFanOut(m, cmp.Or(p.source.To, m.to)) {
			continue
		}
		for _, r := range w.routes {
			if r.receiver != "" && r.added.from > last.to && f.requires(r.address) {
				w.violate(noTrace, "pause", m, "was never offered to %s", r.address)
			}
		}
	}
}

// awaitsLaterFanOut reports whether a source's message is at a later router that has several routes for its name.
// The source no longer holds it, and its copies wait there without a limit.
func (w *world) awaitsLaterFanOut(m *message, name string) bool {
	return slices.ContainsFunc(w.net.crossingsOf(m), func(c crossing) bool {
		routes := 0
		for _, r := range w.routes {
			if w.hasRoute(c.second, r) && captures(r.pattern, name) != nil {
				routes++
			}
		}
		return c.to == never && routes > 1
	})
}

// checkPrefetch checks that a source fetches only what its receivers can take: their credit, and a
// few more. Every restart costs each of these messages a redelivery. The bound does not hold once
// messages may wait while others flow: after a failure, without a receiver, or among several
// addresses or selectors.
func (w *world) checkPrefetch(p *pull) {
	var open []*attempt
	var all fate
	isBound := p.source.To != ""
	for _, a := range p.attempts {
		all = all.or(w.fateOf(a, a.from))
		failed := func(b *attempt) bool {
			return slices.ContainsFunc(b.message.arrivals, func(x *arrival) bool { return (x.answer != accept && x.to <= a.from) || x.wasIgnored })
		}
		open = append(slices.DeleteFunc(open, func(b *attempt) bool { return b.to <= a.from }), a)
		ahead := slices.DeleteFunc(slices.Clone(open), func(b *attempt) bool { return w.letsOthersPass(b, a.from) })
		if p.source.Prefetch > 0 && len(ahead) > p.source.Prefetch && !w.hasSilence(span{p.from, a.from}) {
			w.violate(queuesAreSafe, "prefetch", a.message, "is one of %d that %s has taken with a prefetch of %d",
				len(ahead), p.node, p.source.Prefetch)
			return
		}
		credit, ok := w.creditOf(all)
		hasPredicate := func(r *route) bool { return len(r.colours) > 0 }
		mayGoToNull := all.discards && slices.ContainsFunc(w.routes, hasPredicate) // That takes any number.
		isBound = isBound && ok && !mayGoToNull && !all.mayFail() && !slices.ContainsFunc(open, failed) && !w.hasSilence(span{p.from, a.from})
		if isBound && len(open) > credit+9 && !w.attachesAt(a.from, all) {
			w.violate(queuesAreSafe, "prefetch", a.message, "is one of %d that %s has taken for receivers with a credit of %d",
				len(open), p.node, credit)
			return
		}
	}
}

// letsOthersPass reports whether a pulled message may have had its third failed attempt by some time. A worker may
// crash while the message is on its way there.
func (w *world) letsOthersPass(a *attempt, at time.Duration) bool {
	failures := 0
	for _, r := range w.routes {
		hasArrived := slices.ContainsFunc(a.message.arrivals, func(x *arrival) bool { return x.place == r.address })
		if r.receiver != "" && competes(r) && r.removed.overlaps(span{a.from, at}) && !hasArrived {
			failures++
		}
	}
	for _, x := range a.message.arrivals {
		if x.answer != accept && x.from >= a.from && x.to <= at {
			failures++
		}
	}
	return failures >= 3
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
