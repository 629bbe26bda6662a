package linkroute

import (
	"cmp"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// place identifies a node at a broker. The key of the router's own message routes is empty.
type place struct {
	key, address string
	// kind comes from the client's address prefix, or from an anonymous message's annotation.
	kind kind
}

// destination is a place to which the table routes a link.
type destination struct {
	place
	broker Broker
	route  *routetable.Route // nil for the router itself
	tier   int               // lower tiers are preferred
	isHome bool
}

func (d *destination) isSelf() bool { return d.key == "" }

// self returns the destination of a link that the router's message routes serve.
func self(address string) destination {
	return destination{address: address, broker: Broker{Name: "this router"}}
}

// choice holds the candidate destinations for a link.
type choice struct {
	all  []destination
	rule pick.Group // selects among all; the zero value tries them in order
}

// subject describes a link, or a message of an anonymous sender, for a table lookup.
type subject struct {
	address   string // spelled as the client wrote it
	name      string // the address without its prefix
	kind      kind   // the kind that the prefix denotes
	isSender  bool
	isDynamic bool
	isOurs    bool // the link asks for a router feature, such as a tap

	// attach is the client's attach frame, which may hold further names. It is nil if those names
	// need no check.
	attach *wire.Attach
}

func (n Naming) subjectOf(a *wire.Attach) (s subject) {
	s.isSender = a.Role == wire.RoleSender
	switch {
	case s.isSender && a.Target != nil:
		s.address = a.Target.Address
		s.isDynamic = a.Target.Dynamic
	case !s.isSender && a.Source != nil:
		s.address = a.Source.Address
		s.isDynamic = a.Source.Dynamic
		s.isOurs = slices.ContainsFunc(a.Source.Capabilities, func(c wire.Symbol) bool { return strings.HasPrefix(string(c), "fingerpost:") })
	}
	s.name, s.kind = n.told.cut(s.address)
	s.attach = a
	return s
}

func (s *subject) isAnonymous() bool { return s.isSender && s.address == "" && !s.isDynamic }

// isManagement reports whether the link talks to the broker itself and not to a queue.
func (s *subject) isManagement() bool { return pick.IsManagement(s.address) }

const cbsAddress = "$cbs"

// question returns the table query for s, given the home of the client's listener.
func (s *subject) question(home string) pick.Link {
	if s.isDynamic {
		return pick.Link{Home: home, IsSender: s.isSender}
	}
	return pick.Link{Address: s.address, Name: s.name, Home: home, IsSender: s.isSender, IsOurs: s.isOurs}
}

// choiceFor returns the candidate destinations for s in the table v, given the client's home.
func (c *Client) choiceFor(v *view, h *home, s *subject) (choice, *wire.Error) {
	if maker := c.temporary[s.address]; maker != nil {
		d := maker.destination
		d.address = s.address
		d.tier = 0
		d.isHome = false
		return choice{all: []destination{d}}, nil
	}
	if t := c.router.temporaries.find(v, s); t != nil {
		return c.choiceAt(t, v, h, s)
	}
	return c.routedChoiceFor(v, h, s)
}

// routedChoiceFor is choiceFor for an address that is not temporary.
func (c *Client) routedChoiceFor(v *view, h *home, s *subject) (choice, *wire.Error) {
	lead := v.Lead(s.question(h.name))
	switch {
	case lead.Way == pick.ByLinkRoute:
		return c.choiceOf(&lead, s)
	case lead.Way == pick.ByMessageRoutes:
		return choice{all: []destination{self(s.address)}}, nil
	case lead.Way == pick.ByRenamedMessageRoutes:
		return choice{all: []destination{self(s.name)}}, nil
	case h.problem != nil:
		return choice{}, h.problem
	}
	var ch choice
	var problem *wire.Error
	// Each client has its own order of the home's brokers, which may come from an earlier table.
	for i, d := range h.order {
		if v.Drains.CoversTarget(d.broker.Hop, s.name) {
			continue
		}
		d.address = s.name
		d.kind = s.kind
		d.tier = i
		problem = c.checkRights(&d, s)
		if problem == nil {
			ch.all = append(ch.all, d)
		}
	}
	if len(ch.all) == 0 {
		return ch, cmp.Or(problem, errDrained())
	}
	return ch, nil
}

// choiceOf returns the places in lead that the client is allowed to use. For a home, s is nil.
func (c *Client) choiceOf(lead *pick.Lead, s *subject) (ch choice, problem *wire.Error) {
	switch {
	case len(lead.Places) > 0:
	case lead.IsDrained:
		return ch, errDrained()
	default:
		return ch, newError(wire.CondNotFound, "the link route of this address leads nowhere: %s", lead.Problem)
	}
	ch = c.router.choiceAmong(lead, c.router.cursorOf, func(d *destination) bool {
		if s != nil {
			d.kind = s.kind
		}
		problem = c.checkRights(d, s)
		return problem == nil
	})
	if len(ch.all) == 0 {
		return ch, problem
	}
	return ch, nil
}

func errDrained() *wire.Error {
	return newError(wire.CondDetachForced, "the broker is drained, and no other link route leads on")
}

// choiceAmong returns a destination for each place in lead. If admit is not nil, it is called for
// each destination. It may fill in fields, and it reports whether the destination can be used.
func (r *Router) choiceAmong(lead *pick.Lead, cursorOf func(*routetable.Route) *pick.Cursor, admit func(*destination) bool) (ch choice) {
	var members []routetable.Match
	for _, p := range lead.Places {
		d := destination{broker: r.Node.Broker(p.Hop), route: p.Route, isHome: lead.Way == pick.ToHome}
		d.place = place{key: d.broker.Key, address: p.Address}
		if admit == nil || admit(&d) {
			ch.all = append(ch.all, d)
			members = append(members, p.Match)
		}
	}
	if len(members) > 1 && !pick.All(&lead.Group) {
		ch.rule = pick.NewForLinks(&lead.Group, members, cursorOf(members[0].Route))
		for i := 1; i < len(members); i++ {
			ch.all[i].tier = i
			if ch.rule.SameTier(i-1, i) {
				ch.all[i].tier = ch.all[i-1].tier
			}
		}
	}
	return ch
}

// cursorOf returns the round-robin cursor of the group whose first route is route.
func (r *Router) cursorOf(route *routetable.Route) *pick.Cursor {
	return r.Node.Counter(route).Cursor()
}

// order returns the destinations in the order in which to try them. It advances the group's
// round-robin cursor.
func (c *Client) order(ch choice) []destination {
	return c.router.order(ch, c.conn.Engine.Remote().ContainerID)
}

// order implements Client.order. key identifies the client if the group is balanced by hash.
func (r *Router) order(ch choice, key string) []destination {
	if ch.rule.All() {
		return ch.all
	}
	in := pick.Input{
		Busy:     func(i int) (int, bool) { return r.loadOf(ch.all[i].broker.Name) },
		Property: func(string) (string, bool) { return key, true },
	}
	in.Up = func(i int) bool { _, up := in.Busy(i); return up }
	var ordered []destination
	for i := ch.rule.Choose(&in); i >= 0; i = ch.rule.Choose(&in) {
		ordered = append(ordered, ch.all[i])
		in.Tried = in.Tried.With(int32(i))
		in.DryRun = true
	}
	for i, d := range ch.all { // Destinations that are down come last.
		if !in.Tried.Has(i) {
			ordered = append(ordered, d)
		}
	}
	return ordered
}

// placement records the destination of a link or a home, and the preferred places that were down
// when it was chosen. A placement remains valid until the table offers a preferred place that was
// not recorded as down. So a hop that recovers causes no link to move.
type placement struct {
	destination
	passedOver []place
}

func placeAt(all []destination, i int) placement {
	p := placement{destination: all[i]}
	for _, d := range all {
		if d.tier < p.tier {
			p.passedOver = append(p.passedOver, d.place)
		}
	}
	return p
}

// within returns the equivalent placement among the destinations of a new table. ok is false if the
// link or home has to move.
func (p *placement) within(all []destination) (_ placement, ok bool) {
	i := indexOf(all, p.place)
	if i < 0 {
		return placement{}, false
	}
	now := placeAt(all, i)
	return now, !slices.ContainsFunc(now.passedOver, func(x place) bool { return !slices.Contains(p.passedOver, x) })
}

func indexOf(all []destination, p place) int {
	return slices.IndexFunc(all, func(d destination) bool { return d.place == p })
}

// home is the default destination for links that match no route.
type home struct {
	name    string // empty if the listener has none
	at      placement
	order   []destination // the destinations in order of preference, starting with at
	problem *wire.Error   // why order is empty

	isByContainer bool // the client's container id decides the order
}

// homeIn returns the client's home according to the table v. If the home has to move, choose orders
// the destinations.
func (c *Client) homeIn(v *view, choose func(choice) []destination) home {
	h := home{name: c.home.name, at: c.home.at}
	if h.name == "" {
		return h
	}
	lead := v.LeadHome(h.name, "")
	if len(lead.Group.Matches) == 0 {
		h.problem = newError(wire.CondNotFound,
			"the home of this listener, %q, has no link route: add one with routectl add NAME amqp://BROKER --mode link", h.name)
		h.problem.Info = wire.Map{{Key: wire.Symbol(HomeKey), Value: h.name}}
		return h
	}
	ch, problem := c.choiceOf(&lead, nil)
	h.isByContainer = ch.rule.ByKey()
	h.problem = problem
	if problem != nil {
		return h
	}
	if _, stays := h.at.within(ch.all); stays {
		h.order = ch.all
		h.settleAt(h.at.key)
	} else {
		h.order = choose(ch)
		h.settleAt(h.order[0].key)
	}
	return h
}

// settleAt moves the destination with the given key to the front of the home's order.
func (h *home) settleAt(key string) {
	if i := indexOf(h.order, place{key: key}); i >= 0 {
		h.at = placeAt(h.order, i)
		if i > 0 {
			h.order = slices.Concat(h.order[i:i+1], h.order[:i], h.order[i+1:])
		}
	}
}

func (ch choice) hasBroker(key string) bool {
	return slices.ContainsFunc(ch.all, func(d destination) bool { return d.key == key })
}

// isUnresolved reports whether the client has a home that has not been looked up yet.
func (h *home) isUnresolved() bool { return h.name != "" && h.order == nil && h.problem == nil }
