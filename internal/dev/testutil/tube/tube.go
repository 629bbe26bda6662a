package tube

import (
	"io"
	"net"
	"sync"
	"testing"
)

// Tube listens on a loopback port and forwards connections to a target that can be changed.
type Tube struct {
	listener net.Listener

	mu     sync.Mutex // guards what follows
	to     string
	isShut bool
	most   int64 // byte limit set by Narrow; 0 for no limit
	conns  []net.Conn
}

// Lay starts a tube that stops when the test ends.
func Lay(t testing.TB) *Tube {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	u := &Tube{listener: ln}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			near, err := ln.Accept()
			if err != nil {
				return
			}
			running.Go(func() { u.pass(near) })
		}
	})
	t.Cleanup(func() { ln.Close(); u.Shut(true); running.Wait() })
	return u
}

// Address returns the address that the tube listens on.
func (u *Tube) Address() string { return u.listener.Addr().String() }

func (u *Tube) pass(near net.Conn) {
	defer near.Close()
	u.mu.Lock()
	to := u.to
	shut := u.isShut
	most := u.most
	u.mu.Unlock()
	if shut {
		return
	}
	far, err := net.Dial("tcp", to)
	if err != nil {
		return
	}
	defer far.Close()
	if !u.add(near, far) {
		return
	}
	done := make(chan struct{})
	go func() {
		if most == 0 {
			io.Copy(far, near)
		} else {
			io.CopyN(far, near, most)
			io.Copy(io.Discard, near)
		}
		far.Close()
		close(done)
	}()
	io.Copy(near, far)
	near.Close()
	<-done
}

// add registers open connections. It reports false if the tube was shut in the meantime.
func (u *Tube) add(conns ...net.Conn) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.isShut {
		u.conns = append(u.conns, conns...)
	}
	return !u.isShut
}

// Lead closes the current connections, and forwards new ones to the address to.
func (u *Tube) Lead(to string) {
	u.mu.Lock()
	u.to = to
	u.mu.Unlock()
	u.Cut()
}

// Narrow makes each new connection forward only the given number of bytes to the target, and
// discard the rest.
func (u *Tube) Narrow(bytes int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.most = bytes
}

// Cut closes the current connections. New connections are still accepted.
func (u *Tube) Cut() {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, c := range u.conns {
		c.Close()
	}
	u.conns = nil
}

// Shut(true) closes the current connections, and drops new ones until Shut(false).
func (u *Tube) Shut(on bool) {
	u.mu.Lock()
	u.isShut = on
	u.mu.Unlock()
	if on {
		u.Cut()
	}
}
