package dataplane

import (
	"cmp"
	"strings"

	"github.com/fingerpost/fingerpost/routetable"
)

// A listener may let its clients name the hop themselves. A message to amqp://broker/orders that no
// route matches then goes to the target orders at that broker. Its plan has one target, which comes
// from no route.

// directHop returns the hop of an address that is an amqp URL, if the client's listener dials such
// addresses.
func (l *inboundLink) directHop(to string, hasTo bool) *routetable.Hop {
	if !l.conn.client.direct {
		return nil
	}
	address := to
	if !hasTo {
		address = l.target
	}
	scheme, _, _ := strings.Cut(address, "://")
	if s := strings.ToLower(scheme); s != "amqp" && s != "amqps" {
		return nil
	}
	hop, err := routetable.ParseHop(address)
	if err != nil {
		return nil
	}
	return hop
}

// planDirect plans an unmatched address by its directHop. The caller holds the lock.
func (ps *planSet) planDirect(p *plan, l *inboundLink, hop *routetable.Hop, to string, hasTo bool) {
	if !ps.node.hops.mayChoose(hop) {
		p.temporary = true
		return
	}
	p.address = cmp.Or(to, l.target)
	p.result = planRouted
	p.hops.dialled = true
	p.hops.onward = true
	p.noteTarget(hop.Name, "")
	p.noteNames(hop, nil, false)
	q := ps.node.hops.queueFor(hop, l.queueKeyFor(hop, p, hasTo))
	p.setOnlyHop(q, hop, ps.node.options.DeliveryTimeout)
}
