package dataplane

import (
	"cmp"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/memberwire"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable"
)

// A message from a member goes to the receivers that its annotation names, and nowhere else. The
// table is not consulted, so nothing is routed twice and no loop can form. If no receiver takes the
// message, the member gets the reason and decides what to do: try another consumer, wait for a
// route, or send a dead letter.
//
// For example, the member a sends a copy that names the interest 7:
//
//	the receivers of 7                                 a gets
//	are attached                                       their outcome
//	have left                                          the reason no-receiver: see unseenCondition
//	are about to be detached, as this router stops     nothing yet: the message is held (member_leave.go)

// fromMember is the state of a connection that a member has opened, or of a site's link at its hub. The
// connection's lock guards it.
type fromMember struct {
	name      string
	interests *localInterests        // those that the messages name
	onlyID    uint64                 // the interest of a site's link, or 0
	plans     map[string]*memberPlan // keyed by the encoded entries of the annotation
	sweptAt   int64

	caughtUpTo uint64 // messages with a next id up to this one need not wait: see member_catchup.go
}

// sender returns the state of the member or the hub that sends on a memberLink.
func (l *inboundLink) sender() *fromMember {
	if h, ok := l.owner.(*interestLink); ok {
		return &h.from
	}
	return l.conn.member
}

// routeFromMember replaces the lookup in route, for a message from a member. It reports whether it
// added copies to b.
func (l *inboundLink) routeFromMember(d *delivery, b *batch) bool {
	c := l.conn
	receivers, _ := d.receivers()
	flags, nextID, entries := memberwire.Split(receivers)
	if (l.held.watched && l.wouldOvertake(b)) || c.mustCatchUp(d, nextID) {
		l.hold(heldMessage{delivery: d, why: heldForMembers})
		return false
	}
	p := c.planFromMember(l, entries, d.Settled)
	if p != nil && c.node.traces.Any() && !d.traced {
		d.traceFromMember(p)
	}
	switch {
	case p == nil:
		d.reject(cause.Refused, wire.CondDecodeError, "the annotation "+memberwire.Key+" is malformed")
	case p.awaitsJoin && l.holdForJoin(d, p):
	case !p.isFound(), p.lacksLeg && flags&memberwire.FlagNeedsAll != 0:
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
		d.reject(cause.Refused, wire.CondDecodeError, "a message from a member lacks the annotation "+memberwire.Key)
		return false
	}
	d.readHeader()
	if d.isExpired(d.receivedAt) {
		d.fail(cause.Expired, nil)
		return false
	}
	l.conn.learnReplyRoute(d)

	l.applySenderFlags(d, receivers[0])

	// The sender's credit at the member covers an unsettled message. If the message held this
	// link's credit too, a slow receiver would stop the other senders that share the link. A site's
	// link has only one interest.
	if !d.Settled && !l.conn.memory.throttled && l.owner == nil {
		d.uncredit()
	}
	return true
}

// applySenderFlags takes over what the member knows of the message and its sender.
func (l *inboundLink) applySenderFlags(d *delivery, flags byte) {
	if flags&memberwire.FlagPulled != 0 {
		d.ensureExtras().need = needReceiver
		d.extra.keeper = keptByEarlierSource
	}
	if flags&memberwire.FlagRecalls != 0 {
		d.ensureExtras().keeper = keptByMemberSource
	}
	if flags&memberwire.FlagAlone != 0 {
		d.ensureExtras().pull.goesAlone = true
	}
	if flags&memberwire.FlagMeshID != 0 {
		d.readMeshID()
	}
	several := flags&memberwire.FlagSeveralHops != 0
	if l.plans.selective.Load() != several {
		l.plans.selective.Store(several)
	}
	if several {
		l.recent.noteSeveral(d.receivedAt)
	}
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
	mesh, _ := address.NeighbourSchemes()
	return !isReplyPattern(r.Pattern) || (kind != "link" && kind != mesh)
}
