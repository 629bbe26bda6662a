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
	if !p.noRelay.Swap(true) {
		p.node.log.Info("hop does not support anonymous links: using one link per address", "hop", p.endpoint.Text)
		p.node.hops.pruned.Add(1)
	}
	p.recovery.rerouteDue = true
	p.recovery.attachDue = true
}

// rerouteShards moves the copies in shards to the queues of their addresses. The caller holds the
// lock.
func (p *peer) rerouteShards(c *conn) {
	p.recovery.rerouteDue = false
	for _, q := range p.shards() {
		q.refused.Store(false)
		for _, cp := range q.takeByAddress(q.takeAll(), nil) {
			c.deferSettle(cp)
		}
	}
}

// takeByAddress moves each copy to the queue for its own address, after any copies that the shard
// still has. It appends the copies that end to over. The caller holds the lock.
func (q *sendQueue) takeByAddress(copies, over []*Copy) []*Copy {
	if q.waiting.count > 0 {
		copies = append(q.takeAll(), copies...)
	}
	for _, cp := range copies {
		key := queueKey{target: cp.delivery.ownTarget(), depth: q.depth, terminus: q.terminus}
		over = q.peer.queueFor(cp.Hop(), key).adopt([]*Copy{cp}, over) // The shard keeps the peer from being removed.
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
