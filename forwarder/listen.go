package forwarder

import (
	"crypto/tls"
	"net/netip"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/base/trust"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// ListenOptions configures a listener. Only Address is required.
type ListenOptions struct {
	// Address is the host:port to listen on. Port 0 picks a free port.
	Address string
	// TLS configures the server side of TLS. Nil means plain TCP. If SASL is empty, its GetConfigForClient
	// is called again after a handshake, with only ServerName and Conn.
	TLS *tls.Config
	// WebSocket, if not nil, makes the listener serve AMQP over WebSocket. See [WebSocketOptions].
	WebSocket *WebSocketOptions
	// ProxyFrom lists the networks of load balancers. Their connections must begin with a PROXY header,
	// which gives the client's address, and are never local.
	ProxyFrom []netip.Prefix
	// SASL names the mechanisms to offer. Without ANONYMOUS every client has to log in. Empty offers SCRAM
	// and PLAIN if there are users, PLAIN if there are tokens, and EXTERNAL if TLS verifies the certificates
	// of clients. It offers ANONYMOUS only if there is none of the three. XOAUTH2 and MSSBCBS are offered
	// only if they are named, and the home's hop has ClientLogin.
	SASL []string
	// IdleTimeout is announced to clients, whose connections are closed after twice that time without a
	// frame. Zero means 60 seconds. With a Home, the broker's timeout applies instead.
	IdleTimeout time.Duration
	// AllowInsecurePlain allows PLAIN without TLS for clients that are not local.
	AllowInsecurePlain bool
	// Direct makes the node dial an address that is an amqp URL and matches no route.
	Direct bool
	// Shared makes the receivers of a plain name compete for messages (pick any), unless they ask otherwise.
	Shared bool
	// WholeOnly keeps a large message in the spool until all of it has arrived.
	WholeOnly bool
	// Some client libraries treat the outcomes released and modified as success. So a sender gets a
	// rejection in their place, unless it lists both in its link's source or is known to read them.
	// RejectFailures gives that rejection to all senders but other routers.
	RejectFailures bool
	// PassFailures gives it to none. It cannot be combined with RejectFailures.
	PassFailures bool
	// RouteBy says which address decides if a message has a "to", and its link another target. If it is
	// empty, the target does; but that of a router or a Messenger only if it has a route that is neither
	// optional nor a fallback. With "target", their fallbacks count too. With "to", the message's own
	// address decides if it has a route, whoever sends it.
	RouteBy string
	// RouteWait replaces Options.RouteWait for the senders of this listener, unless it is 0. A negative
	// value turns waiting off. It also bounds the wait of senders with a store of their own.
	RouteWait time.Duration
	// Home names the link route that gets every link which no configured route claims. It is looked up when
	// a client connects. Empty means no home.
	Home string
	// OtherProtocols relays connections that are not AMQP 1.0 to the home, byte for byte. It requires Home,
	// whose hop must have ClientLogin, and cannot be combined with WebSocket.
	OtherProtocols bool
	// Send lists the addresses that a client may send to by message routes, if the home's broker checked its
	// login. The entries are patterns, as in a user's send list.
	Send []string
}

// WebSocketOptions configures AMQP over WebSocket. Its only field, Origins []string, lists the other
// origins whose web pages may connect. The zero value is usable.
type WebSocketOptions = amqp.WebSocketOptions

// Access says who may connect and what they may do. [Node.SetAccess] changes it while the node
// runs. With Users or Tokens every client has to log in, unless [ListenOptions.SASL] names ANONYMOUS.
type Access struct {
	// Users holds the users who may log in. If it is nil, only a certificate or a token gives a client a
	// name.
	Users Users
	// Tokens verifies tokens. If it is nil, no client can log in with a token.
	Tokens Tokens
	// AnonymousRole is the [Role] of ANONYMOUS clients that are not local.
	AnonymousRole Role
	// Limits bounds the clients' connections, sessions and links.
	Limits Limits
	// DistrustLoopback makes no client local. Otherwise a client is local if it connects from loopback and
	// shows no sign of a proxy. A local ANONYMOUS client is admin.
	DistrustLoopback bool
	// TakesCertificates says that clients log in by a certificate at some listener. That closes the other
	// listeners too, as Users and Tokens do.
	TakesCertificates bool
	// Hosts are the DNS names under which a WebSocket listener on loopback answers clients that do not log
	// in. IP addresses and localhost need no entry; "*" matches every name.
	Hosts []string
}

func (a Access) forCore() dataplane.Access {
	return dataplane.Access{
		Users:             a.Users,
		Tokens:            a.Tokens,
		AnonymousRole:     a.AnonymousRole,
		Limits:            dataplane.Limits(a.Limits),
		DistrustLoopback:  a.DistrustLoopback,
		TakesCertificates: a.TakesCertificates,
		HTTP:              &dataplane.HTTPAccess{Hosts: a.Hosts},
	}
}

// TrustPolicy decides which clients are local, and so are trusted without a login. Its fields are
// DistrustLoopback and Hosts, and a node takes them from its [Access].
type TrustPolicy = trust.Policy

// Limits bounds what clients may use. A zero field takes its default. The other members of a
// cluster do not count toward the connection limits.
type Limits struct {
	Connections        int // of all clients; the default is 10000
	ConnectionsPerHost int // from one IP address; the default is no limit
	Sessions           int // of one connection; the default is 1024
	Links              int // of one connection; the default is 65536
}

// WithDefaults returns l with each zero field replaced by its default.
func (l Limits) WithDefaults() Limits { return Limits(dataplane.Limits(l).WithDefaults()) }
