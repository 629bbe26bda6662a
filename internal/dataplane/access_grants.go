package dataplane

import (
	"cmp"
	"strings"

	"github.com/fingerpost/fingerpost/internal/access"
	routeaddress "github.com/fingerpost/fingerpost/internal/route/address"
)

// A client may send only to the addresses that its account grants. Checking the address that matched
// is not enough, because the next broker or router trusts this node, and not the client. Suppose that a
// client may send to public/*, and the table has
//
//	public/* --> amqp://next/$1
//
// The address public/$management would reach the management endpoint of next. And a message on a link
// to public/x, whose own address is secret, could be routed by secret there. So if a hop may look the
// message up again (hopKinds.onward), the client also needs permission for every name that the hop may
// route by. Of the link targets that a client can choose by a capture, only the management endpoint and
// the reserved schemes need such a permission. The planner lists those in plan.chosen.
//
// These checks apply to a restricted peer, which is a client or a hop that has a send list.
//
// Most of the answer is the same for all messages of a plan that serves one address, so such a plan
// remembers the latest account that was allowed. A plan that serves many addresses remembers none.

// mayUse reports whether the client may send a message by a plan. The caller holds the lock.
func (c *conn) mayUse(l *inboundLink, d *delivery, p *plan) bool {
	switch {
	// The first three answers are never cached in the plan.
	case l.kind == neighbourLink && !c.mayPass(l, p.askedFor(l, d)):
		return false
	case p.hops.dialled && isBrokerCaller(p.addressOf(&d.Message)):
		return c.mayAnswerAtBroker(d)
	case p.hops.onward && c.isRestricted() && !c.mayCarry(d, p):
		return false
	case sendAlike(p.allowed.Load(), c.account):
		return true
	case !c.grantsAllow(l, d, p):
		return false
	}
	if !p.anyName {
		p.allowed.Store(c.account)
	}
	return true
}

// grantsAllow is the part of mayUse that depends only on the account, the plan and the address.
func (c *conn) grantsAllow(l *inboundLink, d *delivery, p *plan) bool {
	address := p.askedFor(l, d)
	switch {
	case !c.account.Send.Allow(address):
		return false
	case !c.isRestricted():
		return true
	case p.hops.onward && !c.mayUseOnward(p, &d.Message):
		return false
	}
	return c.mayUseLinkRoute(cmp.Or(p.hidden, c.node.table.Snapshot()), address)
}

// mayCarry reports whether the client may use the names in this message that the next node may
// route by. These names differ among the messages of one plan, so the result cannot be cached.
func (c *conn) mayCarry(d *delivery, p *plan) bool {
	limit := access.SendLimitOf(c.account)
	if x := &d.extras().naming; x.byTarget || x.given != "" { // The plan is not for the message's "to".
		for _, name := range d.carriedNames() {
			if name != "" && !allowsNameIn(c.account.Send, name) {
				return false
			}
		}
		if p.checkAddresses(limit, &d.Message) != nil {
			return false
		}
	}
	return !limit.IsSet() || p.checkHead(limit, d) == nil
}

// mayUseOnward reports whether the client may send to the addresses that the next node will route
// by. The check is needed because the next node applies this node's grants, not the client's. It
// may also route by the message's own address, although this node has routed by the link's target.
func (c *conn) mayUseOnward(p *plan, m *Message) bool {
	for _, target := range p.chosen {
		if !c.mayChooseTarget(target) {
			return false
		}
	}
	own := p.nameOf(m)
	return (own == "" || allowsNameIn(c.account.Send, own)) && p.checkAddresses(access.SendLimitOf(c.account), m) == nil
}

// mayChooseTarget reports whether the client may choose a link target at a dialled hop. Only an admin
// of the whole table may choose the management endpoint.
func (c *conn) mayChooseTarget(target string) bool {
	if target == managementAddress {
		return c.account.Role >= access.RoleAdmin && !c.account.IsScoped()
	}
	return c.account.Send.Allow(target)
}

// noteTarget records a link target at a dialled hop if it is the management endpoint or has a
// reserved scheme. It skips a target that the route's address spells out, since the sender did not
// choose that.
func (p *plan) noteTarget(target, written string) {
	scheme, reserved := routeaddress.ReservedScheme(target)
	_, written = cutName(written)
	choseScheme := reserved && !strings.HasPrefix(written, target[:len(scheme)+len(":")])
	choseManagement := target == managementAddress && !strings.HasSuffix(written, target)
	if choseScheme || choseManagement {
		p.chosen = append(p.chosen, target)
	}
}

// allowsNameIn reports whether grants allow the name in an address. A grant for a whole amqp URL
// does not extend to a name with a reserved scheme.
func allowsNameIn(g *access.Grants, address string) bool {
	name, isURL := routeaddress.URLName(address)
	if !isURL {
		return g.Allow(address)
	}
	_, reserved := routeaddress.ReservedScheme(name)
	return g.Allow(name) || (!reserved && g.Allow(address))
}

// askedFor returns the address that needs the sender's permission: the one that matched the plan or,
// if no route matched, the one that was asked for. It may be a view of the payload.
func (p *plan) askedFor(l *inboundLink, d *delivery) string {
	if p.isFound() {
		return p.addressOf(&d.Message)
	}
	if name, ok := d.lookupName(); ok {
		return view(name)
	}
	return l.target
}
