package forwarder

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/memberlogin"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/trust"
	"github.com/fingerpost/fingerpost/internal/net/balancer"
)

// listenerSet has the node's ports, and takes a client from its socket to its open connection.
//
// Each step of a client has one that undoes it:
//
//	reserveSocket  the socket is counted, or closed unread     releaseSocket
//	take           AMQP begins, within the limits of clients   connEnded
//	admit          the client has logged in, and gets rights   conn.revoke
//
// A message's path never comes here.
type listenerSet struct {
	node    *Node
	guard   *amqp.Guard  // slows down password guessing
	sockets atomic.Int64 // counts the clients' sockets, even before their open frame
	hosts   hosts

	all []*amqp.Listener // guarded by Node.mu
}

func (ls *listenerSet) init(n *Node) {
	ls.node = n
	ls.guard = amqp.NewGuard()
}

// ListenOptions configures a listener. Only Address is required.
type ListenOptions struct {
	// Address is the host:port to listen on. Port 0 picks a free port.
	Address string
	// TLS configures the server side of TLS. Nil means plain TCP.
	TLS *tls.Config

	// WebSocket, if not nil, makes the listener serve AMQP over WebSocket. See [WebSocketOptions].
	WebSocket *WebSocketOptions

	// ProxyFrom lists the networks of load balancers. Their connections must begin with a PROXY header,
	// which gives the client's address, and are never local.
	ProxyFrom []netip.Prefix

	// SASL names the mechanisms to offer. Empty offers ANONYMOUS, plus SCRAM and PLAIN if there are
	// users, plus PLAIN if there are tokens, plus EXTERNAL if the client has shown a certificate. Without
	// ANONYMOUS every client has to log in. XOAUTH2 and MSSBCBS are offered only if they are named, and
	// the home's hop has ClientLogin.
	SASL []string

	// IdleTimeout is announced to clients, whose connections are closed after twice that time
	// without a frame. Zero means 60 seconds. With a Home, the broker's timeout applies instead.
	IdleTimeout time.Duration

	// AllowInsecurePlain allows PLAIN without TLS for clients that are not local.
	AllowInsecurePlain bool
	// Direct makes the node dial an address that is an amqp URL and matches no route.
	Direct bool
	// Shared makes the receivers of a plain name compete for messages (pick any), unless they ask
	// otherwise.
	Shared bool
	// WholeOnly keeps a large message in the spool until all of it has arrived.
	WholeOnly bool

	// RejectFailures gives senders the outcome rejected instead of released or modified, for client
	// libraries that treat those two as success. Other routers still get the true outcomes.
	RejectFailures bool

	// RouteWait replaces Options.RouteWait for the senders of this listener, unless it is 0. A negative
	// value turns waiting off.
	RouteWait time.Duration

	// Home names the link route that gets every link which no configured route claims. It is looked
	// up when a client connects. Empty means no home.
	Home string

	// OtherProtocols relays connections that are not AMQP 1.0 to the home, byte for byte. It
	// requires Home, whose hop must have ClientLogin, and cannot be combined with WebSocket.
	OtherProtocols bool

	// Send lists the addresses that a client may send to by message routes, if the home's broker
	// checked its login. The entries are patterns, as in a user's send list.
	Send []string

	delegated *admin.Account // the account of such a client; ListenWith builds it from Send
}

// validate refuses options that can never work.
func (o *ListenOptions) validate() error {
	if o.OtherProtocols && (o.Home == "" || o.WebSocket != nil) {
		return errors.New("OtherProtocols needs Home, and does not go with WebSocket")
	}
	if c := o.TLS; c != nil && len(c.Certificates) == 0 && c.GetCertificate == nil && c.GetConfigForClient == nil {
		return errors.New("TLS has no certificate: set Certificates or GetCertificate")
	}
	for _, name := range o.SASL {
		if !slices.Contains(Mechanisms(), name) && !amqp.IsOnlyDelegated(name) {
			return fmt.Errorf("SASL has the unknown mechanism %q: choose from %v", name, Mechanisms())
		}
	}
	return nil
}

// mechanisms returns the names of the SASL mechanisms that the listener may offer.
func (o *ListenOptions) mechanisms() []string {
	if len(o.SASL) == 0 {
		return Mechanisms()
	}
	return o.SASL
}

// Mechanisms returns the names of all SASL mechanisms, the most preferred first.
func Mechanisms() []string {
	return []string{"SCRAM-SHA-256", "SCRAM-SHA-512", "SCRAM-SHA-1", "EXTERNAL", "PLAIN", "ANONYMOUS"}
}

// Users is the set of users who may log in. If it also has a method HasScopedOperators() bool that
// reports true, hops without an entry in Hops.By may only send replies.
type Users interface {
	// Account returns the named user's account, or nil if there is no such user.
	Account(name string) *Account
	// Logins returns the checker of the users' passwords, or nil if nobody has one. A password
	// cannot be checked by a callback.
	Logins() *Logins
}

// Limits bounds what clients may use. A zero field takes its default. The other members of a
// cluster do not count toward the connection limits.
type Limits struct {
	// Connections limits the connections of all clients. Zero means 10000.
	Connections int
	// ConnectionsPerHost limits the connections from one IP address. Zero means no limit.
	ConnectionsPerHost int
	// Sessions limits the sessions of one connection. Zero means 1024.
	Sessions int
	// Links limits the links of one connection. Zero means 65536.
	Links int
}

// WithDefaults returns l with each zero field replaced by its default.
func (l Limits) WithDefaults() Limits {
	if l.Connections == 0 {
		l.Connections = 10_000
	}
	if l.Sessions == 0 {
		l.Sessions = 1024
	}
	if l.Links == 0 {
		l.Links = 65_536
	}
	return l
}

// refusalSlots returns how many connections beyond a limit are accepted just to be sent an error.
// Any more are closed silently. The number shrinks with the limit, because a low limit may reflect
// the limit on open files, which these connections use too.
func refusalSlots(limit int) int { return min(100, max(8, limit/4)) }

// Access says who may connect and what they may do. [Node.SetAccess] changes it while the node
// runs. Users and tokens do not keep anonymous clients out: [ListenOptions.SASL] does.
type Access struct {
	// Users holds the users who may log in. If it is nil, only a certificate or a token gives a
	// client a name.
	Users Users
	// Tokens verifies tokens. If it is nil, no client can log in with a token.
	Tokens Tokens
	// AnonymousRole is the [Role] of ANONYMOUS clients that are not local.
	AnonymousRole Role
	// Limits bounds the clients' connections, sessions and links.
	Limits Limits

	// DistrustLoopback makes no client local. Otherwise a client is local if it connects from
	// loopback and shows no sign of a proxy. A local ANONYMOUS client is admin.
	DistrustLoopback bool

	// HTTP holds the rules for HTTP clients. Nil means the zero value. The node keeps the pointer,
	// so the caller must not change the value afterwards.
	HTTP *HTTPAccess
}

// access is an Access with the values derived from it.
type access struct {
	Access
	local, remote *admin.Account // the accounts of ANONYMOUS
	noLogins      *Logins        // refuses every password
	trust         trust.Policy
	http          ListenOptions // the options of Node.WebSocket's handler
}

func newAccess(a Access) *access {
	a.Limits = a.Limits.WithDefaults()
	a.Tokens = comparableTokens(a.Tokens)
	h := cmp.Or(a.HTTP, &HTTPAccess{})
	return &access{
		Access:   a,
		noLogins: NewLogins(nil, nil),
		trust:    trust.Policy{DistrustLoopback: a.DistrustLoopback, Hosts: h.Hosts},
		http:     ListenOptions{SASL: h.SASL, AllowInsecurePlain: h.AllowInsecurePlain, WholeOnly: h.WholeOnly, RejectFailures: h.RejectFailures},
		local:    &admin.Account{Role: admin.RoleAdmin, Send: admin.GrantsOfPubSub(), Receive: admin.GrantsOfPubSub()},
		remote:   &admin.Account{Role: a.AnonymousRole},
	}
}

// options returns the options of a listener. Nil means the HTTP listener, whose options are part of
// the access and may change.
func (a *access) options(listener *ListenOptions) *ListenOptions { return cmp.Or(listener, &a.http) }

var (
	errUserGone      = errors.New("this user is no longer allowed to log in")
	errLoginRequired = errors.New("this listener requires a login")
)

// account returns what a client may do, or why it is refused. An empty user is ANONYMOUS.
func (a *access) account(user string, from trust.Peer, listener *ListenOptions) (*admin.Account, error) {
	if user != "" {
		if account := a.user(user); account != nil {
			return account, nil
		}
		return nil, errUserGone
	}
	if !slices.Contains(a.options(listener).mechanisms(), "ANONYMOUS") {
		return nil, errLoginRequired
	}
	if err := a.trust.CheckHost(from); err != nil {
		return nil, err
	}
	if a.trust.Local(from) {
		return a.local, nil
	}
	return a.remote, nil
}

// accountOf is like account, but also handles clients that logged in with a token or at the home's
// broker.
func (a *access) accountOf(user string, client *clientOrigin) (*admin.Account, error) {
	if client.isDelegated {
		return client.listener.delegated, nil
	}
	if client.token != nil {
		return client.token.accountUnder(a)
	}
	return a.account(user, client.from, client.listener)
}

// user returns the account of a user who has logged in, or nil if there is no such user.
func (a *access) user(name string) *admin.Account {
	if a.Users == nil {
		return &admin.Account{Name: name} // A certificate named the user.
	}
	return a.Users.Account(name)
}

// hosts counts connections by remote address. A socket counts as a client until it has logged in as
// a member.
type hosts struct {
	mu      sync.Mutex // a leaf
	count   perHost    // open sockets
	clients perHost    // connections that are within the limits
	total   int        // the sum of clients

	// fits maps each client connection to whether it is within the limits. A connection beyond the
	// limits is listed only if it may yet log in as a member or as a local admin.
	fits map[*amqp.Conn]bool
}

type perHost map[netip.Addr]int

// add changes the count of an address by n. It returns false instead if limit is above 0 and
// already reached.
func (p *perHost) add(from net.Addr, n, limit int) bool {
	at, ok := trust.IPOf(from)
	if !ok {
		return true
	}
	if n > 0 && limit > 0 && (*p)[at] >= limit {
		return false
	}
	if *p == nil {
		*p = perHost{}
	}
	(*p)[at] += n
	if (*p)[at] <= 0 {
		delete(*p, at)
	}
	return true
}

func (h *hosts) addSocket(from net.Addr, n, limit int) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.count.add(from, n, limit)
}

// addClient counts a client if the limits allow one more. The caller must then list its connection,
// or call removeUnlisted.
func (h *hosts) addClient(from net.Addr, l *Limits) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.total >= l.Connections || !h.clients.add(from, 1, l.ConnectionsPerHost) {
		return false
	}
	h.total++
	return true
}

// removeUnlisted undoes addClient for a client that has no AMQP connection.
func (h *hosts) removeUnlisted(from net.Addr) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.total--
	h.clients.add(from, -1, 0)
}

func (h *hosts) list(c *amqp.Conn, fits bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.fits == nil {
		h.fits = map[*amqp.Conn]bool{}
	}
	h.fits[c] = fits
}

// removeClient stops counting a connection as a client, and reports whether it was listed as beyond
// the limits. It is idempotent.
func (h *hosts) removeClient(c *amqp.Conn) (wasSurplus bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	fits, listed := h.fits[c]
	delete(h.fits, c)
	if fits {
		h.total--
		h.clients.add(c.RemoteAddr(), -1, 0)
	}
	return listed && !fits
}

// Listen opens an AMQP listener and returns its address. Its connections end with the node.
func (n *Node) Listen(address string) (net.Addr, error) {
	return n.ListenWith(ListenOptions{Address: address})
}

// ListenWith opens an AMQP listener with options. It fails once Stop has been called.
func (n *Node) ListenWith(o ListenOptions) (net.Addr, error) {
	send, err := admin.NewGrants(o.Send)
	if err != nil {
		return nil, fmt.Errorf("listen at %s: send: %w", o.Address, err)
	}
	o.delegated = &admin.Account{Send: send, Receive: nobody()}
	if err := o.validate(); err != nil {
		return nil, fmt.Errorf("listen at %s: %w", o.Address, err)
	}
	port, err := n.options.Network.Listen(o.Address)
	if err != nil {
		return nil, err
	}
	n.embedding.noteListener(&o)
	n.passing.addListener(&o)
	port = balancer.Listen(port, o.ProxyFrom, n.log)
	ln := amqp.ListenOn(port, amqp.ListenOptions{
		TLS: o.TLS, WebSocket: o.WebSocket, Accept: n.listeners.reserveSocket, Over: n.listeners.releaseSocket, Divert: n.listeners.divert(&o),
		CheckUpgrade: func(r *http.Request) error { return n.listeners.checkUpgrade(r, &o) },
		Failing: func(err error) {
			if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
				n.stats.count.descriptorShortages.Add(1)
			}
			n.log.Error("failed to accept a connection; retrying", "listener", o.Address, "error", err)
		},
	})
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.stopping {
		port.Close()
		return nil, fmt.Errorf("listen at %s: the node is stopped", o.Address)
	}
	n.listeners.all = append(n.listeners.all, ln)
	n.running.Go(func() {
		ln.Serve(func(nc net.Conn) *amqp.Conn { return n.listeners.take(nc, &o) }, n.listeners.connEnded)
	})
	return ln.Addr(), nil
}

// reserveSocket counts a socket before anything is read from it. It returns false if that is refused.
func (ls *listenerSet) reserveSocket(nc net.Conn) bool {
	a := ls.node.access.Load()
	limits := &a.Limits
	reserved := ls.node.cluster.memberSlots()
	if a.trust.Local(amqp.PeerOf(nc)) {
		reserved += adminSeats
	}
	ofHost := limits.ConnectionsPerHost
	if ofHost > 0 {
		ofHost += refusalSlots(ofHost) + reserved
	}
	if ls.sockets.Add(1) <= int64(limits.Connections+refusalSlots(limits.Connections)+reserved) {
		if ls.hosts.addSocket(nc.RemoteAddr(), 1, ofHost) {
			return true
		}
	}
	ls.sockets.Add(-1)
	ls.noteTooMany(nc.RemoteAddr())
	return false
}

// memberSlots returns how many sockets beyond the limits are accepted for the other members. Each
// member may have twice its usual connections, since it may redial before its old connections are
// found dead.
func (x *cluster) memberSlots() int {
	if m := x.membership.Load(); m != nil {
		return 2 * (1 + maxMemberStreams) * len(m.Others)
	}
	return 0
}

// Seats counts the sockets of a listener that the node does not own, such as the HTTP listener,
// against [Limits.Connections]. It accepts a few more, so that they can be sent an error.
type Seats struct {
	node  *Node
	taken atomic.Int64
}

// Seats returns a new [Seats] for one such listener.
func (n *Node) Seats() *Seats { return &Seats{node: n} }

// Take reports whether a new socket is accepted. If it is, call [Seats.Leave] when the socket
// closes.
func (s *Seats) Take(nc net.Conn) bool {
	most := s.node.access.Load().Limits.Connections
	taken := s.taken.Add(1)
	if taken > int64(most) {
		s.node.listeners.noteTooMany(nc.RemoteAddr())
	}
	if taken > int64(most+refusalSlots(most)) {
		s.taken.Add(-1)
		return false
	}
	return true
}

// Leave stops counting a socket that [Seats.Take] accepted.
func (s *Seats) Leave(net.Conn) { s.taken.Add(-1) }

// Full reports whether more sockets are open than the limit allows.
func (s *Seats) Full() bool { return s.taken.Load() > int64(s.node.access.Load().Limits.Connections) }

// noteTooMany counts and logs a refused connection.
func (ls *listenerSet) noteTooMany(from net.Addr) {
	ls.node.stats.count.connectionsRefused.Add(1)
	ls.node.log.Warn("connection refused: too many connections (limits.connections or limits.connectionsPerHost)", "from", from)
}

// releaseSocket undoes reserveSocket when the socket is closed.
func (ls *listenerSet) releaseSocket(nc net.Conn, err error) {
	ls.sockets.Add(-1)
	ls.hosts.addSocket(nc.RemoteAddr(), -1, 0)
	if err == nil || ls.node.ctx.Err() != nil {
		return
	}
	ls.node.stats.count.handshakesFailed.Add(1)
	ls.node.log.Debug("TLS handshake failed", "from", nc.RemoteAddr().String(), "reason", err)
}

// take starts an AMQP connection on a client's socket. A nil listener means the HTTP listener.
func (ls *listenerSet) take(nc net.Conn, listener *ListenOptions) *amqp.Conn {
	a := ls.node.access.Load()
	o := a.options(listener)
	owner := &conn{node: ls.node, id: ls.node.nextID.Add(1), client: clientOrigin{
		accepted: true, from: amqp.PeerOf(nc), listener: listener,
		direct: o.Direct, shared: o.Shared, wholeOnly: o.WholeOnly,
	}}
	cfg := ls.node.engineConfig()
	cfg.IdleTimeout = o.IdleTimeout
	cfg.Mechanisms, cfg.RequireSASL = a.mechanisms(owner, nc, o)
	cfg.Claimer = owner
	if o.Home != "" {
		owner.setHome(&cfg, a, nc)
	}
	if owner.takesNewTokens(a) {
		cfg.OfferedCapabilities = append(cfg.OfferedCapabilities, amqp.TokenRenewal)
	}
	if m := ls.node.cluster.membership.Load(); m != nil && !m.isEmpty { // A removed router must not tell a member that it is unlisted.
		cfg.Mechanisms = append(cfg.Mechanisms, m.mechanism())
		owner.client.members = m
	}
	cfg.ChannelMax = uint16(min(a.Limits.Sessions, 1<<16) - 1)
	ls.node.stats.count.connections.Add(1)
	fits := ls.hosts.addClient(nc.RemoteAddr(), &a.Limits)
	mayManage := !fits && o.Home == "" && a.trust.Local(owner.client.from)
	if mayManage {
		cfg.Answer = owner.answerSurplus
	} else if !fits {
		cfg.Exempt = memberlogin.Mechanism
		cfg.Refuse = tooManyConnections()
	}
	ac := amqp.NewConn(nc, cfg, nil, func(ac *amqp.Conn) amqp.Owner {
		owner.transport = ac
		return owner
	})
	ac.SetGuard(ls.guard)
	if owner.passed != nil {
		owner.passed.Bind(ac)
		owner.hasPassed.Store(true)
	}
	if fits || mayManage || owner.client.members != nil {
		ls.hosts.list(ac, fits)
	} else {
		ls.noteTooMany(nc.RemoteAddr())
	}
	return ac
}

// mechanisms returns the mechanisms that a client is offered, and whether it has to use one.
func (a *access) mechanisms(c *conn, nc net.Conn, o *ListenOptions) (list []engine.Mechanism, required bool) {
	names := o.mechanisms()
	for _, name := range names {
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
	return list, !slices.Contains(names, "ANONYMOUS")
}

// allowsPlain reports whether a client may show its password.
func (a *access) allowsPlain(nc net.Conn, o *ListenOptions) bool {
	return amqp.Secured(nc) != nil || o.AllowInsecurePlain || a.trust.Local(amqp.PeerOf(nc))
}

func (ls *listenerSet) connEnded(c *amqp.Conn, err error) {
	if ls.hosts.removeClient(c) {
		ls.noteTooMany(c.RemoteAddr())
	}
	ls.node.stats.count.connections.Add(-1)
	if err == nil || ls.node.ctx.Err() != nil || c.WasProbe() {
		return
	}
	from := c.RemoteAddr()
	if errors.Is(err, engine.ErrAuthentication) || errors.Is(err, amqp.ErrTooManyLogins) {
		ls.reportFailedLogin(from, err)
		return
	}
	ls.node.log.Info("connection ended", "from", from.String(), "reason", err)
}

// reportFailedLogin counts a failed login, and writes it to the audit log. Attempts that the guard
// refuses without checking cost their sender nothing, so the guard limits how often they are
// logged.
func (ls *listenerSet) reportFailedLogin(from net.Addr, reason error) {
	ls.node.stats.count.loginsFailed.Add(1)
	if errors.Is(reason, amqp.ErrTooManyLogins) {
		if _, mayLog := ls.guard.Tell(from, time.Now()); !mayLog {
			return
		}
	}
	admin.AuditFailedLogin(ls.node.core, amqp.ClaimedUser(reason), from.String(), reason.Error())
}

// admit sets who a client is and what it may do. The caller holds the lock.
func (ls *listenerSet) admit(c *conn) {
	c.caller.Remote = c.transport.RemoteAddr().String()
	c.caller.User = c.userName()
	if c.transport.Engine.Mechanism() == memberlogin.Mechanism {
		ls.hosts.removeClient(c.transport)
		c.admitMember()
		return
	}
	c.caller.HasToken = c.client.token != nil
	c.closeAtExpiry()
	// A concurrent SetAccess either finds c listed, or has already stored its value.
	c.updateAccount(ls.node.access.Load())
}

// updateAccount sets the client's account from a, or closes the connection if it has none any more.
// The caller holds the lock.
func (c *conn) updateAccount(a *access) {
	account, err := a.accountOf(c.caller.User, &c.client)
	if err != nil {
		c.revoke(err)
		return
	}
	c.account = account
	c.caller.Role = account.Role
	c.checkWatchRole()
	if c.passed != nil {
		c.passed.CheckRights()
	}
}

// revoke takes all rights from the client, and closes its connection. The caller holds the lock.
func (c *conn) revoke(reason error) {
	c.account = &admin.Account{Name: c.caller.User, Send: nobody(), Receive: nobody()}
	c.caller.Role = admin.RoleNone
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
func nobody() *admin.Grants {
	g, _ := admin.NewGrants(nil) // An empty list cannot fail.
	return g
}

// SetAccess changes who may connect and what they may do. Open connections get their user's new
// grants and role, or are closed if the user is gone. Receivers that are no longer allowed are
// detached.
func (n *Node) SetAccess(a Access) {
	now := newAccess(a)
	n.access.Store(now)
	n.embedding.warnOfAnonymous()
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
