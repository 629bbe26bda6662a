package mesh

import (
	"iter"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/wire"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

// Rows of the table are all that says who gets what:
//
//	topic:T  --> peer:NAME   all; its note is how far back a subscriber looks (msg_from=…)
//	rpc:T    --> peer:NAME   first (first_up) or any (round_robin, less_busy)
//	node:N   --> peer:NAME   first; of a pool's member group@… also node:group as a method, fallback
//
// Their origins are below peer:NAME/: c what NAME has said, n what it is called.

// originOf is the prefix of the origins of a twin's rows.
func originOf(name string) string { return "peer:" + url.PathEscape(name) + "/" }

// hopOf is the address of a twin's hop.
func hopOf(name string) string { return "peer:" + strings.ReplaceAll(name, "$", "$$") }

const notePrefix = "msg_from="

// topicRoute is the row of a subscription. lookBack is in nanoseconds.
func topicRoute(name, topic string, lookBack float64) routetable.Route {
	r := routetable.NewRoute("topic:"+topic, hopOf(name))
	r.Origin = originOf(name) + "c"
	if lookBack > 0 {
		r.Note = notePrefix + strconv.FormatFloat(lookBack, 'g', -1, 64)
	}
	return r
}

// methodRoute is the row of an exposed method; ok is false where no row can have the name.
func (m *Mesh) methodRoute(name, topic string) (r routetable.Route, ok bool) {
	pattern, ok := routetable.QuotePattern("rpc:" + topic)
	r = routetable.NewRoute(pattern, hopOf(name))
	r.Origin = originOf(name) + "c"
	r.Pick, r.Balance = m.pick()
	return r, ok
}

// pick is how one of several exposers is chosen.
func (m *Mesh) pick() (routetable.Pick, routetable.Balance) {
	switch m.opts.Policy {
	case "round_robin":
		return routetable.PickAny, routetable.RoundRobin
	case "less_busy":
		return routetable.PickAny, routetable.LeastBusy
	}
	return routetable.PickFirst, routetable.LeastBusy
}

// applyPolicy has the rows of methods and pools that are there already chosen by the policy of now.
func (m *Mesh) applyPolicy() {
	pick, balance := m.pick()
	var commands []admin.Command
	for r := range m.table.Snapshot().Routes() {
		chosen := strings.HasPrefix(r.Pattern, "rpc:") || strings.HasPrefix(r.Pattern, "node:") && r.Fallback
		if chosen && strings.HasPrefix(r.Origin, "peer:") && (r.Pick != pick || r.Balance != balance) {
			route := *r
			route.Pick, route.Balance = pick, balance
			commands = append(commands, admin.Assert{Route: route})
		}
	}
	if len(commands) > 0 {
		m.apply("", admin.Together{Commands: commands})
	}
}

// nameRoutes are the rows by which a twin is named in a direct request.
func (m *Mesh) nameRoutes(name string) []routetable.Route {
	var routes []routetable.Route
	if pattern, ok := routetable.QuotePattern("node:" + name); ok {
		r := routetable.NewRoute(pattern, hopOf(name))
		r.Pick = routetable.PickFirst
		routes = append(routes, r)
	}
	if group, _, ok := strings.Cut(name, "@"); ok && group != "" {
		if pattern, ok := routetable.QuotePattern("node:" + group); ok {
			r := routetable.NewRoute(pattern, hopOf(name))
			r.Pick, r.Balance = m.pick()
			r.Fallback = true
			routes = append(routes, r)
		}
	}
	return routes
}

// writeNameRoutes writes the rows by which a twin is called. They stay where it keeps what it has.
func (m *Mesh) writeNameRoutes(s *session) {
	m.apply(s.name, admin.Setup{Origin: originOf(s.name) + "n", Routes: m.nameRoutes(s.name)})
}

// apply gives a command of a peer to the table. What the table does not do is logged: the peer has done nothing wrong.
func (m *Mesh) apply(from string, cmd admin.Command) (routetable.Change, bool) {
	ch, err := m.core.Do(admin.Caller{User: from, Via: "mesh"}, cmd)
	if err != nil {
		m.opts.Log.Warn("a peer's rows could not be written", "peer", from, "error", err)
	}
	return ch, err == nil
}

// subscribe writes a row; false where it cannot be.
func (m *Mesh) subscribe(s *session, topic string, lookBack float64) bool {
	_, ok := m.apply(s.name, admin.Assert{Route: topicRoute(s.name, topic, lookBack)})
	return ok
}

// expose is subscribe for a method.
func (m *Mesh) expose(s *session, topic string) bool {
	r, ok := m.methodRoute(s.name, topic)
	if !ok {
		return false
	}
	_, ok = m.apply(s.name, admin.Assert{Route: r})
	return ok
}

// unsubscribe takes a row away; false where there was none.
func (m *Mesh) unsubscribe(s *session, topic string) bool {
	return m.retract(s, topicRoute(s.name, topic, 0))
}

// unexpose is unsubscribe for a method.
func (m *Mesh) unexpose(s *session, topic string) bool {
	r, ok := m.methodRoute(s.name, topic)
	return ok && m.retract(s, r)
}

func (m *Mesh) hasRoute(r routetable.Route) bool {
	return m.table.Snapshot().Find(r.Pattern, r.Address, r.Origin) != nil
}

func (m *Mesh) retract(s *session, r routetable.Route) bool {
	ch, ok := m.apply(s.name, admin.Unsubscribe{Origin: r.Origin, Pattern: r.Pattern, Address: r.Address})
	return ok && len(ch.Removed) > 0
}

// replaceRoutes puts what a twin says that it has in the place of what it had, or says why not.
func (m *Mesh) replaceRoutes(s *session, exposers, subscribers []string) (refusal string) {
	var routes []routetable.Route
	for _, topic := range distinct(subscribers) {
		if m.checkTopic(s, topic) == "" {
			r := topicRoute(s.name, topic, 0)
			if old := m.table.Snapshot().Find(r.Pattern, r.Address, r.Origin); old != nil {
				r.Note = old.Note // how far it looks back is said by subscribe alone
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
		return "the rows cannot be written"
	}
	return ""
}

// distinct sorts a list, and leaves each name once.
func distinct(list []string) []string {
	slices.Sort(list)
	return slices.Compact(list)
}

// topicsOf gives the methods and topics that a twin has said it has.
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

// withdraw takes all rows of a twin away.
func (m *Mesh) withdraw(s *session) {
	if len(m.table.Snapshot().OfOrigin(originOf(s.name))) > 0 {
		m.apply(s.name, admin.Withdraw{Origin: originOf(s.name)})
	}
}

// topicsFor gives the methods and topics that somebody other than a twin has, sorted (get_topics).
func (m *Mesh) topicsFor(s *session) (exposed, subscribed []string) {
	own := map[string]int{}
	if !m.opts.Server {
		for _, r := range m.table.Snapshot().OfOrigin(originOf(s.name)) {
			own[r.Pattern]++
		}
	}
	m.patterns.mu.Lock()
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

// unquoted gives the method that a pattern of rpc: names, where it names one alone.
func unquoted(pattern string) (topic string, ok bool) {
	topic = strings.TrimPrefix(pattern, "rpc:")
	if !strings.ContainsAny(topic, `*%\`) {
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

// exports is the data of an identity's answer: what somebody other than the twin exposes, and what somebody other subscribes to.
func (m *Mesh) exports(s *session) []byte {
	exposed, subscribed := m.initialAnnouncement(s)
	return wire.AppendTexts(wire.AppendTexts([]byte{wire.MajorArray<<5 | 2}, exposed), subscribed)
}

// brokerConfig is what broker_config tells: who exposes and who subscribes.
func (m *Mesh) brokerConfig() []byte {
	exposers, subscribers := map[string][]string{}, map[string][]string{}
	for r := range m.table.Snapshot().Routes() {
		hop, err := routetable.ParseHop(r.Address)
		if err != nil || hop.Scheme != "peer" || !isAnnounced(r.Pattern) {
			continue
		}
		lists, topic := subscribers, strings.TrimPrefix(r.Pattern, "topic:")
		if method, ok := strings.CutPrefix(r.Pattern, "rpc:"); ok {
			lists, topic = exposers, method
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
