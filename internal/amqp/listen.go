package amqp

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/net/backoff"
	"github.com/fingerpost/fingerpost/internal/net/socket"
)

// A caller that limits sockets must learn of each one's end exactly once, however far it got:
//
//	Accept ─ TLS handshake ─ Divert ─ newConn ─ Conn.Serve ─ connEnded ─ SocketClosed
//	  │           │ fails       │ serves  │ refuses                          ▲
//	  ▼ refuses   └─────────────┴─────────┴──────────────────────────────────┘
//	closed, and no further callback
//
// connEnded is about an AMQP connection, and SocketClosed about a socket. On a WebSocket port,
// listen.Limit calls Accept and SocketClosed, since a socket counts there before it is upgraded.

// ListenOptions configures a listener. The zero value accepts every peer on plain TCP.
type ListenOptions struct {
	TLS       *tls.Config       // nil: plain TCP
	WebSocket *WebSocketOptions // nil: AMQP runs directly on TCP or TLS

	// Accept reports whether to accept a socket. It is called before anything is read. If it is
	// nil, all sockets are accepted.
	Accept func(net.Conn) bool

	// Divert gets each socket after TLS, and may serve it itself. Otherwise it returns the bytes
	// that it has read. Close closes the socket and waits for Divert to return. Divert is nil if
	// the port speaks only AMQP, or uses WebSocket.
	Divert func(net.Conn) (first []byte, isServed bool)

	// CheckUpgrade may refuse a WebSocket handshake; the client gets the error with status 403. Nil refuses none.
	CheckUpgrade func(*http.Request) error

	// SocketClosed is called once for each socket that Accept has not refused. err is not nil if the
	// TLS handshake failed.
	SocketClosed func(nc net.Conn, err error)

	// Failing, if not nil, is called each time the operating system gives no socket. The attempts
	// slow down to about one a second.
	Failing func(error)

	// CloseText tells the peers why Close ends their connections. The default speaks of a router.
	CloseText string
}

// Listener accepts connections from peers.
type Listener struct {
	listener net.Listener // nil if connections come only through an http.Handler
	options  ListenOptions

	mu      sync.Mutex // guards what follows
	conns   map[*Conn]struct{}
	opening map[net.Conn]struct{} // sockets in the TLS handshake, or in Divert
	closed  bool
	served  sync.WaitGroup
}

// ListenTCP opens a port at exactly the given address. 0.0.0.0 means all IPv4 addresses of the host
// and no IPv6 address, whereas package net would listen on both.
func ListenTCP(address string) (net.Listener, error) {
	network := "tcp"
	if at, err := netip.ParseAddrPort(address); err == nil && at.Addr().Is4() {
		network = "tcp4"
	}
	return net.Listen(network, address)
}

// ListenWith opens a TCP port with options.
func ListenWith(address string, o ListenOptions) (*Listener, error) {
	ln, err := ListenTCP(address)
	if err != nil {
		return nil, err
	}
	return ListenOn(ln, o), nil
}

// ListenOn makes a listener of an open port, which it then owns.
func ListenOn(ln net.Listener, o ListenOptions) *Listener {
	l := NewListener(o)
	l.listener = ln
	return l
}

// NewListener makes a listener without a port: its connections come by WebSocket.
func NewListener(o ListenOptions) *Listener {
	if o.SocketClosed == nil {
		o.SocketClosed = func(net.Conn, error) {}
	}
	return &Listener{options: o, conns: map[*Conn]struct{}{}, opening: map[net.Conn]struct{}{}}
}

// Addr is the address that was bound.
func (l *Listener) Addr() net.Addr { return l.listener.Addr() }

// Serve accepts connections until Close. newConn returns the Conn for a socket, or nil to refuse
// it. connEnded, which may be nil, is called when a connection has ended.
func (l *Listener) Serve(newConn func(net.Conn) *Conn, connEnded func(*Conn, error)) error {
	if l.options.WebSocket != nil {
		return l.serveWeb(newConn, connEnded)
	}
	retry := backoff.Backoff{First: 5 * time.Millisecond, Max: time.Second}
	for {
		nc, err := l.listener.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return nil
			}
			if l.options.Failing != nil {
				l.options.Failing(err)
			}
			// The process is probably out of file descriptors, so wait for some to be freed.
			time.Sleep(retry.Next())
			continue
		}
		retry.Reset()
		l.serve(nc, l.options.TLS, newConn, connEnded)
	}
}

// serve starts serving one socket, with a TLS handshake unless secure is nil. Close waits until the
// socket is finished.
func (l *Listener) serve(nc net.Conn, secure *tls.Config, newConn func(net.Conn) *Conn, connEnded func(*Conn, error)) {
	if l.options.Accept != nil && !l.limitsSockets() && !l.options.Accept(nc) {
		nc.Close()
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		nc.Close()
		l.reportClosed(nc, nil)
		return
	}
	l.served.Add(1)
	if secure != nil || l.options.Divert != nil {
		l.opening[nc] = struct{}{}
		go l.open(nc, secure, newConn, connEnded)
		return
	}
	go l.run(l.add(nc, newConn), nc, connEnded)
}

// finish is the last step for a socket that Close waits for.
func (l *Listener) finish(socket net.Conn, err error) {
	l.reportClosed(socket, err)
	l.served.Done()
}

// reportClosed calls SocketClosed, unless listen.Limit does that for the socket.
func (l *Listener) reportClosed(socket net.Conn, err error) {
	if !l.limitsSockets() {
		l.options.SocketClosed(socket, err)
	}
}

// limitsSockets reports whether the connection limit is applied by listen.Limit. A WebSocket port
// counts its sockets from the start, before they are AMQP connections.
func (l *Listener) limitsSockets() bool { return l.listener != nil && l.options.WebSocket != nil }

// open performs the TLS handshake, calls Divert, and serves the connection. newConn runs after the
// handshake, so it can inspect the peer's certificate.
func (l *Listener) open(socket net.Conn, secure *tls.Config, newConn func(net.Conn) *Conn, connEnded func(*Conn, error)) {
	nc, err := acceptTLS(socket, secure)
	var first []byte
	var isServed bool
	if err == nil && l.options.Divert != nil {
		first, isServed = l.options.Divert(nc)
	}
	l.mu.Lock()
	delete(l.opening, socket)
	if err != nil || isServed || l.closed {
		l.mu.Unlock()
		socket.Close()
		l.finish(socket, err)
		return
	}
	c := l.add(nc, newConn)
	l.mu.Unlock()
	if c != nil {
		c.reader.Push(first)
	} else {
		nc.Close() // Sends TLS's close_notify.
	}
	l.run(c, socket, connEnded)
}

// acceptTLS returns nc itself if secure is nil.
func acceptTLS(nc net.Conn, secure *tls.Config) (net.Conn, error) {
	if secure == nil {
		return nc, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), HandshakeTimeout)
	defer cancel()
	t := tls.Server(socket.BelowTLS(nc), secure)
	if err := t.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("TLS: %w", err)
	}
	return t, nil
}

// add creates and registers the connection for a socket. It returns nil if newConn refuses it. The
// caller holds the lock.
func (l *Listener) add(nc net.Conn, newConn func(net.Conn) *Conn) *Conn {
	c := newConn(nc)
	if c != nil {
		l.conns[c] = struct{}{}
	}
	return c
}

func (l *Listener) run(c *Conn, socket net.Conn, connEnded func(*Conn, error)) {
	if c == nil {
		socket.Close()
		l.finish(socket, nil)
		return
	}
	err := c.Serve()
	l.mu.Lock()
	delete(l.conns, c)
	l.mu.Unlock()
	if connEnded != nil {
		connEnded(c, err)
	}
	l.finish(socket, nil)
}

// Stop stops accepting connections. Existing connections continue.
func (l *Listener) Stop() {
	if l.listener != nil {
		l.listener.Close()
		return
	}
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
}

// goingAway is the close that connections get when their listener closes. Clients that reconnect by
// themselves do so after this condition; rhea and qpid-proton do so after no other.
func (l *Listener) goingAway() *engine.ConnectionError {
	text := cmp.Or(l.options.CloseText, "the router is shutting down")
	return &engine.ConnectionError{Condition: wire.CondConnectionForced, Text: text}
}

// Close stops, closes every connection in order, and waits for them until ctx ends.
func (l *Listener) Close(ctx context.Context) {
	l.Stop()
	l.mu.Lock()
	l.closed = true
	conns := make([]*Conn, 0, len(l.conns))
	for c := range l.conns {
		conns = append(conns, c)
	}
	for nc := range l.opening {
		nc.Close()
	}
	l.mu.Unlock()
	for _, c := range conns {
		c.Close(l.goingAway())
	}
	allFinished := make(chan struct{})
	go func() {
		l.served.Wait()
		close(allFinished)
	}()
	select {
	case <-allFinished:
	case <-ctx.Done():
		for _, c := range conns {
			c.Abort(ctx.Err())
		}
		<-allFinished
	}
}
