package forwarder

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// A message from a member goes to the receivers that its annotation names, and nowhere else. The
// table is not consulted, so nothing is routed twice and no loop can form. If no receiver takes the
// message, the member gets the reason and decides what to do: try another consumer, wait for a
// route, or send a dead letter.

// fromMember is the state of a connection that a member has opened. The connection's lock guards it.
type fromMember struct {
	name    string
	plans   map[string]*memberPlan // keyed by the encoded entries of the annotation
	sweptAt int64
}

// memberPlan is a plan for the receivers of some interests. It is valid while those interests keep
// their versions.
type memberPlan struct {
	*plan
	interests []*localInterest
	versions  []uint64
}

func (p *memberPlan) isCurrent() bool {
	for i, in := range p.interests {
		if in.Version.Load() != p.versions[i] {
			return false
		}
	}
	return true
}

// routeFromMember replaces the lookup in route, for a message from a member.
func (l *inboundLink) routeFromMember(d *delivery, b *batch) bool {
	c := l.conn
	receivers, _ := d.receivers()
	p := c.planFromMember(l, receivers[1:])
	if p != nil && c.node.traces.Any() && !d.traced {
		d.traceFromMember(p)
	}
	switch {
	case p == nil:
		d.reject(cause.Refused, wire.CondDecodeError, "the annotation "+receiversKey+" is malformed")
	case !p.isFound():
		d.fail(cause.NoReceiver, nil)
	case !c.node.cluster.awaitsDetach(p):
		return c.dispatch(l, d, p, b)
	case p.hasTimeLeft(time.Duration(c.clock() - d.receivedAt)):
		l.hold(heldMessage{delivery: d, why: heldForMembers})
	default:
		d.fail(cause.Late, nil)
	}
	return false
}

// traceFromMember starts a trace record if a trace selects the message's own address or its
// receivers' address.
func (d *delivery) traceFromMember(p *plan) {
	if to, ok := d.To(); ok {
		d.startRecord([]string{view(to), p.address})
	} else {
		d.startRecord([]string{p.address})
	}
}

// screenFromMember reads the head of a message, and reports whether the message should be routed.
func (l *inboundLink) screenFromMember(d *delivery) bool {
	d.scanFromMember()
	receivers, isAlone := d.receivers()
	d.annotated = true
	d.onlyAnnotated = isAlone && !d.scan.MessageAnnotations.Present()
	if len(receivers) == 0 {
		d.reject(cause.Refused, wire.CondDecodeError, "a message from a member lacks the annotation "+receiversKey)
		return false
	}
	d.readHeader()
	if d.isExpired(d.receivedAt) {
		d.fail(cause.Expired, nil)
		return false
	}
	l.conn.learnReplyRoute(d)

	flags := receivers[0]
	if flags&flagPulled != 0 {
		d.ensureExtras().need.set(needReceiver)
	}
	if flags&flagMeshID != 0 {
		d.readMeshID()
	}
	several := flags&flagSeveralHops != 0
	if l.plans.selective.Load() != several {
		l.plans.selective.Store(several)
	}
	if several {
		l.recent.noteSeveral(d.receivedAt)
	}
	// The sender's credit at the member covers an unsettled message. If the message held this
	// link's credit too, a slow receiver would stop the other senders that share the link.
	if !d.Settled && !l.conn.memory.throttled {
		d.uncredited = true
		l.credit.uncredited++
		l.scheduleCredit()
	}
	return true
}

// scanFromMember finds the member's annotation in a message whose format is not AMQP's. Only that
// annotation precedes the opaque part.
func (m *Message) scanFromMember() {
	if !m.isOpaque() || m.scan.Bare != 0 {
		return
	}
	if rest, err := wire.SkipValue(m.Payload); err == nil {
		end := len(m.Payload) - len(rest)
		m.scan = wire.Sections{DeliveryAnnotations: wire.Span{End: uint32(end)}, Bare: end}
	}
}

// receivers returns the value of receiversKey, or nil, and whether that is the only delivery annotation.
func (m *Message) receivers() (value []byte, isAlone bool) {
	var entries wire.Entries
	entries.Reset(m.scan.DeliveryAnnotations.Of(m.Payload))
	for entries.Next() {
		if string(entries.Key()) == receiversKey {
			value, _ = textOf(entries.Value())
			return value, entries.Len() == 1
		}
	}
	return nil, false
}

// planFromMember returns the plan for the entries of an annotation, or nil if they are malformed.
func (c *conn) planFromMember(l *inboundLink, encoded []byte) *plan {
	x := c.member
	if p := x.plans[string(encoded)]; p != nil && p.isCurrent() {
		return p.plan
	}
	entries, ok := parseReceivers(encoded)
	if !ok {
		return nil
	}
	if at := c.clock(); at-x.sweptAt > int64(planSweepInterval) {
		x.sweptAt = at
		maps.DeleteFunc(x.plans, func(_ string, p *memberPlan) bool { return !p.isCurrent() || len(p.interests) == 0 })
	}
	if x.plans == nil || len(x.plans) >= maxPlans {
		x.plans = map[string]*memberPlan{}
	}
	p := c.node.plans.makeMemberPlan(l, entries)
	x.plans[string(encoded)] = p
	return p.plan
}

// makeMemberPlan makes one group from the receivers of each interest. The plan is unmatched if
// none of the required receivers is left.
func (ps *planSet) makeMemberPlan(l *inboundLink, entries []receiversEntry) *memberPlan {
	ps.node.stats.count.plans.Add(1)
	p := &memberPlan{plan: &plan{}}
	b := planner{node: ps.node, plan: p.plan, from: l, all: map[Outlet]*planTarget{}}
	for _, e := range entries {
		in, version, receivers := ps.node.cluster.local.find(e.id)
		if in == nil {
			continue
		}
		p.interests = append(p.interests, in)
		p.versions = append(p.versions, version)
		first := receivers[0].route
		p.address = cmp.Or(p.address, in.Pattern) // Logs and dead letters show it.
		g := routetable.Group{Pattern: in.Pattern, Pick: in.Pick, Balance: first.Balance, HashKey: cmp.Or(first.HashKey, "group-id")}
		for _, x := range receivers {
			if hop, err := routetable.ParseHop(x.route.Address); err == nil {
				g.Matches = append(g.Matches, routetable.Match{Route: x.route, Hop: hop})
			}
		}
		outer := planTarget{optional: e.optional, timeout: e.timeout, hasNodesTimeout: e.hasNodesTimeout, retry: e.retry}
		p.roots = append(p.roots, b.groups([]routetable.Group{g}, &p.lookup, outer, 1)...)
		p.hasRivals = p.hasRivals || e.hasRivals
	}
	for i := range p.groups {
		p.groups[i].byCredit = true
	}
	if b.count.required > 0 || (b.count.optional > 0 && !slices.ContainsFunc(entries, func(e receiversEntry) bool { return !e.optional })) {
		p.markRouted()
	}
	p.prepareCopies()
	return p
}

// unseenCondition returns the condition that tells a member that no receiver has seen its message,
// or "" if a receiver has. The outcome released cannot carry a reason, and is reserved for a
// receiver's own release.
func (d *delivery) unseenCondition() wire.Symbol {
	why := d.extras().failure.cause
	for i := range d.copies {
		switch c := &d.copies[i]; {
		case !c.counts():
		case c.cause == cause.Late:
			why = c.cause
		case c.extras().acquired || c.state == copySent:
			return ""
		}
	}
	return cmp.Or(why.Rule().Member, cause.Busy.Rule().Member)
}

// fromMemberScheme is inletTraits.own of the link on which a member returns replies. It keeps that
// link's plans separate from the plans of all other links.
const fromMemberScheme = "member"

func isReplyPattern(pattern string) bool { return strings.HasPrefix(pattern, replyPrefix) }

// excludes reports whether a route does not apply to the link. A member has already applied the
// shared table to a reply, so only the routes to its requester apply: over a link, or in the mesh.
func (l *inboundLink) excludes(r *routetable.Route) bool {
	if l.inlet.own != fromMemberScheme {
		return false
	}
	kind, _, _ := strings.Cut(r.Origin, ":")
	mesh, _ := routetable.NeighbourSchemes()
	return !isReplyPattern(r.Pattern) || (kind != "link" && kind != mesh)
}
