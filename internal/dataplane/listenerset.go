package dataplane

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/base/trust"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/memberlogin"
	"github.com/fingerpost/fingerpost/internal/linkroute/passthrough"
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

// Listen opens an AMQP listener and returns its address. Its connections end with the node.
func (n *Node) Listen(address string) (net.Addr, error) {
	return n.ListenWith(ListenOptions{Address: address})
}

// ListenWith opens an AMQP listener with options. It fails once Stop has been called.
func (n *Node) ListenWith(o ListenOptions) (net.Addr, error) {
	send, err := access.NewGrants(o.Send)
	if err != nil {
		return nil, fmt.Errorf("listen at %s: send: %w", o.Address, err)
	}
	own := &listener{o, &access.Account{Send: send, Receive: nobody()}}
	if err := o.validate(); err != nil {
		return nil, fmt.Errorf("listen at %s: %w", o.Address, err)
	}
	port, err := n.options.Network.Listen(o.Address)
	if err != nil {
		return nil, err
	}
	n.passing.addListener(&o)
	port = balancer.Listen(port, o.ProxyFrom, n.log)
	ln := amqp.ListenOn(port, amqp.ListenOptions{
		TLS: o.TLS, WebSocket: o.WebSocket, Accept: n.listeners.reserveSocket, SocketClosed: n.listeners.releaseSocket, Divert: n.listeners.divert(&o),
		CheckUpgrade: func(r *http.Request) error { return n.listeners.checkUpgrade(r, own) },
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
	n.observer.absentWorkers.AllowWait(o.RouteWait)
	n.running.Go(func() {
		ln.Serve(func(nc net.Conn) *amqp.Conn { return n.listeners.take(nc, own) }, n.listeners.connEnded)
	})
	return ln.Addr(), nil
}

// take starts an AMQP connection on a client's socket. A nil listener means the HTTP listener.
func (ls *listenerSet) take(nc net.Conn, listener *listener) *amqp.Conn {
	a := ls.node.access.Load()
	o := a.options(listener)
	owner := &conn{node: ls.node, id: ls.node.nextID.Add(1), client: clientOrigin{
		accepted: true, from: amqp.PeerOf(nc), listener: listener, isAskedForCertificate: o.verifiesCertificate(nc),
		direct: o.Direct, shared: o.Shared, wholeOnly: o.WholeOnly, routeBy: o.RouteBy,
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
	ls.node.log.Info("connection ended", "from", from.String(), "reason", err, "connection", c.Owner().(*conn).id)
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

// WebSocket returns a handler that accepts AMQP connections over WebSocket, under the rules of
// Access.HTTP. The connections end with the node, not with the HTTP server.
func (n *Node) WebSocket(o amqp.WebSocketOptions) http.Handler {
	ln := amqp.NewListener(amqp.ListenOptions{
		Accept: n.listeners.reserveSocket, SocketClosed: n.listeners.releaseSocket,
		CheckUpgrade: func(r *http.Request) error { return n.listeners.checkUpgrade(r, nil) },
	})
	n.mu.Lock()
	n.listeners.all = append(n.listeners.all, ln)
	n.mu.Unlock()
	return ln.WebSocket(o, func(nc net.Conn) *amqp.Conn { return n.listeners.take(nc, nil) }, n.listeners.connEnded)
}

// checkUpgrade refuses a WebSocket request for an unknown host name, unless the client could still
// log in by SASL. If that client then stays anonymous, accessRules.account refuses it.
func (ls *listenerSet) checkUpgrade(r *http.Request, listener *listener) error {
	a := ls.node.access.Load()
	canLogIn := slices.ContainsFunc(a.options(listener).mechanisms(), func(name string) bool {
		if name == "EXTERNAL" {
			return amqp.VerifiedUser(r.TLS) != ""
		}
		return (name != "ANONYMOUS" && a.Users != nil) || (name == "PLAIN" && a.Tokens != nil)
	})
	if canLogIn {
		return nil
	}
	return a.trust.CheckHost(trust.RequestPeer(r))
}

// divert returns the amqp.ListenOptions.Divert of a listener.
func (ls *listenerSet) divert(o *ListenOptions) func(net.Conn) ([]byte, bool) {
	takesStreams := ls.node.cluster.streams != nil && o.WebSocket == nil
	if !o.OtherProtocols && !takesStreams {
		return nil
	}
	return func(nc net.Conn) (first []byte, isServed bool) {
		first, isOther, err := passthrough.ReadHeader(nc, amqp.HandshakeTimeout)
		if err != nil {
			ls.node.log.Debug("connection ended before its protocol was known", "from", nc.RemoteAddr().String(), "reason", err)
			return nil, true
		}
		if isOther && takesStreams {
			first = readStreamHeader(nc, first)
		}
		switch {
		case takesStreams && string(first) == memberlogin.StreamHeader:
			ls.node.cluster.serveStream(nc)
		case isOther && o.OtherProtocols:
			ls.node.passing.serveOther(nc, first, o)
		default:
			return first, false
		}
		return nil, true
	}
}

// StopListening closes the listeners. Open connections stay until Stop.
func (n *Node) StopListening() {
	n.mu.Lock()
	listeners := n.listeners.all
	n.mu.Unlock()
	for _, l := range listeners {
		l.Stop()
	}
}
