package linkroute

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// claims reports whether the table passes the requested link through to a broker.
func (v *view) claims(n Naming, a *wire.Attach) bool {
	if a.Coordinator {
		return n.Home != "" || v.HasLinkRoutes()
	}
	s := n.subjectOf(a)
	way, _ := v.WayOf(s.question(n.Home))
	return way != pick.ByMessageRoutes
}

// Claims reports whether the requested link is to be passed through to a broker. It needs no lock.
func (r *Router) Claims(n Naming, a *wire.Attach) bool {
	v := r.view()
	return v.claims(n, a) || r.temporaries.find(v, new(n.subjectOf(a))) != nil
}

// ClaimsSender reports whether a table passes a sender's link to an address. It needs no lock.
func (*Router) ClaimsSender(table *routetable.Snapshot, n Naming, address string) bool {
	way, _ := pick.Links{Snapshot: table}.WayOf(new(n.subjectFor(address, true)).question(n.Home))
	return way != pick.ByMessageRoutes
}

// ClaimsMessage reports whether the message that begins with head must be passed through to a
// broker. It is called for anonymous links that the node serves itself.
func (c *Client) ClaimsMessage(head []byte, isWhole bool) bool {
	address, ok := addressIn(head, isWhole)
	if !ok {
		// Claim the link, since a passed link can wait for the rest of the message.
		return true
	}
	c.follow()
	isClaimed, ok := c.claims[string(address)]
	if !ok {
		if c.claims == nil || len(c.claims) >= maxTargets {
			c.claims = map[string]bool{}
		}
		s := c.Naming().subjectFor(string(address), true)
		way, _ := c.view.WayOf(s.question(""))
		isClaimed = way != pick.ByMessageRoutes || c.router.temporaries.find(c.view, &s) != nil
		c.claims[string(address)] = isClaimed
	}
	return isClaimed
}
