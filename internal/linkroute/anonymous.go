package linkroute

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/pick"
)

// The main far end of an anonymous sender is attached at the default destination, which serves
// links that have no link route. That far end supplies the sender's credit. A message whose address
// is routed elsewhere is sent on an additional far end, which is attached for that address.
// handles.go keeps those far ends few.

const (
	maxTargets  = 4096             // maximum number of addresses whose route a link caches
	idleEnd     = 30 * time.Second // how long an unused far end stays attached
	retryTarget = time.Second      // how long a refusal also applies to later messages
	maxHead     = 256 << 10        // A message's address must be within its first maxHead bytes.
)

// anonymousRoutes caches the routing of the addresses that an anonymous sender uses.
type anonymousRoutes struct {
	view    *view // the table in which all targets were looked up
	pruned  *view // the table in which refused and message-routed targets were looked up
	targets map[string]*target

	attachedAt uint64    // the table's revision when the node began to serve the link
	waitsSince time.Time // when the next message began to wait for a connection, or zero

	// problem, wanted and problemAt describe the latest message that went to its former broker. See
	// fallBack.
	problem, wanted string
	problemAt       time.Time
}

// target is an anonymous sender's cached routing of one address.
type target struct {
	lead
	address string
	usage   *usage    // survey counters at the broker of the latest message; may be nil
	foundAt time.Time // time of the lookup; zero if it must be repeated
	served  *farEnd   // the far end that carried the latest message
}

// lead is the result of looking up an address: a far end or a refusal. The zero value means the
// link's main far end.
type lead struct {
	far     *farEnd
	refusal *wire.Error
}

// needsLookup reports whether the address must be looked up again.
func (t *target) needsLookup() bool {
	return t.foundAt.IsZero() || (t.far != nil && t.far.isSpent())
}

// isSpent reports whether a far end should no longer be used, because it is being detached or
// because it was refused so long ago that another attach is due.
func (far *farEnd) isSpent() bool {
	return far.isDetaching || (far.link == nil && time.Since(far.failedAt) >= retryTarget)
}

// addressIn returns the address of a message that begins with head. ok is false if more of the
// message is needed.
func addressIn(head []byte, isWhole bool) (to []byte, ok bool) {
	var s wire.Sections
	err := wire.ScanHead(head, &s)
	if err == nil && s.HeadComplete {
		return s.ToText(head), true
	}
	bad, _ := errors.AsType[*wire.DecodeError](err)
	return nil, isWhole || len(head) > maxHead || (bad != nil && !bad.Short)
}

// addressOf returns the address of the delivery that p begins. It is valid until the next call.
func (l *link) addressOf(p *part) (to []byte, ok bool) {
	to, ok = addressIn(p.payload, p.isLast())
	if ok || l.queue.isEmpty() {
		return to, ok
	}
	return addressIn(l.joinHead())
}

// joinHead joins the waiting frames of the first delivery in the queue, up to about maxHead bytes.
func (l *link) joinHead() (head []byte, isWhole bool) {
	isWhole = l.isClosing()
	for _, x := range l.queue.parts[l.queue.head:] {
		head = append(head, x.payload...)
		isWhole = isWhole || x.isLast()
		if x.isLast() || len(head) > maxHead {
			break
		}
	}
	return head, isWhole
}

// isAborted reports whether the sender has aborted the delivery that p begins.
func (l *link) isAborted(p *part) bool {
	for _, x := range l.queue.parts[l.queue.head:] {
		if x.isLast() {
			return x.transfer.Aborted
		}
	}
	return p.transfer.Aborted
}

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

// fallBack returns the far end at the address's former broker if the next message should still go
// there, and otherwise nil. As with a link that moves, the former broker is used while the new
// broker refuses or is slow to answer, and until a transaction that began in the meantime has
// ended.
func (l *link) fallBack(t *target, address string, wanted *farEnd, refusal *wire.Error) *farEnd {
	c := l.client
	x := &l.anonymous
	former := t.served
	isUnavailable := refusal != nil || !wanted.isAttached
	if former == nil && l.far.isSelf() && isUnavailable && l.predatesClaim(address) {
		// Until now the node has served this link itself.
		former = l.far
	}
	if former == nil {
		return nil
	}
	wouldSpoilTransaction := former.isSelf() && l.session.unit.transactions > 0
	isSamePlace := former.place == wanted.place && t.refusal == nil
	if wouldSpoilTransaction || isSamePlace {
		return nil
	}
	answerBy := t.foundAt.Add(patienceInTransaction)
	if refusal == nil && !wanted.isAttached {
		c.wakeAt(answerBy)
	}
	switch {
	case refusal != nil:
		x.problem = describe(refusal)
	case !wanted.isAttached && isPast(answerBy):
		x.problem = "waiting for the new broker to attach the link"
	case !wanted.isAttached, l.session.unit.transactions == 0, x.problemAt.Before(t.foundAt.Add(-patience)):
		return nil
	}
	if c.checkRights(&former.destination, new(l.subjectTo(address))) != nil || (former.link == nil && !former.isAttached) {
		return nil
	}
	if former.link == nil || former.isDetaching {
		former = l.newFarEnd([]destination{former.destination})
		former.connect()
		c.wakeAt(former.usedAt.Add(idleEnd))
	}
	t.served = former
	former.chosenBy = c.view
	x.problemAt = time.Now()
	x.wanted = ""
	if t.refusal == nil {
		x.wanted = wanted.destination.broker.Name
	}
	if former.link == nil {
		return nil
	}
	return former
}

// forgetTargets invalidates cached targets after a table change. Targets at brokers are invalidated
// when the link's session switches to the new table. The other targets are invalidated at once,
// because the old message routes and the reasons for old refusals are gone.
func (l *link) forgetTargets() {
	switch x := &l.anonymous; {
	case x.view == l.client.view:
	case l.session.unit.transactions == 0 && len(l.session.unit.move.links) == 0 && !l.client.isStale:
		x.view = l.client.view
		x.outdate(func(*target) bool { return true })
	case x.pruned != l.client.view:
		x.pruned = l.client.view
		x.outdate(func(t *target) bool { return t.refusal != nil || cmp.Or(t.far, l.far).isSelf() })
	}
}

func (x *anonymousRoutes) outdate(which func(*target) bool) {
	for _, t := range x.targets {
		if which(t) {
			t.foundAt = time.Time{}
		}
	}
}

// viewFor returns the table in which to look up an address. That is normally the current table. If
// the link's session has not switched yet, the session's older table is used, provided that it
// routes the address to a broker at which the client has links.
func (l *link) viewFor(address string) *view {
	c := l.client
	v := l.anonymous.view
	if v == c.view {
		return v
	}
	ch, _ := c.choiceFor(v, &c.home, new(c.Naming().subjectFor(address, true)))
	if slices.ContainsFunc(c.brokers, func(b *broker) bool {
		return b.Key != "" && b.ends.Len() > 0 && slices.ContainsFunc(ch.all, func(d destination) bool { return d.key == b.Key })
	}) {
		return v
	}
	return c.view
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

// detachIdleEnds detaches the far ends that an anonymous sender has not used lately, or that the
// table no longer leads to.
func (l *link) detachIdleEnds() {
	l.forgetTargets()
	for _, far := range slices.Clone(l.ends) {
		if !l.isOther(far) || far.isDetaching {
			continue
		}
		mayBeNeeded := !l.queue.isEmpty() || l.session.unit.transactions > 0
		linger := idleEnd
		// If the current table still led to this far end, the next message would choose it again.
		if far.chosenBy != l.client.view {
			linger = retryTarget
		}
		if far.open > 0 || mayBeNeeded || l.anonymous.view != l.client.view {
			l.client.wakeAt(time.Now().Add(retryTarget))
			continue
		}
		idleAt := far.usedAt.Add(linger)
		l.client.wakeAt(idleAt)
		if isPast(idleAt) {
			far.detach(true, nil)
		}
	}
}

// ClaimsMessage reports whether the message that begins with head must be passed through to a
// broker. It is called for anonymous links that the node serves itself.
func (c *Client) ClaimsMessage(head []byte, isWhole bool) bool {
	address, ok := addressIn(head, isWhole)
	if !ok {
		// Claim the link, since a passed link can wait for the rest of the message.
		return true
	}
	c.follow()
	isClaimed, ok := c.claims[string(address)]
	if !ok {
		if c.claims == nil || len(c.claims) >= maxTargets {
			c.claims = map[string]bool{}
		}
		s := c.Naming().subjectFor(string(address), true)
		way, _ := c.view.WayOf(s.question(""))
		isClaimed = way != pick.ByMessageRoutes || c.router.temporaries.find(c.view, &s) != nil
		c.claims[string(address)] = isClaimed
	}
	return isClaimed
}
