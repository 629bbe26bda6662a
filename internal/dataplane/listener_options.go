package dataplane

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/routeby"
)

// ListenOptions configures a listener. Only Address is required.
type ListenOptions struct {
	// Address is the host:port to listen on. Port 0 picks a free port.
	Address string
	// TLS configures the server side of TLS. Nil means plain TCP. If SASL is empty, its
	// GetConfigForClient is called again after a handshake, with only ServerName and Conn.
	TLS *tls.Config

	// WebSocket, if not nil, makes the listener serve AMQP over WebSocket. See [WebSocketOptions].
	WebSocket *WebSocketOptions

	// ProxyFrom lists the networks of load balancers. Their connections must begin with a PROXY header,
	// which gives the client's address, and are never local.
	ProxyFrom []netip.Prefix

	// SASL names the mechanisms to offer. Without ANONYMOUS every client has to log in. Empty offers
	// SCRAM and PLAIN if there are users, PLAIN if there are tokens, and EXTERNAL if TLS verifies the
	// certificates of clients. It offers ANONYMOUS only if there is none of the three. XOAUTH2 and
	// MSSBCBS are offered only if they are named, and the home's hop has ClientLogin.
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

	// Some client libraries treat the outcomes released and modified as success. So a sender gets a
	// rejection in their place, unless it lists both in its link's source or is known to read them.
	// RejectFailures gives that rejection to all senders but other routers.
	RejectFailures bool
	// PassFailures gives it to none. It cannot be combined with RejectFailures.
	PassFailures bool

	// RouteBy says which address decides if a message has a "to", and its link another target. If it is
	// empty, the target decides if it has a route that is neither optional nor a fallback. With "target", a
	// fallback counts too. With "to", the message's own address decides if it has a route.
	RouteBy string

	// RouteWait replaces Options.RouteWait for the senders of this listener, unless it is 0. A negative
	// value turns waiting off. It also bounds the wait of senders with a store of their own.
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
}

// listener holds the options of an open listener.
type listener struct {
	ListenOptions
	delegated *admin.Account // the account of a client whose login the home's broker has checked
}

// validate refuses options that can never work.
func (o *ListenOptions) validate() error {
	if o.OtherProtocols && (o.Home == "" || o.WebSocket != nil) {
		return errors.New("OtherProtocols needs Home, and does not go with WebSocket")
	}
	if o.RejectFailures && o.PassFailures {
		return errors.New("RejectFailures and PassFailures contradict each other: set at most one")
	}
	if !routeby.IsValid(o.RouteBy) {
		return fmt.Errorf("RouteBy is %q: choose %q or %q", o.RouteBy, routeby.To, routeby.Target)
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

// verifiesCertificate reports whether a listener without SASL lets a client log in with a
// certificate. The state of a connection does not show that if the client has sent none.
func (o *ListenOptions) verifiesCertificate(nc net.Conn) bool {
	config := o.TLS
	secured := amqp.Secured(nc)
	if config == nil || secured == nil || len(o.SASL) > 0 {
		return false
	}
	if config.GetConfigForClient != nil {
		chosen, err := config.GetConfigForClient(&tls.ClientHelloInfo{ServerName: secured.ConnectionState().ServerName, Conn: secured.NetConn()})
		if err != nil {
			return true // In doubt, the client has to log in.
		}
		config = cmp.Or(chosen, config)
	}
	return config.ClientAuth >= tls.VerifyClientCertIfGiven
}

// Mechanisms returns the names of all SASL mechanisms, the most preferred first.
//
// It serves the router itself.
func Mechanisms() []string {
	return []string{"SCRAM-SHA-256", "SCRAM-SHA-512", "SCRAM-SHA-1", "EXTERNAL", "PLAIN", "ANONYMOUS"}
}
