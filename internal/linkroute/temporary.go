package linkroute

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// A temporary address exists only at the broker that created it. Another broker would create a
// queue of that name, which no client reads. So the address is routed to its broker for every
// client, regardless of wildcards and homes, until the link that requested it ends.
//
// The broker chooses the name, and could use it to capture the messages of another broker's queue.
// So a route without wildcards, or an address that was already in use, takes precedence over a
// temporary address. Other members need more evidence of such use, because an early reply also puts
// the name into their surveys: they must have seen it at another broker, and know its kind.

// temporary is a dynamic node that a broker has created for a client. All fields except away are
// immutable.
type temporary struct {
	hop   *routetable.Hop
	key   string            // the hop's Broker.Key
	route *routetable.Route // counts and traces its messages

	maker  *link  // the link that created the node; nil if it is at another member
	home   string // the home of the creating client's listener
	member string // the name of that other member

	away awayVerdict // accessed only by the goroutine that calls TemporariesToAnnounce
}

// awayVerdict caches the result of Router.isAway for one revision of the table.
type awayVerdict struct {
	isKnown, isAway bool
	revision        uint64
}

func (a awayVerdict) isBy(v *view) bool { return a.isKnown && a.revision == v.Revision() }

// temporaries holds the temporary addresses of all local clients, and the addresses that other
// members have announced. The zero value is empty.
type temporaries struct {
	mu        sync.RWMutex // no other lock is acquired while mu is held
	byAddress map[string]*temporary
}

// find returns the temporary node that a client's address names. It returns nil if there is none,
// or if a route in v takes precedence.
func (x *temporaries) find(v *view, s *subject) *temporary {
	x.mu.RLock()
	t := cmp.Or(x.byAddress[s.address], x.byAddress[s.name])
	x.mu.RUnlock()
	if t == nil || v.spells(s) {
		return nil
	}
	return t
}

// spells reports whether a route without wildcards matches the address, with or without its prefix.
func (v *view) spells(s *subject) bool {
	return slices.ContainsFunc([]string{s.address, s.name}, func(name string) bool {
		pattern, ok := routetable.QuotePattern(name)
		_, hasNone := v.RowsOf(pattern, 0)
		return ok && !hasNone
	})
}

// isTaken reports whether the address that a broker gave a dynamic node is already in use for
// another node.
func (c *Client) isTaken(address string) bool {
	s := c.Naming().subjectFor(address, true)
	return c.view.spells(&s) || c.router.Survey.KindOf(clip(s.name), "") != ""
}

// dropSpelledTemporaries forgets the client's own temporary addresses that a route without
// wildcards now matches.
func (c *Client) dropSpelledTemporaries() {
	maps.DeleteFunc(c.temporary, func(address string, _ *farEnd) bool {
		return c.view.spells(new(c.Naming().subjectFor(address, true)))
	})
}

// put adds an address. The caller holds the lock.
func (x *temporaries) put(address string, t *temporary) {
	if x.byAddress == nil {
		x.byAddress = map[string]*temporary{}
	}
	x.byAddress[address] = t
}

// shareCreated routes other clients to the dynamic node that the link has created. A name that the
// client proposed is not shared, because a broker that echoes the name would let the client capture
// any address.
func (l *link) shareCreated() {
	if l.far.isSelf() || l.address != "" {
		return
	}
	b := &l.far.destination.broker
	x := &l.client.router.temporaries
	x.mu.Lock()
	defer x.mu.Unlock()
	x.put(l.created, &temporary{hop: b.Hop, key: b.Key, route: l.far.route, maker: l, home: l.client.home.name})
}

// unshareCreated undoes shareCreated.
func (l *link) unshareCreated() {
	if l.created == "" {
		return
	}
	x := &l.client.router.temporaries
	x.mu.Lock()
	defer x.mu.Unlock()
	if t := x.byAddress[l.created]; t != nil && t.maker == l {
		delete(x.byAddress, l.created)
	}
}

// choiceAt returns the destination for another client's temporary node.
func (c *Client) choiceAt(t *temporary, v *view, h *home, s *subject) (choice, *wire.Error) {
	d := destination{place: place{t.key, s.name, s.kind}, broker: c.router.Node.Broker(t.hop), route: t.route}
	routed, _ := c.routedChoiceFor(v, h, s)
	if i := indexOf(routed.all, d.place); i >= 0 {
		d = routed.all[i]
		d.tier = 0
	}
	refusal := c.checkRights(&d, s)

	// A message route may lead to the same broker, with a login that a passed link would not have.
	_, claim, _ := v.ClaimOf(s.question(h.name))
	lacksLogin := d.broker.ClientLogin && !c.login.isBrokers && claim == routetable.ClaimMessages
	endsAtRouter := len(routed.all) > 0 && routed.all[0].isSelf()
	switch {
	case endsAtRouter && (refusal != nil || lacksLogin):
		return routed, nil
	case refusal != nil:
		return choice{}, refusal
	}
	return choice{all: []destination{d}}, nil
}

// missesTemporary reports whether an address is a temporary node at a broker other than the link's.
func (l *link) missesTemporary(s *subject) bool {
	t := l.client.router.temporaries.find(l.client.view, s)
	return t != nil && l.far != nil && l.far.key != t.key
}

// missesOwnTemporary reports whether the client created the address on a broker connection other
// than the link's.
func (l *link) missesOwnTemporary(address string) bool {
	maker := l.client.temporary[address]
	return maker != nil && maker.broker != l.far.broker
}

// TemporariesToAnnounce returns the temporary addresses of this router's clients that other members
// cannot find through the table, each with its hop. Only one goroutine may call it, and it must
// hold no lock.
func (r *Router) TemporariesToAnnounce() map[string]string {
	type entry struct {
		address string
		*temporary
	}
	v := r.view()
	x := &r.temporaries
	var candidates []entry
	x.mu.RLock()
	for address, t := range x.byAddress {
		hasSecret := t.hop.HasUser || t.hop.HasPass // The link between members may have no TLS.
		if t.maker != nil && !hasSecret && (t.away.isAway || !t.away.isBy(v)) {
			candidates = append(candidates, entry{address, t})
		}
	}
	x.mu.RUnlock()

	hops := map[string]string{}
	for _, e := range candidates {
		if !e.away.isBy(v) {
			e.away = awayVerdict{isKnown: true, isAway: r.isAway(v, e.address, e.temporary), revision: v.Revision()}
		}
		if e.away.isAway {
			hops[e.address] = e.hop.Text
		}
	}
	return hops
}

// isAway reports whether the table might route a sender to address anywhere other than the
// temporary node's broker. That includes a home with several brokers, because each client may use a
// different one.
func (r *Router) isAway(v *view, address string, t *temporary) bool {
	const anyHome = "home" // Only its presence counts.
	if way, _ := v.WayOf(pick.Link{Address: address, Name: address, Home: anyHome, IsSender: true}); way != pick.ToHome {
		return true
	}
	home, _ := v.LookupLink(t.home, false)
	isElsewhere := func(m routetable.Match) bool { return m.Hop == nil || r.Node.Broker(m.Hop).Key != t.key }
	return slices.ContainsFunc(home.Matches, isElsewhere)
}

// LearnTemporaries applies changes to another member's TemporariesToAnnounce. An empty hop removes the
// address. The caller holds no lock.
func (r *Router) LearnTemporaries(member string, changes map[string]string) {
	if len(changes) == 0 {
		return
	}
	added := map[string]*temporary{}
	byHop := map[string]*temporary{}
	for address, text := range changes {
		if byHop[text] == nil {
			byHop[text] = r.announcedAt(member, text)
		}
		if t := byHop[text]; t != nil && address != "" && !r.isKnownElsewhere(address, t) {
			added[address] = t
		}
	}

	x := &r.temporaries
	x.mu.Lock()
	for address := range changes {
		switch known := x.byAddress[address]; {
		case known != nil && known.maker != nil: // Two brokers chose the same name. Ours wins.
		case added[address] != nil:
			x.put(address, added[address])
		case known != nil && known.member == member:
			delete(x.byAddress, address)
		}
	}
	x.mu.Unlock()
	if len(added) > 0 {
		r.eachClient(func(c *Client) { c.followTemporaries(added) })
	}
}

// isKnownElsewhere reports whether the survey knows an announced address as another kind of node at
// another broker. Use of the address alone proves nothing, because replies can arrive before the
// announcement.
func (r *Router) isKnownElsewhere(address string, t *temporary) bool {
	k := r.Survey.KindOf(clip(address), r.Node.Broker(t.hop).Name)
	return k != "" && k != survey.Unknown
}

// announcedAt returns the entry for the addresses that a member announces at a hop. It returns nil
// if the hop is not a broker.
func (r *Router) announcedAt(member, text string) *temporary {
	hop, err := routetable.ParseHop(text)
	if err != nil || hop.Host == "" {
		return nil
	}
	route := &routetable.Route{Pattern: "(temporary)", Address: hop.Text, Mode: routetable.ModeLink}
	return &temporary{hop: hop, key: r.Node.Broker(hop).Key, route: route, member: member}
}

// followTemporaries routes again any addresses that the client used before they were announced.
func (c *Client) followTemporaries(added map[string]*temporary) {
	c.routing.claims = nil
	for l := range c.allLinks() {
		if added[l.address] != nil || added[l.name] != nil {
			c.markStale()
		}
		l.anonymous.outdate(func(t *target) bool {
			name, _ := c.told.cut(t.address)
			return added[t.address] != nil || added[name] != nil
		})
	}
}

// ForgetTemporaries drops what a member has announced. The caller holds no lock.
func (r *Router) ForgetTemporaries(member string) {
	x := &r.temporaries
	x.mu.Lock()
	defer x.mu.Unlock()
	maps.DeleteFunc(x.byAddress, func(_ string, t *temporary) bool { return t.member == member })
}
