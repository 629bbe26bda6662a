package sim

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// A broker cannot tell a standby from a link that is about to move to it. The checker therefore
// treats a far end as a standby while a standby route explains it, it has had no credit or message,
// and its link is neither routed there nor about to move there.

// standbyPlaces returns where the standby routes of an address lead. They name only brokers.
func (x *listing) standbyPlaces(address string) (places []linkPlace) {
	routes := x.matching(address, "link-standby")
	if len(routes) == 0 {
		routes = x.matching("*", "link-standby")
	}
	for _, r := range routes {
		p := linkPlace{broker: r.host, queue: cmp.Or(strings.ReplaceAll(r.name, "$1", address), address)}
		if address != "" && !x.isDrained(p.broker, p.queue) {
			places = append(places, p)
		}
	}
	return places
}

// standbysDuring returns where the tables of a period gave the link a standby.
func (l *appLink) standbysDuring(during span) (all lead) {
	for _, x := range l.visit.app.gateway.listings {
		if x.overlaps(during) {
			all.places = append(all.places, x.standbyPlaces(l.address)...)
		}
	}
	return all
}

func (l *appLink) lifeSoFar() span { return span{l.attached.from, l.world.now()} }

// isSubscription reports whether the link's standby stays attached.
func (l *appLink) isSubscription() bool {
	return !l.link.IsSender() && (l.isDurable || slices.Contains(l.asked.Source.Capabilities, "topic"))
}

// hasHadStandby reports whether a standby route has ever matched the link.
func (l *appLink) hasHadStandby() bool { return len(l.standbysDuring(l.lifeSoFar()).places) > 0 }

// mayAwaitEmptySubscription reports whether the table routes a subscriber to the place of its
// standby, and the subscriber is not active there yet.
func (l *appLink) mayAwaitEmptySubscription() bool {
	if !l.isSubscription() {
		return false
	}
	leads := l.leadsNow(l.address)
	standbys := l.standbysDuring(l.lifeSoFar())
	isDue := slices.ContainsFunc(standbys.places, func(p linkPlace) bool { return slices.Contains(leads.places, p) })
	hasArrived := len(l.attachedEnds()) == 1 && l.attachedEnds()[0].hasWorked && l.attachedEnds()[0].isLedBy(leads)
	return isDue && !hasArrived
}

// noteStandby notes whether a standby route explains a new far end.
func (l *storeLink) noteStandby() {
	life := l.of.lifeSoFar()
	l.mayBeStandby = l.isLedBy(l.of.standbysDuring(life))
	l.beganAsStandby = l.mayBeStandby && !l.isLedDuring(span{l.of.session.begunAt, life.to})
}

// standsBy reports whether the far end is only a standby now.
func (l *storeLink) standsBy() bool {
	if !l.mayBeStandby || l.hasWorked {
		return false
	}
	leads := l.of.leadsNow(l.of.address)
	others := l.endsAhead()
	if l.isLedBy(leads) { // A link stays at the member of a group where it is.
		return slices.ContainsFunc(others, func(end *storeLink) bool { return end.conn.place() != l.conn.place() && end.isLedBy(leads) })
	}
	// An idle link may have come here by an earlier table, and be unable to leave.
	return len(others) > 0 || !l.isLedDuring(span{l.of.session.begunAt, l.world.now()})
}

// endsAhead returns the link's other attached far ends that are older or have worked.
func (l *storeLink) endsAhead() (ahead []*storeLink) {
	position := slices.Index(l.of.ends, l)
	for i, end := range l.of.ends {
		if end != l && end.link.IsUsable() && (i < position || end.hasWorked) {
			ahead = append(ahead, end)
		}
	}
	return ahead
}

// missesTransactionsAt reports whether the link is transacted, and the broker of a place has no
// transactions. Neither the link nor its standby can stay there.
func (l *appLink) missesTransactionsAt(places ...linkPlace) bool {
	return l.task.isTransacted && l.visit.pathTo(places).hasBroker(func(b *store) bool { return !b.hasTransactions() })
}

// checkTakeOver checks a standby that gets its first credit. The table must have routed its link
// there, and the subscriber must have received everything that its old subscription held at that
// time.
func (w *linkWorld) checkTakeOver(end *storeLink) {
	l := end.of
	old := end.of.worksAt
	listings := l.visit.app.gateway.listings
	i := slices.IndexFunc(listings, func(x *listing) bool {
		return x.overlaps(l.lifeSoFar()) && end.isLedDuring(span{x.from, x.from})
	})
	if i < 0 {
		w.fail(linksFollow, "standby", nil, "%v is a standby, and has credit", end)
		return
	}
	dueAt := listings[i].from
	if old == nil || !l.isSubscription() || l.visit.pathTo(placesOf(l.ends)).mayDelay(l.lifeSoFar()) {
		return
	}
	for _, p := range old.leftBehind {
		if p.madeAt < dueAt {
			w.fail(nothingLost, "standby", p, "is left in %v, whose subscriber has switched to its standby", old)
		}
	}
}

// checkStandbyKept checks a standby that the router detaches. A subscription must keep the messages
// it has collected as long as every table has had a standby route or a link route to it.
func (w *linkWorld) checkStandbyKept(end *storeLink) {
	l := end.of
	if !l.isSubscription() || !l.isLive() || l.visit.pathTo(placesOf(l.ends)).mayDelay(l.lifeSoFar()) {
		return
	}
	hasLapsed := slices.ContainsFunc(l.visit.app.gateway.listings, func(x *listing) bool {
		at := span{x.from, x.from}
		leads := l.leads(l.address, at)
		isOnlyPlace := len(leads.places) == 1 && end.isLedBy(leads)
		return x.overlaps(span{end.askedAt, w.now()}) && !isOnlyPlace && !end.isLedBy(l.standbysDuring(at))
	})
	hasOtherEnd := slices.ContainsFunc(l.ends, func(other *storeLink) bool {
		return other != end && (other.isBroken() || other.isLedBy(l.standbysDuring(l.lifeSoFar())))
	})
	if !hasLapsed && !hasOtherEnd && !l.missesTransactionsAt(end.conn.place()) {
		w.fail(nothingLost, "collected", nil, "%v is detached, although its subscriber is to come there", end)
	}
}

// checkStandbys checks a minute after the last fault that a subscriber stands by where the table says,
// and no other link does.
func (w *linkWorld) checkStandbys(l *appLink) {
	now := span{w.now(), w.now()}
	wanted := l.standbysDuring(now)
	ends := l.attachedEnds()
	for _, end := range ends {
		isWanted := l.isSubscription() && end.isLedBy(wanted)
		if end.standsBy() && !isWanted && end.askedAt < w.now()-time.Second {
			w.fail(noTrace, "standby", nil, "%v is still attached", end)
		}
	}
	if !l.isSubscription() || len(ends) == 0 {
		return
	}
	isThere := slices.ContainsFunc(ends, func(end *storeLink) bool { return end.isLedBy(wanted) })
	isNameTaken := func(p linkPlace) bool { return l.isDurable && ends[0].conn.place() == linkPlace{broker: p.broker} }
	possible := slices.DeleteFunc(slices.Clone(wanted.places), isNameTaken)
	if len(possible) > 0 && !isThere && !l.session.isHeldBack() && !l.missesTransactionsAt(possible...) {
		w.fail(linksFollow, "no standby", nil, "%s is at %v, and has no standby at %v", l.name, ends, possible)
	}
	isOverdue := slices.ContainsFunc(l.liveEnds(), func(end *storeLink) bool { return end.beganAsStandby && !end.hasWorked })
	if isOverdue && len(l.leadsNow(l.address).places) == 1 && !l.session.isHeldBack() {
		w.fail(linksFollow, "due", nil, "%s is at %v, and has not switched to its standby", l.name, ends)
	}
}
