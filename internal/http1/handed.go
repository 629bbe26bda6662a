package http1

import (
	"net"
	"sync"
)

// handed is the listener of net/http: its connections are those that are not answered here.
type handed struct {
	addr  net.Addr
	conns chan net.Conn

	once sync.Once
	over chan struct{} // closed by Close
}

func newHanded(addr net.Addr) *handed {
	return &handed{addr: addr, conns: make(chan net.Conn), over: make(chan struct{})}
}

// give hands a connection over, with what was read of it.
func (h *handed) give(nc net.Conn, read []byte) {
	select {
	case h.conns <- &begun{nc, read}:
	case <-h.over:
		nc.Close()
	}
}

func (h *handed) Accept() (net.Conn, error) {
	select {
	case nc := <-h.conns:
		return nc, nil
	case <-h.over:
		return nil, net.ErrClosed
	}
}

func (h *handed) Close() error {
	h.once.Do(func() { close(h.over) })
	return nil
}

func (h *handed) Addr() net.Addr { return h.addr }

// begun is a connection of which something was read.
type begun struct {
	net.Conn
	read []byte
}

func (c *begun) Read(p []byte) (int, error) {
	if len(c.read) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.read)
	c.read = c.read[n:]
	return n, nil
}

// halfCloser is a connection of TCP, whatever its listener has put around it.
type halfCloser interface{ CloseWrite() error }

// CloseWrite lets net/http end its side first, so that a client that is still sending sees the answer.
func (c *begun) CloseWrite() error {
	if tcp, ok := c.Conn.(halfCloser); ok {
		return tcp.CloseWrite()
	}
	return nil
}
