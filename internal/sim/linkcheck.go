package sim

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// These are the promises of link routes, beside nothingMadeUp, queuesAreSafe and noTrace.
const (
	brokersOutcomes   = "outcomes are the broker's"
	nothingLost       = "nothing is lost or repeated"
	wholeTransactions = "transactions are whole"
	asDirectly        = "failures look as they would directly"
	linksFollow       = "links follow the table"
)

// What the checker may hold against a promise.

// isHurt reports whether a fault may have ended the connection, or something that it had at a broker.
func (w *linkWorld) isHurt(v *visit) bool {
	return v.isKilled || v.hasLostBroker || len(v.expulsions) > 0 || w.hasCut(v.life)
}

func (w *linkWorld) hasCut(s span) bool {
	return slices.ContainsFunc(w.faults, func(f *fault) bool { return f.overlaps(s) })
}

// mayBeUnreachable reports whether an attempt to attach at some broker may have failed during a period. The
// period includes the five seconds before, for which a hop that was down is tried last.
func (w *linkWorld) mayBeUnreachable(s span) bool {
	s.from -= 5 * time.Second
	return slices.ContainsFunc(w.closures, s.overlaps) || w.hasSilence(s) || w.hasCut(s)
}

// hasDelays reports whether a peer may have read a frame later than it was written.
func (w *linkWorld) hasDelays() bool { return w.hasLag || len(w.silences)+len(w.faults) > 0 }

func (w *linkWorld) hasFaults() bool {
	return len(w.closures)+len(w.holdUps)+len(w.silences)+len(w.faults)+w.ends > 0
}

// isSound reports whether all that the client has written on a link must reach its broker.
func (w *linkWorld) isSound(l *appLink) bool {
	return !l.isLost && !w.isHurt(l.visit)
}

func (l *appLink) isLive() bool { return l.link.IsUsable() && l.attached.to != never }

// belongsToBroker reports whether the link stays where it is.
func (l *appLink) belongsToBroker() bool {
	return l == l.task.in && (l.task.options.has("durable") || l.task.options.has("dynamic"))
}

// awaitsMessageRoutes reports whether the task settles nothing before an answer that it has sent by message routes has
// its outcome. That depends on other consumers, and may take the delivery timeout, which is longer than the probes.
func (t *task) awaitsMessageRoutes() bool {
	if t.in == nil || t.out == nil || len(t.in.held) == 0 {
		return false
	}
	answer := t.in.held[0].answer
	return answer != nil && answer.awaitsOutcome() && t.out.leadsSoFar(cmp.Or(t.out.address, answer.to)).byMessages
}

func (l *appLink) isAnonymous() bool { return l.link.IsSender() && l.address == "" }

// leads returns where the tables have led an address of the link during a period.
func (l *appLink) leads(address string, during span) lead {
	return l.w.leadsDuring(l.visit.app.gateway, address, l.link.IsSender(), during)
}

// leadsSoFar is leads for the life of the link.
func (l *appLink) leadsSoFar(address string) lead {
	return l.leads(address, l.life())
}

// life is the period whose tables may lead the link. An anonymous sender goes by the table of its session, which
// may have yet to move.
func (l *appLink) life() span {
	life := span{l.attached.from, l.w.now()}
	if l.isAnonymous() {
		for _, other := range l.w.appLinks {
			if other.session == l.session {
				life.from = min(life.from, other.attached.from)
			}
		}
	}
	return life
}

// leadsTo reports whether a far end is at a place to which the link has been led during a period.
func (l *appLink) leadsTo(end *storeLink, during span) bool {
	addresses, queue := []string{l.address}, end.queue
	if l.isAnonymous() {
		addresses = append(addresses, linkAddresses...)
	} else if l.address == "" {
		queue = "" // It is dynamic.
	}
	return slices.ContainsFunc(addresses, func(address string) bool {
		leads := l.leads(address, during)
		return leads.has(end.c.b.name, queue)
	})
}

// What is checked when it happens.

func (w *linkWorld) checkAttach(end *storeLink) {
	if l := end.of; !l.leadsTo(end, l.life()) {
		w.fail(linksFollow, "attach", nil, "%v is attached, and no table has led there", end)
	}
}

// checkCredit checks that the brokers together have no more credit than the client has open. After a delay, or
// after the client has taken credit back, a broker may act on an old flow.
func (w *linkWorld) checkCredit(end *storeLink) {
	l, has, given := end.of, int(end.link.Credit()), end.of.prefetch()
	if !w.hasDelays() && !l.hasHalted && l.link.IsUsable() {
		has, given = 0, int(l.link.Credit())
		for _, end := range l.liveEnds() {
			has += int(end.link.Credit())
		}
	}
	if has > given {
		w.fail(nothingMadeUp, "credit", nil, "%v: the brokers have a credit of %d, and the client has given %d", end, has, given)
	}
}

// checkRevoked checks that only the client takes a pre-settling link's credit back. Artemis forgets a message that it was
// about to send then.
func (w *linkWorld) checkRevoked(end *storeLink, f *wire.Flow) {
	if end.presettles && end.unusedCredit > 0 && end.link.Credit() == 0 && !f.Drain && !end.of.hasHalted && end.of.isLive() {
		w.fail(nothingLost, "revoked", nil, "%v has lost its credit, and with that a pre-settled message", end)
	}
}

// checkLanding checks a message that a broker has got.
func (w *linkWorld) checkLanding(p *parcel, x *landing, isSettled bool) {
	if p.link == nil || p.isAborted {
		w.fail(nothingMadeUp, "message", p, "has reached %v, although no client has sent it whole", x.end)
		return
	}
	end, b := x.end, x.end.c.b
	if len(p.landings) > 1 && slices.ContainsFunc(p.landings, (*landing).isPassed) {
		w.fail(nothingLost, "repeated", p, "has arrived twice")
	}
	if (x.txn != nil) != (p.txn != nil) {
		w.fail(wholeTransactions, "outside", p, "has entered or left a transaction on its way to %v", end)
	}
	if !x.isPassed() {
		late := p.link.leads(p.address(), span{p.sent.from - time.Minute, w.now()})
		if !p.routedLeads(w.now()).byMessages || !late.byMessages && !late.isBlocked && !w.hasFaults() && !w.isMoving(p.link.session) {
			w.fail(linksFollow, "outranked", p, "has reached %v by a message route", end)
		}
		return
	}
	if tag := string(end.arriving.Tag); tag != p.id || end.of != p.link || isSettled != p.isSettled {
		w.fail(nothingMadeUp, "transfer", p, "has reached %v with the tag %q, settled %t", end, tag, isSettled)
	}
	leads := p.link.leadsSoFar(p.address())
	isAtHome := end.queue == "" && leads.goesHome // That is wherever the anonymous link still works.
	if !leads.has(b.name, x.queue) && !isAtHome && !(p.link.isAnonymous() && leads.isBlocked) {
		w.fail(linksFollow, "message", p, "has reached %s/%s, and no table has led there", b.name, x.queue)
	}
	if late := (span{p.sent.from - time.Minute, w.now()}); !isAtHome && !w.hasFaults() && !w.isMoving(p.link.session) {
		if leads := p.link.leads(p.address(), late); !leads.has(b.name, x.queue) && !leads.isBlocked {
			w.fail(linksFollow, "late", p, "has reached %s/%s, where no table has led for a minute", b.name, x.queue)
		}
	}
	travelsApart := p.link.isAnonymous() && slices.ContainsFunc(leads.places, func(to linkPlace) bool { return to.via != "" })
	for _, other := range p.link.ends { // What a broker reads late from a connection that is closed may be older.
		if other.c.b == b && other.lastSerial[x.queue] > p.serial && (other == end || !travelsApart && (other.c == end.c || !w.hasDelays())) {
			w.fail(nothingMadeUp, "order", p, "has reached %v behind a later message", end)
		}
	}
	if end.lastSerial == nil {
		end.lastSerial = map[string]int{}
	}
	end.lastSerial[x.queue] = p.serial
}

// checkReceived checks a message that a client has got. h is nil if no broker has given the tag.
func (w *linkWorld) checkReceived(l *appLink, p *parcel, h *handout, isSettled bool) {
	if h == nil {
		if p.link == nil || !l.leadsSoFar(l.address).byMessages {
			w.fail(nothingMadeUp, "transfer", p, "has reached %s with a tag that no broker has given", l.name)
		}
		return
	}
	switch last, ok := l.latest[h.end]; {
	case h.parcel != p || h.end.of != l || isSettled != l.task.options.has("settled") || l.arriving.MessageFormat != h.format:
		w.fail(nothingMadeUp, "transfer", p, "has reached %s otherwise than %v has sent it", l.name, h.end)
	case h.isReceived:
		w.fail(nothingLost, "repeated", p, "has reached %s twice as %s", l.name, h.tag)
	case ok && last > h.serial:
		w.fail(nothingMadeUp, "order", p, "has reached %s behind a later message", l.name)
	}
	h.isReceived, l.latest[h.end] = true, h.serial
}

// checkHeard checks an outcome that a broker has heard. The router may give back a message whose
// acknowledgement belongs to a transaction that fails.
func (w *linkWorld) checkHeard(h *handout) {
	isReturned := wire.PeekState(h.heard) == wire.Modified
	isGivenBack := h.givenIn != nil && !h.givenIn.isCommitted() && h.heardIn == nil && isReturned
	if !isGivenBack && (!bytes.Equal(h.heard, h.given) || (h.heardIn != nil) != (h.givenIn != nil)) {
		w.fail(queuesAreSafe, "outcome", h.parcel, "is %s at %v, and %s at its consumer", describeState(h.heard), h.end, describeState(h.given))
	}
}

// checkClose checks why a client has lost its connection. e is nil if no close has come.
func (w *linkWorld) checkClose(v *visit, e *wire.Error) {
	isForced := e != nil && e.Condition == wire.CondConnectionForced
	switch {
	case w.hasCut(v.life) && (e == nil || isForced):
	case slices.Contains(v.expulsions, describeError(e)):
	case v.hasLostBroker && (isForced || e == nil && w.hasSilence(v.life)):
	case !v.isOpen && e == nil && w.hasSilence(v.life):
	case !v.isOpen && (w.mayRefuseOpen(v.app.gateway, v.life) || isForced && w.mayBeUnreachable(v.life)):
	default:
		w.fail(asDirectly, "close", nil, "%s is closed with %s", v.name, describeError(e))
	}
}

func (w *linkWorld) checkSessionEnd(v *visit, e *wire.Error) {
	if !slices.Contains(v.expulsions, describeError(e)) {
		w.fail(asDirectly, "end", nil, "%s loses a session with %s", v.name, describeError(e))
	}
}

// checkDetach checks why a client has lost a link. Only a link that has had no answer can be refused.
func (w *linkWorld) checkDetach(l *appLink, e *wire.Error) {
	v, life, leads := l.visit, span{l.attached.from, w.now()}, l.leadsSoFar(l.address)
	isNew := l.attached.to == never
	switch {
	case slices.Contains(v.expulsions, describeError(e)):
	case isNew && slices.Contains(v.refusals, describeError(e)):
	case isNew && e != nil && !strings.HasPrefix(e.Description, scripted) && (leads.isBlocked || w.mayBeUnreachable(life) || w.isHurt(v)):
	case isNew && l == l.task.coordinator && v.app.gateway.home == "": // Without any link route there are no transactions.
	default:
		w.fail(asDirectly, "detach", nil, "%s is detached with %s", l.name, describeError(e))
	}
}

// checkDischarge checks that a discharge has failed only for a reason.
func (w *linkWorld) checkDischarge(x *appTxn, answer *wire.State) {
	switch {
	case answer.Kind == wire.Accepted:
	case x.rollsBack || answer.Error == nil || answer.Error.Condition != wire.CondTxnRollback:
		w.fail(asDirectly, "discharge", nil, "%s is answered with %s", x.name, describeState(x.answer))
	case w.mayMeetMessageRoutes(x) && strings.Contains(answer.Error.Description, "message route"):
	case !w.isHurt(x.coordinator.visit) && !w.isHeldBack(x.coordinator.session) && !w.maySpanBrokers(x):
		w.fail(asDirectly, "rollback", nil, "%s had all its links at one broker, and is %s", x.name, describeState(x.answer))
	}
}

// mayMeetMessageRoutes reports whether any node has had message routes for a link of a transaction. A link may still be at
// a node that the first one's table no longer leads to.
func (w *linkWorld) mayMeetMessageRoutes(x *appTxn) bool {
	return slices.ContainsFunc(w.gateways, func(g *gateway) bool {
		return g != x.task.app.gateway && slices.ContainsFunc(x.links[1:], func(l *appLink) bool {
			return w.leadsDuring(g, l.address, l.link.IsSender(), l.life()).byMessages
		})
	})
}

// maySpanBrokers reports whether a transaction may have needed more than one broker that has transactions. If
// every table has had one such broker for all its links, they have moved together.
func (w *linkWorld) maySpanBrokers(x *appTxn) bool {
	since := x.coordinator.attached.from
	if w.now() > w.calmAt {
		since = w.calmAt
	}
	edits := slices.DeleteFunc(w.editTimes(), func(t time.Duration) bool { return t < since })
	if w.mayBeUnreachable(span{since, w.now()}) || slices.ContainsFunc(x.links, func(l *appLink) bool { return slices.ContainsFunc(edits, l.attached.contains) }) {
		return true
	}
	return slices.ContainsFunc(append(edits, since), func(t time.Duration) bool {
		var all lead
		for _, l := range x.links[1:] {
			addresses := []string{l.address}
			if l.isAnonymous() {
				addresses = nil
				for _, p := range x.parcels {
					addresses = append(addresses, p.to)
				}
			}
			for _, address := range addresses {
				leads := l.leads(address, span{t + 1, t + 1})
				all.merge(leads)
				all.places = append(all.places, leads.places...)
			}
		}
		b, ok := w.actors[all.onlyBroker().broker].(*store)
		return !ok || !b.hasTransactions()
	})
}

// checkMemory checks the node's own count against its bound.
func (w *linkWorld) checkMemory(g *gateway) {
	if b := g.router.Budget(); b.Used() > b.Limit() && len(w.violations) == 0 {
		w.fail(asDirectly, "memory", nil, "%s holds %d bytes, and its bound is %d", g.name, b.Used(), b.Limit())
	}
}

// What is checked at the end.

func (w *linkWorld) checkHistory() {
	for _, p := range w.parcels {
		if p.link != nil {
			w.checkOutcomeOf(p)
			w.checkArrived(p)
		}
	}
	for _, l := range w.appLinks {
		for _, end := range l.ends {
			for _, h := range end.handouts {
				w.checkHandout(h)
			}
		}
	}
	for _, x := range w.txns {
		w.checkTransaction(x)
	}
}

// routedLeads returns where the tables have led a message's address up to a time, since its sender may have been at
// the message routes. A sender stays there until a broker has attached it.
func (p *parcel) routedLeads(until time.Duration) lead {
	since := p.link.attached.from
	if p.link.isAnonymous() {
		since = p.link.visit.life.from
	}
	return p.link.leads(p.address(), span{since, until})
}

// mayBeRouted reports whether a message may have taken a message route, which has promises of its own.
func (p *parcel) mayBeRouted() bool {
	return !slices.ContainsFunc(p.landings, (*landing).isPassed) && p.routedLeads(p.sent.to).byMessages
}

// mayBeRefused reports whether a message of an anonymous sender may have had nowhere to go. A refusal holds
// for the further messages of a second.
func (w *linkWorld) mayBeRefused(p *parcel) bool {
	l, during := p.link, span{p.sent.from - time.Second, p.sent.to}
	return l.isAnonymous() && (l.leadsSoFar(p.to).isBlocked || w.mayBeUnreachable(during) || w.isHurt(l.visit))
}

// keepsMessageRoutes reports whether a message of an anonymous sender has to take message routes if a broker refuses
// it. They have served its address since the link has attached, and no broker has taken the link.
func (w *linkWorld) keepsMessageRoutes(p *parcel) bool {
	l, g := p.link, p.link.visit.app.gateway
	isTransacted := slices.ContainsFunc(w.txns, func(x *appTxn) bool { return x.task.app == l.visit.app })
	wasPassed := slices.ContainsFunc(l.ends, func(end *storeLink) bool { return end.askedAt <= p.sent.to })
	if !l.isAnonymous() || g.home != "" || wasPassed || isTransacted || w.isHurt(l.visit) {
		return false
	}
	return !slices.ContainsFunc(g.listings, func(x *listing) bool {
		lead := x.lead("", p.to, true)
		return x.overlaps(l.attached) && !lead.byMessages || x.overlaps(l.life()) && lead.isUnrouted ||
			slices.ContainsFunc(lead.places, func(to linkPlace) bool { return w.gateway(to.broker) != nil })
	})
}

// mayFailByRoute reports whether message routes may have had a reason not to deliver a message. They prefer
// its own address to its link's target.
func (w *linkWorld) mayFailByRoute(p *parcel) bool {
	leads := p.routedLeads(p.sent.to)
	return w.hasFaults() || p.to != p.address() || leads.isUnrouted || leads.isBlocked ||
		slices.ContainsFunc(p.landings, func(x *landing) bool { return !isAccepted(x.outcome) }) ||
		slices.ContainsFunc(w.appLinks, func(l *appLink) bool {
			return l == l.task.in && l.address == p.address() && l.leadsSoFar(l.address).byMessages
		})
}

func (w *linkWorld) checkOutcomeOf(p *parcel) {
	id, _, isProvisional := wire.SplitTransactional(p.outcome)
	outcome := outcomeIn(p.outcome)
	isGiven := slices.ContainsFunc(p.landings, func(x *landing) bool { return bytes.Equal(x.outcome, outcome) })
	switch {
	case p.outcome == nil:
		if p.awaitsOutcome() && p.link.isLive() && !p.mayBeRouted() {
			w.fail(brokersOutcomes, "none", p, "has no outcome")
		}
	case isProvisional != (p.txn != nil) || isProvisional && !bytes.Equal(id, p.txn.id):
		w.fail(brokersOutcomes, "transaction", p, "is %s, with the id %q", describeState(p.outcome), id)
	case isGiven, isProvisional && len(p.landings) == 0 && !p.txn.isCommitted(), isProvisional && p.isAborted:
	case len(p.landings) == 0 && bytes.Contains(outcome, []byte(wire.CondNotAllowed)) && w.keepsMessageRoutes(p):
		w.fail(linksFollow, "refused", p, "is %s, although its link has message routes", describeState(p.outcome))
	case len(p.landings) == 0 && wire.PeekState(outcome) == wire.Rejected && w.mayBeRefused(p):
	case p.mayBeRouted() && !isAccepted(outcome) && w.mayFailByRoute(p):
	default:
		w.fail(brokersOutcomes, "made up", p, "is %s, and no broker has said so", describeState(p.outcome))
	}
}

// checkArrived checks that a message without an outcome has arrived, if it was whole.
func (w *linkWorld) checkArrived(p *parcel) {
	switch {
	case len(p.landings) > 0, p.outcome != nil, !p.isWhole, p.txn != nil, !w.isSound(p.link), w.mayBeRefused(p):
	case p.mayBeRouted() && (w.mayFailByRoute(p) || !p.isSettled):
	default:
		w.fail(nothingLost, "sent", p, "has arrived nowhere")
	}
}

// checkHandout checks that a broker and a consumer agree on a delivery.
func (w *linkWorld) checkHandout(h *handout) {
	switch l := h.end.of; {
	case !w.isSound(l):
	case h.end.presettles && h.isWritten && !h.isReceived && l.isLive():
		w.fail(nothingLost, "delivered", h.parcel, "has left %v pre-settled, and has not reached its consumer", h.end)
	case h.given != nil && h.heard == nil && (h.givenIn == nil || l.isLive()):
		w.fail(nothingLost, "settled", h.parcel, "is settled by its consumer, and %v has not heard of that", h.end)
	case !h.isOver && l.isLive() && !l.task.awaitsMessageRoutes():
		w.fail(noTrace, "unsettled", h.parcel, "is still unsettled at %v", h.end)
	}
}

// checkTransaction checks that all the work of a transaction is in one that a broker has committed, or none.
// A broker that has ended a link itself commits what it has got without it, as it would directly.
func (w *linkWorld) checkTransaction(x *appTxn) {
	var at *storeTxn
	var missing *parcel
	note := func(p *parcel, t *storeTxn) {
		switch {
		case t == nil || !t.isCommitted:
			missing = p
		case !x.mayBeCommitted():
			w.fail(wholeTransactions, "rollback", p, "is committed in %s, although %s was not", t.id, x.name)
		case at != nil && at != t:
			w.fail(wholeTransactions, "two", p, "is committed in %s, and another part of %s in %s", t.id, x.name, at.id)
		default:
			at = t
		}
	}
	for _, p := range x.parcels {
		if len(p.landings) > 0 {
			note(p, p.landings[0].txn)
		} else if !p.isAborted {
			note(p, nil)
		}
	}
	for _, d := range x.settled {
		switch h := d.handout; {
		case h != nil:
			note(d.parcel, h.heardIn)
		default:
			note(d.parcel, nil)
		}
	}
	if missing != nil && (x.isCommitted() || at != nil) && len(x.coordinator.visit.expulsions) == 0 {
		w.fail(wholeTransactions, "commit", missing, "is not committed, although %s is", x.name)
	}
	if x.isDischarged && x.answer == nil && x.coordinator.isLive() {
		w.fail(noTrace, "discharge", nil, "%s has no answer", x.name)
	}
}

// mayStay reports whether a session may be kept where it is by a broker that has no transactions.
func (w *linkWorld) mayStay(t *task) bool {
	return t.isTransacted && slices.ContainsFunc(t.links(), func(l *appLink) bool {
		return l != t.coordinator && slices.ContainsFunc(l.leads(l.address, span{w.now(), w.now()}).places, func(p linkPlace) bool {
			b, ok := w.actors[p.broker].(*store)
			return !ok || !b.hasTransactions()
		})
	})
}

// isHeldBack reports whether the table leads a link of the session nowhere. Its links switch together.
func (w *linkWorld) isHeldBack(s *appSession) bool {
	return slices.ContainsFunc(w.appLinks, func(l *appLink) bool {
		return l.session == s && l.isLive() && l != l.task.coordinator && (l.leads(l.address, span{w.now(), w.now()}).isBlocked || w.mayStay(l.task))
	})
}

// isMoving reports whether a link of the session is held back, or is attached at two brokers.
func (w *linkWorld) isMoving(s *appSession) bool {
	return w.isHeldBack(s) || slices.ContainsFunc(w.appLinks, func(l *appLink) bool { return l.session == s && !l.isAnonymous() && len(l.liveEnds()) > 1 })
}

// checkPlaces checks that each link is where the table leads, and that brokers have nothing else.
func (w *linkWorld) checkPlaces() {
	now := span{w.now(), w.now()}
	for _, l := range w.appLinks {
		ends, leads := l.liveEnds(), l.leads(l.address, now)
		switch {
		case l == l.task.coordinator && l.isLive(), l.link.IsUsable() && !l.isLive():
		case !l.isLive():
			if len(ends) > 0 && w.now()-l.attached.from > time.Second { // A client that keeps trying may just have left.
				w.fail(noTrace, "link", nil, "%v outlives the client's link", ends[0])
			}
		case l.belongsToBroker():
			if hasMoved := len(l.ends) > 1; hasMoved && !w.hasFaults() && !l.leadsSoFar(l.address).byMessages || len(l.ends) == 1 && len(ends) == 0 && !leads.byMessages {
				w.fail(linksFollow, "stay", nil, "%s has left %v", l.name, l.ends[0])
			}
		case len(ends) == 0 && !l.leadsSoFar(l.address).byMessages:
			w.fail(asDirectly, "unnoticed", nil, "%s is at no broker, and its client has not been told", l.name)
		case w.isHeldBack(l.session): // Its session has yet to move.
		case slices.ContainsFunc(ends, func(end *storeLink) bool { return !l.leadsTo(end, now) }) && !l.hasBlockedAddress(),
			!l.isAnonymous() && len(ends) != min(len(leads.places), 1) && !leads.byMessages:
			w.fail(linksFollow, "place", nil, "%s is at %v, and the table leads to %v", l.name, ends, leads.places)
		case !l.isAnonymous() && len(ends) == 1 && leads.isFirst && !w.hasFaults() && !l.leadsSoFar(l.address).isBlocked && ends[0].c.b.name != leads.places[0].broker:
			w.fail(linksFollow, "first", nil, "%s is at %v, and the table prefers %v", l.name, ends, leads.places[0])
		}
	}
	for _, b := range w.stores {
		for _, c := range b.conns {
			isUsed := c.usedAt > w.now()-5*time.Second || slices.ContainsFunc(b.links, func(l *storeLink) bool { return l.c == c && !l.isCoordinator })
			if v := c.visit; v != nil && !isUsed && (v.ended || !w.mayBeHome(b)) {
				w.fail(noTrace, "connection", nil, "%s keeps a connection of %s that is not in use", b.name, v.name)
			}
		}
	}
}

func (l *appLink) hasBlockedAddress() bool {
	return l.isAnonymous() && slices.ContainsFunc(linkAddresses, func(a string) bool { return l.leads(a, span{l.w.now(), l.w.now()}).isBlocked })
}

// mayBeHome reports whether a broker is the home of a listener, or the last one that the table had.
func (w *linkWorld) mayBeHome(b *store) bool {
	return slices.ContainsFunc(w.gateways, func(g *gateway) bool {
		leads := w.leadsDuring(g, "", true, span{w.now(), w.now()})
		return leads.isBlocked || leads.has(b.name, "")
	})
}

// checkProgress checks that healthy clients have done all their work.
func (w *linkWorld) checkProgress() {
	calm := span{w.calmAt, w.now()}
	for _, a := range w.apps {
		for _, t := range a.tasks {
			if a.hasLeft || t.hasQuit || w.mayRefuseOpen(a.gateway, calm) {
				continue
			}
			var leads lead
			if t.from != "" {
				leads.merge(w.leadsDuring(a.gateway, t.from, false, calm))
			}
			if t.sends {
				leads.merge(w.leadsDuring(a.gateway, t.options.text("target"), true, calm))
			}
			switch isAttached := t.session != nil && !slices.ContainsFunc(t.links(), func(l *appLink) bool { return !l.isLive() }); {
			case !isAttached:
				if !leads.isBlocked && !(t.isTransacted && a.gateway.home == "") && !t.options.has("dynamic") {
					w.fail(noTrace, "attach", nil, "%s is not attached", t.name)
				}
			case t.awaitsMessageRoutes():
			case len(t.backlog) > 0 && !leads.isUnrouted:
				w.fail(noTrace, "credit", t.backlog[0], "was never sent, for lack of credit")
			case t.in != nil && t.in.drainAt < w.now()-time.Second:
				w.fail(noTrace, "drain", nil, "the drain of %s has not ended", t.in.name)
			case t.in != nil:
				for _, end := range t.in.liveEnds() {
					if left := end.c.b.queues[end.backlog()]; len(left) > 0 && !w.isHeldBack(t.session) {
						w.fail(noTrace, "queue", left[0], "is still in %v", end)
					}
				}
			}
		}
	}
}

// checkAllClosed checks that the clients' connections to brokers have ended with their own.
func (w *linkWorld) checkAllClosed() {
	for _, v := range w.visits {
		if !v.ended {
			w.fail(noTrace, "close", nil, "the close of %s has no answer", v.name)
		}
	}
	for _, b := range w.stores {
		for _, c := range b.conns {
			if c.visit != nil {
				w.fail(noTrace, "connection", nil, "%s keeps a connection of %s, which has closed", b.name, c.visit.name)
			}
		}
	}
}
