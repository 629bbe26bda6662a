package linkroute

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/smallmap"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// This file feeds the survey, which records how passed links use each address. A usage (below) is
// one link's use of one address. A message changes only non-atomic fields of its usage, under the
// client's lock. Management links and the router's own message routes are not surveyed.

// Survey records how links use addresses. Its methods are called under a connection's lock.
type Survey interface {
	Join(survey.Link, time.Time) *survey.Tally
	Leave(*survey.Tally)
	KeepTotalsOf(hops []string)
	NoteLink(t *survey.Tally, client string, shown survey.Traits)
	NoteMessage(*survey.Tally, survey.Traits)
	NoteTransaction(touched []*survey.Tally)
	NoteSubscription(*survey.Tally, survey.SubscriptionID, time.Time)
	NoteUnsubscribe(survey.SubscriptionID, time.Time)
	NoteOtherProtocol(hop string, at time.Time)
	KindOf(name, exceptHop string) survey.Kind
}

// The survey samples the first surveyFirst messages of a usage, and then one in every surveyEvery.
// surveyEvery is a prime, so that sampling does not synchronize with a pattern in the traffic.
const (
	surveyFirst = 64
	surveyEvery = 251
)

// usage is a link's use of one address at one broker.
type usage struct {
	usageKey
	tally   *survey.Tally
	kind    survey.Kind   // learned from the attach or the first message
	sampled survey.Traits // the traits of the last sampled message

	messages uint64 // message count, which decides the sampling
	// unflushed counts the messages not yet added to tally. If it is not 0, the usage is in
	// Client.counted.
	unflushed  uint64
	open       int    // number of unfinished deliveries
	touchedBy  uint64 // the serial of the latest transaction: see transaction.noteUsage
	hasLeft    bool
	isBrowsing bool // the messages stay in their queue, and are not counted
}

type usageKey struct {
	broker  string // the broker's Key
	address string // spelled as the client wrote it
	node    string // the far end's address; empty if that is anonymous
}

// linkFeed is a link's state for the survey.
type linkFeed struct {
	subject      subject                // includes the assigned address of a dynamic node
	traits       survey.Traits          // the traits of the attach
	subscription *survey.SubscriptionID // without the hop; nil unless the link is durable
	drains       uint64                 // number of drain flows with which a receiver has polled
	usages       smallmap.Map[usageKey, *usage]
	target       *target // the target of an anonymous sender's next message
}

// surveyAnswer reads the answer to the link's first attach.
func (l *link) surveyAnswer(a *wire.Attach) {
	if l.isRefusal(a) || l.isAnonymous() || l.isManagement() {
		return
	}
	f := &l.feed
	f.subject = l.subject
	f.traits = survey.ReadLink(l.asked, a)
	l.readsStream = !l.isSender && !l.far.isSelf() && f.traits.Kind == survey.Stream
	switch {
	case !l.isDynamic: // Artemis answers a subscription-only link with its own queue name.
	case l.isSender && a.Target != nil:
		f.subject = l.client.Naming().subjectFor(a.Target.Address, true)
	case !l.isSender:
		f.subject = l.client.Naming().subjectFor(a.Source.Address, false)
	}
	// The survey would mark the existing address as temporary.
	if l.isDynamic && l.client.isTaken(f.subject.address) {
		f.subject = subject{}
	}
	if l.isDurable() {
		f.subscription = l.nameSubscription(cmp.Or(l.asked.Source, a.Source))
	}
	l.surveyArrival()
}

// nameSubscription returns the id of a durable link's subscription. The link names of a shared
// subscription differ only after "|".
func (l *link) nameSubscription(source *wire.Source) *survey.SubscriptionID {
	has := func(c wire.Symbol) bool {
		return slices.Contains(source.Capabilities, c) || slices.Contains(l.asked.DesiredCapabilities, c)
	}
	name := l.asked.Name
	client := l.client.conn.Engine.Remote().ContainerID
	if has("shared") {
		name, _, _ = strings.Cut(name, "|")
	}
	if has("global") {
		client = ""
	}
	return &survey.SubscriptionID{Name: clip(name), Client: clip(client)}
}

// surveyArrival records that the link has a new far end.
func (l *link) surveyArrival() {
	l.far.usage = l.ensureUsage(l.far, &l.feed.subject, l.feed.traits)
	if l.far.usage != nil && l.feed.subscription != nil {
		l.client.router.Survey.NoteSubscription(l.far.usage.tally, l.subscriptionAt(l.far), time.Now())
	}
}

// surveyDetach records a detach at the broker. A detach that closes a durable link ends its
// subscription.
func (far *farEnd) surveyDetach(closed bool) {
	l := far.link
	hasServed := l != nil && (far == l.far || far.usage != nil)
	switch {
	case !hasServed || l.feed.subscription == nil:
	case closed:
		l.client.router.Survey.NoteUnsubscribe(l.subscriptionAt(far), time.Now())
	case far.usage != nil:
		l.client.router.Survey.NoteSubscription(far.usage.tally, l.subscriptionAt(far), time.Now())
	}
}

func (l *link) subscriptionAt(far *farEnd) survey.SubscriptionID {
	id := *l.feed.subscription
	id.Hop = far.destination.broker.Name
	return id
}

// ensureUsage returns the link's usage of an address at a far end, or nil if that is not surveyed.
func (l *link) ensureUsage(far *farEnd, s *subject, traits survey.Traits) *usage {
	if far.isSelf() || s.address == "" || s.isManagement() {
		return nil
	}
	c := l.client
	key := usageKey{far.key, s.address, far.address}
	if u := l.feed.usages.Get(key); u != nil {
		return u
	}
	if l.feed.usages.Len()%maxTargets == maxTargets-1 {
		l.leaveUsages(func(u *usage) bool { return u.open == 0 })
	}
	isKindless := s.kind == "" && (traits.Kind == "" || traits.Kind == survey.Unknown)
	traits.Kind = far.kindOf(s, traits.Kind)
	// The address may have been created through another member.
	if c.router.temporaries.find(c.view, s) != nil {
		traits.Kind = survey.Temporary
	}
	u := &usage{usageKey: key, kind: traits.Kind, tally: c.router.Survey.Join(survey.Link{
		Way: survey.Way{Home: c.home.name, Address: clip(s.address), Name: clip(s.name)}, Traits: traits,
		IsSender: l.isSender, IsKindless: isKindless, Hop: far.destination.broker.Name, Client: clip(c.conn.Engine.Remote().ContainerID),
		Node: clip(cmp.Or(far.address, s.name)), VirtualHost: clip(far.broker.virtualHost()),
	}, time.Now())}
	u.isBrowsing = traits.Kind == survey.Queue && !l.isSender && l.asked.Source != nil && l.asked.Source.DistributionMode == "copy"
	l.feed.usages.Put(key, u)
	return u
}

// kindOf returns shown if that kind is known. Otherwise it returns the kind given by the prefix or
// by the route.
func (far *farEnd) kindOf(s *subject, shown survey.Kind) survey.Kind {
	if shown != "" && shown != survey.Unknown {
		return shown
	}
	if s.kind != "" || far.route == nil {
		return survey.Kind(s.kind)
	}
	return survey.KindOfCapabilities(far.route.Capabilities)
}

func (l *link) leaveUsages(which func(*usage) bool) {
	for key, u := range l.feed.usages.All {
		if which(u) {
			u.hasLeft = true
			l.client.router.Survey.Leave(u.tally)
			l.feed.usages.Delete(key)
		}
	}
}

// surveyEnd notes that the link is gone.
func (l *link) surveyEnd() { l.leaveUsages(func(*usage) bool { return true }) }

// surveyMessage is called before the far end carries a message that begins with head, and samples
// the message if that is due. For an anonymous sender, it first sets the far end's usage from the
// message's address.
func (far *farEnd) surveyMessage(l *link, head []byte) {
	if t := l.feed.target; t != nil {
		if t.usage == nil || t.usage.hasLeft || t.usage.broker != far.key || t.usage.node != far.address {
			t.usage = l.usageOfMessage(far, t.address, head)
		}
		far.usage = t.usage
	}
	u := far.usage
	if u == nil || (u.messages >= surveyFirst && u.messages%surveyEvery != 0) {
		return
	}
	if shown := survey.ReadMessage(head, l.isSender); shown != u.sampled {
		u.sampled = shown
		l.client.router.Survey.NoteMessage(u.tally, shown)
	}
	// RabbitMQ's answer does not show a stream to a reader without a filter. Every message of a
	// stream has an offset, so the first one decides.
	if u.messages == 0 && u.sampled.Kind == survey.Stream && !l.readsStream {
		l.readsStream = true
		l.client.isStale = true // This cancels a move that has begun.
	}
}

func (l *link) usageOfMessage(far *farEnd, address string, head []byte) *usage {
	if far.isSelf() {
		return nil
	}
	s := l.client.Naming().subjectFor(address, true)
	return l.ensureUsage(far, &s, survey.ReadMessage(head, true))
}

// beginUsage counts a delivery once its far end is known.
func (d *delivery) beginUsage() {
	u := d.far.usage
	if u == nil || u.isBrowsing {
		return
	}
	if u.unflushed == 0 {
		d.link.client.counted = append(d.link.client.counted, u)
	}
	d.usage = u
	u.messages++
	u.unflushed++
	u.open++
}

// endUsage records that the delivery is finished.
func (d *delivery) endUsage() {
	if d.usage != nil {
		d.usage.open--
	}
}

func (c *Client) flushUsages(at time.Time) {
	for _, u := range c.counted {
		u.tally.Add(u.unflushed, at)
		u.unflushed = 0
	}
	clear(c.counted)
	c.counted = c.counted[:0]
}

// noteUsage adds the far end's current address to the addresses that the transaction has touched.
func (t *transaction) noteUsage(far *farEnd) {
	u := far.usage
	serial := binary.BigEndian.Uint64(t.id[:])
	if u == nil || u.touchedBy == serial {
		return
	}
	u.touchedBy = serial
	if len(t.touched) < maxTargets && !slices.Contains(t.touched, u.tally) {
		t.touched = append(t.touched, u.tally)
	}
}

// Census counts the links, unsettled deliveries and open transactions. Each client follows the
// current table first. The caller holds no lock.
func (r *Router) Census() *survey.Census {
	census := survey.NewCensus()
	census.DeadLetter = r.Node.DeadLetter()
	r.mu.Lock()
	census.Homes = slices.Clone(r.homes)
	r.mu.Unlock()
	r.eachClient(func(c *Client) {
		if c.phase == open {
			c.follow()
		}
		for l := range c.allLinks() {
			l.addTo(census)
		}
		for _, t := range c.transactions {
			census.Transactions = append(census.Transactions, slices.Clone(t.touched))
		}
	})
	return census
}

func (l *link) addTo(census *survey.Census) {
	isAttached := l.far != nil && !l.isClosing()
	var holdup survey.Holdup
	if isAttached {
		l.forgetTargets() // An anonymous sender would do that at its next message.
		holdup = l.holdup()
	}
	uses := map[*survey.Tally]bool{} // Folded addresses share a tally.
	for _, u := range l.feed.usages.All {
		census.Unsettled[u.tally] += u.open
		if isAttached && !uses[u.tally] && l.isUsing(u) {
			uses[u.tally] = true
			census.Links[u.tally]++
			census.Holdups[u.tally] = census.Holdups[u.tally].Plus(holdup)
			census.Demands[u.tally] = census.Demands[u.tally].With(l.demand(u))
		}
	}
	if isAttached && l.feed.subscription != nil {
		census.Subscriptions[l.subscriptionAt(l.far)] = true
	}
	isNamedSender := l.isSender && !l.isAnonymous()
	if isNamedSender && l.far != nil && l.far.usage != nil {
		census.Unsettled[l.far.usage.tally] += l.queue.deliveries
	}
}

// demand returns how a receiver asks for the messages of a usage.
func (l *link) demand(u *usage) (d survey.Demand) {
	switch {
	case l.isSender:
	case u.isBrowsing:
		d.Browsers = 1
	case l.engine.Credit() == 0:
		d = survey.Demand{WithoutCredit: 1, Polls: l.feed.drains}
	}
	if !l.isSender && u.open > 0 {
		d.Holders = []survey.Holder{{Member: l.client.router.Name, Connection: l.client.host.ID()}}
	}
	return d
}

func (l *link) holdup() survey.Holdup {
	h := l.standby.holdup()
	if s := StateOf(l.engine); s.State == admin.LinkMoving {
		h.Moving = s.Reason
	}
	return h
}

// isUsing reports whether the link is still at the usage's broker. For an anonymous sender, that is
// true as long as its next message to the address could go there.
func (l *link) isUsing(u *usage) bool {
	if !l.isAnonymous() {
		return l.far.usage == u
	}
	c := l.client
	x := &l.anonymous
	mayLag := x.view != c.view || time.Since(x.problemAt) < patience
	if t := x.targets[u.address]; mayLag && t != nil && t.usage == u {
		return true
	}
	ch, _ := c.choiceFor(c.view, &c.home, new(c.Naming().subjectFor(u.address, true)))
	return slices.ContainsFunc(ch.all, func(d destination) bool { return d.key == u.broker })
}
