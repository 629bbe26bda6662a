package forwarder

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/internal/net/backoff"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// hopSet has the hops that the node dials: their settings, a peer for each endpoint, and the send
// queues of those peers.
//
// A peer is idle until a copy needs it. It is then dialled, and is up, or down and redialled with
// back-off. It is removed when it has had no queue for a while. A send queue may also be slow,
// blocked, silent or drained; its route then counts as down.
//
// A message's path calls queueFor when its plan is made, and reads pruned to see whether that plan
// still holds. The clock ticks each peer. Sources, passed links and members dial by dialOptions.
type hopSet struct {
	node     *Node
	settings atomic.Pointer[hopSettings]
	pruned   atomic.Uint64 // increases when a peer's queue is replaced, which invalidates plans

	// Message routes, sources and passed links share addresses, so what one of them learns of an
	// address serves the others.
	addresses    *failover.Tracker
	routed       routedHops
	shards       shardTable
	containerIDs containerIDs

	// Node.mu guards these.
	peers  map[string]*peer // keyed by peerKey
	queues map[*sendQueue]struct{}
	drains pick.Drains
}

func (hs *hopSet) init(n *Node) {
	hs.node = n
	hs.settings.Store(newHopSettings(n.options.Hops))
	hs.routed.table = n.table
	hs.addresses = failover.NewTracker(failover.Options{
		Log: n.log, Wanted: hs.routed.among, Cleared: func(hop string) { n.passing.links.EndOutage(hop) },
	})
	hs.shards.byTarget = map[string]targetShard{}
	hs.peers = map[string]*peer{}
	hs.queues = map[*sendQueue]struct{}{}
}

func (hs *hopSet) allPeers() []*peer {
	hs.node.mu.Lock()
	defer hs.node.mu.Unlock()
	return slices.Collect(maps.Values(hs.peers))
}

// Hops says how the peers that routes name are dialled. The zero value dials them without a login.
type Hops struct {
	// By holds the settings of each hop, keyed by [HopKey].
	By map[string]*Hop

	// TableCredentials allows the user and password in a route's address to be used, if By has no
	// entry for the hop.
	TableCredentials bool
}

// Hop says how one peer is dialled.
type Hop struct {
	// User and Password are the login at the peer.
	User, Password string
	// HasPassword says that Password is set, even if it is empty.
	HasPassword bool
	// TLS configures amqps and wss connections. Nil verifies the peer against the system's roots.
	// An empty ServerName defaults to the dialled host.
	TLS *tls.Config
	// SASL lists the mechanisms that may be used. If it is empty, any suitable mechanism may be
	// used.
	SASL []string

	// Tokens, if not nil, provides the password. The token is renewed, or the connection replaced,
	// before the token expires.
	Tokens TokenSource

	// AllowInsecurePlain allows PLAIN without TLS to hosts other than loopback.
	AllowInsecurePlain bool

	// Dial is the address to dial, or nil to dial the address that routes name. Its Scheme may also
	// be ws or wss, and its Name is then the path without the first slash.
	Dial *routetable.Hop
	// Failover lists further addresses that serve the same queues, in the same form as Dial. A new
	// connection tries the address that is in use, and then the others in order.
	Failover []*routetable.Hop
	// Spread gives new connections the hop's own address and those of Failover in turn. It suits a
	// cluster whose nodes all serve every queue.
	Spread bool

	// Proxy is the HTTP proxy for all these addresses, or nil for none.
	Proxy *url.URL

	// ProxyProtocol begins each connection with a version 2 PROXY header. The header has the
	// client's address for a passed or relayed client, and otherwise the node's address.
	ProxyProtocol bool

	// VirtualHost is sent verbatim as the hostname of the open frame. It defaults to the dialled
	// host.
	VirtualHost string

	// ForceVirtualHost applies VirtualHost even with ClientLogin, where the client's own virtual
	// host would otherwise override it.
	ForceVirtualHost bool

	// IdleTimeout is announced to the hop, which counts as down after twice that time without a
	// frame. Copies that it has not settled then go to a standby route. If it is zero, the hop may
	// be silent for two minutes, but is given up within seconds if a replacement answers.
	IdleTimeout time.Duration

	// WholeOnly keeps a large message in the spool until all of it has arrived.
	WholeOnly bool

	// ClientLogin makes passed links log in with their client's credentials. Message routes and
	// sources still use User.
	ClientLogin bool

	// Send and Receive limit the links that the hop itself attaches, as a user's lists do. Nil allows plain
	// names, topics and events. A list with an invalid pattern allows nothing.
	Send, Receive []string
}

type (
	// Token is a password that expires. Its field Password is the secret. Expiry is when it
	// expires, and RenewAt is when a connection should renew it. Both are zero if the token does
	// not expire.
	Token = amqp.Token

	// TokenSource provides the tokens of a hop. It is an interface whose methods may be called from
	// any goroutine:
	//
	//   - Token(ctx, expiresAfter) returns a valid [Token] that expires after the given time, which
	//     may be zero. Its error must contain no secret.
	//   - Discard(token) is called with a token that a broker has refused.
	TokenSource = amqp.TokenSource
)

// HopKey returns the key of an amqp: or amqps: hop in [Hops.By]: its scheme, host and port.
func HopKey(h *routetable.Hop) string { return h.Scheme + "://" + addressOf(h) }

func addressOf(h *routetable.Hop) string { return net.JoinHostPort(h.Host, strconv.Itoa(int(h.Port))) }

// SetHops changes how hops are dialled from now on. Open connections stay open, and a warning is
// logged if the new settings lead elsewhere.
func (n *Node) SetHops(h Hops) {
	old := n.hops.settings.Swap(newHopSettings(h))
	close(old.changed)
	n.hops.updateAccounts()
	n.detachForbidden()
	n.hops.warnOfStaleConnections()
	n.passing.warnOfOtherProtocols()
}

// hopSettings is the Hops in force.
type hopSettings struct {
	Hops
	changed chan struct{} // closed by SetHops, so that hops that are down are redialled at once

	accounts map[string]*admin.Account // keyed by HopKey

	// sessions is discarded with the certificates and CAs that its TLS sessions used.
	sessions tls.ClientSessionCache

	// resumption remembers the addresses that fail to resume sessions, until the next SetHops.
	resumption amqp.Resumption
}

// maxTLSSessions bounds the sessions that are kept for resumption. An address needs up to two.
const maxTLSSessions = 1024

func newHopSettings(h Hops) *hopSettings {
	return &hopSettings{
		Hops: h, changed: make(chan struct{}), accounts: accountsOf(h),
		sessions: tls.NewLRUClientSessionCache(maxTLSSessions),
	}
}

// completeTLS sets the oldest version and the resumption for dialling one address of a hop.
func (h *hopSettings) completeTLS(o *amqp.DialOptions, hop *routetable.Hop) {
	o.Resumption = &h.resumption
	c := o.TLS
	c.MinVersion = max(c.MinVersion, tls.VersionTLS12)
	hasCallbacks := c.GetClientCertificate != nil || c.VerifyPeerCertificate != nil // A resumption would skip them.
	if c.ClientSessionCache == nil && !hasCallbacks {
		c.ClientSessionCache = amqp.SessionsOf(h.sessions, HopKey(hop)+" "+o.Address)
	}
}

// errTableCredentials fails the dial of a hop whose route has credentials that may not be used.
var errTableCredentials = errors.New("the route's address has a user or a password: they belong in hops: of the configuration (or set tableCredentials: true)")

// dialOptions returns the options for an endpoint's own address, then for each failover address.
func (hs *hopSet) dialOptions(e *routetable.Hop) ([]amqp.DialOptions, error) {
	hops := hs.settings.Load()
	h := hops.By[HopKey(e)]
	switch {
	case h != nil:
	case !e.HasUser && !e.HasPass:
		h = &Hop{}
	case hops.TableCredentials:
		h = &Hop{User: e.User, Password: e.Password, HasPassword: e.HasUser && e.HasPass}
	default:
		return nil, errTableCredentials
	}
	var addresses []amqp.DialOptions
	destination := cmp.Or(hops.By[HopKey(e)], &Hop{}).destination(e) // A login in the table is part of the peer's key.
	settings := failover.Settings{
		TLS: h.TLS, VirtualHost: h.VirtualHost, IdleTimeout: h.IdleTimeout,
		Common: amqp.DialOptions{
			User: h.User, Password: h.Password, PLAIN: h.HasPassword || h.Password != "",
			Mechanisms: h.SASL, AllowInsecurePlain: h.AllowInsecurePlain, Engine: hs.node.engineConfig(), Tokens: h.Tokens, Proxy: h.Proxy,
			ProxyProtocol: h.ProxyProtocol, Destination: destination,
		},
	}
	if _, isTCP := hs.node.options.Network.(tcpNetwork); !isTCP {
		settings.Common.Connect = hs.node.options.Network.Dial
	}
	for _, at := range append([]*routetable.Hop{cmp.Or(h.Dial, e)}, h.Failover...) {
		o := settings.At(failover.URL{Scheme: at.Scheme, Host: at.Host, Port: at.Port, Path: at.Name})
		if o.TLS != nil {
			hops.completeTLS(&o, e)
		}
		addresses = append(addresses, o)
	}
	return addresses, nil
}

// settings returns the entry of Hops.By for the peer, or the defaults.
func (p *peer) settings() *Hop { return p.node.hops.settingsOf(&p.endpoint) }

func (hs *hopSet) settingsOf(endpoint *routetable.Hop) *Hop {
	if h := hs.settings.Load().By[HopKey(endpoint)]; h != nil {
		return h
	}
	return &Hop{}
}

// dial opens a connection to the peer. The peer uses it at once, unless isSuccessor is set.
func (p *peer) dial(ctx context.Context, o amqp.DialOptions, isSuccessor bool) (*amqp.Conn, error) {
	by := o
	by.Replaces = amqp.Token{}
	if _, err := o.LookUp(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, failover.DialTimeout(&o))
	defer cancel()
	o.Lock = &p.mu
	return amqp.Dial(ctx, o, func(ac *amqp.Conn) amqp.Owner {
		return &conn{node: p.node, transport: ac, id: p.node.nextID.Add(1), dialled: p, dialledBy: &by, isSuccessor: isSuccessor}
	})
}

// connectBy dials addresses[i] and returns when the connection has ended. It reports whether the peer
// accepted the connection. report gets the result of the dial.
func (p *peer) connectBy(ctx context.Context, addresses []amqp.DialOptions, i int, report func(error)) (opened bool, err error) {
	o := addresses[i]
	c, err := p.dial(ctx, o, false)
	if ctx.Err() == nil {
		report(err)
	}
	if err != nil {
		if i > 0 || len(addresses) > 1 {
			err = fmt.Errorf("%s: %w", o.Address, err)
		}
		return false, err
	}
	var checkPrimary <-chan time.Time
	if i > 0 && !p.settings().Spread {
		t := time.NewTicker(p.node.options.ReturnEvery)
		defer t.Stop()
		checkPrimary = t.C
	}
	for renewal := renewalTimer(c); ; {
		select {
		case <-renewal:
			c, renewal = p.renew(ctx, c, i, o.Engine.ContainerID)
		case <-c.Done():
			return p.takeServed(), c.Err()
		case <-checkPrimary:
			if p.mayReturnFrom(o.Address) && reachable(ctx, p.node.hops.asProbe(addresses[0]), c.Done()) && p.mayReturnFrom(o.Address) {
				p.node.hops.addresses.Note(endpointText(&p.endpoint), addresses[0].Address, nil)
				c.Close(nil)
				<-c.Done()
				return true, errPrimaryBack
			}
		case <-ctx.Done():
			c.Close(nil)
			<-c.Done()
			return true, c.Err()
		}
	}
}

// mayReturnFrom reports whether the peer may leave a failover address for the first one. It stays with
// any other connection there, which may be the sender or the consumer of its messages.
func (p *peer) mayReturnFrom(address string) bool {
	return p.owner.isQuiet() && p.node.hops.addresses.Connections(endpointText(&p.endpoint), address) <= 1
}

// takeServed returns peer.served and clears it.
func (p *peer) takeServed() (served bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	served = p.served
	p.served = false
	return served
}

var errPrimaryBack = errors.New("its primary address is reachable again")

// reachable reports whether a peer accepts a connection. It gives up when over is closed.
func reachable(ctx context.Context, o amqp.DialOptions, over <-chan struct{}) bool {
	ctx, cancel := context.WithTimeout(ctx, amqp.HandshakeTimeout)
	defer cancel()
	go func() {
		select {
		case <-over:
			cancel()
		case <-ctx.Done():
		}
	}()
	c, err := amqp.Dial(ctx, o, func(*amqp.Conn) amqp.Owner { return amqp.IdleOwner{} })
	if err != nil {
		return false
	}
	c.Close(nil)
	<-c.Done()
	_, refused := errors.AsType[*engine.ConnectionError](c.Err()) // AMQP refuses by an open and a close.
	return !refused
}

// stableAfter is how long a connection to a hop or a source's broker must last to reset the back-off.
const stableAfter = 5 * time.Second

// redial calls attempt until it returns false or ctx ends. The pauses between attempts grow up to
// longest, unless attempt resets them. SetHops cuts a pause short, and so does wake, which may be
// nil.
func (hs *hopSet) redial(ctx context.Context, longest time.Duration, wake <-chan struct{}, attempt func(*backoff.Backoff) (again bool)) {
	retry := backoff.Backoff{First: 100 * time.Millisecond, Max: longest}
	for hops := hs.settings.Load(); attempt(&retry); hops = hs.settings.Load() {
		select {
		case <-time.After(retry.Next()):
		case <-hops.changed:
		case <-wake:
		case <-ctx.Done():
			return
		}
	}
}
