package dataplane

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/memberwire"
	"github.com/fingerpost/fingerpost/internal/patience"
	"github.com/fingerpost/fingerpost/routetable"
)

// A copy for a member lists the interests (groups of receivers: see member_interest.go) that should
// get it. All interests of one member that get every message of a plan share one copy. An interest
// that a group may or may not pick gets its own copy, because that copy may come back and be
// rerouted without affecting the other interests.
//
// For example, the member b has two subscribers of "orders" with different selectors that both
// match, and a competing consumer whose turn it is. b gets two copies: one that names both
// subscribers' interests, and one that names the consumer's. memberwire has the format.
//
// Copies travel on the peer's shards (hop_shards.go), where each sender target has its own shard.
// That keeps a sender's messages in order, whichever interests they are for. A large message or a
// slow receiver does not hold up senders with other targets.

// memberTarget is the part of a planTarget that leads to a member.
type memberTarget struct {
	first   *remoteInterest // the only interest, if a group picks the target
	entries map[*remoteInterest]memberwire.Entry
	encoded []byte // the entries, encoded

	names     map[*remoteInterest]nameCounts // the routes to names that need each interest
	servesLeg bool                           // a leg of a fan-out may have no other receivers than these: see planner_fanout.go

	// lacksRoutes is set if some routes were hidden from a lookup that has led here. The way to another
	// target may then pass the same names, and yet not serve them.
	lacksRoutes bool
}

// memberTarget makes t lead to a remote interest, and reports whether its member is still connected.
func (b *planner) memberTarget(t *planTarget, in *remoteInterest, r *routetable.Route) bool {
	q := in.conn.peer.queueFor(&in.conn.peer.endpoint, b.from.memberShardKey())
	if q == nil {
		return false
	}
	t.ensureTimeout(b.node.options.DeliveryTimeout)
	e := memberwire.Entry{ID: in.id, Optional: t.optional, Timeout: t.timeout, HasNodesTimeout: t.hasNodesTimeout, Retry: t.retry}
	if t.inPickOneGroup { // A released copy comes back at once, for the group's next route.
		t.setOutlet(in)
		e.Retry = 0
	} else { // The member retries, since other receivers may have accepted the same copy.
		t.setOutlet(in.conn)
		t.retry = 0
	}
	t.queue = q
	t.isShard = true
	t.member = &memberTarget{first: in, entries: map[*remoteInterest]memberwire.Entry{in: e}}
	t.member.names = map[*remoteInterest]nameCounts{}
	t.member.lacksRoutes = !b.seesWholeTable()
	if !b.under.isTopic() || b.hasFallbackFor(r.Pattern) { // A topic may lose its last subscriber.
		t.member.names[in] = t.names
	}
	b.plan.hops.member = true
	// A route of another origin outlives the remote receiver.
	b.plan.deps.volatile = b.plan.deps.volatile || !strings.HasPrefix(r.Origin, routetable.OriginMember)
	b.tally(t)
	return true
}

// maxFallbackSearch bounds the routes of one pattern that hasFallbackFor reads.
const maxFallbackSearch = 1024

func (b *planner) hasFallbackFor(pattern string) bool {
	routes, _ := b.table.RowsOf(pattern, maxFallbackSearch)
	return slices.ContainsFunc(routes, func(r *routetable.Route) bool { return r.Fallback })
}

// join adds the interest of another target for the same member, as planner.merge does for a hop.
func (t *planTarget) join(other *planTarget) {
	in := other.member.first
	e := other.member.entries[in]
	if old, ok := t.member.entries[in]; ok {
		e.Optional = e.Optional && old.Optional
		e.Timeout = old.Timeout
		e.HasNodesTimeout = old.HasNodesTimeout
		if old.Retry < 0 || (e.Retry >= 0 && old.Retry > e.Retry) { // The higher limit wins, and a negative one is none.
			e.Retry = old.Retry
		}
	}
	t.member.entries[in] = e
	t.member.names[in] = t.member.names[in].with(other.member.names[in]...)
	t.member.lacksRoutes = t.member.lacksRoutes || other.member.lacksRoutes
	t.timeout = max(t.timeout, other.timeout)
}

// concludeMembers encodes the entries of the plan's targets at members.
func (b *planner) concludeMembers() {
	for g, t := range b.plan.targets {
		if t.member == nil {
			continue
		}
		if t.inPickOneGroup {
			b.shareCopy(t)
		}
		if g.rule.ByLoad() {
			if g.sharing == nil {
				g.sharing = newSharing(g.targets)
			}
			t.member.setCompetitors(len(g.targets) > 1)
		}
	}
	for _, t := range b.plan.targets {
		if t.member != nil {
			b.numberLegs(t.member)
			t.member.encode()
		}
	}
}

// numberLegs gives one number to the required interests that the same routes of a fan-out have led to. The
// address's own receivers form a leg only together with an alias.
func (b *planner) numberLegs(t *memberTarget) {
	if !b.hasFanOut {
		return
	}
	var legs []nameCounts
	byID := func(x, y *remoteInterest) int { return cmp.Compare(x.id, y.id) }
	for _, in := range slices.SortedFunc(maps.Keys(t.entries), byID) {
		e := t.entries[in]
		names := t.names[in]
		if e.Optional || (len(names) == 0 && !b.hasAliasInFanOut) {
			continue
		}
		at := slices.IndexFunc(legs, func(leg nameCounts) bool { return slices.Equal(leg, names) })
		if at < 0 {
			at = len(legs)
			legs = append(legs, names)
		}
		e.Leg = uint64(at + 1)
		t.entries[in] = e
	}
	t.servesLeg = len(legs) > 0
}

// shareCopy makes a target that a group may pick use its member's shared copy, if that names the same
// interest. Those receivers get the message anyway, and must not get it twice.
func (b *planner) shareCopy(t *planTarget) {
	in := t.member.first
	shared := b.all[in.conn]
	if shared == nil {
		return
	}
	if e, ok := shared.member.entries[in]; ok {
		e.Optional = e.Optional && t.optional
		shared.member.entries[in] = e
		shared.member.names[in] = shared.member.names[in].with(t.member.names[in]...)
		shared.member.lacksRoutes = shared.member.lacksRoutes || t.member.lacksRoutes
		t.outlet = shared.outlet
	}
}

func (t *memberTarget) setCompetitors(hasCompetitors bool) {
	e := t.entries[t.first]
	e.HasCompetitors = hasCompetitors
	e.MayGetCompetitors = true
	t.entries[t.first] = e
}

func (t *memberTarget) hasInterestsOf(other *memberTarget) bool {
	return maps.EqualFunc(t.entries, other.entries, func(a, b memberwire.Entry) bool { return a.Optional == b.Optional })
}

// requiresAll reports whether t requires each interest that other does, unless its receivers have left.
func (t *memberTarget) requiresAll(other *memberTarget) bool {
	for in, e := range other.entries {
		if mine, ok := t.entries[in]; !e.Optional && !in.gone.Load() && (!ok || mine.Optional) {
			return false
		}
	}
	return true
}

func (t *memberTarget) encode() { t.encoded = encodeEntries(t.entries) }

// encodeEntries encodes entries in the order of their ids.
func encodeEntries(entries map[*remoteInterest]memberwire.Entry) (encoded []byte) {
	byID := func(a, b memberwire.Entry) int { return cmp.Compare(a.ID, b.ID) }
	for _, e := range slices.SortedFunc(maps.Values(entries), byID) {
		encoded = e.Append(encoded)
	}
	return encoded
}

// owedEntries is the part of a member's shared copy that a message still needs.
type owedEntries struct {
	of      *memberTarget
	encoded []byte
}

// leaveOutServed keeps a member's shared copy from those of its receivers that have the message.
func (c *Copy) leaveOutServed(x *served) {
	t := c.plannedTarget().member
	if t == nil {
		return
	}
	owed := maps.Clone(t.entries)
	maps.DeleteFunc(owed, func(in *remoteInterest, _ memberwire.Entry) bool { return slices.Contains(x.hops, in.servedAs) })
	if len(owed) > 0 && len(owed) < len(t.entries) {
		c.ensureExtras().owed = owedEntries{t, encodeEntries(owed)}
	}
}

// entries returns the encoded interests of a copy for a member.
func (c *Copy) entries() []byte {
	t := c.plannedTarget().member
	if x := c.extras().owed; x.of == t {
		return x.encoded
	}
	return t.encoded
}

// hasLostReceiver reports whether the last receiver of an interest has left. The target may be nil.
func (t *memberTarget) hasLostReceiver() bool {
	if t != nil {
		for in, e := range t.entries {
			if !e.Optional && in.gone.Load() {
				return true
			}
		}
	}
	return false
}

// A memberConn is the outlet for a copy that several interests share, and a remoteInterest is the
// outlet for an interest's own copy. These outlets only distinguish a message's copies. The copies
// wait in their sender's shard.

func (x *memberConn) Deliver(copies []*Copy) (int, error) { return copies[0].queue.Deliver(copies) }
func (x *memberConn) Present() bool                       { return !x.peer.down.Load() }
func (x *memberConn) Busy() int                           { return int(x.peer.busyShards.Load()) }

func (in *remoteInterest) Deliver(copies []*Copy) (int, error) { return in.conn.Deliver(copies) }
func (in *remoteInterest) Present() bool {
	return in.isConnected() && !in.isDrained()
}

func (in *remoteInterest) isConnected() bool { return !in.gone.Load() && in.conn.Present() }

func (in *remoteInterest) Busy() int { return int(in.busy.Load()) }

// noteMemberCopies counts the new copies of a plan that leads to members, or comes from one. The
// caller holds the lock of d.conn.
func (d *delivery) noteMemberCopies(at int64) {
	d.toMembers = true
	for i := range d.copies {
		d.copies[i].addRemoteBusy(1)
	}
	if first, _ := d.outerRequiredCopies(); d.link != nil && first != nil { // One shard leads to many receivers.
		if t := first.plannedTarget().member; t != nil {
			d.link.recent.noteRemote(t.first, at)
		}
	}
}

// addRemoteBusy counts a copy that crosses between members, for the consumers that it loads.
func (c *Copy) addRemoteBusy(copies int32) {
	switch t := c.plannedTarget(); {
	case t.member != nil && t.inPickOneGroup:
		t.member.first.busy.Add(copies)
	case t.consumer != nil && c.delivery.plan.isMembers:
		t.consumer.share.fromMembers.Add(copies)
	}
}

func (q *sendQueue) leadsToMember() bool { return q.peer != nil && q.peer.member != nil }

// handleMemberOutcome subtracts an ended copy from its remote interest's busy count. If the member
// has handed the copy back unsent, the copy is treated as if a local send queue had returned it.
// The caller holds the lock of d.conn.
func (d *delivery) handleMemberOutcome(c *Copy) {
	c.addRemoteBusy(-1)
	if d.hasOtherSubscriberFor(c) {
		d.setRole(c, roleDemoted)
	}
	t := c.plannedTarget()
	if t.member != nil && t.inPickOneGroup && c.cause == cause.Accepted {
		t.member.first.noteAccepted(d.conn.clock())
	}
	if c.cause == cause.Accepted && d.link != nil && d.link.held.backlog.endRecall(c) {
		d.conn.node.clock.scheduleRecheck()
	}
	isHandedBack := t.member != nil && c.cause.Rule().Member != "" && c.outcome.Kind == wire.Released
	if !isHandedBack || c.delivery.Settled {
		return
	}
	c.state = copyQueued
	if at := now(); c.cause.IsReassignment() && c.expires <= at && !c.isJob() {
		// The member's timeout begins anew each time, so the copy could pass between hung consumers for ever.
		idleSince := max(t.member.first.acceptedAt.Load(), d.receivedAt)
		work := patience.Hop{IdleFor: time.Duration(at - idleSince), HoldsJob: t.member.first.Busy() > 0}
		if !patience.MayWait(c.describeWait(at), work) {
			c.end(cause.Late, nil)
		}
	}
	subscribersHaveLeft := c.cause == cause.NoReceiver && t.member.first.Pick == routetable.PickAll && !t.inPickOneGroup
	if subscribersHaveLeft && c.counts() && d.canDoWithout(c) {
		d.setRole(c, roleDemoted) // The other required copies decide the outcome.
	}
}

// noteAccepted records that a consumer works. It seldom writes, since other cores read that memory.
func (in *remoteInterest) noteAccepted(at int64) {
	if at-in.acceptedAt.Load() > int64(health.SlowAfter) {
		in.acceptedAt.Store(at)
	}
}

// hasOtherSubscriberFor reports whether a job's receiver has left, and another receiver of its interest
// has a required copy. The job must not fail then, or the other member's source would send it to both
// again. The same holds for any message whose subscribers had left a site before it arrived there.
func (d *delivery) hasOtherSubscriberFor(c *Copy) bool {
	hasLeft := c.cause == cause.Gone || c.cause == cause.Lost
	hasLeftSite := c.cause == cause.NoReceiver && c.leadsToSite()
	if !d.plan.isMembers || !c.counts() || !(hasLeftSite || (hasLeft && c.isJob())) {
		return false
	}
	for i := range d.copies {
		if other := &d.copies[i]; other != c && other.counts() && other.group == c.group {
			return true
		}
	}
	return false
}

// needsAllLegs reports whether a copy for a member must fail if all interests of a leg have gone.
// Otherwise the other legs of a fan-out would accept a message that one router would have held, given to a
// fallback, or counted as skipped. Any holder of the copy may call it.
func (c *Copy) needsAllLegs() bool {
	d := c.delivery
	isSentAgain := !d.Settled && d.link != nil && d.link.kind != inletLink && !d.extras().letter.isLetter
	return c.plannedTarget().member.servesLeg && isSentAgain
}

// canDoWithout reports whether another required copy stands for one whose subscribers have left. In a
// fan-out, that must be a copy for other receivers of the same name. A source's job needs a taker, and a router
// may accept it although its subscribers decline it.
func (d *delivery) canDoWithout(c *Copy) bool {
	for i := range d.copies {
		other := &d.copies[i]
		isTaker := other != c && other.counts() && !(d.isPulled() && other.leadsToRouter())
		if isTaker && (!c.needsAllLegs() || other.plannedTarget().standsFor(c.plannedTarget())) {
			return true
		}
	}
	return false
}

// standsFor reports whether t serves every route that has led to a member's only interest.
func (t *planTarget) standsFor(gone *planTarget) bool {
	isUnserved := func(r *routeCount) bool { return !slices.Contains(t.names, r) }
	return !gone.member.lacksRoutes && len(gone.member.entries) == 1 && len(gone.names) > 0 && !slices.ContainsFunc(gone.names, isUnserved)
}
