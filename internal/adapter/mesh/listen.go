package mesh

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/trust"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/net/backoff"
	"github.com/fingerpost/fingerpost/internal/net/balancer"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// ListenOptions configure a listener. Only Address is required.
type ListenOptions struct {
	Address   string      // host:port; port 0 picks a free port
	TLS       *tls.Config // nil for plain connections
	WebSocket bool        // selects WebSocket in place of TCP

	ProxyFrom []netip.Prefix // the load balancers, which send a PROXY header
}

type listener struct {
	mesh     *Mesh
	listener net.Listener
	web      *http.Server // nil for a TCP listener

	once sync.Once
}

// handshakeWait limits a TLS handshake and the reading of an HTTP request.
const handshakeWait = 10 * time.Second

// Listen opens a port, which Stop closes.
func (m *Mesh) Listen(o ListenOptions) (net.Addr, error) {
	ln, err := net.Listen("tcp", o.Address)
	if err != nil {
		return nil, err
	}
	ln = balancer.Listen(ln, o.ProxyFrom, m.opts.Log)
	l := &listener{mesh: m, listener: ln}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopping {
		ln.Close()
		return nil, errClosed
	}
	m.listeners = append(m.listeners, l)
	if !o.WebSocket {
		m.running.Go(func() { l.accept(o.TLS) })
		return ln.Addr(), nil
	}
	l.web = &http.Server{
		Handler: l, ReadHeaderTimeout: handshakeWait, MaxHeaderBytes: 16 << 10, ErrorLog: log.New(io.Discard, "", 0),
		TLSConfig: o.TLS, BaseContext: trust.BaseContext,
	}
	m.running.Go(func() {
		if o.TLS != nil {
			l.web.ServeTLS(ln, "", "")
			return
		}
		l.web.Serve(ln)
	})
	return ln.Addr(), nil
}

// listensAt reports whether an address that was dialled belongs to one of the listeners.
func (m *Mesh) listensAt(address net.Addr) bool {
	to, err := netip.ParseAddrPort(address.String())
	m.mu.Lock()
	defer m.mu.Unlock()
	return err == nil && slices.ContainsFunc(m.listeners, func(l *listener) bool {
		own, _ := netip.ParseAddrPort(l.listener.Addr().String())
		return own.Port() == to.Port() && (own == to || (own.Addr().IsUnspecified() && isOwnIP(to.Addr())))
	})
}

func isOwnIP(ip netip.Addr) bool {
	own, _ := net.InterfaceAddrs()
	return ip.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.Equal(ip.AsSlice())
	})
}

func (l *listener) stop() {
	l.once.Do(func() {
		if l.web == nil {
			l.listener.Close()
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		l.web.Shutdown(ctx)
		l.web.Close()
	})
}

func (l *listener) accept(secure *tls.Config) {
	retry := backoff.Backoff{First: 5 * time.Millisecond, Max: time.Second}
	for {
		nc, err := l.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // usually the process is out of file descriptors
			if !retry.Wait(l.mesh.ctx) {
				return
			}
			continue
		}
		retry.Reset()
		l.mesh.start(nc, func() { l.serve(nc, secure) })
	}
}

// start serves a connection in a goroutine for which Stop waits, or closes it if the mesh is stopping.
func (m *Mesh) start(nc net.Conn, serve func()) {
	if !m.enter() {
		nc.Close()
		return
	}
	go func() {
		defer m.running.Done()
		serve()
	}()
}

func (l *listener) serve(nc net.Conn, secure *tls.Config) {
	if secure != nil {
		t := tls.Server(nc, secure)
		ctx, cancel := context.WithTimeout(l.mesh.ctx, handshakeWait)
		err := t.HandshakeContext(ctx)
		cancel()
		if err != nil {
			nc.Close()
			return
		}
		nc = t
	}
	t := newTCPTransport(nc, &l.mesh.opts)
	err := l.mesh.serve(t, nil)
	if err == errSwitchToAMQP {
		l.mesh.acceptAMQPTCP(nc, t.token, (*dataplane.Neighbour).Take)
		return
	}
	l.mesh.logClose(nc.RemoteAddr(), err)
}

// ServeHTTP accepts a WebSocket for Rembus or for AMQP.
func (l *listener) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if l.mesh.acceptAMQPWebSocket(w, r) {
		return
	}
	arrival := trust.RequestPeer(r)
	// With Authenticated, a peer under an unknown host name is not local and has to log in.
	if err := l.mesh.node.Trust().CheckHost(arrival); err != nil && !l.mesh.isAuthenticated.Load() {
		http.Error(w, err.Error(), http.StatusForbidden)
		return
	}
	gate := websocket.Gate{Origins: l.mesh.opts.Origins, Speaks: "Rembus"}
	nc, already := gate.Upgrade(w, r)
	if nc == nil {
		return
	}
	l.mesh.start(nc, func() {
		t := acceptedWebSocket{webTransport{websocket.New(nc, already, false, l.mesh.opts.webSocket())}, arrival}
		l.mesh.logClose(nc.RemoteAddr(), l.mesh.serve(t, nil))
	})
}

func (m *Mesh) logClose(from net.Addr, err error) {
	if !isNormalClose(err) {
		m.opts.Log.Info("mesh connection closed", "from", from.String(), "error", err)
	}
}
