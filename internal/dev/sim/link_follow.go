package sim

import (
	"slices"
	"time"
)

// Links follow the table, but a move may have to wait. For each session, the checker therefore
// keeps the time of the oldest table that may still route it. That time advances once the session
// has had time to move, with none of the obstacles listed in docs/reference/passed-links.md. From
// then on, earlier tables no longer justify where a link is.

const (
	moveTakes = 10 * time.Millisecond // how long the move of an idle session may take
	// extra time to connect to a router whose home has more than one route
	standbyAdds      = 50 * time.Millisecond
	timedMoveTakes   = time.Second      // the router waits for a tick of its clock, or for a broker to be quiet
	laggingMoveTakes = 8 * time.Second  // a login, an attach and an echo take many turns
	retryWithin      = 4 * time.Second  // after a refusal
	triedLastFor     = 5 * time.Second  // how long a broker that was unreachable is tried last
	dialTakes        = 10 * time.Second // if the broker is silent
	awaitsRoutedFor  = 10 * time.Second // how long a sender that gets a link route waits for its earlier messages
	redeliveredFor   = 32 * time.Second // a copy that its receiver keeps giving back has its timeout, a last pause and a last poll
)

// noteMoves advances the since time of each session that must have followed the table by now. It
// must run in each instant before the peers act.
func (w *linkWorld) noteMoves() {
	for _, s := range w.sessions {
		if s.Ended() || s.visit.ended {
			continue
		}
		w.checkRenewed(s)
		switch {
		case s.since >= w.editedAt:
		case s.isBusy() || s.isHeldBack():
			s.restsSince = w.now()
		case s.hasHadTimeToMove(max(s.restsSince, w.editedAt)):
			s.since = w.now()
			w.checkMoved(s)
		}
	}
}

// path returns the path to the brokers that the session should use, and to all brokers that its
// client uses. If any of them stalls, it holds up the whole connection.
func (s *appSession) path() linkPath {
	var places []linkPlace
	for _, l := range s.liveLinks() {
		places = append(places, l.leadsNow(l.address).places...)
	}
	for _, c := range s.visit.conns {
		if !c.ended || c.isEndUnseen() {
			places = append(places, c.place())
		}
	}
	return s.visit.pathTo(places)
}

// isEndUnseen reports whether the connection has ended during a silence that still hides this from the router.
func (c *storeConn) isEndUnseen() bool {
	w := c.store.world
	path := c.visit.pathTo([]linkPlace{c.place()})
	endedAt := w.now() - time.Since(c.endedAt)
	return slices.ContainsFunc(w.silences, func(x *silence) bool {
		return path.has(x.between) && x.contains(endedAt) && x.contains(w.now())
	})
}

// hasHadTimeToMove reports whether the session's path has been free of faults for long enough since
// the given time.
func (s *appSession) hasHadTimeToMove(since time.Duration) bool {
	path := s.path()
	now := s.visit.app.world.now()
	takes := moveTakes
	isAtNode := slices.ContainsFunc(s.liveLinks(), func(l *appLink) bool { return len(l.liveEnds()) == 0 })
	if path.hasLag() {
		takes = laggingMoveTakes
	} else if isAtNode || path.hasBroker(func(b *store) bool { return b.options.has("no-echo") }) {
		takes = timedMoveTakes
	} else if path.hasHomeWithStandby() {
		takes += standbyAdds
	}
	// The router gives a move up when the new connection's token is due, and begins again.
	isTooShortLived := slices.ContainsFunc(s.visit.conns, func(c *storeConn) bool {
		return c.dueAt != never && c.dueAt > now-takes-time.Second && c.rules.issuer.life/2 < takes
	})
	lately := span{now - takes - retryWithin, now}
	return now-since >= takes && !isTooShortLived && !path.mayHoldUp(lately) && !s.wasHeldBack(lately) && !s.mayAwaitFirstBroker(takes)
}

// mayAwaitFirstBroker reports whether a transacted link that the node has served may have waited, until lately, for
// the dial of a silent broker. It cannot return to the message routes meanwhile, and follows no further edit.
func (s *appSession) mayAwaitFirstBroker(takes time.Duration) bool {
	now := s.visit.app.world.now()
	lately := span{now - takes - dialTakes, now}
	return slices.ContainsFunc(s.liveLinks(), func(l *appLink) bool {
		return l.task.isTransacted && len(l.liveEnds()) == 0 && s.visit.pathTo(l.leads(l.address, lately).places).hasSilence(lately)
	})
}

// liveLinks returns the senders and receivers that the client has not lost or given up.
func (s *appSession) liveLinks() []*appLink {
	return slices.DeleteFunc(slices.Clone(s.links), func(l *appLink) bool {
		return l.link.Gone() || l.leftAt != never || l == l.task.coordinator
	})
}

// isBusy reports whether the session has an unanswered attach, an unsettled delivery or a
// transaction with work. On a lagging path, the messages of other sessions also block it.
func (s *appSession) isBusy() bool {
	hasWork := slices.ContainsFunc(s.liveLinks(), func(l *appLink) bool {
		hasTransaction := l.task.txn != nil && l.task.txn.size() > 0
		return !l.isLive() || len(l.held) > 0 || hasTransaction || l.hasMessagesUnderWay() || l.mayHaveCopies() || l.mayAwaitEmptySubscription()
	})
	return hasWork || (s.path().hasLag() && slices.ContainsFunc(s.visit.app.world.appLinks, func(l *appLink) bool {
		return l.visit == s.visit && len(l.liveEnds()) > 0 && l.hasMessagesUnderWay()
	}))
}

// mayHaveCopies reports whether the node may have a message queued for a receiver that it serves.
func (l *appLink) mayHaveCopies() bool {
	return !l.link.IsSender() && len(l.liveEnds()) == 0 && slices.ContainsFunc(l.world.parcels, func(p *parcel) bool {
		hasEnded := len(p.outcome) > 0 // The message of a closed link is settled without an outcome, and goes on.
		if p.link == nil || hasEnded || (p.to != l.address && p.address() != l.address) {
			return false
		}
		// A message that is still awaited was not ended by another receiver's acceptance.
		isAwaited := p.awaitsOutcome() && p.link.isLive()
		mayBeRedelivered := (p.outcome != nil || !p.link.isLive()) && l.world.now()-p.sent.from <= redeliveredFor
		return isAwaited || mayBeRedelivered || !slices.ContainsFunc(p.landings, func(x *landing) bool { return isAccepted(x.outcome) })
	})
}

func (l *appLink) hasMessagesUnderWay() bool {
	isSending := slices.ContainsFunc(l.parcels, func(p *parcel) bool {
		return p.awaitsOutcome() || (p.isSettled && !p.isAborted && len(p.landings) == 0)
	})
	isReceiving := slices.ContainsFunc(l.liveEnds(), func(end *storeLink) bool {
		return slices.ContainsFunc(end.handouts, func(h *handout) bool { return !h.isOver || !h.isReceived })
	})
	return isSending || isReceiving || l.leaving != nil
}

// hasLongUnsettled reports whether the client has left a delivery unsettled for half a minute, as a bridge
// does whose own messages wait. Its links cannot switch meanwhile.
func (s *appSession) hasLongUnsettled() bool {
	isOld := func(h *heldDelivery) bool { return h.link.world.now()-h.at >= 30*time.Second }
	return slices.ContainsFunc(s.liveLinks(), func(l *appLink) bool { return slices.ContainsFunc(l.held, isOld) })
}

// isHeldBack reports whether the table routes a link of the session nowhere, or routes a transacted
// link to a broker without transactions. The links of a session switch together.
func (s *appSession) isHeldBack() bool {
	now := s.visit.app.world.now()
	return s.wasHeldBack(span{now, now})
}

func (s *appSession) wasHeldBack(during span) bool {
	return slices.ContainsFunc(s.liveLinks(), func(l *appLink) bool {
		leads := l.leads(l.address, during)
		return !l.belongsToBroker() && (leads.isBlocked || l.missesTransactionsAt(leads.places...))
	})
}

// belongsToBroker reports whether the link is tied to its broker and does not follow the table.
func (l *appLink) belongsToBroker() bool {
	return l.isDurable || l.readsStream() || (!l.link.IsSender() && l.address == "")
}

func (l *appLink) readsStream() bool { return slices.Contains(l.asked.Source.Capabilities, "stream") }

func (l *appLink) isAnonymous() bool { return l.link.IsSender() && l.address == "" }

// since returns the time of the oldest table that may route the link. A new link uses the current
// table. An anonymous sender, or a link that joins a transaction, uses its session's table.
func (l *appLink) since() time.Duration {
	switch {
	case l.belongsToBroker():
		return l.attached.from
	case l.isAnonymous(), l.isLate:
		return l.session.since
	}
	return max(l.attached.from, l.session.since)
}

// leads returns where the tables routed an address of the link during a period. An anonymous
// sender's messages that match no route go to the home that it is still attached to, which may come
// from an earlier table.
func (l *appLink) leads(address string, during span) lead {
	w := l.world
	g := l.visit.app.gateway
	leads := w.leadsDuring(g, address, l.link.IsSender(), during)
	if !l.isAnonymous() || address == "" || !leads.goesHome {
		return leads
	}
	for _, home := range w.leadsDuring(g, "", true, during).places {
		via := w.gateway(home.via)
		if via == nil {
			leads.places = append(leads.places, linkPlace{broker: home.broker, queue: address})
			continue
		}
		further := w.leadsDuring(via, address, true, during)
		leads.merge(further)
		for _, p := range further.places {
			leads.places = append(leads.places, linkPlace{via.name, p.broker, p.queue})
		}
	}
	return leads
}

func (l *appLink) leadsNow(address string) lead {
	return l.leads(address, span{l.world.now(), l.world.now()})
}

// mayLead returns where an address is routed by all the tables that may still apply to the link.
func (l *appLink) mayLead(address string) lead {
	return l.leads(address, span{l.since(), l.world.now()})
}

// begun returns when the message was sent, or its transaction began.
func (p *parcel) begun() time.Duration {
	if p.txn != nil {
		return p.txn.life.from
	}
	return p.sent.from
}

// mayFallBack reports whether a new broker may have refused the address of an anonymous sender's message
// up to a time. The link then sends to the broker that it used before, or by hidden message routes.
func (p *parcel) mayFallBack(until time.Duration) bool {
	l := p.link
	leads := p.link.leads(p.address(), span{p.since, until})
	return l.isAnonymous() && (leads.isBlocked || l.visit.pathTo(leads.places).mayRefuse(span{p.begun(), until}))
}

// tables returns the period whose tables may route the message, up to the given time.
func (p *parcel) tables(until time.Duration) span {
	if p.mayFallBack(until) {
		return span{p.link.session.begunAt, until}
	}
	return span{p.since, until}
}

func (p *parcel) leads(until time.Duration) lead {
	l := p.link
	leads := l.leads(p.address(), p.tables(until))
	if len(leads.routed) > 0 && p.mayUseHiddenRoutes(until) {
		leads.byMessages = true
	}
	return leads
}

// mayUseHiddenRoutes reports whether a message may take the message routes that a link route hides.
// A receiver that has not moved off the node yet counts as such a route.
func (p *parcel) mayUseHiddenRoutes(until time.Duration) bool {
	return p.link.attached.from < p.link.world.editedAt && p.mayFallBack(until)
}

// isLedBy reports whether a far end is at one of the places of a lead.
func (l *storeLink) isLedBy(leads lead) bool {
	at := l.conn.place()
	if !l.link.IsSender() || l.of.address != "" { // The broker names a dynamic source.
		at.queue = l.queue
	}
	return slices.Contains(leads.places, at)
}

// isLedDuring reports whether any table in the period routed the client's link to this far end. For
// an anonymous sender, any of its addresses counts.
func (l *storeLink) isLedDuring(during span) bool {
	addresses := []string{l.of.address}
	if l.of.isAnonymous() {
		addresses = append(addresses, linkAddresses...)
	}
	return slices.ContainsFunc(addresses, func(address string) bool { return l.isLedBy(l.of.leads(address, during)) })
}

// checkAttach checks a new far end. The far ends for an anonymous sender's addresses are checked
// through the messages that they receive.
func (w *linkWorld) checkAttach(end *storeLink) {
	l := end.of
	tables := span{l.since(), w.now()}
	if (l.isAnonymous() && end.queue != "") || l.visit.pathTo([]linkPlace{end.conn.place()}).mayDelay(span{end.conn.acceptedAt, w.now()}) {
		tables.from = l.session.begunAt
	}
	// While an address's new broker is down, its messages still go to the old one. The far end that
	// served them there may have to be attached again.
	fallsBack := l.isAnonymous() && slices.ContainsFunc(l.parcels, func(p *parcel) bool {
		return len(p.landings) == 0 && p.outcome == nil && p.mayFallBack(w.now()) && end.isLedDuring(p.tables(w.now()))
	})
	if !fallsBack && !end.isLedDuring(tables) && !end.isLedBy(l.standbysDuring(tables)) {
		w.fail(linksFollow, "attach", nil, "%v is attached, and the table does not lead there", end)
	}
}

// checkLed checks that a message has arrived where the table leads it.
func (w *linkWorld) checkLed(p *parcel, x *landing) {
	l := p.link
	leads := p.leads(w.now())
	w.noteCheck("the present table, of arrivals", p, leads.exceeds(l.leads(p.address(), span{p.sent.from, w.now()})))
	var isLed bool
	switch {
	case x.end == nil:
		isLed = leads.byMessages || p.mayUseHiddenRoutes(w.now())
	case !x.isPassed():
		isLed = leads.byMessages && slices.ContainsFunc(p.messageRoutes(w.now()), x.isAt)
	case x.end.queue == "":
		isLed = leads.goesHome && x.end.isLedBy(l.leads("", p.tables(w.now())))
	default:
		isLed = x.end.isLedBy(leads)
	}
	if !isLed {
		w.fail(linksFollow, "message", p, "has reached %v, and the table does not lead there", x)
	}
}

// messageRoutes returns where message routes may send a message, up to the given time. Only the
// tables in effect while it was in flight count. Message routing goes by the message's own address
// or by its link's target. It treats a link route as a message route, unless that link route has
// claimed the link and hides the message routes. A copy that already waits for a silent hop follows
// an edit to such a route too (docs/reference/failures.md).
func (p *parcel) messageRoutes(until time.Duration) (places []linkPlace) {
	for _, x := range p.link.visit.app.gateway.listings {
		if !x.overlaps(span{p.sent.from, until}) {
			continue
		}
		during := span{x.from, min(x.to, until)}
		own := p.link.leads(p.to, during)
		target := p.link.leads(p.address(), during)
		followsEdit := p.link.visit.pathTo(places).hasSilence(during)
		places = slices.Concat(places, own.routed, target.routed)
		if p.to != p.address() || !x.routesMessages(p.to) || followsEdit {
			places = slices.Concat(places, own.places, own.drained, target.places, target.drained)
			// A second node without a route leaves the message route's link where it is.
			if own.isBlocked {
				places = append(places, x.lead(p.link.visit.app.gateway.home, p.to, true).places...)
			}
		}
	}
	return places
}

// checkMoved checks that the links of a session work where the present table leads.
func (w *linkWorld) checkMoved(s *appSession) {
	for _, l := range s.liveLinks() {
		leads := l.leadsNow(l.address)
		ends := l.liveEnds()
		isThere := slices.ContainsFunc(ends, func(end *storeLink) bool { return end.isLedBy(leads) })
		if !isThere && !leads.byMessages && !l.belongsToBroker() {
			w.fail(linksFollow, "idle", nil, "%s is idle at %v, and the table leads to %v", l.name, ends, leads.places)
		}
	}
}

// checkPlaces checks that each link is where the table leads, and that brokers have nothing else.
func (w *linkWorld) checkPlaces() {
	for _, l := range w.appLinks {
		switch ends := l.attachedEnds(); {
		case l.isLive() && l != l.task.coordinator:
			w.checkPlace(l)
			w.checkStandbys(l)
		case l.link.IsUsable(), w.now()-l.attached.from <= time.Second: // A client that keeps trying may just have left.
		case len(ends) > 0:
			w.fail(noTrace, "link", nil, "%v outlives the client's link", ends[0])
		}
	}
	for _, b := range w.stores {
		for _, c := range b.conns {
			hasLink := slices.ContainsFunc(b.links, func(l *storeLink) bool { return l.conn == c && !l.isCoordinator })
			isUsed := hasLink || c.usedAt > w.now()-5*time.Second
			if v := c.visit; v != nil && !isUsed && (v.ended || !w.mayBeHome(b)) {
				w.fail(noTrace, "connection", nil, "%s keeps a connection of %s that is not in use", b.name, v.name)
			}
		}
	}
}

// checkPlace checks where a link is a minute after the last fault.
func (w *linkWorld) checkPlace(l *appLink) {
	ends := l.liveEnds()
	leads := l.leadsNow(l.address)
	isMisplaced := func(end *storeLink) bool { return !end.isLedDuring(span{w.now(), w.now()}) }
	switch {
	case len(ends) == 0 && !l.mayLead(l.address).byMessages:
		w.fail(asDirectly, "unnoticed", nil, "%s is at no broker, and its client has not been told", l.name)
	case l.belongsToBroker():
		w.checkStayed(l)
	case l.session.isHeldBack(), l.session.hasLongUnsettled():
	case slices.ContainsFunc(ends, isMisplaced) && !l.hasBlockedAddress(),
		!l.isAnonymous() && len(ends) != min(len(leads.places), 1) && !leads.byMessages:
		w.fail(linksFollow, "place", nil, "%s is at %v, and the table leads to %v", l.name, ends, leads.places)
	case !l.isAnonymous() && len(ends) == 1 && leads.isFirst && ends[0].conn.store.name != leads.places[0].broker:
		life := span{l.visit.life.from - triedLastFor, w.now()}
		if !l.visit.pathTo(leads.places[:1]).mayRefuse(life) && !l.leads(l.address, life).isBlocked {
			w.fail(linksFollow, "first", nil, "%s is at %v, and the table prefers %v", l.name, ends, leads.places[0])
		}
	}
}

// checkStayed checks that a link which belongs to its broker has not left it. A far end whose answer
// was lost does not count, and a subscription moves by its standby.
func (w *linkWorld) checkStayed(l *appLink) {
	for _, end := range l.ends {
		if !end.link.IsUsable() && !end.isBroken() && !l.hasHadStandby() && !end.isRenewed() {
			w.fail(linksFollow, "stay", nil, "%s has left %v", l.name, end)
		}
	}
}

func (l *appLink) hasBlockedAddress() bool {
	return l.isAnonymous() && slices.ContainsFunc(linkAddresses, func(a string) bool { return l.leadsNow(a).isBlocked })
}

// mayBeHome reports whether a broker is the home of a listener, or was the last home in the table.
func (w *linkWorld) mayBeHome(b *store) bool {
	return slices.ContainsFunc(w.gateways, func(g *gateway) bool {
		leads := w.leadsDuring(g, "", true, span{w.now(), w.now()})
		return leads.isBlocked || slices.ContainsFunc(leads.places, func(p linkPlace) bool { return p.broker == b.name })
	})
}
