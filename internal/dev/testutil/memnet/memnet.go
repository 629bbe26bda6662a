package memnet

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"syscall"
)

// Network has the ports of 127.0.0.1. The zero value is ready to use.
type Network struct {
	mu       sync.Mutex // guards what follows
	open     map[uint16]*listener
	lastPort uint16
	outages  map[string]*outage // keyed by address
}

// firstPort leaves the low ports to tests that want a closed one.
const firstPort = 10_000

// newAddress returns the address of a port, or of an unused port if port is 0. The caller holds
// n.mu.
func (n *Network) newAddress(port uint16) *net.TCPAddr {
	if port == 0 {
		n.lastPort = max(n.lastPort+1, firstPort)
		port = n.lastPort
	}
	return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: int(port)}
}

// Listen opens a port. Port 0 takes a free one.
func (n *Network) Listen(address string) (net.Listener, error) {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.open[at.Port()] != nil {
		return nil, syscall.EADDRINUSE
	}
	if n.open == nil {
		n.open = map[uint16]*listener{}
	}
	l := &listener{network: n, address: n.newAddress(at.Port()), arriving: make(chan net.Conn), closed: make(chan struct{})}
	n.open[uint16(l.address.Port)] = l
	return l, nil
}

// Dial connects to an open port.
func (n *Network) Dial(ctx context.Context, address string) (net.Conn, error) {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	if o := n.outageOf(address); o != nil && o.isDead {
		select {
		case <-o.ended:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	n.mu.Lock()
	l := n.open[at.Port()]
	own := n.newAddress(0)
	n.mu.Unlock()
	if l == nil {
		return nil, syscall.ECONNREFUSED
	}
	near, nearWire := net.Pipe()
	far, farWire := net.Pipe()
	line := &line{network: n, ends: []string{own.String(), l.address.String()}}
	select {
	case l.arriving <- socket{far, line, l.address, own}:
	case <-l.closed:
		return nil, syscall.ECONNREFUSED
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	go line.carry(nearWire, farWire)
	go line.carry(farWire, nearWire)
	return socket{near, line, own, l.address}, nil
}

// carry copies bytes through a buffer, like a socket's, until either end is closed.
func (l *line) carry(from, to net.Conn) {
	const chunkSize, chunks = 16 << 10, 64
	buffer := make(chan []byte, chunks)
	free := make(chan []byte, chunks+2) // Large chunks are used again, since allocating and copying them is slow under the race detector.
	go func() {
		defer to.Close()
		defer l.await()
		for chunk := range buffer {
			l.await()
			if !l.isDiscarded.Load() {
				to.Write(chunk) // After an error the rest is discarded.
			}
			if cap(chunk) == chunkSize {
				free <- chunk[:chunkSize]
			}
		}
	}()
	defer close(buffer)
	for chunk := make([]byte, chunkSize); ; {
		n, err := from.Read(chunk)
		if err != nil {
			return
		}
		if n < chunkSize/2 {
			buffer <- append([]byte(nil), chunk[:n]...)
			continue
		}
		buffer <- chunk[:n]
		select {
		case chunk = <-free:
		default:
			chunk = make([]byte, chunkSize)
		}
	}
}

type socket struct {
	net.Conn
	*line
	local, remote net.Addr
}

func (s socket) LocalAddr() net.Addr  { return s.local }
func (s socket) RemoteAddr() net.Addr { return s.remote }

type listener struct {
	network  *Network
	address  *net.TCPAddr
	arriving chan net.Conn
	closed   chan struct{}
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.arriving:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if port := uint16(l.address.Port); l.network.open[port] == l {
		delete(l.network.open, port)
		close(l.closed)
	}
	return nil
}

func (l *listener) Addr() net.Addr { return l.address }
