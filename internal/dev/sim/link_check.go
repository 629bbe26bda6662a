package sim

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// These are the promises of link routes, in addition to nothingMadeUp, queuesAreSafe and noTrace.
const (
	brokersOutcomes   = "outcomes are the broker's"
	nothingLost       = "nothing is lost or repeated"
	wholeTransactions = "transactions are whole"
	asDirectly        = "failures look as they would directly"
	linksFollow       = "links follow the table"
)

// noteCheck counts one case of a check that concerns a message. Probes are left out, because they
// would make the checks look more effective than they are.
func (w *linkWorld) noteCheck(check string, p *parcel, isOff bool) {
	if p.madeAt < w.calmAt {
		w.tally.note("link routes: "+check, isOff)
	}
}

// The following checks run when the event happens.

// checkTerms checks that a broker is asked for the link that the client has asked for. Only a durable
// subscription needs its name.
func (w *linkWorld) checkTerms(end *storeLink, a *wire.Attach) {
	describe := func(a *wire.Attach) string {
		source := *cmp.Or(a.Source, &wire.Source{})
		target := *cmp.Or(a.Target, &wire.Target{})
		expiry := cmp.Or(source.ExpiryPolicy, wire.ExpireSessionEnd)
		return fmt.Sprint(a.SndSettleMode, a.RcvSettleMode, source.Durable, expiry, source.Dynamic, source.Capabilities, target.Capabilities)
	}
	l := end.of
	if got, want := describe(a), describe(l.asked); got != want {
		w.fail(asDirectly, "terms", nil, "%v is attached as %s, and the client has asked for %s", end, got, want)
	}
	if l.isDurable && a.Name != l.asked.Name {
		w.fail(nothingLost, "subscription", nil, "%v has the name %q, which is not that of its subscription", end, a.Name)
	}
}

// checkUnsubscribed checks that only the client's closing detach deletes a durable subscription.
func (w *linkWorld) checkUnsubscribed(end *storeLink, isClosed bool) {
	l := end.of
	mayBeLeft := !isClosed && l.hasHadStandby()
	if isClosed != l.isClosed && !l.isLost && !mayBeLeft {
		w.fail(nothingLost, "subscription", nil, "%v is detached with closed %t, unlike the client's link", end, isClosed)
	}
}

// checkCredit checks that no broker may send a message ahead of the client's credit. If no flow can be
// under way, the brokers together also have no more credit than the client has now.
func (w *linkWorld) checkCredit(end *storeLink) {
	l := end.of
	reach := int(end.link.Credit())
	open := 0
	for i, other := range l.ends {
		for _, h := range other.handouts {
			if other == end || (h.isReceived && i < slices.Index(l.ends, end)) {
				reach++
			}
		}
		if other.link.IsUsable() {
			open += int(other.link.Credit())
		}
	}
	if reach > l.granted {
		w.fail(nothingMadeUp, "credit", nil, "%v may deliver up to message %d, and the client has asked for %d", end, reach, l.granted)
	}
	isCurrent := !l.visit.pathTo(placesOf(l.ends)).mayDelay(span{w.now(), w.now()}) && !l.hasHalted && l.link.IsUsable()
	if given := int(l.link.Credit()); isCurrent && open > given {
		w.fail(nothingMadeUp, "credit", nil, "%v: the brokers have a credit of %d, and the client has given %d", end, open, given)
	}
}

// checkRevoked checks that only the client revokes the credit of a pre-settling link. When credit
// is revoked, Artemis loses a message that it was about to send.
func (w *linkWorld) checkRevoked(end *storeLink, f *wire.Flow) {
	if end.presettles && end.unusedCredit > 0 && end.link.Credit() == 0 && !f.Drain && !end.of.hasHalted && end.of.isLive() {
		w.fail(nothingLost, "revoked", nil, "%v has lost its credit, and with that a pre-settled message", end)
	}
}

// checkLanding checks a message that a broker has received.
func (w *linkWorld) checkLanding(p *parcel, x *landing, isSettled bool) {
	if p.link == nil || p.isAborted {
		w.fail(nothingMadeUp, "message", p, "has reached %v, although no client has sent it whole", x)
		return
	}
	if (x.txn != nil) != (p.txn != nil) {
		w.fail(wholeTransactions, "outside", p, "has entered or left a transaction on its way to %v", x)
	}
	w.checkLed(p, x)
	w.checkRepeated(p, x)
	if !x.isPassed() {
		return
	}
	t := &x.end.arriving
	if string(t.Tag) != p.id || x.end.of != p.link || isSettled != p.isSettled || t.MessageFormat != 0 {
		w.fail(nothingMadeUp, "transfer", p, "has reached %v with the tag %q and the format %d, settled %t",
			x, t.Tag, t.MessageFormat, isSettled)
	}
	w.checkOrder(p, x)
	w.noteWork(x.end)
}

// checkRepeated checks that a passed message arrives once. A message route may repeat it at a broker
// once for each time that its link there has broken, or that the broker has not accepted it. The copies of a
// fan-out may also meet at a broker, if they come through different routers.
func (w *linkWorld) checkRepeated(p *parcel, x *landing) {
	isRepeated := slices.ContainsFunc(p.landings, func(earlier *landing) bool {
		if earlier == x || earlier.isPassed() || x.isPassed() {
			return earlier != x
		}
		isHere := earlier.end != nil && earlier.end.conn.store == x.end.conn.store && earlier.queue == x.queue
		if isHere && earlier.end.conn.socket.other.owner != x.end.conn.socket.other.owner && p.leads(w.now()).fansOut {
			return false
		}
		return isHere && isAccepted(earlier.outcome) && (earlier.end == x.end || !earlier.end.isBroken())
	})
	if isRepeated {
		w.fail(nothingLost, "repeated", p, "has arrived twice")
	}
}

// movingSenderPauses is how long a sender waits for its old hop to read its pre-settled messages.
const movingSenderPauses = 2 * time.Second

// checkOrder checks that no later message of the link has reached the queue before this one. An
// anonymous sender's messages keep their order only while they go to the same hop.
func (w *linkWorld) checkOrder(p *parcel, x *landing) {
	isLate := p.isSettled && w.now()-p.sent.from >= movingSenderPauses
	hasChangedHop := p.link.isAnonymous() && slices.ContainsFunc(p.leads(w.now()).places, func(to linkPlace) bool {
		return to.via != x.end.conn.place().via || to.broker != x.end.conn.store.name
	})
	mayBeOvertaken := isLate || hasChangedHop
	w.noteCheck("order across far ends, of passed messages", p, mayBeOvertaken)
	for _, other := range p.link.ends {
		isAhead := other.conn.store == x.end.conn.store && other.lastSerial[x.queue] > p.serial
		if isAhead && (other == x.end || !mayBeOvertaken) {
			w.fail(nothingMadeUp, "order", p, "has reached %v behind a later message", x)
		}
	}
	x.end.lastSerial[x.queue] = p.serial
}

// checkReceived checks a message that a client has received. h is nil if no broker has sent its
// tag.
func (w *linkWorld) checkReceived(l *appLink, p *parcel, h *handout, isSettled bool) {
	if h == nil {
		if p.link == nil || !l.mayLead(l.address).byMessages {
			w.fail(nothingMadeUp, "transfer", p, "has reached %s with a tag that no broker has given", l.name)
		} else {
			w.checkLed(p, &landing{queue: l.address})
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
	h.isReceived = true
	l.latest[h.end] = h.serial
}

// checkHeard checks an outcome that a broker has received. The router may return a message whose
// acknowledgement belongs to a failed transaction.
func (w *linkWorld) checkHeard(h *handout, isSettled bool) {
	if h.givenIn != nil && h.heardIn == nil && wire.PeekState(h.heard) == wire.Modified {
		return // checkTransaction checks that there is no commit.
	}
	if !bytes.Equal(h.heard, h.given) || (h.heardIn != nil) != (h.givenIn != nil) {
		w.fail(queuesAreSafe, "outcome", h.parcel, "is %s at %v, and %s at its consumer",
			describeState(h.heard), h.end, describeState(h.given))
	}
	if isSettled == h.end.of.task.options.has("second") {
		w.fail(queuesAreSafe, "settled", h.parcel, "is heard of at %v with settled %t, unlike what its consumer has said", h.end, isSettled)
	}
}

// brokerIsLost is the error text with which the router closes the clients of a silent broker.
const brokerIsLost = "the connection to the broker is lost"

// checkClose checks why a client has lost its connection. e is nil if no close has come.
func (w *linkWorld) checkClose(v *visit, e *wire.Error) {
	isForced := e != nil && e.Condition == wire.CondConnectionForced
	life := span{v.life.from, w.now()}
	home := w.leadsDuring(v.app.gateway, "", true, life)
	switch {
	case isGivingUp(e):
		w.checkGivingUp(v)
	case v.graceEnds > 0 && isForced && e.Description == shuttingDown:
		w.checkDismissed(v)
	case v.graceEnds > 0 && e == nil && v.isSilent(span{v.graceEnds, v.graceEnds}): // The close could not reach it.
		w.checkDismissed(v)
	case e == nil && v.isCut():
	case slices.Contains(v.expulsions, describeError(e)):
	case e == nil && v.hasSeenHangUp():
	case v.isOpen && isForced && e.Description == brokerIsLost && len(w.silences) == 0:
		w.fail(asDirectly, "close", nil, "%s gets a close, although its broker has sent none and was not silent", v.name)
	case v.hasLostBroker() && (isForced || (e == nil && v.isSilent(life))):
	case !v.isOpen && e == nil && v.isSilent(life):
	case !v.isOpen && w.mayRefuseOpen(v.app.gateway, life):
	case !v.isOpen && (isForced || e == nil) && v.pathTo(home.places).mayRefuse(life):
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
	v := l.visit
	life := span{l.attached.from, w.now()}
	leads := l.leads(l.address, life)
	isNew := l.attached.to == never
	isRoutersOwn := e != nil && !strings.HasPrefix(e.Description, scripted)
	switch {
	case slices.Contains(v.expulsions, describeError(e)):
	case isNew && slices.Contains(v.refusals, describeError(e)):
	case isNew && isRoutersOwn && l.mayBeTurnedAway(leads, life, e.Description):
	case isNew && isRoutersOwn && l.isDurable && leads.byMessages && e.Condition == wire.CondNotImplemented: // A router stores nothing.
	case isNew && l == l.task.coordinator && v.app.gateway.home == "": // Without any link route there are no transactions.
	default:
		w.fail(asDirectly, "detach", nil, "%s is detached with %s", l.name, describeError(e))
	}
}

// checkMemory checks the node's own count against its bound.
func (w *linkWorld) checkMemory(g *gateway) {
	if b := g.router.Budget(); b.Used() > b.Limit() && len(w.violations) == 0 {
		w.fail(asDirectly, "memory", nil, "%s holds %d bytes, and its bound is %d", g.name, b.Used(), b.Limit())
	}
}

// The following checks run at the end.

func (w *linkWorld) checkHistory() {
	for _, p := range w.parcels {
		if p.link != nil {
			w.checkOutcomeOf(p)
			w.checkArrived(p)
			w.checkHiddenRoutes(p)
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

// mayBeRouted reports whether a message may have taken a message route, which has promises of its own.
func (p *parcel) mayBeRouted() bool {
	return !slices.ContainsFunc(p.landings, (*landing).isPassed) && p.leads(p.sent.to).byMessages
}

// mayBeRefused reports whether a message of an anonymous sender may have had nowhere to go.
func (p *parcel) mayBeRefused() bool {
	reason := describeState(p.outcome)
	if p.outcome == nil { // Any may apply.
		reason = amqp.ErrHungUpAfterLogin.Error()
	}
	return p.link.isAnonymous() && p.link.mayBeTurnedAway(p.leads(p.sent.to), p.sent, reason)
}

// keepsMessageRoutes reports whether a message of an anonymous sender must use message routes if a
// broker refuses it. That is so if message routes have served its address since the link attached,
// and no broker has accepted the link.
func (w *linkWorld) keepsMessageRoutes(p *parcel) bool {
	l := p.link
	g := p.link.visit.app.gateway
	isTransacted := slices.ContainsFunc(w.txns, func(x *appTxn) bool { return x.task.app == l.visit.app })
	wasPassed := slices.ContainsFunc(l.ends, func(end *storeLink) bool { return end.askedAt <= p.sent.to })
	if !l.isAnonymous() || g.home != "" || wasPassed || isTransacted {
		return false
	}
	return !slices.ContainsFunc(g.listings, func(x *listing) bool {
		lead := x.lead("", p.to, true)
		isBehindNode := slices.ContainsFunc(lead.places, func(to linkPlace) bool { return w.gateway(to.broker) != nil })
		return (x.overlaps(l.attached) && !lead.byMessages) || (x.overlaps(span{l.attached.from, p.sent.to}) && !x.routesMessages(p.to)) || isBehindNode
	})
}

// mayFailByRoute reports whether message routes may have had a reason not to deliver a message: it
// had no route, or a receiver or a broker of its routes has failed it.
func (w *linkWorld) mayFailByRoute(p *parcel) bool {
	g := p.link.visit.app.gateway
	if w.hasRoutedReceiver(p) || slices.ContainsFunc(p.landings, func(x *landing) bool { return !isAccepted(x.outcome) }) {
		return true
	}
	if p.waitsForBroker() {
		deadline := span{p.sent.from + deliveryTimeout - retryWithin - triedLastFor, p.sent.from + deliveryTimeout}
		leads := p.link.leads(p.address(), deadline)
		isOverdue := p.sent.to >= deadline.to-time.Millisecond
		return isOverdue && (leads.isBlocked || leads.isUnrouted || p.link.visit.pathTo(leads.places).mayHoldUp(deadline))
	}
	isUnrouted := slices.ContainsFunc(g.listings, func(x *listing) bool {
		mayBeDrained := p.to != p.address() && len(x.drains) > 0
		return x.overlaps(p.sent) && (!x.routesMessages(p.address()) || mayBeDrained)
	})
	flight := span{p.sent.from - triedLastFor, p.sent.to}
	places := p.messageRoutes(p.sent.to)
	return isUnrouted || p.link.visit.pathTo(places).mayHoldUp(flight) || w.mayBeRefusedAhead(places, flight)
}

// mayBeRefusedAhead reports whether one of the places is a second node that may have had neither a
// route nor a home for the address.
func (w *linkWorld) mayBeRefusedAhead(places []linkPlace, during span) bool {
	return slices.ContainsFunc(places, func(to linkPlace) bool {
		next := w.gateway(to.broker)
		if next == nil {
			return false
		}
		further := w.leadsDuring(next, to.queue, true, during)
		return further.isBlocked || further.isUnrouted
	})
}

// waitsForBroker reports whether a link route claimed a message's link during its whole flight,
// without hiding a message route, and early enough for the node to have moved the link.
func (p *parcel) waitsForBroker() bool {
	leads := p.link.leads(p.address(), span{p.sent.from - moveTakes, p.sent.to})
	return !p.link.isAnonymous() && !leads.byMessages && len(leads.routed) == 0 && !p.link.visit.pathTo(nil).mayDelay(p.sent)
}

// hasRoutedReceiver reports whether a client may have been a receiver of a message by message routes.
func (w *linkWorld) hasRoutedReceiver(p *parcel) bool {
	return slices.ContainsFunc(w.appLinks, func(l *appLink) bool {
		isReceiver := !l.link.IsSender() && (l.address == p.to || l.address == p.address())
		return isReceiver && l.leads(l.address, span{l.attached.from, p.sent.to}).byMessages
	})
}

// mayStillWait reports whether a message may lack an outcome at the end. A receiver that got it by
// message routes may itself be waiting for the outcome of its answer. If the message's new broker
// is unavailable, the message waits for the delivery timeout, and so do the link's later ones.
func (p *parcel) mayStillWait() bool {
	w := p.link.world
	isWithinTimeout := w.now()-p.sent.from <= deliveryTimeout
	waitsItself := p.mayBeRouted() && (w.hasRoutedReceiver(p) || (isWithinTimeout && p.isBlocked()))
	return p.awaitsOutcome() && (waitsItself || p.isBehindBlocked())
}

// isBehindBlocked reports whether an earlier message of the link may still wait for its broker.
func (p *parcel) isBehindBlocked() bool {
	w := p.link.world
	return slices.ContainsFunc(p.link.parcels[:p.serial], func(earlier *parcel) bool {
		return w.now()-earlier.sent.from <= deliveryTimeout && earlier.outcome == nil && earlier.mayBeRouted() && earlier.isBlocked()
	})
}

// isBlocked reports whether the tables now lead the message to no broker that takes it.
func (p *parcel) isBlocked() bool {
	w := p.link.world
	refusesOpen := func(to linkPlace) bool {
		next := w.gateway(to.broker)
		return next != nil && w.mayRefuseOpen(next, span{w.now(), w.now()})
	}
	isLinkBlocked := p.link.leadsNow(p.address()).isBlocked || p.link.leadsNow(p.to).isBlocked // Message routes prefer its own address.
	return isLinkBlocked || slices.ContainsFunc(p.messageRoutes(w.now()), refusesOpen)
}

// isJustNow reports whether something may still be on its way. A listener whose commits all fail never comes to rest.
func (w *linkWorld) isJustNow(at time.Duration) bool { return w.now()-at < newsTakes }

// mayStillWait reports whether the task is blocked by a message that may still lack its outcome.
// That is the answer to its next delivery, or a message that holds its sender's only credit.
func (t *task) mayStillWait() bool {
	if t.in == nil || len(t.in.held) == 0 {
		return false
	}
	if answer := t.in.held[0].answer; answer != nil {
		return answer.mayStillWait()
	}
	return t.sends && !t.out.canSend() && t.out.mayLackRoute() && slices.ContainsFunc(t.out.parcels, (*parcel).mayStillWait)
}

// isSameOutcome compares encoded outcomes. A client of a home gets an error with its trailing null
// fields, so rejections are compared by their content.
func isSameOutcome(given, got []byte) bool {
	var s wire.State
	if s.Parse(got) == nil && s.Kind == wire.Rejected {
		got = s.Append(nil)
	}
	return bytes.Equal(given, got)
}

// checkOutcomeOf checks that a message has an outcome, and that this is its broker's or has a cause.
func (w *linkWorld) checkOutcomeOf(p *parcel) {
	id, _, isProvisional := wire.SplitTransactional(p.outcome)
	outcome := outcomeIn(p.outcome)
	isGiven := slices.ContainsFunc(p.landings, func(x *landing) bool { return isSameOutcome(x.outcome, outcome) })
	hasNotLanded := len(p.landings) == 0
	switch {
	case p.outcome == nil:
		if p.awaitsOutcome() && p.link.isLive() && !p.mayStillWait() && !w.isJustNow(p.sent.from) {
			w.fail(brokersOutcomes, "none", p, "has no outcome")
		}
	case isProvisional != (p.txn != nil) || (isProvisional && !bytes.Equal(id, p.txn.id)):
		w.fail(brokersOutcomes, "transaction", p, "is %s, with the id %q", describeState(p.outcome), id)
	case isGiven:
	case isProvisional && hasNotLanded && isAccepted(outcome) && (!p.txn.isCommitted() || p.isAborted):
	case hasNotLanded && bytes.Contains(outcome, []byte(wire.CondNotAllowed)) && w.keepsMessageRoutes(p):
		w.fail(linksFollow, "refused", p, "is %s, although its link has message routes", describeState(p.outcome))
	case hasNotLanded && wire.PeekState(outcome) == wire.Rejected && p.mayBeRefused():
	case p.mayBeRouted() && !isAccepted(outcome) && w.mayFailByRoute(p):
	case p.mayBeRouted() && len(outcome) == 0 && p.link.isClosed: // Message routes settle what a closed link leaves.
	case hasNotLanded && len(outcome) == 0 && p.link.isClosed && p.gap > 0: // The link was closed in mid-message.
	default:
		w.fail(brokersOutcomes, "made up", p, "is %s, and no broker has said so", describeState(p.outcome))
	}
}

// checkHiddenRoutes checks that a message has not waited for a new broker that refuses its link, while
// the link route has hidden message routes whose brokers were ready.
func (w *linkWorld) checkHiddenRoutes(p *parcel) {
	l := p.link
	soon := span{p.sent.from, p.turnComesAt() + timedMoveTakes}
	wasPassed := slices.ContainsFunc(l.ends, func(end *storeLink) bool { return end.askedAt <= soon.to })
	hasWaited := !p.isSettled && p.outcome != nil && p.sent.to > soon.to && p.gap == 0 &&
		!slices.ContainsFunc(p.landings, func(x *landing) bool { return !x.isPassed() })
	if !hasWaited || wasPassed || l.isAnonymous() || p.txn != nil || p.to != l.address || w.hasRoutedReceiver(p) {
		return
	}
	lacksRoutes := slices.ContainsFunc(l.visit.app.gateway.listings, func(x *listing) bool {
		return x.overlaps(span{l.attached.from, soon.to}) && !x.routesMessages(p.to)
	})
	if !lacksRoutes && !l.visit.pathTo(p.messageRoutes(soon.to)).mayDelay(span{l.attached.from, soon.to}) {
		w.fail(linksFollow, "hidden", p, "has waited for its new broker, although its address has message routes")
	}
}

// turnComesAt returns until when a message may wait for the earlier ones that message routes have taken. An edit that
// gives its link a link route must not let it overtake them.
func (p *parcel) turnComesAt() time.Duration {
	at := p.sent.from
	for _, earlier := range p.link.parcels[:p.serial] {
		if earlier != p && earlier.mayBeRouted() {
			at = max(at, earlier.sent.to)
		}
	}
	return min(at, p.sent.from+awaitsRoutedFor)
}

// mayCarry reports whether a message may have been meant for a sender's far end. The client learns that the
// far end has gone a little later, or after a silence of its own connection that began before then.
func (l *storeLink) mayCarry(p *parcel) bool {
	app := p.link.visit.app
	isUnheard := slices.ContainsFunc(app.world.silences, func(x *silence) bool {
		return x.covers(app.name, app.gateway.name) && x.from <= l.goneAt && x.to >= p.sent.from
	})
	return (l.goneAt >= p.sent.from-newsTakes || isUnheard) && (l.queue == "" || l.isLedBy(p.leads(never)))
}

// mayBeLost reports whether a break lies on the path of a message. A break can only have lost the
// last messages that were sent on that path.
func (p *parcel) mayBeLost() bool {
	l := p.link
	isFollowed := slices.ContainsFunc(l.parcels[p.serial:], func(later *parcel) bool {
		return later.address() == p.address() && slices.ContainsFunc(later.landings, (*landing).isPassed)
	})
	return (l.isBroken() && (!isFollowed || p.mayBeRouted())) ||
		slices.ContainsFunc(l.ends, func(end *storeLink) bool {
			return end.isBroken() && end.mayCarry(p) && end.lastSerial[cmp.Or(end.queue, p.to)] < p.serial
		})
}

// checkArrived checks that a completely sent message without an outcome has arrived.
func (w *linkWorld) checkArrived(p *parcel) {
	if p.outcome != nil || !p.isWhole || p.txn != nil {
		return
	}
	isExcused := p.isDropped || p.mayBeLost() || p.mayHaveTimedOut() || p.mayBeRefused() || (p.mayBeRouted() && (w.mayFailByRoute(p) || !p.isSettled))
	if p.isSettled {
		w.noteCheck("loss, of pre-settled messages", p, isExcused)
	}
	if len(p.landings) == 0 && !isExcused && !p.isBehindBlocked() {
		w.fail(nothingLost, "sent", p, "has arrived nowhere")
	}
}

// checkHandout checks that a broker and a consumer agree on a delivery. A break cannot have lost a
// delivery if a later delivery on the same link got through.
func (w *linkWorld) checkHandout(h *handout) {
	l := h.end.of
	isFollowed := slices.ContainsFunc(h.end.handouts[h.serial+1:], func(later *handout) bool {
		return later.heard != nil || (later.end.presettles && later.isReceived)
	})
	isExcused := (l.isBroken() || h.end.isBroken()) && !isFollowed
	w.noteCheck("loss, of deliveries and their outcomes", h.parcel, isExcused)
	switch {
	case isExcused:
	case !h.isReceived && (isFollowed || (h.end.presettles && h.isWritten && l.isLive())):
		w.fail(nothingLost, "delivered", h.parcel, "has left %v, and has not reached its consumer", h.end)
	case h.given != nil && h.heard == nil && (h.givenIn == nil || l.isLive()):
		w.fail(nothingLost, "settled", h.parcel, "is settled by its consumer, and %v has not heard of that", h.end)
	case !h.isOver && l.isLive() && !l.task.mayStillWait():
		w.fail(noTrace, "unsettled", h.parcel, "is still unsettled at %v", h.end)
	case h.heard != nil && l.task.options.has("second") && !h.isConfirmed && l.isLive():
		w.fail(noTrace, "second", h.parcel, "is settled at %v, and its consumer has not heard of that", h.end)
	}
}

// checkProgress checks that healthy clients have done all their work.
func (w *linkWorld) checkProgress() {
	for _, a := range w.apps {
		for _, t := range a.tasks {
			if !a.hasLeft && !t.hasQuit && !t.mayBeRefused() {
				w.checkTask(t)
			}
		}
	}
}

func (t *task) isAttached() bool {
	return t.session != nil && !slices.ContainsFunc(t.links(), func(l *appLink) bool { return !l.isLive() })
}

// mayBeRefused reports whether the task has no links, and the table gives a reason for that.
func (t *task) mayBeRefused() bool {
	w := t.world
	g := t.app.gateway
	calm := span{w.calmAt, w.now()}
	isBlocked := (t.from != "" && w.leadsDuring(g, t.from, false, calm).isBlocked) ||
		(t.sends && w.leadsDuring(g, t.options.text("target"), true, calm).isBlocked)
	lacksHome := g.home == "" && t.isTransacted
	lacksBroker := t.options.has("durable") && w.leadsDuring(g, t.from, false, calm).byMessages
	return !t.isAttached() && (isBlocked || lacksHome || lacksBroker || w.mayRefuseOpen(g, calm))
}

// mayLackRoute reports whether a sender's messages may wait for a route at its node. It stays there
// while the table leads it to no broker.
func (l *appLink) mayLackRoute() bool {
	now := l.leadsNow(l.address)
	isStranded := now.isBlocked && len(now.routed) == 0 && len(l.liveEnds()) == 0
	return isStranded || l.mayLead(l.address).isUnrouted
}

func (w *linkWorld) checkTask(t *task) {
	switch {
	case !t.isAttached():
		w.fail(noTrace, "attach", nil, "%s is not attached", t.name)
	case t.mayStillWait():
	case len(t.backlog) > 0 && !t.out.mayLackRoute():
		w.fail(noTrace, "credit", t.backlog[0], "was never sent, for lack of credit")
	case t.in != nil && t.in.drainAt < w.now()-time.Second:
		w.fail(noTrace, "drain", nil, "the drain of %s has not ended", t.in.name)
	case t.in != nil:
		ends := t.in.liveEnds() // A held-back link may be attached at its next broker too.
		isEmptied := func(end *storeLink) bool { return len(end.conn.store.queues[end.backlog]) == 0 }
		isAtRouter := t.in.session.isHeldBack() && t.in.mayLead(t.from).byMessages
		if len(ends) > 0 && !slices.ContainsFunc(ends, isEmptied) && !isAtRouter {
			w.fail(noTrace, "queue", ends[0].conn.store.queues[ends[0].backlog][0], "is still in %v", ends[0])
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
