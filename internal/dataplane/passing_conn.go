package dataplane

import (
	"errors"
	"net"
	"slices"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/memberlogin"
	"github.com/fingerpost/fingerpost/internal/linkroute"
	"github.com/fingerpost/fingerpost/routetable"
)

// Package linkroute passes links to brokers. A client's conn is the engine.Claimer that gives
// linkroute those links, and the linkroute.Host that answers its questions.

// setHome prepares the connection of a listener that has a home, before it is served.
func (c *conn) setHome(cfg *engine.Config, a *accessRules, nc net.Conn) {
	o := c.client.listener
	c.passed = c.node.passing.links.NewClient(o.Home, c)
	cfg.Answer = c.answerFromHome
	cfg.AllFields = true // Azure's Python SDKs crash if a frame lacks its trailing fields.
	if !c.passed.DelegatesLogin() {
		return
	}
	c.client.isDelegated = true
	cfg.Mechanisms = nil
	verify := func(who amqp.Credentials) error {
		c.client.hasBrokerLogin = !who.IsAnonymous()
		return c.passed.Verify(who)
	}
	for _, name := range a.mechanismNames(&c.client) {
		m, ok := amqp.Delegated(name, verify)
		if ok && (!amqp.ShowsSecret(name) || a.allowsPlain(nc, &o.ListenOptions)) {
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
// cost per read while there is neither a home nor a link route.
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
	switch source := l.Remote().Source; {
	case l.IsSender() && c.claimsRouter() && source != nil && source.Address == joinAddress:
		return false
	case l.IsSender() && c.isOfSite() && source != nil:
		l.Refuse(&engine.LinkError{Condition: wire.CondNotAllowed, Text: passedAtHub(source.Address)})
	case c.hasAllLinks():
		l.Refuse(c.tooManyLinks())
	default:
		c.passing().Pass(l)
	}
	return true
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
func (c *conn) Account() (_ *access.Account, isLocal bool) {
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
