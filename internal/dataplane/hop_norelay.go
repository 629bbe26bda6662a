package dataplane

import (
	"cmp"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/quarantine"
	"github.com/fingerpost/fingerpost/internal/route/address"
)

// A hop without a name is reached by anonymous links. Some peers, such as Service Bus, have no
// anonymous terminus (relay). Others have one but do not advertise it, so the node tries first. A
// peer that neither advertises nor accepts anonymous links gets one link for each address instead.
// So does Artemis, where an address may have a further link for each kind: see hop_artemis.go.

// offersRelay reports whether the peer has offered an anonymous terminus. The caller holds the lock.
func (p *peer) offersRelay() bool {
	return slices.Contains(p.conn.transport.Engine.Remote().OfferedCapabilities, capAnonymous)
}

// lacksRelay reports whether the end of an unused link shows that the peer has no anonymous terminus.
// The caller holds the lock.
func (q *sendQueue) lacksRelay(err error, unanswered bool) bool {
	p := q.peer
	if !q.anonymous || !p.session.Begun() {
		return false
	}
	hasRelay := p.relayed || p.offersRelay()
	if hasRelay || isLimit(err) {
		return false
	}
	if slices.ContainsFunc(p.shards(), func(x *sendQueue) bool { return x.link != nil && x.link.Credit() > 0 }) {
		return false
	}
	return quarantine.RefusalOf(err).MayBeMessage() || (err == nil && unanswered && p.conn.transport.Engine.IsOpen())
}

// giveUpRelay switches the peer to one link for each address. The caller holds the lock.
func (p *peer) giveUpRelay() {
	if !p.noRelay.Load() {
		p.node.log.Info("hop does not support anonymous links: using one link per address", "hop", p.endpoint.Text)
	}
	p.setNoRelay(true)
	p.recovery.rerouteDue = true
	p.recovery.attachDue = true
}

func (p *peer) setNoRelay(noRelay bool) {
	if p.noRelay.Swap(noRelay) != noRelay {
		p.node.hops.pruned.Add(1)
	}
}

// needsOtherLink reports whether a copy that a plan has led to this queue of a peer without a relay
// belongs in another one. The caller holds the lock.
func (q *sendQueue) needsOtherLink(cp *Copy) bool {
	return q.anonymous || q.capabilitiesFor(cp, q.target) != q.capabilities
}

// reroute moves the waiting copies that need other links. The caller holds the lock.
func (p *peer) reroute(c *conn) {
	p.recovery.rerouteDue = false
	for _, q := range p.allQueues() {
		copies := q.removeIf(nil, q.needsOtherLink)
		if q.anonymous {
			q.refused.Store(false)
			copies = append(copies, q.takeDelayed()...)
		}
		q.publishCapacity()
		for _, cp := range q.takeByAddress(copies, nil) {
			c.deferSettle(cp)
		}
	}
}

// takeByAddress adds each copy to the queue of the link that it needs, after any copies that a shard
// still has. It appends the copies that end to over. The caller holds the lock.
func (q *sendQueue) takeByAddress(copies, over []*Copy) []*Copy {
	if q.anonymous && q.waiting.count > 0 {
		copies = append(q.takeAll(), copies...)
	}
	q.conn = q.peer.conn // The caller flushes the connection of q.
	for i, cp := range copies {
		key := queueKey{target: q.target, depth: q.depth, terminus: q.terminus}
		if q.anonymous {
			key.target = cp.delivery.ownTarget()
		}
		key.capabilities = q.capabilitiesFor(cp, key.target)
		over = q.peer.queueFor(cp.Hop(), key).adopt(copies[i:i+1], over) // q keeps the peer from being removed.
	}
	return over
}

// ownTarget returns the link target that corresponds to the message's own address.
func (d *delivery) ownTarget() string {
	return strings.Clone(targetFor(d.plan.nameOf(&d.Message), d.plan.addressOf(&d.Message)))
}

// targetFor returns the link target for a message's own address, which may be empty, and the address
// that it is routed by.
func targetFor(own, routed string) string {
	if name, ok := address.URLName(own); ok {
		return name
	}
	return cmp.Or(own, routed)
}
