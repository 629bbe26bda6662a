package dataplane

import (
	"cmp"
	"errors"
	"net"
	"slices"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/trust"
)

// Access says who may connect and what they may do. forwarder.Access documents its fields.
type Access struct {
	Users         Users
	Tokens        Tokens
	AnonymousRole access.Role
	Limits        Limits

	DistrustLoopback  bool
	TakesCertificates bool

	// HTTP holds the rules for HTTP clients. Nil means the zero value. The node keeps the pointer,
	// so the caller must not change the value afterwards.
	HTTP *HTTPAccess
}

// Users is the set of users who may log in. If it also has a method HasScopedOperators() bool that
// reports true, hops without an entry in Hops.By may only send replies.
type Users interface {
	// Account returns the named user's account, or nil if there is no such user.
	Account(name string) *access.Account
	// Logins returns the checker of the users' passwords, or nil if nobody has one. A password
	// cannot be checked by a callback.
	Logins() *amqp.Logins
}

// accessRules is an Access with the values derived from it.
type accessRules struct {
	Access
	local, remote *access.Account // the accounts of ANONYMOUS
	noLogins      *amqp.Logins    // refuses every password
	trust         trust.Policy
	http          ListenOptions // the options of Node.WebSocket's handler
}

func newAccess(a Access) *accessRules {
	a.Limits = a.Limits.WithDefaults()
	a.Tokens = comparableTokens(a.Tokens)
	h := cmp.Or(a.HTTP, &HTTPAccess{})
	return &accessRules{
		Access:   a,
		noLogins: amqp.NewLogins(nil, nil),
		trust:    trust.Policy{DistrustLoopback: a.DistrustLoopback, Hosts: h.Hosts},
		http: ListenOptions{
			SASL: h.SASL, AllowInsecurePlain: h.AllowInsecurePlain, WholeOnly: h.WholeOnly,
			RejectFailures: h.RejectFailures, PassFailures: h.PassFailures, RouteBy: h.RouteBy,
		},
		local:  &access.Account{Role: access.RoleAdmin, Send: access.GrantsOfPubSub(), Receive: access.GrantsOfPubSub()},
		remote: &access.Account{Role: a.AnonymousRole},
	}
}

// options returns the options of a listener. Nil means the HTTP listener, whose options are part of
// the access and may change.
func (a *accessRules) options(l *listener) *ListenOptions {
	if l == nil {
		return &a.http
	}
	return &l.ListenOptions
}

var (
	errUserGone      = errors.New("this user is no longer allowed to log in")
	errLoginRequired = errors.New("this listener requires a login")
)

// account returns what a client may do, or why it is refused. An empty user is ANONYMOUS.
func (a *accessRules) account(user string, client *clientOrigin) (*access.Account, error) {
	if user != "" {
		if account := a.user(user); account != nil {
			return account.WithDefaults(), nil
		}
		return nil, errUserGone
	}
	if !a.admitsAnonymous(client) {
		return nil, errLoginRequired
	}
	if err := a.trust.CheckHost(client.from); err != nil {
		return nil, err
	}
	if a.trust.Local(client.from) {
		return a.local, nil
	}
	return a.remote, nil
}

// accountOf is like account, but also handles clients that logged in with a token or at the home's
// broker.
func (a *accessRules) accountOf(user string, client *clientOrigin) (*access.Account, error) {
	if client.isDelegated {
		if !client.hasBrokerLogin && !a.admitsAnonymous(client) {
			return nil, errLoginRequired
		}
		return client.listener.delegated, nil
	}
	if client.token != nil {
		return client.token.accountUnder(a)
	}
	return a.account(user, client)
}

// admitsAnonymous reports whether a client may stay without a login. Where somebody can log in, it
// may only if the listener names ANONYMOUS.
func (a *accessRules) admitsAnonymous(client *clientOrigin) bool {
	if named := a.options(client.listener).SASL; len(named) > 0 {
		return slices.Contains(named, "ANONYMOUS")
	}
	return !a.canAnybodyLogIn() && !client.isAskedForCertificate
}

func (a *accessRules) canAnybodyLogIn() bool { return a.hasLogins() || a.TakesCertificates }

// CanAnybodyLogIn reports whether the node checks passwords, tokens or certificates.
func (n *Node) CanAnybodyLogIn() bool { return n.access.Load().canAnybodyLogIn() }

// user returns the account of a user who has logged in, or nil if there is no such user.
func (a *accessRules) user(name string) *access.Account {
	if a.Users == nil {
		return &access.Account{Name: name} // A certificate named the user.
	}
	return a.Users.Account(name)
}

// mechanisms returns the mechanisms that a client is offered, and whether it has to use one.
func (a *accessRules) mechanisms(c *conn, nc net.Conn, o *ListenOptions) (list []engine.Mechanism, required bool) {
	for _, name := range a.mechanismNames(&c.client) {
		switch name {
		case "ANONYMOUS":
			list = append(list, amqp.Anonymous())
		case "EXTERNAL":
			if user := amqp.CertificateUser(nc); user != "" {
				list = append(list, amqp.External(user, func() bool { return a.user(user) != nil }))
			}
		case "PLAIN":
			if a.hasLogins() && a.allowsPlain(nc, o) {
				list = append(list, c.plain(a))
			}
		default:
			if a.Users == nil {
				continue
			}
			if m, ok := a.logins().SCRAM(name); ok {
				list = append(list, m)
			}
		}
	}
	if len(list) == 0 { // A list must not be empty, and a hang-up would not tell the client that it lacks a login.
		list = append(list, amqp.External("", func() bool { return false }))
	}
	return list, !a.admitsAnonymous(&c.client)
}

// mechanismNames returns the names of the SASL mechanisms that a client may be offered.
func (a *accessRules) mechanismNames(client *clientOrigin) []string {
	names := slices.Clone(a.options(client.listener).mechanisms())
	return slices.DeleteFunc(names, func(name string) bool { return name == "ANONYMOUS" && !a.admitsAnonymous(client) })
}

// allowsPlain reports whether a client may show its password.
func (a *accessRules) allowsPlain(nc net.Conn, o *ListenOptions) bool {
	return amqp.Secured(nc) != nil || o.AllowInsecurePlain || a.trust.Local(amqp.PeerOf(nc))
}

// SetAccess changes who may connect and what they may do. Open connections get their user's new
// grants and role, or are closed if the user is gone. Receivers that are no longer allowed are
// detached.
func (n *Node) SetAccess(a Access) {
	now := newAccess(a)
	n.access.Store(now)
	for _, c := range n.connections() {
		c.transport.Do(func() {
			if c.client.accepted && c.member == nil && c.transport.Engine.IsOpen() {
				c.updateAccount(now)
			}
		})
	}
	n.hops.updateAccounts()
	// This comes last, since receivers could attach under the old grants until now.
	n.detachForbidden()
	n.edits.await()
}

// updateAccount sets the client's account from a, or closes the connection if it has none any more.
// The caller holds the lock.
func (c *conn) updateAccount(a *accessRules) {
	account, err := a.accountOf(c.caller.User, &c.client)
	if err != nil {
		c.revoke(err)
		return
	}
	c.account = account
	c.caller.Role = account.Role
	c.checkWatchRole()
	if c.isOfSite() {
		c.node.sites.setAccount(c.site, account)
	}
	if c.passed != nil {
		c.passed.CheckRights()
	}
}

// revoke takes all rights from the client, and closes its connection. The caller holds the lock.
func (c *conn) revoke(reason error) {
	c.account = &access.Account{Name: c.caller.User, Send: nobody(), Receive: nobody()}
	c.caller.Role = access.RoleNone
	c.transport.CloseLocked(&engine.ConnectionError{Condition: wire.CondUnauthorizedAccess, Text: reason.Error()})
}

// arrival describes the other end of a connection, whichever side dialled.
func (c *conn) arrival() trust.Peer {
	if c.client.accepted {
		return c.client.from
	}
	return trust.SocketPeer(c.transport.RemoteAddr())
}

// nobody returns grants that allow no address.
func nobody() *access.Grants {
	g, _ := access.NewGrants(nil) // An empty list cannot fail.
	return g
}

func (n *Node) detachForbidden() {
	receivers := map[*conn][]*receiver{}
	n.mu.Lock()
	for _, r := range n.receivers {
		receivers[r.conn] = append(receivers[r.conn], r)
	}
	n.mu.Unlock()
	for c, list := range receivers {
		c.transport.Do(func() {
			for _, r := range list {
				r.checkGrant()
			}
		})
	}
}

// checkGrant detaches the receiver if it is no longer allowed. The caller holds the lock.
func (r *receiver) checkGrant() {
	if r.link != nil && r.conn.transport.Engine.IsOpen() && !r.conn.isGranted(r) {
		r.link.Refuse(unauthorized("this client may not receive from this address any more"))
	}
}

func unauthorized(text string) *engine.LinkError {
	return &engine.LinkError{Condition: wire.CondUnauthorizedAccess, Text: text}
}
