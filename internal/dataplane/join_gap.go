package dataplane

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/interest"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/join"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// When a site and its hub meet again, the subscribers that may have missed an accepted message are
// closed, as between members (member_gap.go):
//
//	the subscriber is           and is closed if
//	at the site                 the hub remembers its subscription, and that has a gap
//	                            the hub does not remember it, and the name has or had other takers,
//	                            or a message for it has been accepted without its receivers
//	anywhere else               the site has served its name alone

// gapDoubt says whether a new link's subscribers have a gap, before the hub has looked at their name.
type gapDoubt uint8

const (
	noDoubt       gapDoubt = iota
	gapUnlessSole          // they have one unless the name has no other takers
)

// judgeReturn decides whether the subscribers behind a site's new link have a gap. earlier is what the
// hub remembers of their interest, or nil. The caller holds x.mu.
func (x *siteSet) judgeReturn(sub, earlier *subscription, attach *wire.Attach) {
	wasSole := hasTrueProperty(attach, soleProperty)
	_, isLiteral := pattern.LiteralOf(sub.Pattern)
	hasRoutedNothing := x.node.stats.count.plans.Load() == 0 && x.node.cluster.membership.Load() == nil
	servedBy, wasMissed := x.missed.Get(sub.Pattern)
	switch {
	case !sub.GetsCopies() || !hasTrueProperty(attach, resumesProperty):
	case earlier != nil:
		if earlier.hasGap.Load() {
			x.tellGap(sub)
		}
	case wasMissed && servedBy != sub.site.NodeID:
		x.tellGap(sub)
	case wasSole && hasRoutedNothing && (isLiteral || len(x.byProcess) == 1): // It has started before its hub.
		sub.doubtUntil = now() + int64(joinWait) // See closeUnproven.
	case wasSole && isLiteral:
		sub.doubt = gapUnlessSole
		sub.doubtUntil = now() + int64(joinWait)
	default:
		x.tellGap(sub)
	}
}

// resolveDoubt ends a subscription's doubt with the first answer for its name. But a site that has
// come from another member may have left a route there, which is about to go. The caller holds x.mu.
func (x *siteSet) resolveDoubt(table *routetable.Snapshot, sub *subscription, facts join.Facts) {
	switch {
	case sub.doubt == noDoubt, join.Decide(facts).IsSole:
	case join.Decide(x.withoutTwins(table, sub, facts)).IsSole && now() < sub.doubtUntil:
		x.timed[sub.Pattern] = true
		return
	default:
		x.tellGap(sub)
	}
	sub.doubt = noDoubt
}

// withoutTwins takes the members' routes that are like one of the site's own out of a name's facts. A member
// that is not connected cannot withdraw its route, so the doubt then lasts longer.
func (x *siteSet) withoutTwins(table *routetable.Snapshot, sub *subscription, facts join.Facts) join.Facts {
	var twins join.Takers
	routes, _ := table.RowsOf(sub.Pattern, unlimited)
	for _, r := range routes {
		if in, _ := interest.Of(r); strings.HasPrefix(r.Origin, routetable.OriginMember) && sub.site.subscriptions[in] != nil {
			twins.Add(r, sub.Pattern)
			if x.node.cluster.isApart(strings.TrimPrefix(r.Address, "link:")) {
				sub.doubtUntil = now() + int64(joinWait)
			}
		}
	}
	facts.Others = facts.Others.Without(twins)
	return facts
}

// tellGap has the subscribers behind a subscription closed, now or when their site returns. The
// caller holds x.mu.
func (x *siteSet) tellGap(sub *subscription) {
	if sub.receiver == nil {
		sub.hasGap.Store(true)
		return
	}
	u := &sub.site.line.updates
	u.pending.AddGap(sub.Pattern)
	sub.gapRound = u.rounds + 1
	x.notePending(sub.site)
}

// mayOweGap reports whether the site has not confirmed the update with a subscription's latest gap.
func (u *siteUpdates) mayOweGap(sub *subscription) bool { return sub.gapRound > u.confirmedRounds }

// closeUnproven handles the names that a site has served with the hub's leave, until its latest answer. Only
// the subscribers that the hub has just heard of can have missed those messages. The caller holds no lock.
func (x *siteSet) closeUnproven(line *siteLine, served []string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, own := range served {
		for sub := range x.byName[own] {
			if sub.site != line.site && now() < sub.doubtUntil {
				x.tellGap(sub)
			}
		}
	}
}

// noteLeaving records that a receiver may have had messages, which a subscriber that the hub does not know
// yet has missed. The caller holds the receiver's lock.
func (x *siteSet) noteLeaving(r *receiver) {
	if !x.hasAny.Load() || r.private || r.isTap || r.isPattern {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if !r.toSite() {
		x.noteMissed(r.address, nil)
	} else if r.conn.transport.Engine.IsOpen() { // Otherwise its lost route shows that.
		x.noteMissed(r.address, r.join.Load().subscription.site)
	}
}

// closeOtherSubscribers handles the patterns that a site has served alone. The caller holds no lock.
func (x *siteSet) closeOtherSubscribers(line *siteLine, served []string) {
	if len(served) == 0 {
		return
	}
	x.mu.Lock()
	account := line.account
	x.mu.Unlock()
	served = slices.DeleteFunc(served, func(text string) bool {
		name, isLiteral := pattern.LiteralOf(text)
		return isLiteral && !account.Send.Allow(name) // The hub would have refused those messages.
	})
	if list := x.node.cluster.membership.Load(); list != nil {
		x.node.cluster.local.with(func(s *interestSet) { s.AnnounceGaps(maps.Keys(list.Others), served) })
	}
	x.closeSubscribersOf(served, line.site, "the site "+line.site.Name)
}

// closeSubscribersOf tells this router's subscribers of some patterns of a gap, except those at the
// site that has served them. That site has skipped the hub's routes, so its own subscribers behind
// those are told too. who has accepted the messages. The caller holds no lock.
func (x *siteSet) closeSubscribersOf(patterns []string, except *site, who string) {
	table := x.node.table.Snapshot()
	behind := subscribers{names: map[string]bool{}}
	missed := subscribers{names: map[string]bool{}, behind: &behind}
	for _, text := range patterns {
		if name, isLiteral := pattern.LiteralOf(text); isLiteral {
			missed.addName(table, name, 0)
		} else if p, err := pattern.Compile(text); err == nil {
			missed.addPattern(table, p)
		}
	}
	x.mu.Lock()
	origins := append(x.tellSites(&missed, except), x.tellSites(&behind, nil)...)
	x.mu.Unlock()
	x.node.scheduleGap(origins, who)
}

// tellSites tells the sites' subscribers of some names of a gap, and returns the origins of the other
// subscribers. It goes by the names, because a site that is just returning replaces its routes. The
// caller holds x.mu.
func (x *siteSet) tellSites(missed *subscribers, except *site) (origins []string) {
	for name := range missed.names {
		x.noteMissed(name, except)
		own, _ := routetable.QuotePattern(name)
		for sub := range x.byName[own] {
			if sub.GetsCopies() && sub.site != except {
				x.tellGap(sub)
			}
		}
	}
	for _, r := range missed.routes {
		_, isLiteral := pattern.LiteralOf(r.Pattern)
		if s := x.byOrigin[r.Origin]; s == nil || (s != except && !isLiteral) {
			origins = append(origins, strings.Clone(r.Origin))
		}
	}
	return origins
}

// maxMissedNames bounds the names that noteMissed records. The oldest are forgotten first.
const maxMissedNames = 10_000

// noteMissed records that a message for a name was accepted without the subscribers that have no route
// here. Even a name without other takers can be missed, if a route leads to it. by is the site that has
// served the message alone, or nil. The caller holds x.mu.
func (x *siteSet) noteMissed(name string, by *site) {
	own, _ := routetable.QuotePattern(name)
	for sub := range x.byName[own] {
		if sub.origin == "" && sub.site != by {
			sub.hasGap.Store(true)
		}
	}
	// The hub may not know of a site yet, as after a crash. The record spares only the name's one server.
	servedBy := ""
	if earlier, wasMissed := x.missed.Get(own); by != nil && (!wasMissed || earlier == by.NodeID) {
		servedBy = by.NodeID
	}
	x.missed.Put(strings.Clone(own), servedBy)
}

// noteSkipped is noteMissed for the names that a lenient fan-out leaves out.
func (x *siteSet) noteSkipped(routes []missingRoute) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, m := range routes {
		x.noteMissed(m.hop.LookupName(), nil)
	}
}

// subscribers collects the subscribers that some names lead to.
type subscribers struct {
	names  map[string]bool
	routes []*routetable.Route
	behind *subscribers // if not nil, it collects those that are reached by a configured route
}

func (x *subscribers) addRoute(r *routetable.Route) {
	if in, isReceivers := interest.Of(r); isReceivers && in.GetsCopies() {
		x.routes = append(x.routes, r)
	}
}

// addName adds the subscribers of a name, and of the names that required routes may lead it to.
func (x *subscribers) addName(table *routetable.Snapshot, name string, depth int) {
	if x.names[name] || depth > routetable.MaxDepth {
		return
	}
	x.names[name] = true
	hasRoutes := false
	for _, r := range table.RoutesFor(name) {
		x.addRoute(r)
		hasRoutes = hasRoutes || routetable.Configured(r.Origin)
	}
	if !hasRoutes {
		return
	}
	for _, m := range table.Explain(name, "", nil).Matches {
		if hop, err := routetable.ParseHop(m.Result); err == nil && hop.IsName() && !m.Optional && !m.Fallback {
			cmp.Or(x.behind, x).addName(table, hop.LookupName(), depth+1)
		}
	}
}

// addPattern adds the subscribers that may have a name of a pattern with wildcards.
func (x *subscribers) addPattern(table *routetable.Snapshot, p *pattern.Pattern) {
	_, routes := table.Where(func(text, origin string) bool {
		name, isLiteral := pattern.LiteralOf(text)
		return !isReplyPattern(text) && (!isLiteral || p.Match(name))
	})
	for r := range routes(0) {
		x.addRoute(r)
		if name, isLiteral := pattern.LiteralOf(r.Pattern); isLiteral {
			x.addName(table, strings.Clone(name), 0)
		}
	}
}

// scheduleGap has the clock call tellGap. The caller may hold a connection's lock.
func (n *Node) scheduleGap(origins []string, who string) {
	if len(origins) == 0 {
		return
	}
	n.log.Warn("receivers may have missed messages that another router accepted: their connections are closed", "router", who, "routes", len(origins))
	n.clock.schedule(func() {
		n.tellGap(origins, who+" may have accepted messages that this connection's receivers did not get")
	})
}

// tellGap tells the subscribers behind some routes of a gap. A client's connection is closed, and a
// site is asked to close its own. The caller holds no lock.
func (n *Node) tellGap(origins []string, why string) {
	conns := map[*conn]bool{}
	n.sites.mu.Lock()
	for _, origin := range origins {
		switch r := n.receiver(strings.TrimPrefix(origin, "link:")); {
		case r != nil && !r.toSite():
			conns[r.conn] = true
		case r != nil:
			n.sites.tellGapOf(r.join.Load().subscription)
		default:
			n.sites.tellGapOf(n.sites.lostAt(origin))
		}
	}
	n.sites.mu.Unlock()
	for c := range conns {
		c.transport.Close(&engine.ConnectionError{Condition: wire.CondConnectionForced, Text: "fingerpost:gap: " + why})
	}
}

// tellGapOf is tellGap for the subscription that has taken the place of another, which may be that
// one itself, or nil.
func (x *siteSet) tellGapOf(sub *subscription) {
	if sub != nil && sub.site.subscriptions[sub.Interest] != nil {
		x.tellGap(sub.site.subscriptions[sub.Interest])
	}
}

// closeSubscribers closes a site's subscribers of the patterns in which the hub has found a gap. The
// caller holds the peer's lock.
func (x *hubJoin) closeSubscribers(patterns []string) {
	var origins []string
	table := x.node.table.Snapshot()
	for _, text := range patterns {
		routes, _ := table.RowsOf(text, unlimited)
		for _, r := range routes {
			in, isReceivers := interest.Of(r)
			if to := x.node.receiver(strings.TrimPrefix(r.Origin, "link:")); isReceivers && in.GetsCopies() && to != nil && !to.isUnanswered() {
				origins = append(origins, to.origin())
			}
		}
	}
	x.node.scheduleGap(origins, "the hub or another site")
}
