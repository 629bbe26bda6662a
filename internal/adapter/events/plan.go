package events

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/codec/jsonscan"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// plan caches the routes of one kind of event. Router.mu guards it.
//
// The sequencer itself serves only the routes that need no choice. If a group picks one of its
// routes, the node makes the choice (see sendOn), so that components and the node's own hops
// compete in one group.
type plan struct {
	generation uint64 // the table generation that the plan is valid for
	joined     uint64 // Router.joined when the plan was made
	reusable   bool   // The plan is built, and tested no property of the event.
	// volatile means that the plan may follow nested names, so any change of the table invalidates
	// it.
	volatile bool

	keep    bool    // The event goes into the ring.
	routed  bool    // The event has a subscriber.
	picks   bool    // A group picks one of its routes.
	viaNode bool    // A group picks, or a route leads to a name or to a hop of the node.
	to      []*conn // Each of these components gets a copy.
	// links lists the routers that get a copy if the event may cross between routers.
	links []*conn

	routes []*routetable.Route // the routes that lead to the ring or to a recipient above
	uses   uint64              // events that are not yet in the counters of routes
	usedAt int64
}

// planOf returns the plan for e, which is of kind k and has just been stamped. The caller holds r.mu.
func (r *Router) planOf(k *kind, e *event) *plan {
	p := &k.plan
	s := r.table.Snapshot()
	if p.reusable && p.joined == r.joined &&
		(p.generation == s.Generation() || (!p.volatile && !s.ChangedSince(p.generation, k.address))) {
		p.generation = s.Generation()
		return p
	}
	r.count(p)
	*p = plan{reusable: true, generation: s.Generation(), joined: r.joined, to: p.to[:0], links: p.links[:0], routes: p.routes[:0]}
	var property func(string) (string, bool)
	if s.HasWhen() {
		property = r.properties(k, *e)
	}
	r.groups = s.LookupInto(r.groups[:0], k.address, property)
	p.routed = hasSubscriber(r.groups, r.isAbsent)
	r.ends = s.Resolve(r.ends[:0], r.groups, func(g *routetable.Group) []routetable.Match {
		if !pick.All(g) {
			p.picks = true
			p.viaNode = true
			p.volatile = true
		}
		return pick.Certain(g)
	}, property)
	r.round++
	for i := range r.ends {
		r.addToPlan(p, &r.ends[i])
	}
	if p.keep && (p.volatile || !p.reusable) {
		r.leading[k] = struct{}{}
	} else {
		delete(r.leading, k)
	}
	return p
}

func (r *Router) addToPlan(p *plan, end *routetable.Candidate) {
	if end.Depth > 0 {
		p.volatile = true
		p.viaNode = true
	}
	if end.End != routetable.EndHop {
		return
	}
	switch end.Hop.Scheme {
	case routetable.NullAddress:
	case "replay":
		p.keep = true
		p.routes = append(p.routes, end.Route)
	case "event-conn":
		var added bool
		p.to, p.links, added = r.conns[end.Hop.Name].addTo(p.to, p.links)
		if added {
			p.routes = append(p.routes, end.Route)
		}
	default:
		p.viaNode = true
	}
}

// addTo appends c to the components or to the linked routers, unless c is nil or was added in the
// current round. The caller holds Router.mu.
func (c *conn) addTo(to, links []*conn) (_, _ []*conn, added bool) {
	if c == nil || c.round == c.router.round {
		return to, links, false
	}
	c.round = c.router.round
	if c.link != nil {
		return to, append(links, c), true
	}
	return append(to, c), links, true
}

// properties returns a function that reads the properties that the node would see in e. Once a
// property is read, the plan of k is valid only for this event.
func (r *Router) properties(k *kind, e event) func(string) (string, bool) {
	var m *dataplane.Message
	return func(name string) (string, bool) {
		if m == nil {
			m = &dataplane.Message{Payload: e.payload}
			k.plan.reusable = false
			if e.payload == nil {
				m.Payload = r.message(k, &e, r.last)
			}
		}
		value, ok := m.Property(name)
		if !ok || (value == wire.EncodedNull && strings.HasPrefix(name, wire.TypedPrefix)) {
			if member, ok := r.MessageProperty(m, name); ok {
				return member, true
			}
		}
		return value, ok
	}
}

// MessageProperty makes the members of an event's data and context available to `when`, `selector`
// and `hash-key`, as data.NAME and context.NAME. Only strings, numbers and booleans have a value.
func (r *Router) MessageProperty(m *dataplane.Message, name string) (string, bool) {
	name, typed := strings.CutPrefix(name, wire.TypedPrefix)
	part, member, ok := strings.Cut(name, ".")
	if !ok || (part != "data" && part != "context") {
		return "", false
	}
	body, _, _ := eventJSON(m, false)
	value := memberOf(memberOf(body, part), member)
	if isNull(value) || value[0] == '{' || value[0] == '[' {
		return "", false
	}
	isText := value[0] == '"'
	if isText {
		value, ok = jsonscan.Text(value)
	}
	if typed && ok {
		return encodeScalar(string(value), isText)
	}
	return string(value), ok
}

// encodeScalar returns the AMQP encoding of a JSON string's text, or of a JSON number or boolean.
func encodeScalar(text string, isText bool) (string, bool) {
	var value any
	if isText {
		value = text
	} else if text == "true" || text == "false" {
		value = text == "true"
	} else if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		value = n
	} else {
		value, _ = strconv.ParseFloat(text, 64) // A number beyond the range is infinite.
	}
	encoded, err := wire.AppendValue(nil, value)
	return string(encoded), err == nil
}

// memberOf returns a member of a JSON object as it is written, or nil.
func memberOf(json []byte, name string) []byte {
	members := jsonscan.ObjectAt(json, 0, maxDepth)
	for key, value, ok := members.Next(); ok; key, value, ok = members.Next() {
		if string(key) == name {
			return value
		}
	}
	return nil
}

// isAbsent reports whether a hop is a linked router, or a component that is not connected. The
// caller holds r.mu.
func (r *Router) isAbsent(hop *routetable.Hop) bool {
	return isLink(hop) || (hop.Scheme == "event-conn" && r.conns[hop.Name] == nil)
}

// hasSubscriber reports whether a route that is not optional leads to a hop that is not ignored.
func hasSubscriber(groups []routetable.Group, ignored func(*routetable.Hop) bool) bool {
	return slices.ContainsFunc(groups, func(g routetable.Group) bool {
		return slices.ContainsFunc(g.Matches, func(m routetable.Match) bool {
			return m.Hop != nil && !m.Route.Optional && !ignored(m.Hop)
		})
	})
}

// isWanted reports whether some events to an address have a subscriber here. The caller holds r.mu.
func (r *Router) isWanted(s *routetable.Snapshot, address string) bool {
	r.groups = s.LookupInto(r.groups[:0], address, nil)
	return hasSubscriber(r.groups, isLink) || pick.Conditional(s, address) || r.mail.awaits(address)
}

// alwaysLeadsTo reports whether every event to an address also reaches another name.
func alwaysLeadsTo(s *routetable.Snapshot, address, name string) bool {
	var static pick.Static
	ends := s.Resolve(nil, s.LookupInto(nil, address, static.Property), static.Choose, static.Property)
	return slices.ContainsFunc(ends, func(c routetable.Candidate) bool { return c.Name == name })
}

// count adds the uses of a plan to the counters of its routes. The caller holds r.mu.
func (r *Router) count(p *plan) {
	if p.uses == 0 || r.node == nil {
		return
	}
	used := admin.RowCounters{Matched: p.uses, Copied: p.uses, Delivered: p.uses, LastUsed: time.Unix(0, p.usedAt)}
	for _, route := range p.routes {
		r.node.CounterOf(route).Add(used)
	}
	r.node.AddTraffic(p.uses, p.uses*uint64(len(p.to)+len(p.links)))
	p.uses = 0
}

// countAll calls count for every plan. The caller holds r.mu.
func (r *Router) countAll() {
	for _, m := range r.kinds {
		for _, k := range m {
			r.count(&k.plan)
		}
	}
}
