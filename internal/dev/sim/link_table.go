package sim

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/routetable"
)

// gateway is a node with link routes, and the tables that its operator has listed.
type gateway struct {
	*node
	listings []*listing // oldest first
	revision uint64
}

// listing holds the configured routes and the drains of one revision of a table.
type listing struct {
	span
	revision uint64
	routes   []listedRoute
	drains   map[string]string
}

type listedRoute struct{ pattern, host, name, mode, pick string }

// deliveryTimeout is the delivery timeout of every gateway.
const deliveryTimeout = 30 * time.Second

// addGateway starts a node whose listener has the "home" that is given, if any. "memory" and "frame" are as
// for a node. Its message routes wait long for a broker, so that only a fault makes them give up.
func (w *linkWorld) addGateway(s Step) {
	options := slices.DeleteFunc(slices.Clone(s.options()), func(o string) bool { return strings.HasPrefix(o, "home") })
	if n := w.newNode(slices.Concat(Step{"node", s[1], "timeout=" + deliveryTimeout.String(), "routeWait=100ms"}, options)); n != nil {
		n.home = s.text("home")
		n.startFirst()
		w.gateways = append(w.gateways, &gateway{node: n})
	}
}

func (w *linkWorld) gateway(name string) *gateway {
	if i := slices.IndexFunc(w.gateways, func(g *gateway) bool { return g.name == name }); i >= 0 {
		return w.gateways[i]
	}
	return nil
}

// edit runs routectl's add, set, replace or delete. Only replace takes several addresses, and delete takes all.
func (n *node) edit(s Step) {
	var columns []routetable.Column
	for _, option := range s.options() {
		key, value, _ := strings.Cut(option, "=")
		columns = append(columns, func(op *routetable.Op) { must(op, routetable.SetColumn(op, key, value)) })
	}
	var err error
	switch s[2] {
	case "add":
		_, err = n.table.Add(s[3], s[4], columns...)
	case "set":
		_, err = n.table.Set(s[3], s[4], columns...)
	case "replace":
		_, err = n.table.ReplaceAll(s[3], strings.Split(s[4], ","), columns...)
	case "delete":
		_, err = n.table.DeletePattern(s[3])
	default:
		panic("edit takes add, set, replace or delete, and not " + s[2])
	}
	if err != nil {
		n.world.log("%s refuses the edit: %v", n.name, err)
	}
}

// rollBack undoes the last changes of routes and drains, as many as "back" says.
func (n *node) rollBack(s Step) {
	if n.world.links == nil || n.world.links.gateway(n.name) == nil {
		return
	}
	listings := n.world.links.gateway(n.name).listings
	if _, err := n.table.Rollback(routetable.Author{}, listings[max(len(listings)-1-s.number("back", 1), 0)].revision); err != nil {
		n.world.log("%s refuses the rollback: %v", n.name, err)
	}
}

// undrain ends the drains that a rollback has brought back.
func (g *gateway) undrain() {
	for name := range g.table.Snapshot().Objects() {
		must(g.table.Apply(routetable.Op{Verb: routetable.VerbObject, Object: name}))
	}
}

// noteTable records a new listing if the table has changed.
func (w *linkWorld) noteTable(g *gateway) {
	if g.listings != nil && g.table.Revision() == g.revision {
		return
	}
	table := g.table.Snapshot()
	g.revision = table.Revision()
	x := &listing{revision: g.revision, drains: maps.Clone(table.Objects())}
	for r := range table.Routes() {
		if rest, ok := strings.CutPrefix(r.Address, "amqp://"); ok && cmp.Or(r.Origin, "operator") == "operator" {
			host, name, _ := strings.Cut(rest, "/")
			x.routes = append(x.routes, listedRoute{r.Pattern, host, name, r.Mode.String(), r.Pick.String()})
		}
	}
	if len(g.listings) > 0 {
		last := g.listings[len(g.listings)-1]
		if slices.Equal(last.routes, x.routes) && maps.Equal(last.drains, x.drains) {
			return
		}
		last.to = w.now()
	}
	w.edits++
	w.editedAt = w.now()
	x.span = span{w.now(), never}
	g.listings = append(g.listings, x)
}

// lead is where a table routes a link, or the message of an anonymous sender. The model supports
// literal patterns and link routes for "*", but no fallbacks.
type lead struct {
	places  []linkPlace // the candidates, of which the link gets one
	drained []linkPlace // the first hops that would be in places if they were not drained
	// the places of the address's message routes, even if a link route hides them
	routed     []linkPlace
	isFirst    bool // the first place is preferred
	byMessages bool // the node serves the link itself
	fansOut    bool // byMessages is set, and one table has several message routes
	isUnrouted bool // byMessages is set, and no message route matches or it is drained
	goesHome   bool // no route claims it
	isBlocked  bool // there is no home, or all brokers are drained
}

// linkPlace is a queue of a broker. via is the intermediate node, if there is one.
type linkPlace struct{ via, broker, queue string }

func (x *listing) matching(pattern string, modes ...string) []listedRoute {
	return slices.DeleteFunc(slices.Clone(x.routes), func(r listedRoute) bool { return r.pattern != pattern || !slices.Contains(modes, r.mode) })
}

// linkRoutes returns the routes of a pattern that pass a link. The mode link-senders wins, unless
// both modes share a pick and so form one group.
func (x *listing) linkRoutes(pattern string, isSender bool) []listedRoute {
	links := x.matching(pattern, "link")
	senders := x.matching(pattern, "link-senders")
	switch {
	case !isSender || len(senders) == 0:
		return links
	case len(links) > 0 && links[0].pick == senders[0].pick && links[0].pick != "all":
		return x.matching(pattern, "link", "link-senders")
	}
	return senders
}

func (x *listing) lead(home, address string, isSender bool) (l lead) {
	routes := x.linkRoutes(address, isSender)
	messageRoutes := x.matching(address, "message")
	if len(routes) == 0 && address != "" {
		routes = x.linkRoutes("*", isSender)
	}
	for _, r := range messageRoutes {
		l.routed = append(l.routed, linkPlace{broker: r.host, queue: r.name})
	}
	switch {
	case len(routes) > 0:
	case isSender && len(messageRoutes) > 0:
		return lead{routed: l.routed, byMessages: true, fansOut: len(messageRoutes) > 1, isUnrouted: !x.routesMessages(address)}
	case home == "":
		return lead{byMessages: true, isUnrouted: true}
	default:
		routes = x.matching(home, "link")
		l.goesHome = true
	}
	for _, r := range routes {
		p := linkPlace{broker: r.host, queue: cmp.Or(strings.ReplaceAll(r.name, "$1", address), address)}
		if !x.isDrained(p.broker, p.queue) {
			l.places = append(l.places, p)
			l.isFirst = r.pick == "first"
		} else {
			l.drained = append(l.drained, p)
		}
	}
	l.isBlocked = len(l.places) == 0
	return l
}

func (x *listing) isDrained(broker, queue string) bool {
	return x.drains["drain/amqp://"+broker] != "" || x.drains["drain/amqp://"+broker+"/"+queue] != ""
}

// routesMessages reports whether an address has message routes, and none of them is drained.
func (x *listing) routesMessages(address string) bool {
	routes := slices.DeleteFunc(slices.Clone(x.routes), func(r listedRoute) bool { return r.pattern != address || r.mode != "message" })
	return len(routes) > 0 && !slices.ContainsFunc(routes, func(r listedRoute) bool { return x.isDrained(r.host, r.name) })
}

// leadsDuring returns where a node's tables routed an address during a period, including through a
// second node.
func (w *linkWorld) leadsDuring(g *gateway, address string, isSender bool, during span) (all lead) {
	all.isFirst = true
	for _, x := range g.listings {
		if !x.overlaps(during) {
			continue
		}
		l := x.lead(g.home, address, isSender)
		all.merge(l)
		all.goesHome = all.goesHome || l.goesHome
		all.drained = append(all.drained, l.drained...)
		for _, p := range l.places {
			next := w.gateway(p.broker)
			if next == nil {
				_, exists := w.actors[p.broker].(*store)
				all.places = append(all.places, p)
				all.isBlocked = all.isBlocked || !exists
				continue
			}
			further := w.leadsDuring(next, p.queue, isSender, during)
			all.merge(further)
			all.isBlocked = all.isBlocked || w.mayRefuseOpen(next, during)
			for _, p := range further.places {
				all.places = append(all.places, linkPlace{next.name, p.broker, p.queue})
			}
		}
	}
	return all
}

func (l *lead) merge(x lead) {
	l.isFirst = l.isFirst && (x.isFirst || len(x.places) == 1)
	l.routed = append(l.routed, x.routed...)
	l.byMessages = l.byMessages || x.byMessages
	l.fansOut = l.fansOut || x.fansOut
	l.isUnrouted = l.isUnrouted || x.isUnrouted
	l.isBlocked = l.isBlocked || x.isBlocked
}

// mayRefuseOpen reports whether a listener's home has led nowhere at some time.
func (w *linkWorld) mayRefuseOpen(g *gateway, during span) bool {
	return g.home != "" && w.leadsDuring(g, "", true, during).isBlocked
}

// exceeds reports whether a lead allows something that another does not.
func (l *lead) exceeds(other lead) bool {
	hasMorePlaces := slices.ContainsFunc(l.places, func(p linkPlace) bool { return !slices.Contains(other.places, p) })
	return hasMorePlaces || (l.byMessages && !other.byMessages)
}

// onlyBroker returns the single broker connection that all places share, or the zero value if there
// is none.
func (l *lead) onlyBroker() (at linkPlace) {
	for i, p := range l.places {
		p.queue = ""
		if l.byMessages || l.isBlocked || (i > 0 && p != at) {
			return linkPlace{}
		}
		at = p
	}
	return at
}

// editsSince returns the times after t at which the table of any node changed.
func (w *linkWorld) editsSince(t time.Duration) (all []time.Duration) {
	for _, g := range w.gateways {
		for _, x := range g.listings {
			if x.from > t {
				all = append(all, x.from)
			}
		}
	}
	return all
}
