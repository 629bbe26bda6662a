package amqp

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"sync"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/net/httpproxy"
	"github.com/fingerpost/fingerpost/internal/net/socket"
)

// DialOptions says where and how to dial.
type DialOptions struct {
	// opens the connection; if nil, the following fields are used
	Open func(ctx context.Context) (net.Conn, error)

	// Connect opens the socket to Address, below TLS and WebSocket. nil dials TCP.
	Connect func(ctx context.Context, address string) (net.Conn, error)

	Address   string      // host:port
	Proxy     *url.URL    // the HTTP proxy that tunnels to Address, or nil
	TLS       *tls.Config // nil: plain TCP
	WebSocket string      // the path of a WebSocket that carries the connection, or empty
	User      string
	Password  string
	// log in with User and Password: by SCRAM if the peer offers it, and otherwise by PLAIN
	PLAIN bool

	// ProxyProtocol begins the connection with a PROXY header: inside the tunnel of Proxy, and before TLS.
	// The header has the addresses of Client, or the connection's own if that is nil.
	ProxyProtocol bool
	Client        Ends

	// Resumption, if not nil, lets a dial recover from a peer that fails to resume a TLS session.
	Resumption *Resumption

	// Tokens, if not nil, provides the password, which is sent as PLAIN or XOAUTH2. The token expires later than Replaces.
	Tokens   TokenSource
	Replaces Token

	// Passed, unless it is anonymous, is a client's login, which is repeated instead of logging in
	// as User.
	Passed Credentials

	SASL engine.ClientSASL // if set, the only way to log in; it serves one dial

	// LoggedIn, if not nil, is the result of DialLogin. Dial then only opens it, and closes it if that fails.
	LoggedIn net.Conn

	Mechanisms         []string // the SASL mechanisms to use, by name; nil: any that fits
	AllowInsecurePlain bool     // allows PLAIN without TLS to hosts other than loopback
	Engine             engine.Config
	Lock               *sync.Mutex // see NewConn; nil for the connection's own

	// Destination lets the caller recognise the settings that these options were made from. Dial ignores it.
	Destination Destination

	// Outdated, if not nil, is closed when those settings are replaced. Dial ignores it.
	Outdated <-chan struct{}

	resolved []string // the IP addresses, with their port, that LookUp has found
}

// Destination identifies the settings that decide where a connection leads. It is only compared.
type Destination struct {
	Place string // represents all settings except the user
	User  string
}

// HasCertificate reports whether a dial can present a client certificate.
func (o *DialOptions) HasCertificate() bool {
	return o.TLS != nil && (len(o.TLS.Certificates) > 0 || o.TLS.GetClientCertificate != nil)
}

// WithoutCertificate returns options that present no client certificate, and that resume no TLS
// session which was made with one.
func (o *DialOptions) WithoutCertificate() DialOptions {
	without := *o
	if o.TLS != nil {
		without.TLS = o.TLS.Clone()
		without.TLS.Certificates = nil
		without.TLS.GetClientCertificate = nil
		without.TLS.ClientSessionCache = SessionsOf(o.TLS.ClientSessionCache, "no certificate")
	}
	return without
}

// staysOnLoopback reports whether the connection never leaves this machine.
func (o *DialOptions) staysOnLoopback() bool {
	return isLoopback(o.Address) && (o.Proxy == nil || isLoopback(httpproxy.Address(o.Proxy)))
}

// AllowsPlain reports whether a password may be sent as plain text on the connection.
func (o *DialOptions) AllowsPlain() bool {
	return o.TLS != nil || o.AllowInsecurePlain || o.staysOnLoopback()
}

// errNotOpened ends a dial whose peer closed in order instead of opening.
var errNotOpened = errors.New("the peer closed the connection before it opened")

// ErrHungUpAfterLogin is how RabbitMQ refuses a virtual host.
var ErrHungUpAfterLogin = errors.New("the peer hung up after the login: check the virtual host and the user's permissions for it")

// Dial connects to a peer and waits until it has opened. If there is neither a user nor a
// certificate, it first tries AMQP without a SASL layer, and then ANONYMOUS if the peer asks for
// SASL. newOwner is called for each attempt. A goroutine serves the connection until it ends.
func Dial(ctx context.Context, o DialOptions, newOwner func(*Conn) Owner) (*Conn, error) {
	if nc := o.LoggedIn; nc != nil {
		o.Open = func(context.Context) (net.Conn, error) { return nc, nil }
		return dialOnce(ctx, o, false, newOwner)
	}
	if o.Tokens != nil && o.SASL == nil {
		return dialWithToken(ctx, o, newOwner)
	}
	withSASL := o.SASL != nil || o.PLAIN || !o.Passed.IsAnonymous() || o.HasCertificate()
	for {
		c, err := dialOnce(ctx, o, withSASL, newOwner)
		if err == nil || withSASL || !wantsSASL(err) {
			return c, err
		}
		withSASL = true
	}
}

// wantsSASL reports whether a peer that was dialled without SASL may accept us with SASL: it asked
// for SASL, or hung up after our header.
func wantsSASL(err error) bool {
	return errors.Is(err, engine.ErrSASLRequired) || IsHangUp(err)
}

// IsHangUp reports whether the other end closed or reset the socket without an AMQP close.
func IsHangUp(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, socket.ErrReset) }

// IsUnreachable reports whether a dial has failed because no server has answered, and not because of
// the login or a refusal.
func IsUnreachable(err error) bool {
	if e, ok := errors.AsType[*engine.ConnectionError](err); ok {
		return e.Silent
	}
	_, lacksToken := errors.AsType[tokenError](err)
	isLogin := refusesLogin(err) || errors.Is(err, engine.ErrAuthentication) || errors.Is(err, engine.ErrNoMechanism)
	hasAnswered := isLogin || errors.Is(err, engine.ErrProtocolHeader)
	return err != nil && !lacksToken && !hasAnswered
}

func dialOnce(ctx context.Context, o DialOptions, withSASL bool, newOwner func(*Conn) Owner) (*Conn, error) {
	open := o.Open
	if open == nil {
		open = o.open
	}
	nc, err := open(ctx)
	if err != nil {
		return nil, err
	}
	cfg := o.Engine
	cfg.Client = true
	var login *clientSASL
	cfg.SASL = o.SASL
	if withSASL && o.SASL == nil {
		login = newClientSASL(&o)
		cfg.SASL = login
	}
	c := NewConn(nc, cfg, o.Lock, newOwner)
	c.dialled = o.peer()
	go c.Serve()
	select {
	case <-c.Ready():
		return c, nil
	case <-c.Done():
		err := c.Err()
		if login != nil && login.err != nil && errors.Is(err, engine.ErrNoMechanism) {
			return nil, fmt.Errorf("%w: %w", engine.ErrNoMechanism, login.err)
		}
		if (c.Engine.LoggedIn() || o.LoggedIn != nil) && IsHangUp(err) {
			return nil, fmt.Errorf("%w: %w", ErrHungUpAfterLogin, err)
		}
		if err != nil {
			return nil, err
		}
		return nil, errNotOpened
	case <-ctx.Done():
		c.Abort(ctx.Err())
		<-c.Done()
		return nil, ctx.Err()
	}
}

// DialTCP opens a socket to host:port.
func DialTCP(ctx context.Context, address string) (net.Conn, error) {
	return (&net.Dialer{}).DialContext(ctx, "tcp", address)
}

// DialSocket opens a connection that carries a client's own protocol. It presents no client
// certificate, because the client could use that to log in as the router.
func DialSocket(ctx context.Context, o DialOptions) (net.Conn, error) {
	o = o.WithoutCertificate()
	return o.open(ctx)
}

// DialTransport opens a connection on which the caller speaks another protocol than AMQP.
func DialTransport(ctx context.Context, o DialOptions) (net.Conn, error) { return o.open(ctx) }

// open opens the connection by address, TLS and WebSocket.
func (o *DialOptions) open(ctx context.Context) (nc net.Conn, err error) {
	if o.Resumption != nil && o.TLS != nil && o.TLS.ClientSessionCache != nil {
		nc, err = o.openResuming(ctx)
	} else {
		nc, err = o.openSocket(ctx, o.TLS)
	}
	if err != nil || o.WebSocket == "" {
		return nc, err
	}
	return DialWebSocket(ctx, nc, o.Address, o.WebSocket)
}

// openSocket connects to the address, and secures the connection unless config is nil.
func (o *DialOptions) openSocket(ctx context.Context, config *tls.Config) (net.Conn, error) {
	var nc net.Conn
	var err error
	if o.Proxy != nil {
		nc, err = httpproxy.Dial(ctx, o.connect, o.Proxy, o.Address)
	} else {
		nc, err = o.connect(ctx, o.Address)
	}
	if err != nil {
		return nil, err
	}
	if o.ProxyProtocol {
		if _, err := nc.Write(proxyHeader(o.Client, nc)); err != nil {
			nc.Close()
			return nil, fmt.Errorf("PROXY header to %s: %w", o.Address, err)
		}
	}
	if config != nil {
		t := tls.Client(socket.BelowTLS(nc), config)
		if err := t.HandshakeContext(ctx); err != nil {
			nc.Close()
			return nil, fmt.Errorf("TLS with %s: %w", o.Address, err)
		}
		nc = t
	}
	return nc, nil
}
