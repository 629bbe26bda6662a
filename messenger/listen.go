package messenger

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/product"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	routeaddress "github.com/fingerpost/fingerpost/internal/route/address"
)

// ListenOptions configures a listener. An amqp listener may use nil or the zero value.
type ListenOptions struct {
	// TLS holds the server's certificate. An amqps listener requires it.
	TLS *tls.Config

	// Authenticate reports whether a user's password is correct. If it is set, every peer must log
	// in with SASL PLAIN. If it is nil, peers connect anonymously.
	Authenticate func(user, password string) bool
}

// Listener accepts connections from peers. A peer may send to any target, but may receive only from
// a dynamic source.
//
// Some clients, such as go-amqp, report the outcomes released and modified as success. So a sender
// that has not listed them in its link's source gets a rejection in their place, as at a router.
type Listener struct {
	messenger *Messenger
	listener  *amqp.Listener
	options   ListenOptions
	secure    bool
	over      sync.WaitGroup
	closing   atomic.Bool // a peer's close may now be only the answer to ours
}

// Listen opens a port for peers. [Messenger.Get] returns the messages that they send.
//
// The address has the form amqp://~127.0.0.1:6666 or amqps://~host:port, and is not looked up in
// the table. The "~" is optional, and a name after the port is ignored. Port 0 picks a free port.
// The default port is 5672, or 5671 for amqps. An invalid address returns an [*AddressError].
func (m *Messenger) Listen(ctx context.Context, address string, o *ListenOptions) (*Listener, error) {
	if o == nil {
		o = &ListenOptions{}
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	hostPort, secure, err := listenAddress(address)
	if err != nil {
		return nil, err
	}
	if secure && o.TLS == nil {
		return nil, &AddressError{Address: address, What: "an amqps listener needs ListenOptions.TLS"}
	}
	l, err := amqp.ListenWith(hostPort, amqp.ListenOptions{CloseText: "the messenger has stopped listening"})
	if err != nil {
		return nil, fmt.Errorf("listen: %w", err)
	}
	ln := &Listener{messenger: m, listener: l, options: *o, secure: secure}
	m.mu.Lock()
	if m.stopped || m.closing.Load() {
		m.mu.Unlock()
		l.Stop()
		return nil, ErrClosed
	}
	m.listeners[ln] = struct{}{}
	m.running.Add(1)
	m.mu.Unlock()
	ln.over.Add(1)
	go func() {
		defer m.running.Done()
		defer ln.over.Done()
		l.Serve(ln.accept, nil)
	}()
	return ln, nil
}

// listenAddress parses [scheme://][~]host[:port][/name].
func listenAddress(address string) (hostPort string, secure bool, err error) {
	bad := func(what string) (string, bool, error) {
		return "", false, &AddressError{Address: address, What: what}
	}
	start := authorityStart(address)
	port := "5672"
	switch scheme := strings.ToLower(address[:start]); scheme {
	case "", "amqp://":
	case "amqps://":
		port = "5671"
		secure = true
	default:
		return bad("a listener has the scheme amqp or amqps")
	}
	authority, _, _ := strings.Cut(address[start:], "/")
	authority = strings.TrimPrefix(authority, "~")
	if strings.IndexByte(authority, '@') >= 0 {
		address = address[:start] + "***"
		return bad("a listener has no userinfo")
	}
	host := authority
	if i := strings.LastIndexByte(authority, ':'); i >= 0 && !strings.HasSuffix(authority, "]") {
		host = authority[:i]
		port = authority[i+1:]
		if !routeaddress.AllDigits(port) {
			return bad("the port is not a number")
		}
	}
	if strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]") {
		host = host[1 : len(host)-1]
	} else if strings.IndexByte(host, ':') >= 0 {
		return bad("an IPv6 address without brackets")
	}
	if host == "" {
		return bad("the host is empty: write 0.0.0.0 or [::] to listen on all addresses")
	}
	return net.JoinHostPort(host, port), secure, nil
}

// accept starts an AMQP connection on an accepted socket.
func (ln *Listener) accept(nc net.Conn) *amqp.Conn {
	if ln.secure {
		nc = tls.Server(nc, ln.options.TLS)
	}
	cfg := ln.messenger.engineConfig()
	cfg.Mechanisms = []engine.Mechanism{amqp.Anonymous()}
	if f := ln.options.Authenticate; f != nil {
		cfg.Mechanisms = []engine.Mechanism{amqp.Plain(f)}
		cfg.RequireSASL = true
	}
	return amqp.NewConn(nc, cfg, nil, func(ac *amqp.Conn) amqp.Owner { return &conn{messenger: ln.messenger, transport: ac, by: ln} })
}

// Addr returns the address that the listener is bound to.
func (ln *Listener) Addr() net.Addr { return ln.listener.Addr() }

// Close stops listening and closes the accepted connections. Connections that are still open when
// ctx ends are aborted. Close returns ctx.Err().
func (ln *Listener) Close(ctx context.Context) error {
	ln.closing.Store(true)
	ln.listener.Close(ctx)
	ln.over.Wait()
	ln.messenger.mu.Lock()
	delete(ln.messenger.listeners, ln)
	ln.messenger.mu.Unlock()
	return ctx.Err()
}

// attachSender answers a peer that attaches as a sender. A listener accepts any target that is not
// dynamic.
func (c *conn) attachSender(l *engine.Link) {
	t := l.Remote().Target
	if t == nil || t.Dynamic {
		l.Refuse(&engine.LinkError{Condition: wire.CondNotImplemented, Text: "a target is required; dynamic targets are not supported"})
		return
	}
	if c.by == nil {
		l.Refuse(&engine.LinkError{Condition: wire.CondNotAllowed, Text: "only listeners accept sending links"})
		return
	}
	in := &inlink{conn: c, prefetch: c.messenger.options.Prefetch, window: c.messenger.options.Prefetch, by: c.by, target: t.Address, link: l}
	in.rejectsFailures = !product.ReadsFailures(c.transport.Engine.Remote(), l.Remote().Source)
	in.senderHasTable = product.HasTable(c.transport.Engine.Remote(), l.Remote())
	l.Context = in
	answer := *t
	l.Accept(l.Remote().Source, &answer, 0, engine.AttachOptions{})
	in.grant()
}
