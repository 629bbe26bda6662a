package mesh

import (
	"strings"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// The data plane delivers to outlets, and knows nothing of topics or methods. A route to a peer: hop
// names only the peer. So the outlet is the peer's session together with what the peer is to be sent:
//
//	route                       address      the session of alice is sent
//	topic:a/b -> peer:alice     topic:a/b    toTopic:     a publish of a/b
//	topic:a/* -> peer:alice     topic:a/b    toPattern:   a publish of a/*, whose first argument is "a/b"
//	rpc:add -> peer:alice       rpc:add      toMethod:    a request for add
//	node:alice -> peer:alice    node:alice   toComponent: a request with the target alice
//
// The last rpc: name on the way to a component is the method of its request, as after rpc:add -> node:alice.
//
// offer.go delivers the publishes, and request_deliver.go the requests.

// subscription is the outlet of one session for one topic, pattern, method or target.
type subscription struct {
	session *session
	subscriptionKey
}

type subscriptionKey struct {
	kind    subscriptionKind
	name    string // the topic, the method, the target, or any other address
	pattern string // set for toPattern
	method  string // the method of a request; empty for toComponent if the request itself names it
	isTopic bool   // the address began with topic:

	isLearned bool // the route comes from a native peer's advertisement
}

type subscriptionKind uint8

const (
	toTopic     subscriptionKind = iota // a publish is sent under its topic
	toPattern                           // a publish is sent under the pattern that matched
	toMethod                            // a request goes to an exposer
	toComponent                         // a request goes to the component that it names
)

// maxSubscriptions bounds a session's cache of subscriptions, which is emptied when it is full.
const maxSubscriptions = 1 << 12

// Outlet returns the subscription that a route to a peer: hop leads to.
func (m *Mesh) Outlet(hop *routetable.Hop, route *routetable.Route, name string) dataplane.Outlet {
	return m.OutletOnWay(hop, route, []string{name})
}

// OutletOnWay is Outlet for the last of the names that have led to the route.
func (m *Mesh) OutletOnWay(hop *routetable.Hop, route *routetable.Route, way []string) dataplane.Outlet {
	name := way[len(way)-1]
	if hop.Name == responderName {
		return m.replyOutletFor(name)
	}
	s := m.loadSession(hop.Name)
	if s == nil {
		return nil
	}
	k := s.keyOf(route, name)
	for _, earlier := range way {
		if method, ok := strings.CutPrefix(earlier, "rpc:"); ok && k.kind == toComponent {
			k.method = method
		}
	}
	return s.subscription(k)
}

// keyOf returns the session's subscription for an address and the route that it matched, which may be nil.
func (s *session) keyOf(route *routetable.Route, name string) subscriptionKey {
	if route == nil {
		return subscriptionKeyOf("", name, false)
	}
	pattern := route.Pattern
	if s.takesPlain(pattern) {
		pattern = ""
	}
	return subscriptionKeyOf(pattern, name, isLearned(route.Origin))
}

// subscriptionKeyOf returns the subscription for the address name, which matched the route pattern.
// An address that is not topic:, rpc: or node: is treated as a topic. byTopic is set for native
// peers: a publish is then sent once under its own topic, whichever patterns matched.
func subscriptionKeyOf(pattern, name string, byTopic bool) subscriptionKey {
	if topic, ok := strings.CutPrefix(name, "topic:"); ok {
		space := strings.TrimPrefix(pattern, "topic:")
		if space != pattern && space != "*" && wire.IsPattern(space) && !byTopic {
			return subscriptionKey{kind: toPattern, name: topic, pattern: space, isTopic: true}
		}
		return subscriptionKey{kind: toTopic, name: topic, isTopic: true, isLearned: byTopic}
	}
	if method, ok := strings.CutPrefix(name, "rpc:"); ok {
		return subscriptionKey{kind: toMethod, name: method, method: method}
	}
	if target, ok := strings.CutPrefix(name, "node:"); ok {
		return subscriptionKey{kind: toComponent, name: target}
	}
	return subscriptionKey{kind: toTopic, name: name}
}

func (s *session) subscription(k subscriptionKey) *subscription {
	s.mu.Lock()
	defer s.mu.Unlock()
	if sub := s.subscriptions[k]; sub != nil {
		return sub
	}
	if s.subscriptions == nil || len(s.subscriptions) >= maxSubscriptions {
		s.subscriptions = map[subscriptionKey]*subscription{}
	}
	sub := &subscription{s, k}
	s.subscriptions[k] = sub
	return sub
}

// current returns the subscription to use in place of sub. It differs from sub if sub belongs to a
// placeholder session that a real session has replaced. The data plane's cache may still hold such a
// subscription.
func (sub *subscription) current() *subscription {
	// The route may have been planned before the peer turned out to be a broker.
	if s := sub.session; sub.kind == toPattern && s.isBroker() && s.takesPlain("topic:"+sub.pattern) {
		return s.subscription(subscriptionKey{kind: toTopic, name: sub.name, isTopic: true})
	}
	if sub.session.placeholder.Load() {
		if s := sub.session.mesh.findSession(sub.session.name); s != nil {
			return s.subscription(sub.subscriptionKey)
		}
	}
	return sub
}

// hasLostLink reports whether the link that advertised this subscription is down. A new connection
// counts as down until its setup is complete. Before that, a publish would be sent without its id,
// and the peer could not recognise a later replay as a duplicate.
func (sub *subscription) hasLostLink() bool { return sub.isLearned && !sub.session.isNative() }

// Present reports whether the peer is connected. A named session also accepts publishes while
// offline. Publishes avoid a silent peer; for requests, shouldDecline decides, because it knows the caller.
func (sub *subscription) Present() bool {
	s := sub.current().session
	if sub.IsAsked() {
		return s.connected.Load()
	}
	return (s.connected.Load() || s.named) && !s.isSilent()
}

// Busy returns the number of unanswered requests.
func (sub *subscription) Busy() int { return int(sub.current().session.pendingCount.Load()) }

// IsAsked reports whether the outlet receives requests. For such outlets, the first of several
// equally busy exposers is picked, as in Rembus.
func (sub *subscription) IsAsked() bool { return sub.kind == toMethod || sub.kind == toComponent }

// Deliver sends copies as publishes or as requests.
func (sub *subscription) Deliver(copies []*dataplane.Copy) (int, error) {
	sub = sub.current()
	if sub.IsAsked() {
		return sub.deliverRequests(copies)
	}
	return sub.deliverPublishes(copies)
}
