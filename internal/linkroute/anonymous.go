package linkroute

import (
	"cmp"
	"time"

	"github.com/fingerpost/fingerpost/internal/pick"
)

// An anonymous sender names an address in each message, and those addresses may be routed to
// different brokers. Its main far end is attached at the default destination, which serves links
// that have no link route, and supplies the sender's credit. A message whose address is routed
// elsewhere is sent on an additional far end, which is attached for that address.
//
// With a home at broker A and the link route `orders --> amqp://b`:
//
//	to "audit"     the main far end, at A
//	to "orders"    an additional far end at B; the first message waits for its attach
//	B refuses it   unless "orders" has a former broker, the message is rejected, and so are those of
//	               the next second; the link goes on
//	B is down      the message waits (outage.go)
//
// A message that waits holds up the link's later ones. anonymous_targets.go caches the lookups,
// anonymous_fallback.go prefers an address's former broker to a refusal or a wait, and handles.go
// keeps the additional far ends few.

// endForMessage returns the far end for the message that p begins. It returns nil if the message
// has to wait or has been rejected.
func (l *link) endForMessage(p *part) *farEnd {
	c := l.client
	t := l.targetOf(p)
	if t == nil {
		return nil
	}
	far := cmp.Or(t.far, l.far)
	refusal := t.refusal
	if far.isDisowned() {
		refusal = far.failure
	}
	var former *farEnd
	if t.served != far || refusal != nil {
		former = l.fallBack(p.delivery, t, far, refusal)
	}
	// The message routes that served the address may have been removed by the same edit.
	isStranded := former != nil && former.isSelf() && !c.view.hidesRoutes(cmp.Or(former.address, t.address))
	switch {
	case former != nil && !isStranded:
		l.anonymous.waitsSince = time.Time{}
		return former
	case t.refusal == nil && far.awaitsConnection():
		l.awaitConnection(p, far)
		return nil
	}
	l.anonymous.waitsSince = time.Time{}
	switch {
	case isStranded:
		c.wakeAt(time.Now().Add(retryTarget)) // The broker is then asked again.
		l.awaitBroker(p)
		return nil
	case refusal != nil:
		p.delivery.reject(refusal)
		return nil
	case far.isAttached:
		t.served = far
	}
	return far
}

// targetOf returns the up-to-date target of the message that p begins. It returns nil if the message
// has to wait or has been discarded.
func (l *link) targetOf(p *part) *target {
	c := l.client
	address, ok := l.addressOf(p)
	if !ok {
		return nil
	}
	if len(address) == 0 && p.delivery.isAborted { // Its address will never arrive.
		p.delivery.discardAborted()
		return nil
	}
	c.followSoon()
	if c.isStale { // Client.follow pumps the link again.
		return nil
	}
	l.forgetTargets()
	t := l.anonymous.use(address)
	if t.needsLookup() || (t.lead.isMainEnd() && l.missesOwnTemporary(t.address)) {
		t.setLead(l.leadOf(l.viewFor(t.address), t, p.payload))
	}
	if c.router.Traces.Any() {
		p.delivery.to = t.address
	}
	return t
}

// leadOf looks up a target in the table v. head is the first frame of a message to its address.
func (l *link) leadOf(v *view, t *target, head []byte) lead {
	c := l.client
	s := l.subjectTo(t.address)
	isOwnTemporary := c.temporary[t.address] != nil
	if isOwnTemporary && !l.missesOwnTemporary(t.address) {
		return lead{} // RabbitMQ attaches no link to a volatile queue of the same session.
	}
	isTemporary := isOwnTemporary || l.missesTemporary(&s)
	way, _ := v.WayOf(s.question(c.home.name))
	if l.mainEndServes(way, &s) && !isTemporary {
		if t.address == "" && c.needsEntry(&l.far.destination) {
			return lead{refusal: unauthorized("a message on an anonymous link needs an address in its to")}
		}
		return lead{refusal: c.checkRights(&l.far.destination, &s)}
	}
	ch, err := c.choiceFor(v, &c.home, &s)
	if err != nil {
		return lead{refusal: err}
	}
	if way == pick.ByMessageRoutes && ch.all[0].isSelf() {
		ch.all[0].address = "" // One anonymous link serves all addresses.
	}
	ch.addKindOf(head)
	far := l.additionalEndWithin(ch)
	if far == nil && way == pick.ByLinkRoute && !isTemporary && l.mayShare(t, ch) {
		far = l.sharedEnd(ch.all[0])
	}
	if far == nil {
		return lead{far: l.connectAdditional(ch, v)}
	}
	far.chosenBy = v
	return lead{far: far}
}

// mainEndServes reports whether the main far end leads where the table sends an address.
func (l *link) mainEndServes(way pick.Way, s *subject) bool {
	switch way {
	case pick.ToHome: // An address with a prefix is understood only by a broker that has that prefix.
		return s.kind == "" || l.far.isAtFirstHome()
	case pick.ByMessageRoutes:
		return l.far.isSelf()
	}
	return false
}

// additionalEndWithin returns an additional far end that is at one of the destinations, or nil.
func (l *link) additionalEndWithin(ch choice) *farEnd {
	for _, far := range l.ends {
		if _, ok := far.within(ch.all); ok && far.isAdditional() && !far.isDetaching {
			return far
		}
	}
	return nil
}

// connectAdditional connects a far end for one address, which was looked up in the table v.
func (l *link) connectAdditional(ch choice, v *view) *farEnd {
	l.detachIdleEnds()
	far := l.newFarEnd(l.client.order(ch))
	far.chosenBy = v
	far.connect()
	l.client.wakeAt(far.usedAt.Add(idleEnd))
	return far
}
