package balancer

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/trust"
)

const (
	// headerTimeout is how long a balancer may take to send its header.
	headerTimeout = 5 * time.Second

	// maxPending bounds the sockets that wait for a header or for Accept, since no other limit counts them yet.
	// Further ones wait in the kernel's backlog.
	maxPending = 1024
)

// Listen returns a listener that demands a PROXY header, of version 1 or 2, from the peers within from. Their
// connections have the client's address as a trust.ProxiedAddr. Other peers are served as they are. A peer that
// is slow with its header delays no other. The result owns ln, and is ln itself if from is empty.
func Listen(ln net.Listener, from []netip.Prefix, log *slog.Logger) net.Listener {
	if len(from) == 0 {
		return ln
	}
	l := &listener{Listener: ln, from: from, log: log, ready: make(chan accepted), pending: make(chan struct{}, maxPending)}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	l.running.Go(l.acceptAll)
	return l
}

type listener struct {
	net.Listener
	from []netip.Prefix
	log  *slog.Logger

	ready   chan accepted
	pending chan struct{}   // has one element for each pending socket
	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// accepted is a result of Accept.
type accepted struct {
	conn net.Conn
	err  error
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case next := <-l.ready:
		return next.conn, next.err
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Close also closes the pending sockets.
func (l *listener) Close() error {
	l.cancel()
	err := l.Listener.Close()
	l.running.Wait()
	return err
}

// acceptAll accepts sockets in a loop. It passes errors on to the caller of Accept, so that
// caller's pause after an error also slows this loop.
func (l *listener) acceptAll() {
	for l.ctx.Err() == nil {
		nc, err := l.Listener.Accept()
		socket, isTCP := nc.(*net.TCPConn)
		if !isTCP || !l.isBalancer(socket.RemoteAddr()) {
			l.deliver(accepted{nc, err})
			continue
		}
		l.pending <- struct{}{} // Close unblocks this by closing the pending sockets.
		l.running.Go(func() {
			l.identify(socket)
			<-l.pending
		})
	}
}

func (l *listener) isBalancer(peer net.Addr) bool {
	ip, _ := trust.IPOf(peer)
	return slices.ContainsFunc(l.from, func(p netip.Prefix) bool { return p.Contains(ip.WithZone("")) })
}

// identify reads the header of a balancer's socket, and hands the socket over or closes it.
func (l *listener) identify(socket *net.TCPConn) {
	socket.SetReadDeadline(time.Now().Add(headerTimeout))
	stop := context.AfterFunc(l.ctx, func() { socket.Close() })
	client, err := readClient(socket)
	if !stop() {
		return
	}
	if err != nil {
		if err != io.EOF { // A health check may connect and say nothing.
			l.log.Warn("connection refused: its PROXY header is missing or malformed",
				"listener", l.Addr().String(), "from", socket.RemoteAddr().String(), "reason", err)
		}
		socket.Close()
		return
	}
	socket.SetReadDeadline(time.Time{})
	if client == nil {
		client, _ = socket.RemoteAddr().(*net.TCPAddr)
	}
	l.deliver(accepted{conn: &conn{socket, client}})
}

func (l *listener) deliver(next accepted) {
	select {
	case l.ready <- next:
	case <-l.ctx.Done():
		if next.conn != nil {
			next.conn.Close()
		}
	}
}

// conn embeds the concrete type, so that callers still find CloseWrite and SyscallConn.
type conn struct {
	*net.TCPConn
	client *net.TCPAddr
}

func (c *conn) RemoteAddr() net.Addr { return trust.ProxiedAddr{TCPAddr: c.client} }

// LocalAddr is marked too, because an HTTP handler gets the remote address only as text.
func (c *conn) LocalAddr() net.Addr {
	local, _ := c.TCPConn.LocalAddr().(*net.TCPAddr)
	return trust.ProxiedAddr{TCPAddr: local}
}

// Socket returns the socket, for listen.Limit.
func (c *conn) Socket() *net.TCPConn { return c.TCPConn }
