package linkroute

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// The node asks, for each new link, whether it is to be passed to a broker. An anonymous sender has
// no address, so the node asks for each of its messages, and hands the link over at the first that
// is claimed (Client.Adopt).
//
// With the link route `orders --> amqp://a` and no home, a link to "orders" is claimed, and so is a
// coordinator link. A link to "audit" is left to the message routes, unless that is a temporary
// address which a broker has created (temporary.go).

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
		s := c.Naming().subjectFor(string(address), true)
		way, _ := c.view.WayOf(s.question(""))
		isClaimed = way != pick.ByMessageRoutes || c.router.temporaries.find(c.view, &s) != nil
		c.rememberClaim(string(address), isClaimed)
	}
	return isClaimed
}
