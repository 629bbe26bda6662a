package relay

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/dedup"
	"github.com/fingerpost/fingerpost/internal/codec/jsonscan"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/route/predicate"
	"github.com/fingerpost/fingerpost/routetable"
)

// plan caches what a connection needs for the ops on one topic. The connection's reader owns it.
type plan struct {
	topic   string
	address string // relay:<domain>/<topic>
	pattern string // matches only that address

	keys       *Keys // the keys from which ask and serve were read
	ask, serve bool

	begins [kindCancel + 1][]byte // the start of a forwarded op, up to its id
	from   []byte                 // the JSON member with the client's address, once issued

	looked     bool
	reusable   bool   // The next request goes to the same server, unless the table changes.
	generation uint64 // the result of generationOf at the last lookup
	to         *Conn  // the server of the last op, or nil
	isFormer   bool   // That server only finishes a request, and may no longer be active.
	discards   bool   // A null route matched the last op.
	routes     usedRoutes
	// told is the value of to.told.generation when that server last knew that it is active, or 0.
	told uint64
}

// A connection caches at most this many plans and return paths, and then starts afresh.
const (
	maxPlans  = 128
	maxReturn = 1024
)

// planOf returns the plan of a topic that is given as a JSON string, or nil if that is not valid text.
func (c *Conn) planOf(raw []byte) *plan {
	if p := c.plans[string(raw)]; p != nil {
		return p
	}
	text, whole := jsonscan.Unescape(nil, raw[1:len(raw)-1])
	if !whole {
		return nil
	}
	p := newPlan(c.domain, string(text), raw)
	if c.plans == nil || len(c.plans) >= maxPlans {
		c.plans = map[string]*plan{}
	}
	c.plans[string(raw)] = p
	return p
}

// newPlan makes the plan of a topic, written as raw.
func newPlan(domain, topic string, raw []byte) *plan {
	p := &plan{topic: topic, address: addressOf(domain, topic)}
	for _, k := range [...]kind{kindHead, kindBody, kindCancel} {
		p.begins[k] = fmt.Appendf(nil, `[{"op":"%s","topic":%s,"id":`, k, raw)
	}
	p.pattern, _ = routetable.QuotePattern(p.address) // a name of relay: always has one
	return p
}

// addressOf returns the address of a topic. A domain contains no slash.
func addressOf(domain, topic string) string { return "relay:" + domain + "/" + topic }

// grants notes what the connection's key may do on the topic.
func (p *plan) grants(c *Conn) {
	keys := c.broker.keys.Load()
	if p.keys == keys {
		return
	}
	p.keys = keys
	p.ask = false
	p.serve = false
	if k := keys.of(c); k != nil {
		p.ask = k.ask.has(p.topic)
		p.serve = k.serve.has(p.topic)
	}
}

// look sets p.to to the server of a request op. The op's id is the only property of a request,
// under the name message-id, or JMSMessageID in a selector.
func (p *plan) look(c *Conn, w *work, o *op) {
	s := c.broker.table.Snapshot()
	if p.reusable && p.generation == c.broker.generationOf(s) && (p.to == nil || !p.to.gone.Load()) {
		return
	}
	p.looked = true
	p.reusable = true
	p.generation = c.broker.generationOf(s)
	p.told = 0
	raw := o.id[1 : len(o.id)-1]
	r := c.broker.resolver(s, c.domain)
	r.DryRun = o.kind != kindHead
	r.Property = func(name string) (string, bool) {
		if name != "message-id" && name != wire.TypedPrefix+"JMSMessageID" {
			return noProperties(name)
		}
		p.reusable = false
		id, _ := jsonscan.Unescape(nil, raw)
		if name == "message-id" {
			return string(id), true
		}
		encoded, err := wire.AppendValue(nil, string(id))
		return string(encoded), err == nil
	}
	servers, routes := c.broker.servers(r, p.address, &w.groups)
	p.routes = routes
	if r.Balanced {
		p.reusable = false
		id, _ := jsonscan.Unescape([]byte(p.address+"\x00"), raw)
		key := maphash.Bytes(pinSeed, id)
		if to, ok := c.pinned.Get(key); ok && o.kind != kindHead {
			if server := c.broker.numbered(to); slices.Contains(c.broker.active(s, p.address, c.domain, &w.groups), server) {
				servers = []*Conn{server}
			}
		}
		var serial uint64
		if len(servers) > 0 && servers[0] != nil {
			serial = servers[0].serial
		}
		c.pinned.Put(key, serial)
	}
	p.to = nil
	p.discards = false
	if len(servers) > 0 {
		p.to = servers[0]
		p.discards = servers[0] == nil
	}
}

// generationOf returns a number that rises whenever a lookup may find another server.
func (b *Broker) generationOf(s *routetable.Snapshot) uint64 {
	return s.Generation() + b.silence.generation.Load()
}

// noProperties reads a message that has no properties, and the default JMS headers.
var noProperties = predicate.PropertiesOf(nil)

// pinned remembers the servers of balanced requests, so that body and cancel ops follow their head.
// It maps a hash of topic and id to the server's serial number, or to 0 for a null route. A cancel
// may come at any time, so entries leave by age: the latest maxPinned are always there.
type pinned = dedup.Map[uint64, uint64]

const maxPinned = 4096

var pinSeed = maphash.MakeSeed()

// resolver returns a resolver that sees only the connections and topics of one domain. It ignores
// optional routes, and routes that lead out of the relay.
func (b *Broker) resolver(s *routetable.Snapshot, domain string) *pick.Resolver {
	describe := func(m *routetable.Match) pick.Hop {
		switch hop := m.Hop; {
		case m.Route.Optional:
		case hop.Scheme == routetable.NullAddress:
			return pick.Hop{Status: pick.Up}
		case hop.Scheme == "relay-conn":
			if c := b.named(hop.Name); c != nil && c.domain == domain {
				if c.isAvoided.Load() {
					return pick.Hop{Status: pick.Down}
				}
				return pick.Hop{Status: pick.Up, Busy: c.queuedBytes}
			}
		case hop.Scheme == "relay" && strings.HasPrefix(hop.Name, domain+"/"):
			b.aliased.Store(true)
			return pick.Hop{Status: pick.Name}
		}
		return pick.Hop{Status: pick.Missing}
	}
	return &pick.Resolver{Table: s, Property: noProperties, Hop: describe, Cursor: b.cursor, Single: true}
}

// cursor returns the node's cursor of a group, so that AMQP messages and explain share the rotation.
func (b *Broker) cursor(first *routetable.Route) *pick.Cursor {
	if x := b.bridge.Load(); x != nil {
		return x.node.CounterOf(first).Cursor()
	}
	return &b.ownCursor
}

func (c *Conn) queuedBytes() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sendQueue.bytes
}

// servers returns the connections that r finds for an address, and the routes to the first. A nil
// entry means a null route.
func (b *Broker) servers(r *pick.Resolver, address string, scratch *[]routetable.Group) (found []*Conn, routes usedRoutes) {
	*scratch = r.Table.LookupInto((*scratch)[:0], address, r.Property)
	defer clear(*scratch)
	return b.serversOf(r, *scratch)
}

// serversOf is servers for the result of a lookup.
func (b *Broker) serversOf(r *pick.Resolver, groups []routetable.Group) (found []*Conn, routes usedRoutes) {
	for _, end := range r.Resolve(nil, groups) {
		if end.End != routetable.EndHop {
			continue
		}
		if c := b.named(end.Hop.Name); c != nil || end.Hop.Scheme == routetable.NullAddress {
			found = append(found, c)
			routes = cmp.Or(routes, usedRoutes{first: end.Outer, last: end.Route})
		}
	}
	return found, routes
}

// active returns the servers that may get the next request for an address. There are several only
// if a group has pick any.
func (b *Broker) active(s *routetable.Snapshot, address, domain string, scratch *[]routetable.Group) []*Conn {
	if c := b.leaders.find(s, address); c != nil {
		return []*Conn{c}
	}
	r := b.resolver(s, domain)
	r.WholeTier = true
	*scratch = s.LookupInto((*scratch)[:0], address, r.Property)
	defer clear(*scratch)
	found, _ := b.serversOf(r, *scratch)
	b.learnLeader(s, address, *scratch, found)
	return found
}

// stands reports whether any route of a topic leads to c. If so, c is a standby unless it is
// active.
func (b *Broker) stands(s *routetable.Snapshot, c *Conn, address, pattern string, scratch *[]routetable.Group) bool {
	if s.Find(pattern, c.address, c.origin) != nil || s.Find(pattern, c.address, routetable.OriginOperator) != nil {
		return true
	}
	groups := s.LookupInto((*scratch)[:0], address, nil)
	defer clear(groups)
	for i := range groups {
		for j := range groups[i].Matches {
			if h := groups[i].Matches[j].Hop; h != nil && h.Text == c.address {
				return true
			}
		}
	}
	return false
}

// returnPath caches the verified client of an address that a server responds to. The reader owns it.
type returnPath struct {
	plan *plan
	to   *Conn // nil: that connection has ended
}

// returnTo returns the connection that an address was issued to, or nil if that has ended. ok is
// false if the address was not issued for this topic.
func (c *Conn) returnTo(raw []byte, p *plan) (to *Conn, ok bool) {
	if r, known := c.returns[string(raw)]; known && r.plan == p {
		if r.to.gone.Load() {
			return nil, true
		}
		return r.to, true
	}
	text := raw[1 : len(raw)-1]
	escaped := false
	for _, b := range text {
		escaped = escaped || b == '\\'
	}
	if escaped {
		text, _ = jsonscan.Unescape(nil, text)
	}
	serial, ok := c.broker.mint.connection(text, c.domain, p.topic)
	if !ok {
		return nil, false
	}
	to = c.broker.numbered(serial)
	if to == nil {
		return nil, true
	}
	if c.returns == nil || len(c.returns) >= maxReturn {
		c.returns = map[string]returnPath{}
	}
	c.returns[string(raw)] = returnPath{p, to}
	return to, true
}
