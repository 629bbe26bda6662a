package nats

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"time"
)

var errHangs = errors.New("the server says nothing, and greets nobody")

// dialer makes connections that end when their server hangs. Pings cannot tell that: on a slow link they wait behind large messages.
// So when nothing comes, the server is asked for its greeting on a new connection.
type dialer struct {
	quiet    time.Duration // after which it is asked; longer than pingEvery
	greeting time.Duration // that it has for it
}

// Dial is for the client library.
func (d dialer) Dial(network, address string) (net.Conn, error) {
	c, err := net.DialTimeout(network, address, d.quiet+d.greeting)
	if err != nil {
		return nil, err
	}
	w := &watched{Conn: c, dialer: d}
	w.timer = time.AfterFunc(time.Hour, w.check) // not before it is assigned
	w.timer.Reset(d.quiet)
	return w, nil
}

// hangs tells whether a server lets a new client wait. One that refuses it may well serve those that it has.
func (d dialer) hangs(server net.Addr) bool {
	end := time.Now().Add(d.greeting)
	c, err := (&net.Dialer{Deadline: end}).Dial(server.Network(), server.String())
	if err == nil {
		defer c.Close()
		c.SetDeadline(end)
		_, err = c.Read(make([]byte, 1))
	}
	return os.IsTimeout(err)
}

// watched is a connection of a dialer.
type watched struct {
	net.Conn
	dialer dialer
	timer  *time.Timer

	heard, hung, closed atomic.Bool
}

func (w *watched) Read(p []byte) (int, error) {
	n, err := w.Conn.Read(p)
	if err != nil && w.hung.Load() {
		return n, errHangs
	}
	w.heard.Store(true)
	return n, err
}

func (w *watched) Close() error {
	w.closed.Store(true)
	w.timer.Stop()
	return w.Conn.Close()
}

func (w *watched) check() {
	switch {
	case w.closed.Load():
	case w.heard.Swap(false) || !w.dialer.hangs(w.RemoteAddr()) || w.heard.Load():
		w.timer.Reset(w.dialer.quiet)
	default:
		w.hung.Store(true)
		w.Close()
	}
}
