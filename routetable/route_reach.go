package routetable

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/route/address"
)

// Not every protocol can reach every other. A route has a barrier if the senders of its pattern
// cannot reach its address. Edits, Lint and Explain warn of it, and a lookup uses the route only if
// no route without a barrier applies. The route is not dropped altogether, for two reasons: the
// sender then gets the hop's refusal at once, and AMQP messages may still pass through a name of
// another protocol.

// barrier is why a route cannot carry the traffic of its pattern.
type barrier uint8

const (
	noBarrier barrier = iota
	fromRelay
	fromHTTP
	fromComponent
	fromCall
	toComponent
	toRelayServer
	// toEventComponent does not lower the route's rank, since events may reach the route's pattern
	// by another route.
	toEventComponent
)

var barrierTexts = [...]string{
	fromRelay:        "relay requests cannot go there: they reach only the servers and topics of their own domain",
	fromHTTP:         "HTTP requests cannot go there: they reach only components, by the rules of a deployment",
	fromComponent:    "requests for components cannot go there: only a component can answer them",
	fromCall:         "Rembus calls cannot go there: an event gives them no answer",
	toComponent:      "messages cannot go to a component: it takes only HTTP requests and the calls of other components",
	toRelayServer:    "messages cannot go to a relay connection: lead the route to relay:DOMAIN/TOPIC",
	toEventComponent: "messages other than events cannot go there: lead the route to event:req/TYPE",
}

// findBarrier returns the barrier of a compiled route.
func (r *Route) findBarrier() barrier {
	from, _ := address.ReservedScheme(r.compiled.pattern.Prefix())
	to, name := r.destination()
	switch {
	case to == NullAddress:
	case from == "relay":
		if to != "relay-conn" && (to != "relay" || areOtherDomains(r.compiled.pattern.Prefix()[len("relay:"):], name)) {
			return fromRelay
		}
	case from == "web":
		if to != "comp" || !Learned(r.Origin) {
			return fromHTTP
		}
	case from == "comp":
		if !isComponentScheme(to) && !r.Optional { // A tap gets its copy, and need not answer.
			return fromComponent
		}
	case isComponentScheme(to) || to == "web":
		return toComponent
	case to == "relay-conn":
		return toRelayServer
	case to == "event" && (from == "rpc" || from == "node") && !r.Optional:
		return fromCall
	case OnlyFrom(to) != "" && OnlyFrom(to) != from:
		return toEventComponent
	}
	return noBarrier
}

func isComponentScheme(scheme string) bool {
	return scheme == "comp" || scheme == "grpc" || scheme == "nats"
}

// destination returns the scheme of a route's address, and its name up to any captured text. Captured
// text never gives the scheme.
func (r *Route) destination() (scheme, name string) {
	if h := r.compiled.match[0].Hop; h != nil && r.compiled.template.literal {
		return h.Scheme, h.Name
	}
	scheme, _ = address.ReservedScheme(r.Address)
	if scheme != "" {
		name, _, _ = strings.Cut(r.Address[len(scheme)+1:], "$")
	}
	return scheme, name
}

// areOtherDomains reports whether the beginnings of two relay names show different domains.
func areOtherDomains(a, b string) bool {
	a, _, hasA := strings.Cut(a, "/")
	b, _, hasB := strings.Cut(b, "/")
	return hasA && hasB && a != b
}

// OnlyFrom returns the scheme that a message's original address must have for the message to be
// accepted by hops of the given lower-case scheme. The routes in between do not matter. It returns
// "" if those hops accept messages to any address.
//
// It serves the router itself.
func OnlyFrom(scheme string) string { return address.TraitsOf(scheme).OnlyFrom }

// isLastResort reports whether the route has a barrier, and so is used only if no route without a
// barrier applies.
func (r *Route) isLastResort() bool {
	return r.barrier != noBarrier && r.barrier != toEventComponent && !r.Optional
}

// withoutLastResorts removes the last-resort routes in place, provided that routes also has a
// required route that can carry the traffic.
func withoutLastResorts(routes []*Route) []*Route {
	carries := func(r *Route) bool { return !r.Optional && !r.isLastResort() && !r.isStandby() }
	if !slices.ContainsFunc(routes, (*Route).isLastResort) || !slices.ContainsFunc(routes, carries) {
		return routes
	}
	return slices.DeleteFunc(routes, (*Route).isLastResort)
}

// warnBarrier appends the warning about a route's barrier.
func warnBarrier(dst []Warning, r *Route) []Warning {
	if b := r.findBarrier(); b != noBarrier {
		dst = append(dst, warning(r, barrierTexts[b]))
	}
	return dst
}

// warnRelayTopic appends a warning if a route leads relay requests to another topic. The route has no
// barrier, since some servers do take such requests.
func warnRelayTopic(dst []Warning, r *Route) []Warning {
	from, _ := address.ReservedScheme(r.compiled.pattern.Prefix())
	if to, _ := r.destination(); from != "relay" || to != "relay" || r.Optional || r.findBarrier() != noBarrier {
		return dst
	}
	return append(dst, warning(r, "a relay request keeps its topic, and the Go client and routectl relay serve answer unavailable for a topic "+
		"that they do not serve: have the new server serve this topic too, unless it answers any topic"))
}

// stops reports whether the barrier stops a message whose original address is addr, once that
// message reaches the barrier's route.
func (b barrier) stops(addr string) bool {
	from, _ := address.ReservedScheme(addr)
	switch b {
	case fromRelay:
		return from == "relay"
	case fromHTTP, fromComponent:
		return from == "web" || from == "comp"
	case fromCall:
		return from == "rpc" || from == "node"
	case toEventComponent:
		return from != "event"
	}
	return b != noBarrier
}

// barred applies barriers to an explanation of a message to addr. A route whose barrier stops the
// message gets the barrier as its problem.
type barred struct{ addr string }

// choose is a choice function for Snapshot.Resolve that follows all routes.
func (x barred) choose(g *Group) []Match {
	matches := slices.Clone(g.Matches)
	for i := range matches {
		if m := &matches[i]; m.Hop != nil && m.Route.barrier.stops(x.addr) {
			m.Hop = nil
			m.Problem = barrierTexts[m.Route.barrier]
		}
	}
	return matches
}

// mark sets the problem of each route of the first lookup that a barrier stops, both in routes and
// in groups.
func (x barred) mark(routes []Explained, groups []Group) {
	for i := range routes {
		if e := &routes[i]; e.Problem == "" && e.Route.barrier.stops(x.addr) {
			e.Hop = ""
			e.Problem = "it cannot carry this traffic"
			e.Warning = barrierTexts[e.Route.barrier]
		}
	}
	for i := range groups {
		groups[i].Matches = x.choose(&groups[i])
	}
}
