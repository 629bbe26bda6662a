package forwarder

import (
	"cmp"
	"strings"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// mayUse reports whether the client may send a message by a plan. The client's grants must allow
// the address that matched the plan or, if no route matched, the address that was asked for. A plan
// for a single address caches the answer. The caller holds the lock.
func (c *conn) mayUse(l *inboundLink, d *delivery, p *plan) bool {
	if l.kind == neighbourLink && !c.mayPass(l, p.askedFor(l, d)) {
		return false
	}
	if p.hops.onward && c.isOutsider() && !c.mayCarry(d, p) {
		return false
	}
	if sendAlike(p.allowed.Load(), c.account) {
		return true
	}
	if !c.account.Send.Allow(p.askedFor(l, d)) || (p.hops.onward && c.isOutsider() && !c.mayUseOnward(p, &d.Message)) {
		return false
	}
	if c.isOutsider() && !c.mayUseLinkRoute(cmp.Or(p.hidden, c.node.table.Snapshot()), p.askedFor(l, d)) {
		return false
	}
	if !p.anyName {
		p.allowed.Store(c.account)
	}
	return true
}

// mayCarry reports whether the client may use the names in this message that the next node may
// route by. These names differ among the messages of one plan, so the result cannot be cached.
func (c *conn) mayCarry(d *delivery, p *plan) bool {
	limit := admin.SendLimitOf(c.account)
	if d.annotated && d.extras().naming.byTarget {
		to, ok := d.ownAddress()
		if (ok && !allowsNameIn(c.account.Send, string(to))) || p.checkAddresses(limit, &d.Message) != nil {
			return false
		}
	}
	return !limit.IsSet() || p.checkHead(limit, d) == nil
}

// mayUseOnward reports whether the client may send to the addresses that the next node will route
// by. The check is needed because the next node applies this node's grants, not the client's. It
// also prefers a message's own address to the link target by which this node routed the message.
func (c *conn) mayUseOnward(p *plan, m *Message) bool {
	for _, target := range p.chosen {
		if !c.mayChooseTarget(target) {
			return false
		}
	}
	own := p.nameOf(m)
	return (own == "" || allowsNameIn(c.account.Send, own)) && p.checkAddresses(admin.SendLimitOf(c.account), m) == nil
}

// mayChooseTarget reports whether the client may choose a link target at a dialled hop. Only an admin
// of the whole table may choose the management endpoint.
func (c *conn) mayChooseTarget(target string) bool {
	if target == managementAddress {
		return c.account.Role >= admin.RoleAdmin && !c.account.IsScoped()
	}
	return c.account.Send.Allow(target)
}

// noteTarget records a link target at a dialled hop if it is the management endpoint or has a
// reserved scheme. It skips a target that the route's address spells out, since the sender did not
// choose that.
func (p *plan) noteTarget(target, written string) {
	scheme, reserved := routetable.ReservedScheme(target)
	_, written = cutName(written)
	choseScheme := reserved && !strings.HasPrefix(written, target[:len(scheme)+len(":")])
	choseManagement := target == managementAddress && !strings.HasSuffix(written, target)
	if choseScheme || choseManagement {
		p.chosen = append(p.chosen, target)
	}
}

// allowsNameIn reports whether grants allow the name in an address. A grant for a whole amqp URL
// does not extend to a name with a reserved scheme.
func allowsNameIn(g *admin.Grants, address string) bool {
	name, isURL := routetable.URLName(address)
	if !isURL {
		return g.Allow(address)
	}
	_, reserved := routetable.ReservedScheme(name)
	return g.Allow(name) || (!reserved && g.Allow(address))
}

// askedFor returns the address that needs the sender's permission. It may be a view of the payload.
func (p *plan) askedFor(l *inboundLink, d *delivery) string {
	if p.isFound() {
		return p.addressOf(&d.Message)
	}
	if name, ok := d.lookupName(); ok {
		return view(name)
	}
	return l.target
}

// mayName returns an error if a sender may not attach to its target.
func (c *conn) mayName(in *inboundLink) *engine.LinkError {
	switch {
	case in.target == managementAddress && c.caller.Role == admin.RoleNone:
		admin.AuditNoRole(c.node.core, c.caller)
		return unauthorized("this client has no role at $management: log in as a user who has one, or with a token that has the scope fingerpost.role:ROLE (ANONYMOUS has one only from loopback, without a proxy, while trustLoopback is on)")
	case in.hasTarget && in.target != managementAddress && !(c.account.Send.Allow(in.target) && c.mayPass(in, in.target)):
		return unauthorized("this client may not send to this address")
	}
	return nil
}

// mayReceive returns an error if a receiver may not attach to its address, which is its source or the
// name that it chose for management replies.
func (c *conn) mayReceive(r *receiver, isSource bool) *engine.LinkError {
	switch {
	case !r.isPattern && c.node.dynamicTargets.has(r.address):
		return nil
	case strings.HasPrefix(r.address, replyPrefix) && (isSource || !r.private):
		return &engine.LinkError{
			Condition: wire.CondNotAllowed,
			Text:      "names that begin with $ are reserved, and this is not the dynamic target of an attached sender",
		}
	case isSource && strings.HasPrefix(r.address, "$"):
		return refuseOwnName(r.address)
	case c.isGranted(r):
		return nil
	case !c.isInScope(r):
		return unauthorized("this user may tap, and receive by a pattern, only within its edit list")
	case r.isPattern:
		return unauthorized("a receiver on a pattern needs role operator")
	}
	if scheme, ok := routetable.ReservedScheme(r.address); ok && r.isTap && !routetable.AllowsNoSubscriber(scheme) {
		return &engine.LinkError{
			Condition: wire.CondNotAllowed,
			Text:      "no tap exists for " + scheme + ": addresses; use the counters of their routes, or for Rembus calls routectl trace",
		}
	}
	return unauthorized("this client may not receive from this address")
}

// isGranted reports whether the client's account allows a receiver. A receiver on a pattern needs
// the role that may write such routes, since a pattern can match addresses that no list
// anticipates.
func (c *conn) isGranted(r *receiver) bool {
	switch {
	case r.toRouter:
		return c.mayTakeReplies()
	case r.isContainerReply:
		return allowsNameIn(c.account.Receive, r.address)
	case r.private:
		return true
	case !c.isInScope(r):
		return false
	case r.isPattern:
		return c.account.Role >= admin.RoleOperator
	}
	return c.account.Receive.Allow(r.address) && allowsNameIn(c.account.Receive, r.address)
}

// isInScope reports whether a receiver is neither a tap nor on a pattern, or else is within the client's scope.
func (c *conn) isInScope(r *receiver) bool {
	return (!r.isTap && !r.isPattern) || c.account.Scope().Covers(r.pattern())
}

// mayTakeReplies reports whether the other end may receive the replies for the node id that it
// claims. Any client can claim any id.
func (c *conn) mayTakeReplies() bool {
	return c.isToNeighbour() || c.account.Receive.Cover(replyPattern(c.peerID))
}

// hasAllLinks reports whether the other end has reached its limit of links. The caller holds the
// lock.
func (c *conn) hasAllLinks() bool {
	links := c.links
	if c.passed != nil {
		links += c.passed.Links()
	}
	hasLimit := c.member == nil && (c.client.accepted || c.isToNeighbour())
	return hasLimit && links >= c.node.access.Load().Limits.Links
}

// tooManyLinks counts and returns the refusal of a link beyond the limit.
func (c *conn) tooManyLinks() *engine.LinkError {
	c.node.stats.count.linksRefused.Add(1)
	return &engine.LinkError{Condition: wire.CondResourceLimitExceeded, Text: "too many links on this connection (limits.links)"}
}

// grants returns what a peer may do on links that it attaches. A peer that no route names is known
// only from senders' direct URLs. It may be a server that those senders control, so it gets no more
// rights than any client. If scoped operators exist, the same holds for every peer without an entry
// in Hops, since a scoped operator may have written its route.
func (p *peer) grants() *admin.Account {
	a := p.node.access.Load()
	listed := p.node.hops.settings.Load().accounts[HopKey(&p.endpoint)]
	switch {
	case p.account != nil:
		return p.account
	case listed != nil:
		return listed
	case p.named.Load() && !a.hasTeams():
		return &admin.Account{Send: admin.GrantsOfPubSub(), Receive: admin.GrantsOfPubSub()}
	case !a.hasLogins():
		return &admin.Account{}
	}
	return &admin.Account{Send: nobody(), Receive: nobody()}
}

// hasTeams reports whether a scoped operator could log in.
func (a *access) hasTeams() bool {
	users, ok := a.Users.(interface{ HasScopedOperators() bool })
	return a.Tokens != nil || (ok && users.HasScopedOperators())
}

// accountsOf returns the account for each entry of h.By, keyed by HopKey.
func accountsOf(h Hops) map[string]*admin.Account {
	accounts := map[string]*admin.Account{}
	for key, hop := range h.By {
		if hop != nil {
			accounts[key] = &admin.Account{Send: grantsOfHop(hop.Send), Receive: grantsOfHop(hop.Receive)}
		}
	}
	return accounts
}

func grantsOfHop(patterns []string) *admin.Grants {
	if patterns == nil {
		return admin.GrantsOfPubSub()
	}
	g, err := admin.NewGrants(patterns)
	if err != nil {
		return nobody()
	}
	return g
}

// updateAccounts gives open connections to hops the grants that are now in force.
func (hs *hopSet) updateAccounts() {
	for _, c := range hs.node.connections() {
		if c.dialled != nil && c.dialled.account == nil {
			c.transport.Do(func() { c.account = c.dialled.grants() })
		}
	}
}
