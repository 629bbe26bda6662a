package forwarder

import (
	"crypto/tls"
	"crypto/x509"
	"net/url"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// Hops says how the peers that routes name are dialled. The zero value dials them without a login.
type Hops struct {
	// By holds the settings of each hop, keyed by [HopKey].
	By map[string]*Hop
	// TableCredentials allows the user and password in a route's address to be used, if By has no entry for
	// the hop.
	TableCredentials bool
	// MemberCAs verifies the certificates of the other members of a cluster. Nil means the system's CAs.
	MemberCAs *x509.CertPool
}

func (h Hops) forCore() dataplane.Hops {
	by := map[string]*dataplane.Hop{}
	for key, settings := range h.By {
		by[key] = (*dataplane.Hop)(settings)
	}
	return dataplane.Hops{By: by, TableCredentials: h.TableCredentials, MemberCAs: h.MemberCAs}
}

// HopKey returns the key of an amqp: or amqps: hop in [Hops.By]: its scheme, host and port.
func HopKey(h *routetable.Hop) string { return dataplane.HopKey(h) }

// Hop says how one peer is dialled.
type Hop struct {
	// User and Password are the login at the peer.
	User, Password string
	// HasPassword says that Password is set, even if it is empty.
	HasPassword bool
	// TLS configures amqps and wss connections. Nil verifies the peer against the system's roots. An empty
	// ServerName defaults to the dialled host.
	TLS *tls.Config
	// SASL lists the mechanisms that may be used. If it is empty, any suitable mechanism may be used.
	SASL []string
	// Tokens, if not nil, provides the password. The token is renewed, or the connection replaced, before
	// the token expires.
	Tokens TokenSource
	// AllowInsecurePlain allows PLAIN without TLS to hosts other than loopback.
	AllowInsecurePlain bool
	// Dial is the address to dial, or nil to dial the address that routes name. Its Scheme may also be ws or
	// wss, and its Name is then the path without the first slash.
	Dial *routetable.Hop
	// Failover lists further addresses that serve the same queues, in the same form as Dial. A new
	// connection tries the address that is in use, and then the others in order.
	Failover []*routetable.Hop
	// Spread gives new connections the hop's own address and those of Failover in turn. It suits a cluster
	// whose nodes all serve every queue.
	Spread bool
	// Proxy is the HTTP proxy for all these addresses, or nil for none.
	Proxy *url.URL
	// ProxyProtocol begins each connection with a version 2 PROXY header. The header has the client's
	// address for a passed or relayed client, and otherwise the node's address.
	ProxyProtocol bool
	// VirtualHost is sent verbatim as the hostname of the open frame. It defaults to the dialled host.
	VirtualHost string
	// ForceVirtualHost applies VirtualHost even with ClientLogin, where the client's own virtual host would
	// otherwise override it.
	ForceVirtualHost bool
	// IdleTimeout is announced to the hop, which counts as down after twice that time without a frame.
	// Copies that it has not settled then go to a standby route. If it is zero, the hop may be silent for
	// two minutes, but is given up within seconds if a replacement answers.
	IdleTimeout time.Duration
	// WholeOnly keeps a large message in the spool until all of it has arrived.
	WholeOnly bool
	// ClientLogin makes passed links log in with their client's credentials. Message routes and sources
	// still use User. The certificate in TLS is shown for a client only if that has given a password or a
	// token, and the peer has refused a login with a random one.
	ClientLogin bool
	// Send and Receive limit the links that the hop itself attaches, as a user's lists do. Nil allows plain
	// names, topics and events. A list with an invalid pattern allows nothing.
	Send, Receive []string
}

// TokenSource provides the tokens of a hop. It is an interface whose methods may be called from any
// goroutine:
//
//   - Token(ctx, expiresAfter) returns a valid [Token] that expires after the given time, which may be
//     zero. Its error must contain no secret.
//   - Discard(token) is called with a token that a broker has refused.
type TokenSource = amqp.TokenSource

// Token is a password that expires. Its field Password is the secret. Expiry is when it expires, and
// RenewAt is when a connection should renew it. Both are zero if the token does not expire.
type Token = amqp.Token
