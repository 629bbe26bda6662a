package amqp

import (
	"net"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

// flushed is an owner that counts the flushes.
type flushed struct {
	nobody
	n int
}

func (o *flushed) BeforeFlush() { o.n++ }

// Those who have something for a peer at the same time have it written at once; who is alone, mostly, does not wait for others.
func TestHeldConnectionsWaitForCompany(t *testing.T) {
	near, far := net.Pipe()
	defer near.Close()
	defer far.Close()
	o := &flushed{}
	c := NewConn(far, engine.Config{ContainerID: "held"}, nil, func(*Conn) Owner { return o })
	one, other := new(int), new(int)
	hold := func(who any) bool {
		c.Lock()
		return c.Hold(who)
	}

	waited := 0
	for range 10 * waitProbeEvery {
		if !hold(one) {
			t.Fatal("nobody held the connection, and who came is not to release it")
		}
		if hold(one) {
			t.Fatal("who holds it already is to release it twice")
		}
		if c.Waits() {
			waited++
		}
		c.ReleaseHeld()
	}
	if o.n != 10*waitProbeEvery || waited > 10 {
		t.Errorf("alone: %d flushes of %d, %d of them after a wait, want at most 10", o.n, 10*waitProbeEvery, waited)
	}

	o.n = 0
	if !hold(one) || hold(other) || !c.Waits() {
		t.Error("two came: want the first to release it, and to wait")
	}
	if o.n != 0 {
		t.Error("flushed while it is held")
	}
	c.ReleaseHeld()
	if o.n != 1 {
		t.Errorf("%d flushes, want one for both", o.n)
	}
	if hold(one); !c.Waits() {
		t.Error("after others came, the next does not wait")
	}
	c.Lock()
	c.Release()
	if c.ReleaseHeld(); o.n != 2 {
		t.Errorf("%d flushes, want no second one behind that of who did not wait", o.n)
	}
}
