package forwarder

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// A copy for a member lists the interests (groups of receivers: see memberinterest.go) that should
// get it. All interests of one member that get every message of a plan share one copy. An interest
// that a group may or may not pick gets its own copy, because that copy may come back and be
// rerouted without affecting the other interests.
//
// Copies travel on the peer's shards (hopshards.go), where each sender target has its own shard.
// That keeps a sender's messages in order, whichever interests they are for. A large message or a
// slow receiver does not hold up senders with other targets.

// receiversKey is the delivery annotation of a copy for a member. Its value is binary: one byte of
// sender flags, and then the entries.
const receiversKey = "x-opt-fingerpost-receivers"

// flagSeveralHops is the sender flag of a link that sends other messages to other hops. A stuck
// receiver may then hold only a share of that link's credit: see Copy.isOverShare.
const flagSeveralHops = 1

// flagPulled is the sender flag of a message that a source has pulled and not yet settled.
const flagPulled = 2

// receiversEntry is one interest in the annotation, with the options of the routes that led to it.
// It is encoded as four unsigned varints: id, flags, timeout in milliseconds, and retry + 1.
type receiversEntry struct {
	id        uint64
	optional  bool
	hasRivals bool // the sending router has other competing consumers for the copy
	timeout   time.Duration
	retry     int

	hasNodesTimeout bool // see planTarget
}

func (e receiversEntry) append(dst []byte) []byte {
	flags := bit(e.optional) | bit(e.hasRivals)<<1 | bit(e.hasNodesTimeout)<<2
	for _, v := range [...]uint64{e.id, uint64(flags), uint64((e.timeout + time.Millisecond - 1).Milliseconds()), uint64(e.retry + 1)} {
		dst = binary.AppendUvarint(dst, v)
	}
	return dst
}

// maxEntryValue bounds the timeout and the retry of an entry, so that no sum with them overflows.
const maxEntryValue = 1<<31 - 1

// parseReceivers decodes entries. ok is false if they are malformed.
func parseReceivers(b []byte) (entries []receiversEntry, ok bool) {
	for len(b) > 0 {
		var v [4]uint64
		for i := range v {
			var n int
			v[i], n = binary.Uvarint(b)
			if n <= 0 {
				return nil, false
			}
			b = b[n:]
		}
		entries = append(entries, receiversEntry{
			id: v[0], optional: v[1]&1 != 0, hasRivals: v[1]&2 != 0, hasNodesTimeout: v[1]&4 != 0,
			timeout: time.Duration(min(v[2], maxEntryValue)) * time.Millisecond, retry: int(min(v[3], maxEntryValue)) - 1,
		})
	}
	return entries, true
}

// memberTarget is the part of a planTarget that leads to a member.
type memberTarget struct {
	first   *remoteInterest // the only interest, if a group picks the target
	entries map[*remoteInterest]receiversEntry
	encoded []byte // the entries, encoded
}

// memberTarget makes t lead to a remote interest, and reports whether its member is still connected.
func (b *planner) memberTarget(t *planTarget, in *remoteInterest, r *routetable.Route) bool {
	q := in.conn.peer.queueFor(&in.conn.peer.endpoint, b.from.memberShardKey())
	if q == nil {
		return false
	}
	t.ensureTimeout(b.node.options.DeliveryTimeout)
	e := receiversEntry{id: in.id, optional: t.optional, timeout: t.timeout, hasNodesTimeout: t.hasNodesTimeout, retry: t.retry}
	if t.inPickOneGroup { // A released copy comes back at once, for the group's next route.
		t.setOutlet(in)
		e.retry = 0
	} else { // The member retries, since other receivers may have accepted the same copy.
		t.setOutlet(in.conn)
		t.retry = 0
	}
	t.queue = q
	t.isShard = true
	t.member = &memberTarget{first: in, entries: map[*remoteInterest]receiversEntry{in: e}}
	b.plan.hops.member = true
	// A route of another origin outlives the remote receiver.
	b.plan.deps.volatile = b.plan.deps.volatile || !strings.HasPrefix(r.Origin, routetable.OriginMember)
	b.tally(t)
	return true
}

// join adds the interest of another target for the same member, as planner.merge does for a hop.
func (t *planTarget) join(other *planTarget) {
	in := other.member.first
	e := other.member.entries[in]
	if old, ok := t.member.entries[in]; ok {
		e.optional = e.optional && old.optional
		e.timeout = old.timeout
		e.hasNodesTimeout = old.hasNodesTimeout
		if old.retry < 0 || (e.retry >= 0 && old.retry > e.retry) {
			e.retry = old.retry
		}
	}
	t.member.entries[in] = e
	t.timeout = max(t.timeout, other.timeout)
}

// concludeMembers encodes the entries of the plan's targets at members.
func (b *planner) concludeMembers() {
	for g, t := range b.plan.targets {
		if t.member == nil {
			continue
		}
		in := t.member.first
		if all := b.all[in.conn]; t.inPickOneGroup && all != nil {
			// This receiver gets the message anyway, and must not get it twice.
			if e, ok := all.member.entries[in]; ok {
				e.optional = e.optional && t.optional
				all.member.entries[in] = e
				t.outlet = all.outlet
			}
		}
		if g.rule.ByLoad() {
			e := t.member.entries[in]
			e.hasRivals = len(g.targets) > 1
			g.byCredit = true
			t.member.entries[in] = e
		}
	}
	for _, t := range b.plan.targets {
		if m := t.member; m != nil {
			for _, e := range slices.SortedFunc(maps.Values(m.entries), func(a, b receiversEntry) int { return cmp.Compare(a.id, b.id) }) {
				m.encoded = e.append(m.encoded)
			}
		}
	}
}

// hasLostReceiver reports whether the last receiver of an interest has left. The target may be nil.
func (t *memberTarget) hasLostReceiver() bool {
	if t != nil {
		for in, e := range t.entries {
			if !e.optional && in.gone.Load() {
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
func (in *remoteInterest) Present() bool                       { return !in.gone.Load() && in.conn.Present() }
func (in *remoteInterest) Busy() int                           { return int(in.busy.Load()) }

// noteMemberCopies counts the new copies of a plan that leads to members. The caller holds the lock of
// d.conn.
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

func (c *Copy) addRemoteBusy(copies int32) {
	if t := c.plannedTarget(); t.member != nil && t.inPickOneGroup {
		t.member.first.busy.Add(copies)
	}
}

func (q *sendQueue) leadsToMember() bool { return q.peer != nil && q.peer.member != nil }

// appendForMember appends the annotations of a copy for a member, which name its receivers there.
func (q *sendQueue) appendForMember(dst []byte, cp *Copy, at int64) []byte {
	const vbin8, vbin32 = 0xa0, 0xb0
	m := &cp.delivery.Message
	entries := cp.plannedTarget().member.encoded
	var flags byte
	if l := cp.delivery.link; l != nil && l.sendsByMessage() && l.recent.areSeveral(at) {
		flags = flagSeveralHops
	}
	if m.isPulled() {
		flags |= flagPulled
	}
	if m.extras().hasMeshID() {
		flags |= flagMeshID
	}
	dst, start := wire.BeginSection(dst, wire.CodeDeliveryAnnotations)
	dst = wire.AppendKey(dst, receiversKey)
	if size := 1 + len(entries); size < 256 {
		dst = append(dst, vbin8, byte(size), flags)
	} else {
		dst = append(binary.BigEndian.AppendUint32(append(dst, vbin32), uint32(size)), flags)
	}
	dst = append(dst, entries...)
	n := 1
	var others wire.Entries
	others.Reset(m.scan.DeliveryAnnotations.Of(m.Payload))
	for others.Next() {
		if string(others.Key()) != receiversKey {
			dst = append(dst, others.Entry()...)
			n++
		}
	}
	return m.appendAnnotationsForMember(wire.EndSection(dst, start, n))
}

// handleMemberOutcome subtracts an ended copy from its remote interest's busy count. If the member
// has handed the copy back unsent, the copy is treated as if a local send queue had returned it.
// The caller holds the lock of d.conn.
func (d *delivery) handleMemberOutcome(c *Copy) {
	c.addRemoteBusy(-1)
	t := c.plannedTarget()
	if t.member == nil || c.cause.Rule().Member == "" || c.outcome.Kind != wire.Released || c.delivery.Settled {
		return
	}
	c.state = copyQueued
	if c.cause == cause.Yielded && c.expires <= now() {
		c.end(cause.Late, nil)
	}
	subscribersHaveLeft := c.cause == cause.NoReceiver && t.member.first.Pick == routetable.PickAll && !t.inPickOneGroup
	if subscribersHaveLeft && c.counts() && d.hasOtherRequiredCopy(c) {
		d.setRole(c, roleDemoted) // The other required copies decide the outcome.
	}
}

func (d *delivery) hasOtherRequiredCopy(c *Copy) bool {
	for i := range d.copies {
		if other := &d.copies[i]; other != c && other.counts() {
			return true
		}
	}
	return false
}

// When competing consumers are at several members, least-busy adds these penalties to their loads.
// A local consumer with credit therefore always wins. Among the others, a consumer without credit
// is chosen only when the consumers with credit have noCreditLoad more copies in flight. That
// penalty is small because members announce their credit only at each tick, and a consumer that
// asks for one message at a time is without credit most of the time.
const (
	elsewhereLoad = 1 << 24
	noCreditLoad  = 32
)

// loadInCluster returns the load by which a target is chosen, if its group has byCredit set. b may
// be nil.
func (t *planTarget) loadInCluster(b *batch) int {
	if t.member != nil {
		return t.member.first.load()
	}
	chosen := b.count(t)
	if t.consumer != nil {
		return t.consumer.load(chosen)
	}
	return elsewhereLoad + t.busy() + chosen
}

func (in *remoteInterest) load() int {
	if in.hasCredit.Load() {
		return elsewhereLoad + in.Busy()
	}
	return elsewhereLoad + noCreditLoad + in.Busy()
}

// load returns the load of a competing consumer. coming is the number of copies already chosen for
// it.
func (r *receiver) load(coming int) int {
	if int(r.spareCredit.Load()) > coming {
		return r.Busy() + coming
	}
	return elsewhereLoad + noCreditLoad + r.Busy() + coming
}

// isIdle reports whether a target would send a copy at once. Any goroutine may call it.
func (t *planTarget) isIdle() bool {
	if t.member != nil {
		return t.member.first.Present() && t.member.first.hasCredit.Load()
	}
	return t.queue != nil && t.queue.isIdle()
}

// maxRivalRoutes bounds the routes of one pattern that hasRivalElsewhere reads.
const maxRivalRoutes = 1024

// hasRivalElsewhere reports whether another member may have a consumer with credit that competes
// with this queue's consumer. The caller holds the lock.
func (q *sendQueue) hasRivalElsewhere() bool {
	if !q.competes || q.link == nil || q.node.cluster.membership.Load() == nil {
		return false
	}
	routes, ok := q.node.table.Snapshot().RowsOf(q.link.Context.(*receiver).pattern(), maxRivalRoutes)
	for _, r := range routes {
		if name, isRemote := strings.CutPrefix(r.Origin, routetable.OriginMember); isRemote {
			if in := q.node.cluster.remoteInterest(name); in != nil && in.hasCredit.Load() {
				return true
			}
		}
	}
	return !ok
}

// mayHandBack reports whether the copy came from a member that has other consumers for it, and that
// awaits its outcome.
func (c *Copy) mayHandBack() bool { return c.delivery.plan.hasRivals && !c.delivery.wantsNoOutcome() }
