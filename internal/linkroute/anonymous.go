package linkroute

import (
	"cmp"
	"time"

	"github.com/fingerpost/fingerpost/internal/pick"
)

// The main far end of an anonymous sender is attached at the default destination, which serves
// links that have no link route. That far end supplies the sender's credit. A message whose address
// is routed elsewhere is sent on an additional far end, which is attached for that address.
// handles.go keeps those far ends few.

// endForMessage returns the far end for the message that p begins. It returns nil if the message
// has to wait or has been rejected.
func (l *link) endForMessage(p *part) *farEnd {
	c := l.client
	x := &l.anonymous
	address, ok := l.addressOf(p)
	if !ok {
		return nil
	}
	if len(address) == 0 && l.isAborted(p) { // The message was aborted before its address arrived.
		p.delivery.discard(nil)
		return nil
	}
	c.followSoon()
	if c.isStale {
		return nil
	}
	l.forgetTargets()
	t := x.targets[string(address)]
	if t == nil {
		if x.targets == nil || len(x.targets) >= maxTargets {
			x.targets = map[string]*target{}
		}
		t = &target{address: string(address)}
		x.targets[t.address] = t
	}
	l.feed.target = t
	if t.needsLookup() || (t.lead == (lead{}) && l.missesOwnTemporary(t.address)) {
		t.lead = l.leadOf(l.viewFor(t.address), t, p.payload)
		t.foundAt = time.Now()
	}
	if c.router.Traces.Any() {
		p.delivery.to = string(address)
	}
	far := cmp.Or(t.far, l.far)
	refusal := t.refusal
	if far.link == nil {
		refusal = far.failure
	}
	isStranded := false // True if the address's message routes are gone.
	if t.served != far || refusal != nil {
		former := l.fallBack(t, string(address), far, refusal)
		if former != nil && (!former.isSelf() || c.view.hidesRoutes(cmp.Or(former.address, string(address)))) {
			x.waitsSince = time.Time{}
			return former
		}
		isStranded = former != nil
	}
	if t.refusal == nil && far.awaitsConnection() {
		l.awaitConnection(p, far)
		return nil
	}
	x.waitsSince = time.Time{}
	if isStranded {
		c.wakeAt(time.Now().Add(retryTarget)) // The broker is then asked again.
		l.awaitBroker(p)
		return nil
	}
	if refusal != nil {
		p.delivery.reject(refusal)
		return nil
	}
	if far.isAttached {
		t.served = far
	}
	return far
}

// leadOf looks up a target in the table v. head is the first frame of a message to its address.
func (l *link) leadOf(v *view, t *target, head []byte) lead {
	c := l.client
	address := t.address
	s := l.subjectTo(address)
	isOwnTemporary := c.temporary[address] != nil
	if isOwnTemporary && !l.missesOwnTemporary(address) {
		return lead{} // RabbitMQ attaches no link to a volatile queue of the same session.
	}
	isTemporary := isOwnTemporary || l.missesTemporary(&s)
	way, _ := v.WayOf(s.question(c.home.name))
	isUnderstoodAtHome := s.kind == "" || l.far.isAtFirstHome()
	takesOwnEnd := (way == pick.ToHome && isUnderstoodAtHome) || (way == pick.ByMessageRoutes && l.far.isSelf())
	if takesOwnEnd && !isTemporary {
		if address == "" && c.needsEntry(&l.far.destination) {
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
	for _, far := range l.ends {
		if _, ok := far.within(ch.all); ok && l.isOther(far) && !far.isDetaching {
			far.chosenBy = v
			return lead{far: far}
		}
	}
	if way == pick.ByLinkRoute && !isTemporary && l.mayShare(t, ch) {
		if far := l.sharedEnd(ch.all[0]); far != nil {
			far.chosenBy = v
			return lead{far: far}
		}
	}
	l.detachIdleEnds()
	far := l.newFarEnd(c.order(ch))
	far.chosenBy = v
	far.connect()
	c.wakeAt(far.usedAt.Add(idleEnd))
	return lead{far: far}
}

// isOther reports whether far is one of an anonymous sender's additional, per-address far ends.
func (l *link) isOther(far *farEnd) bool {
	return far != l.far && far != l.next && far != l.retiring && !far.isStandby()
}
