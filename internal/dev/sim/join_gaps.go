package sim

import (
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// This file says when a hub or a site may be wrong about the others' routes, and when a subscriber
// may be told of a gap. It does for a join what gaps.go does for a cluster.

const (
	// briefOutage is the longest outage that may close nobody. A site takes the hub for silent 6 s
	// after its last heartbeat, which may have come some seconds before the outage.
	briefOutage = 3 * time.Second

	// joinCrossings bounds how often bytes cross a line from a dial until a gap has been told.
	joinCrossings = 12
)

// joinOutage is a period in which some nodes of a join may be unable to reach each other. It ends when
// they have met again, and have told their subscribers.
type joinOutage struct {
	span
	isBrief bool // the faults were over within briefOutage
}

// outages returns the outages of the lines on which some nodes depend, in order.
func (h *history) outages(nodes ...string) (all []joinOutage) {
	var faults []fault
	for _, node := range nodes {
		s := h.settings[node]
		if s.isSite() {
			faults = append(faults, fault{span: span{s.startedAt, s.startedAt}})
		}
		for _, hub := range s.dials {
			faults = append(faults, h.separations(node, hub)...)
		}
	}
	for _, first := range h.hubs {
		for _, second := range h.hubs {
			if first != second {
				faults = append(faults, h.separations(first, second)...)
			}
		}
	}
	rejoinTakes := redialTakes + joinCrossings*h.lineDelay()
	for _, f := range mergeFaults(faults, rejoinTakes) {
		all = append(all, joinOutage{span{f.from, f.to + rejoinTakes}, f.to-f.from <= briefOutage})
	}
	return all
}

// isCutOffFromHub reports whether a node is a site that may have had an outage during a period.
func (h *history) isCutOffFromHub(node string, during span) bool {
	isDuring := func(o joinOutage) bool { return o.overlaps(during) }
	return h.settings[node].isSite() && slices.ContainsFunc(h.outages(node), isDuring)
}

// mayLackSite reports whether one of some paths ends at a site that may have had an outage.
func (h *history) mayLackSite(ps paths, during span) bool {
	return slices.ContainsFunc(ps, func(p path) bool { return h.isCutOffFromHub(p.last.first, during) })
}

// lifeInJoin is lifeAt for a node of a join.
func (f *flight) lifeInJoin(node string, r *route) (added, removed span) {
	added, removed = f.lifeOf(r)
	if r.node == node && f.isHub(node) {
		return added, removed
	}
	// News crosses two lines from one site to another, and so does a copy.
	lag := 2 * f.lineDelay()
	switch {
	case r.receiver == "": // An edit does not wait for the sites, as an attach does.
		added.to += lag
	case len(f.hubs) > 1:
		added.to += lag + knownAfter
	}
	if added.from <= f.to && f.sharesLinkAtHub(r) { // It also gets the copies that already wait for that link.
		added.from = min(added.from, f.from)
	}
	if r.receiver != "" && removed.to != never {
		removed = span{removed.from - lag, removed.to + lag}
	}
	for _, o := range f.outages(node, r.node) {
		if o.overlaps(added) {
			added.to = f.knownAfterOutage(node, r, added.to, o)
		}
		if r.receiver != "" && o.overlaps(removed) {
			removed.to = max(removed.to, o.to)
		}
		if o.overlaps(f.span) && f.mayBeSkipped(node, r, o) {
			added.to = max(added.to, o.to)
		}
	}
	if r.next != nil { // The next route replaces this one, which keeps the number of possible tables small.
		removed.to = min(removed.to, max(r.removed.to+lag, r.next.added.from))
	}
	added.to = min(added.to, removed.to)
	return added, removed
}

// sharesLinkAtHub reports whether a receiver has attached at a site that already had one like it.
func (h *history) sharesLinkAtHub(r *route) bool {
	return h.settings[r.node].isSite() && slices.ContainsFunc(h.routes, func(other *route) bool {
		isAlike := other.pattern == r.pattern && other.pick == r.pick && other.optional == r.optional && slices.Equal(other.colours, r.colours)
		return other != r && other.node == r.node && isAlike && span{other.added.from, other.removed.to}.contains(r.added.from)
	})
}

// knownAfterOutage returns from when a route counts that was added during an outage. A subscriber
// counts once its attach is answered, unless it may be told of a gap.
func (f *flight) knownAfterOutage(node string, r *route, known time.Duration, o joinOutage) time.Duration {
	if len(f.hubs) == 1 && f.isPromised(node, r, o) {
		return known
	}
	return max(known, o.to)
}

// mayBeSkipped reports whether a message that is sent during an outage may be routed without a route.
// A site that is alone has no configured route of the hub, but the subscribers behind it still count.
func (f *flight) mayBeSkipped(node string, r *route, o joinOutage) bool {
	if r.receiver != "" {
		return !f.isPromised(node, r, o)
	}
	isBehind := func(s *route) bool {
		mayBeTold := func(x joinOutage) bool { return x.overlaps(o.span) && !f.isPromised(node, s, x) }
		isKnown := strings.TrimPrefix(r.address, "route:") == s.pattern && f.holds(s) && s.added.to < o.from
		return isKnown && !slices.ContainsFunc(f.outages(node, s.node), mayBeTold)
	}
	leadsToSubscriber := r.getsCopies() && !r.fallback && slices.ContainsFunc(f.routes, isBehind)
	return !o.isBrief && !leadsToSubscriber
}

// isPromised reports whether a subscriber must get the messages that are accepted at a node during an
// outage, because it has not been told of a gap by its end. A site that restarts while it is alone
// forgets that it owes a gap.
func (f *flight) isPromised(node string, r *route, o joinOutage) bool {
	_, removed := f.lifeOf(r)
	mayForget := f.settings[node].isSite() && !o.isBrief && f.hasStop(node, span{f.from, o.to})
	return r.receiver != "" && r.getsCopies() && removed.from > o.to && !mayForget
}

// lostLink is the end of a link whose client has not left.
type lostLink struct {
	client, node string
	at           time.Duration
}

// checkLostLink checks that a join ends a client's link only for a gap. The other causes are those of
// one router: the client's own node or connection has failed, or the client has choked on a message.
func (w *world) checkLostLink(l lostLink) {
	if !w.isInJoin(l.node) {
		return
	}
	ended := w.blur(l.at, l.client, l.node)
	isSilent := ended.from < ended.to
	isGap := func(g gapNotice) bool { return g.route.receiver == l.client && g.at == l.at }
	isCut := func(f *fault) bool { return f.kind == broken && f.covers(l.client, l.node) && f.overlaps(ended) }
	hasChoked := func(x *arrival) bool {
		return x.consumer == l.client && x.condition == wire.CondInternalError && ended.contains(x.to)
	}
	hasCause := slices.ContainsFunc(w.gaps, isGap) || slices.ContainsFunc(w.faults, isCut) || slices.ContainsFunc(w.arrivals, hasChoked)
	if !hasCause && !isSilent && !w.hasStop(l.node, ended) {
		w.violate(likeOneRouter, "closed", nil, "%s has lost its link at %v without a reason", l.client, l.at)
	}
}

// checkJoinGap checks that a gap is no false alarm.
func (w *world) checkJoinGap(g gapNotice) {
	r := g.route
	told := w.blur(g.at, r.receiver, r.node)
	switch {
	case !r.getsCopies():
		w.violate(gapsAreTold, "to others", nil, "%s, which competes or is a tap, was told of a gap", r.address)
	case w.hasMemberGap(g, told), w.mayHaveMoved(r.node, told) && !w.isOnlyAtItsSite(r):
	case w.isOnlyAtItsSite(r):
		w.violate(gapsAreTold, "own name", nil, "%s was told of a gap at %v, but only %s has its name", r.address, g.at, r.node)
	case !slices.ContainsFunc(w.nodes, func(n *node) bool { return w.mayCauseGap(n.name, r, told) }):
		w.violate(gapsAreTold, "false alarm", nil, "%s was told of a gap at %v, after no fault or a brief one", r.address, g.at)
	}
}

// hasMemberGap reports whether a gap names a member that was separated from the subscriber's own.
func (w *world) hasMemberGap(g gapNotice, told span) bool {
	isRecent := func(s fault) bool { return s.untilRedial().overlaps(told) }
	own := g.route.node
	return w.settings[g.member] != nil && w.areMembers(g.member, own) && slices.ContainsFunc(w.separations(g.member, own), isRecent)
}

// mayHaveMoved reports whether a site may just have joined another member, which does not know its past.
func (w *world) mayHaveMoved(site string, told span) bool {
	return len(w.settings[site].dials) > 1 && w.isCutOffFromHub(site, told)
}

// isOnlyAtItsSite reports whether no message for a subscriber's name can be accepted without its site.
func (w *world) isOnlyAtItsSite(r *route) bool {
	s := w.settings[r.node]
	hasName := func(other *route) bool {
		isElsewhere := other.node != r.node && captures(other.pattern, r.pattern) != nil
		return isElsewhere || other.address == "route:"+r.pattern
	}
	mayBeSkipped := len(w.hubs) > 1 && !s.isStrict // One member does not know what another has skipped.
	isPlain := !strings.HasPrefix(r.pattern, "topic:")
	return s.isSite() && isPlain && !mayBeSkipped && !slices.ContainsFunc(w.routes, hasName)
}

// mayCauseGap reports whether a subscriber may have missed what another node has accepted in an
// outage. That takes a long outage, a crash of the hub, or a subscriber that the hub has not known.
// Only a single hub passes its sites' subscriptions on to its next start.
func (w *world) mayCauseGap(other string, r *route, told span) bool {
	return slices.ContainsFunc(w.outages(other, r.node), func(o joinOutage) bool {
		losesState := func(hub string) bool {
			s := w.settings[hub]
			return slices.ContainsFunc(s.crashes, o.contains) || (s.isMember && w.hasStop(hub, o.span))
		}
		isUnknown := o.overlaps(span{r.added.from, r.added.to + 2*w.lineDelay()})
		return o.overlaps(told) && (!o.isBrief || isUnknown || slices.ContainsFunc(w.hubs, losesState))
	})
}
