package mesh

import (
	"iter"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// The mesh keeps no subscriber lists. It writes these routes into the table:
//
//	topic:T --> peer:NAME   pick all; the note holds the look-back (msg_from=...)
//	rpc:T   --> peer:NAME   pick first (first_up) or any (round_robin, less_busy)
//	node:N  --> peer:NAME   pick first; GROUP@... also gets a fallback route node:GROUP
//
// The origin is peer:NAME/c for the routes of NAME's commands, and peer:NAME/n for its name.

// originOf returns the prefix of the origins of a session's routes.
func originOf(name string) string { return "peer:" + url.PathEscape(name) + "/" }

// hopOf returns the address of a session in routes.
func hopOf(name string) string { return "peer:" + strings.ReplaceAll(name, "$", "$$") }

// notePrefix begins the note that holds a subscription's look-back. The route is the only record of
// a subscription, so the look-back is persisted and replicated with it, and the note is a route's
// only free field. lookBackOf reads it.
const notePrefix = "msg_from="

// topicRoute returns the route of a subscription. lookBack is in nanoseconds.
func topicRoute(name, topic string, lookBack float64) routetable.Route {
	r := routetable.NewRoute("topic:"+topic, hopOf(name))
	r.Origin = originOf(name) + "c"
	if lookBack > 0 {
		r.Note = notePrefix + strconv.FormatFloat(lookBack, 'g', -1, 64)
	}
	return r
}

// methodRoute returns the route of an exposed method. ok is false if no pattern can express the
// name.
func (m *Mesh) methodRoute(name, topic string) (r routetable.Route, ok bool) {
	pattern, ok := routetable.QuotePattern("rpc:" + topic)
	r = routetable.NewRoute(pattern, hopOf(name))
	r.Origin = originOf(name) + "c"
	r.Pick, r.Balance = m.pick()
	return r, ok
}

// pick translates Options.Policy.
func (m *Mesh) pick() (routetable.Pick, routetable.Balance) {
	switch m.opts.Policy {
	case "round_robin":
		return routetable.PickAny, routetable.RoundRobin
	case "less_busy":
		return routetable.PickAny, routetable.LeastBusy
	}
	return routetable.PickFirst, routetable.LeastBusy
}

// applyPolicy updates the persisted routes of methods and pools to the current policy.
func (m *Mesh) applyPolicy() {
	pick, balance := m.pick()
	var commands []admin.Command
	for r := range routesWhere(m.table.Snapshot(), hasPeerOrigin) {
		chosen := strings.HasPrefix(r.Pattern, "rpc:") || (strings.HasPrefix(r.Pattern, "node:") && r.Fallback)
		if chosen && (r.Pick != pick || r.Balance != balance) {
			route := *r
			route.Pick = pick
			route.Balance = balance
			commands = append(commands, admin.Assert{Route: route})
		}
	}
	if len(commands) > 0 {
		m.apply("", admin.Together{Commands: commands})
	}
}

// nameRoutes returns the routes by which direct requests reach a session.
func (m *Mesh) nameRoutes(name string) []routetable.Route {
	var routes []routetable.Route
	if r, ok := m.nameRoute(name, name, false); ok {
		routes = append(routes, r)
	}
	if pool, _, ok := strings.Cut(name, "@"); ok && pool != "" {
		if r, ok := m.nameRoute(name, pool, true); ok {
			routes = append(routes, r)
		}
	}
	return routes
}

// nameRoute returns the route from a component's name, or a pool's name, to a session.
func (m *Mesh) nameRoute(session, target string, isPool bool) (r routetable.Route, ok bool) {
	pattern, ok := routetable.QuotePattern("node:" + target)
	r = routetable.NewRoute(pattern, hopOf(session))
	r.Pick = routetable.PickFirst
	if isPool {
		r.Pick, r.Balance = m.pick()
		r.Fallback = true
	}
	return r, ok
}

func (m *Mesh) writeNameRoutes(s *session) {
	m.apply(s.name, admin.Setup{Origin: originOf(s.name) + "n", Routes: m.nameRoutes(s.name)})
}

// apply runs a command on the table for a peer. It logs a failure, which is not the peer's fault.
func (m *Mesh) apply(from string, cmd admin.Command) (routetable.Change, bool) {
	ch, err := m.core.Do(admin.Caller{User: from, Via: "mesh"}, cmd)
	if err != nil {
		m.opts.Log.Warn("failed to update the routes of a peer", "peer", from, "error", err)
	}
	return ch, err == nil
}

func (m *Mesh) subscribe(s *session, topic string, lookBack float64) bool {
	r := topicRoute(s.name, topic, lookBack)
	m.noteSubscribe(s, r)
	_, ok := m.apply(s.name, admin.Assert{Route: r})
	return ok
}

func (m *Mesh) expose(s *session, topic string) bool {
	r, ok := m.methodRoute(s.name, topic)
	if !ok {
		return false
	}
	_, ok = m.apply(s.name, admin.Assert{Route: r})
	m.noteExposed(s, topic)
	return ok
}

// unsubscribe and unexpose return false if there was no such route.
func (m *Mesh) unsubscribe(s *session, topic string) bool {
	r := topicRoute(s.name, topic, 0)
	s.noteUnsubscribe(r)
	s.ownPatterns.Delete(r.Pattern)
	return m.retract(s, r)
}

func (m *Mesh) unexpose(s *session, topic string) bool {
	r, ok := m.methodRoute(s.name, topic)
	s.exposed.Delete(topic)
	return ok && m.retract(s, r)
}

func (m *Mesh) hasRoute(r routetable.Route) bool {
	return m.table.Snapshot().Find(r.Pattern, r.Address, r.Origin) != nil
}

func (m *Mesh) retract(s *session, r routetable.Route) bool {
	ch, ok := m.apply(s.name, admin.Unsubscribe{Origin: r.Origin, Pattern: r.Pattern, Address: r.Address})
	return ok && len(ch.Removed) > 0
}

// replaceRoutes replaces a session's methods and subscriptions, or returns why it cannot.
func (m *Mesh) replaceRoutes(s *session, exposers, subscribers []string) (refusal string) {
	var routes []routetable.Route
	for _, topic := range distinct(subscribers) {
		if m.checkTopic(s, topic) == "" {
			r := topicRoute(s.name, topic, 0)
			if old := m.table.Snapshot().Find(r.Pattern, r.Address, r.Origin); old != nil {
				r.Note = old.Note // only subscribe sets the look-back
			} else if s.mayResume() {
				m.noteSubscribe(s, r)
			}
			routes = append(routes, r)
		}
	}
	for _, topic := range distinct(exposers) {
		if r, ok := m.methodRoute(s.name, topic); ok && m.checkTopic(s, topic) == "" && !installsCode(topic) {
			routes = append(routes, r)
		}
	}
	more := -m.patterns.usageOf(s.name).weight
	for i := range routes {
		more += routeWeight(&routes[i])
	}
	if !m.mayGrow(s, more) {
		return tooManyTopics
	}
	if _, ok := m.apply(s.name, admin.Setup{Origin: originOf(s.name) + "c", Routes: routes}); !ok {
		return "the routes cannot be written"
	}
	for method, pattern := range s.exposed.Range {
		if m.table.Snapshot().Find(pattern.(string), hopOf(s.name), originOf(s.name)+"c") == nil {
			s.exposed.Delete(method)
		}
	}
	return ""
}

func distinct(list []string) []string {
	slices.Sort(list)
	return slices.Compact(list)
}

// topicsOf returns the session's own methods and topics.
func (m *Mesh) topicsOf(s *session) (exposed, subscribed []string) {
	for _, r := range m.table.Snapshot().OfOrigin(originOf(s.name) + "c") {
		if key, ok := keyOfPattern(r.Pattern); ok && key.Kind == linkstate.Topic {
			subscribed = append(subscribed, key.Name)
		} else if ok {
			exposed = append(exposed, key.Name)
		}
	}
	return exposed, subscribed
}

// withdraw removes all routes of a session.
func (m *Mesh) withdraw(s *session) {
	if len(m.table.Snapshot().OfOrigin(originOf(s.name))) > 0 {
		m.apply(s.name, admin.Withdraw{Origin: originOf(s.name)})
	}
}

// topicsFor returns the methods and topics that have a route which is not the session's own. Both
// lists are sorted.
func (m *Mesh) topicsFor(s *session) (exposed, subscribed []string) {
	own := map[string]int{}
	if !m.opts.Server {
		for _, r := range m.table.Snapshot().OfOrigin(originOf(s.name)) {
			own[r.Pattern]++
		}
	}
	m.patterns.lockCounts()
	for pattern, n := range m.patterns.routes {
		if n <= own[pattern] {
			continue
		}
		if topic, ok := strings.CutPrefix(pattern, "topic:"); ok {
			subscribed = append(subscribed, topic)
		} else if topic, ok := unquoted(pattern); ok {
			exposed = append(exposed, topic)
		}
	}
	m.patterns.mu.Unlock()
	slices.Sort(exposed)
	slices.Sort(subscribed)
	return exposed, subscribed
}

func isLiteral(pattern string) bool { return !strings.ContainsAny(pattern, `*%\`) }

// unquoted returns the method that an rpc: pattern matches. ok is false if it has wildcards.
func unquoted(pattern string) (topic string, ok bool) {
	topic = strings.TrimPrefix(pattern, "rpc:")
	if isLiteral(topic) {
		return topic, true
	}
	var b strings.Builder
	for i := 0; i < len(topic); i++ {
		switch c := topic[i]; {
		case c == '*' || c == '%':
			return "", false
		case c == '\\' && i+1 < len(topic):
			i++
		}
		b.WriteByte(topic[i])
	}
	return b.String(), true
}

// exports returns the response to an identity frame: the methods and topics that have a route which
// is not the session's own.
func (m *Mesh) exports(s *session) []byte {
	exposed, subscribed := m.initialAnnouncement(s)
	return wire.AppendTexts(wire.AppendTexts([]byte{wire.MajorArray<<5 | 2}, exposed), subscribed)
}

// brokerConfig returns the response to broker_config: the exposers and subscribers by topic.
func (m *Mesh) brokerConfig() []byte {
	exposers := map[string][]string{}
	subscribers := map[string][]string{}
	for r := range m.table.Snapshot().Routes() {
		hop, err := routetable.ParseHop(r.Address)
		if err != nil || hop.Scheme != "peer" || !isAnnounced(r.Pattern) {
			continue
		}
		lists := subscribers
		topic := strings.TrimPrefix(r.Pattern, "topic:")
		if method, ok := strings.CutPrefix(r.Pattern, "rpc:"); ok {
			lists = exposers
			topic = method
		}
		name := strings.ReplaceAll(hop.Name, "$$", "$")
		if !slices.Contains(lists[topic], name) {
			lists[topic] = append(lists[topic], name)
		}
	}
	b := wire.AppendLists(wire.AppendText([]byte{wire.MajorMap<<5 | 2}, "exposers"), exposers)
	return wire.AppendLists(wire.AppendText(b, "subscribers"), subscribers)
}

// hopsOf iterates over the hops that a lookup has found.
func hopsOf(groups []routetable.Group) iter.Seq[*routetable.Hop] {
	return func(yield func(*routetable.Hop) bool) {
		for i := range groups {
			for j := range groups[i].Matches {
				if hop := groups[i].Matches[j].Hop; hop != nil && !yield(hop) {
					return
				}
			}
		}
	}
}

// lookup appends the groups of routes that the node will find for a frame to an address.
func (m *Mesh) lookup(dst []routetable.Group, address string, f *wire.Frame) []routetable.Group {
	snap := m.table.Snapshot()
	return snap.LookupInto(dst, address, propertiesOf(snap, address, f))
}

// propertiesOf returns a reader of the properties that a publish or a request has in its envelope,
// or nil if no route tests any. The envelope's content-type is all that depends on the payload.
func propertiesOf(snap *routetable.Snapshot, address string, f *wire.Frame) func(string) (string, bool) {
	if !snap.HasWhen() {
		return nil
	}
	e := envelope{id: f.ID.Bytes(), hasID: f.HasID, flags: f.Flags}
	if f.Type == wire.Request {
		e.hasID = true
		e.flags = byte(f.ID.Form)
	}
	if f.Target != nil {
		e.subject = f.Name
	}
	if _, raw := oneByteString(f.Data); raw {
		e.data = []byte{0x81, 0x40} // an array of one empty byte string
	}
	return (&dataplane.Message{Payload: appendEnvelope(nil, address, nil, &e)}).Property
}
