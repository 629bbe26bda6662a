package sim

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// The model treats a hub and its sites as one router, which has the hub's table and the receivers
// of all nodes. A site lists every name that its scenario uses. This file starts those nodes, and
// says which connections a copy depends on. join_gaps.go says what a node may not know.

// addHub starts a node with a state directory, in which it keeps its sites' subscriptions across a
// restart. Sites may also join a member.
func (w *world) addHub(s Step) {
	if n := w.newNode(s); n != nil {
		n.openState()
		n.startFirst()
	}
}

// addSite starts a node that joins a hub. It lists "names", or else every name and topic. With
// "failover" it may also dial the hub's other members. With "of" it is a member of that cluster.
func (w *world) addSite(s Step) {
	hub, ok := w.actors[s[2]].(*node)
	if !ok || hub.isSite() {
		return
	}
	n := w.newNode(s)
	if n == nil {
		return
	}
	w.hubs = nil
	for _, other := range w.nodes {
		if other == hub || w.areMembers(hub.name, other.name) {
			w.hubs = append(w.hubs, other.name)
		}
	}
	n.dials = []string{hub.name}
	if s.has("failover") {
		n.addFailover(hub.name)
	}
	n.joinNames = strings.Split(cmp.Or(s.text("names"), "*,topic:*"), ",")
	n.startedAt = w.now()
	// The model expects the hub's settings to decide, whatever the site's own options say.
	n.deadLetter = hub.deadLetter
	n.isStrict = hub.isStrict
	if s.has("of") {
		n.startMember(s)
	} else {
		n.startFirst()
	}
}

// addFailover gives the hop of a hub's member the addresses of the other members.
func (n *node) addFailover(hub string) {
	var hop dataplane.Hop
	for _, other := range n.world.hubs {
		if other != hub {
			n.dials = append(n.dials, other)
			hop.Failover = append(hop.Failover, must(routetable.ParseHop("amqp://"+other)))
		}
	}
	n.setHop(hub, &hop)
}

// join lets a site's router join its hub.
func (n *node) join() {
	if n.isSite() {
		must(n, n.router.Join("amqp://"+n.dials[0], n.joinNames...))
	}
}

// checkJoined checks that each site has joined again after the faults, and that the hub says so too.
func (w *world) checkJoined() {
	sites := 0
	listed := 0
	for _, n := range w.nodes {
		for _, s := range n.router.Sites() {
			if !s.IsLost || s.IsAwaited { // A member remembers a site that has moved to another.
				listed++
			}
		}
		if !n.isSite() {
			continue
		}
		sites++
		if hub, _ := n.router.Hub(); !hub.IsJoined {
			w.violate(noTrace, "join", nil, "%s has not joined its hub: %+v", n.name, hub)
		}
	}
	if listed != sites {
		w.violate(noTrace, "sites", nil, "the hub has or awaits %d sites, and there are %d", listed, sites)
	}
}

func (s *settings) isSite() bool { return len(s.dials) > 0 }

func (h *history) hasJoin() bool { return len(h.hubs) > 0 }

func (h *history) isHub(node string) bool { return slices.Contains(h.hubs, node) }

// isInJoin reports whether a node is the hub, one of its members, or a site.
func (h *history) isInJoin(node string) bool { return h.isHub(node) || h.settings[node].isSite() }

// tableOf returns the node whose configured routes apply to the messages that enter at a node.
func (h *history) tableOf(node string) string {
	if s := h.settings[node]; s.isSite() {
		return s.dials[0]
	}
	return node
}

// passHub returns the position of a copy that leaves the table. An outsider cannot tell whether a
// site's own message has skipped the hub, so its path always leads through the hub.
func (f *flight) passHub(at position) position {
	if hub := f.tableOf(at.node); hub != at.node {
		at.last = f.extend(at.last, at.node, hub, "")
		at.node = hub
	}
	return at
}

// mayBeLostOnLine reports whether a site's message may have been on its line when that broke. It is
// then in doubt, even if the hub has no route for it.
func (h *history) mayBeLostOnLine(a *attempt) bool {
	hub := h.tableOf(a.node)
	return hub != a.node && len(h.breaksOn(paths{{last: h.extend(nil, a.node, hub, "")}}, a.span)) > 0
}

// mayWaitForLine reports whether a copy may have waited for a distant site until it moved to another
// worker. The delay of its line makes a site's receiver a slow one.
func (h *history) mayWaitForLine(p path, during span) bool {
	s := h.settings[p.last.first]
	return s.isSite() && s.delay > 0 && during.to-during.from >= reassignAfter
}

// mayAwaitFirstCredit reports whether the hub has had the route of a site's receiver, but no credit,
// for so long that the hop was stuck. A site gives credit only when its attach is answered.
func (h *history) mayAwaitFirstCredit(p path, during span) bool {
	r := h.routeOf(p.place)
	if r == nil || !h.settings[r.node].isSite() {
		return false
	}
	wait := span{r.added.from, r.added.to + h.settings[r.node].delay}
	return wait.to-wait.from >= stuckAfter && wait.overlaps(during)
}

// mayOverlapAtHub reports whether a subscriber has attached before the hub knew that another had left
// its site. It then gets later messages ahead of those that come back from there.
func (w *world) mayOverlapAtHub(x *arrival, f fate) bool {
	later := w.routeOf(x.place)
	if later == nil || !later.getsCopies() || !w.hasJoin() {
		return false
	}
	return slices.ContainsFunc(w.routes, func(left *route) bool {
		unknown := span{left.removed.to, left.removed.to + 2*w.lineDelay()}
		hasMoved := w.settings[left.node].isSite() && left.node != later.node && f.reaches(left.address)
		return hasMoved && unknown.contains(later.added.from) && x.message.attempts[0].from <= later.added.to
	})
}

// hasFailedOnLine reports whether a transfer of a message between nodes may have failed before an arrival.
func (w *world) hasFailedOnLine(x *arrival) bool {
	return slices.ContainsFunc(w.net.crossingsOf(x.message), func(c crossing) bool { return c.mayHaveFailedBy(x.from) })
}

// lineDelay returns the longest time that a byte takes between two nodes.
func (h *history) lineDelay() (delay time.Duration) {
	for _, s := range h.settings {
		delay = max(delay, s.delay)
	}
	return delay
}

// legsUsing returns the legs whose copies may use the selected connections. A site's one connection
// carries both directions. A path names one member of the hub, but its copy may pass any of them.
func (h *history) legsUsing(x between) (legs []between) {
	if !h.hasJoin() {
		return []between{x}
	}
	alike := func(node string) []string {
		if h.isHub(node) {
			return h.hubs
		}
		return []string{node}
	}
	if h.isHub(x.first) && h.isHub(x.second) {
		for name, s := range h.settings {
			if s.isSite() {
				legs = append(legs, h.legsUsing(between{name, x.first})...)
			}
		}
		return append(legs, x)
	}
	for _, first := range alike(x.first) {
		for _, second := range alike(x.second) {
			legs = append(legs, between{first, second})
			if h.isHub(second) {
				legs = append(legs, between{second, first})
			}
		}
	}
	return legs
}
