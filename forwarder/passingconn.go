package forwarder

import (
	"errors"
	"net"
	"slices"
	"unique"

	"github.com/fingerpost/fingerpost/forwarder/internal/memberlogin"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/linkroute"
	"github.com/fingerpost/fingerpost/routetable"
)

// Package linkroute passes links to brokers. A client's conn is the engine.Claimer that gives
// linkroute those links, and the linkroute.Host that answers its questions.

// setHome prepares the connection of a listener that has a home, before it is served.
func (c *conn) setHome(cfg *engine.Config, a *access, nc net.Conn) {
	o := c.client.listener
	c.passed = c.node.passing.links.NewClient(o.Home, c)
	cfg.Answer = c.answerFromHome
	cfg.AllFields = true // Azure's Python SDKs crash if a frame lacks its trailing fields.
	if !c.passed.DelegatesLogin() {
		return
	}
	c.client.isDelegated = true
	cfg.Mechanisms = nil
	for _, name := range o.mechanisms() {
		m, ok := amqp.Delegated(name, c.passed.Verify)
		if ok && (!amqp.ShowsSecret(name) || a.allowsPlain(nc, o)) {
			cfg.Mechanisms = append(cfg.Mechanisms, m)
		}
	}
}

func (c *conn) answerFromHome(ours *engine.Answer) error {
	if c.transport.Engine.Mechanism() == memberlogin.Mechanism {
		return nil
	}
	var err error
	c.account, err = c.node.access.Load().accountOf(c.transport.Engine.User(), &c.client)
	if err != nil {
		return &engine.ConnectionError{Condition: wire.CondUnauthorizedAccess, Text: err.Error()}
	}
	problem := c.passed.Answer(ours)
	if c.takesNewTokens(c.node.access.Load()) && !slices.Contains(ours.OfferedCapabilities, amqp.TokenRenewal) {
		ours.OfferedCapabilities = append(slices.Clip(ours.OfferedCapabilities), amqp.TokenRenewal)
	}
	return problem
}

func (c *conn) home() string {
	if c.client.listener == nil {
		return ""
	}
	return c.client.listener.Home
}

func (c *conn) naming() linkroute.Naming {
	if c.passed != nil {
		return c.passed.Naming()
	}
	return linkroute.Naming{Home: c.home()}
}

// mayPassLinks reports whether any link of the connection could be passed. This check is the only
// cost per message while there is neither a home nor a link route.
func (c *conn) mayPassLinks() bool {
	return (c.passed != nil || c.node.table.Snapshot().HasLinkRoutes()) && c.member == nil
}

// passing returns the connection's linkroute.Client. At a listener without a home, it is created on
// first use.
func (c *conn) passing() *linkroute.Client {
	if c.passed == nil {
		c.passed = c.node.passing.links.NewClient("", c)
		c.passed.Bind(c.transport)
		c.hasPassed.Store(true)
	}
	return c.passed
}

// ClaimLink passes a new link if the table says so.
func (c *conn) ClaimLink(l *engine.Link) bool {
	if c.claimTokenLink(l) {
		return true
	}
	if !c.mayPassLinks() || !c.node.passing.links.Claims(c.naming(), l.Remote()) {
		return false
	}
	if c.hasAllLinks() {
		l.Refuse(c.tooManyLinks())
	} else {
		c.passing().Pass(l)
	}
	return true
}

// ClaimTransfer hands a sender over before a message that is to be passed, or that belongs to a
// transaction.
func (c *conn) ClaimTransfer(l *engine.Link, t *wire.Transfer, payload []byte) {
	if !c.mayPassLinks() {
		return
	}
	in, ok := l.Context.(*inboundLink)
	if !ok || in.asked == (askedAttach{}) {
		return
	}
	revision := c.node.table.Snapshot().Revision()
	switch {
	case c.passed != nil && wire.PeekState(t.State) == wire.Transactional,
		in.hasTarget && in.unclaimedAt != revision+1 && c.node.passing.links.Claims(c.naming(), recallAttach(l)),
		// Messages from another router are not claimed, since it may have given them another
		// address to route by.
		!in.hasTarget && c.peerID == "" && c.passing().ClaimsMessage(payload, !t.More):
		c.forwardPending()
		in.passToBroker()
	default:
		in.unclaimedAt = revision + 1
	}
}

// askedAttach holds the encoded attach of a link, without its name and address, for a later
// hand-over. Most links share the same value with many others. A link with the zero value is never
// handed over.
type askedAttach = unique.Handle[string]

func (c *conn) rememberAttach(l *engine.Link) (none askedAttach) {
	if !c.client.accepted || c.member != nil || c.client.front != nil {
		return none
	}
	a := *l.Remote()
	a.Name = ""
	a.Handle = 0
	a.Unsettled = nil
	if l.IsSender() {
		a.Source = new(*a.Source)
		a.Source.Address = ""
		a.Source.HasAddress = false
	} else {
		a.Target = new(*a.Target)
		a.Target.Address = ""
		a.Target.HasAddress = false
	}
	return unique.Make(string(a.Append(nil)))
}

// recallAttach returns the attach of a link that may be handed over, and otherwise nil.
func recallAttach(l *engine.Link) *wire.Attach {
	var a wire.Attach
	recall := func(asked askedAttach) bool {
		if asked == (askedAttach{}) {
			return false
		}
		_, err := a.Parse([]byte(asked.Value()))
		a.Name = l.Name()
		return err == nil
	}
	if in, ok := l.Context.(*inboundLink); ok && recall(in.asked) {
		a.Target.Address = in.target
		return &a
	}
	if r, ok := l.Context.(*receiver); ok && recall(r.asked) {
		a.Source.Address = r.address
		return &a
	}
	return nil
}

// passToBroker gives the link to linkroute. The messages that have arrived are routed and answered
// as before.
func (l *inboundLink) passToBroker() {
	c := l.conn
	el := l.link
	c.links--
	c.node.stats.count.by.links[l.class()].Add(-1)
	l.leave()
	l.unwatchIfIdle()
	c.passing().Adopt(el, recallAttach(el), l.attachedAt)
}

// passToBroker hands the link of a receiver that has no copies to linkroute.
func (r *receiver) passToBroker() {
	c := r.conn
	el := r.link
	c.links--
	c.node.stats.count.by.links[linkReceiver].Add(-1)
	r.close()
	c.passing().Adopt(el, recallAttach(el), 0)
}

// eachClaimed calls f for each link that the node serves itself, but that should be passed
// according to the function claims. The caller holds the lock.
func (c *conn) eachClaimed(claims func(linkroute.Naming, *wire.Attach) bool, f func(*engine.Link)) {
	c.transport.Engine.Links(func(l *engine.Link) {
		if a := recallAttach(l); a != nil && claims(c.naming(), a) {
			f(l)
		}
	})
}

// passClaimedLinks passes the links that a link route now claims. It reports whether any link must
// first wait for its deliveries. The caller holds the lock.
func (c *conn) passClaimedLinks() (isWaiting bool) {
	if !c.mayPassLinks() || !c.transport.Engine.IsOpen() {
		return false
	}
	c.eachClaimed(c.node.passing.links.Claims, func(l *engine.Link) {
		switch r, isReceiver := l.Context.(*receiver); {
		case l.IsReceiving(), isReceiver && (r.Busy() > 0 || l.HasUnsettled() || l.IsSending()):
			isWaiting = true
		case isReceiver:
			r.passToBroker()
		default:
			l.Context.(*inboundLink).passToBroker()
		}
	})
	return isWaiting || c.transport.Engine.OwesAnswers()
}

// hiddenPlan returns the plan for a message on a link that a link route now claims, but that has
// not been handed over. The plan uses the message routes that the link route hides. It is nil if
// there are none, and for any other link. The caller holds the lock.
func (l *inboundLink) hiddenPlan(d *delivery) *plan {
	c := l.conn
	table := l.conn.node.table.Snapshot()
	if !table.HasLinkRoutes() || l.unclaimedAt == table.Revision()+1 || !c.client.accepted || l.kind != senderLink {
		return nil
	}
	to, hasTo := d.lookupName()
	address := l.target
	if !l.hasTarget && c.peerID == "" {
		address = string(to)
	}
	if !c.node.passing.links.ClaimsSender(table, c.naming(), address) {
		// ClaimTransfer sets unclaimedAt for all other links.
		if c.client.front != nil && l.hasTarget {
			l.unclaimedAt = table.Revision() + 1
		}
		return nil
	}
	hidden := table.WithoutLinkRoutesFor(address)
	p, _ := c.node.plans.makePlan(c.inquire(hidden, &d.Message), l, string(to), hasTo)
	if !p.hasReceiver() {
		return nil
	}
	p.hidden = hidden
	return p
}

// mayUseLinkRoute reports whether a client's message that is not passed may use a link route. The
// message would be sent with the hop's own login, so the client needs the same rights as for a
// passed link that uses that login.
func (c *conn) mayUseLinkRoute(table *routetable.Snapshot, address string) bool {
	if !table.HasLinkRoutes() {
		return true
	}
	g, _ := table.LookupLink(address, true)
	_, isLocal := c.Account()
	return !slices.ContainsFunc(g.Matches, func(m routetable.Match) bool {
		return (!isLocal && !c.account.Send.Lists(address)) || (m.Hop != nil && c.node.hops.settingsOf(m.Hop).ClientLogin)
	})
}

// Account returns what the client may do, and whether it is a local ANONYMOUS client.
func (c *conn) Account() (_ *admin.Account, isLocal bool) {
	return c.account, c.userName() == "" && !c.client.isDelegated && c.node.access.Load().trust.Local(c.client.from)
}

// ID returns the number by which operators know the connection.
func (c *conn) ID() uint64 { return c.id }

// userName returns the user that the client has logged in as, or "".
func (c *conn) userName() string {
	if c.client.front != nil {
		return c.client.front.user
	}
	return c.transport.Engine.User()
}

// frontConn makes a connection of DialSelf appear as the client that it serves.
type frontConn struct {
	net.Conn
	user          string
	local, remote net.Addr
}

func (f *frontConn) LocalAddr() net.Addr  { return f.local }
func (f *frontConn) RemoteAddr() net.Addr { return f.remote }

// DialSelf returns an in-memory connection on which the node serves the same client again.
func (c *conn) DialSelf() (net.Conn, error) {
	ours, theirs := net.Pipe()
	inner := &conn{node: c.node, id: c.node.nextID.Add(1), client: c.client}
	inner.client.front = &frontConn{Conn: ours, user: c.userName(), local: c.transport.LocalAddr(), remote: c.transport.RemoteAddr()}
	cfg := c.node.engineConfig()
	cfg.IdleTimeout = -1
	inner.transport = amqp.NewConn(inner.client.front, cfg, nil, func(*amqp.Conn) amqp.Owner { return inner })
	if !c.node.start(func() { inner.transport.Serve() }) {
		return nil, errors.New("the router is shutting down")
	}
	return theirs, nil
}
