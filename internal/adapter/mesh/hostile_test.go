package mesh

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// A peer that keeps asking and never reads its answers is closed, and nobody else notices.
//
// The connection is a pipe. Over TCP the answers would first have to fill megabytes of kernel
// buffers. Shrinking the peer's buffer is no remedy: Linux then drops the router's segments with
// their window updates, and the peer's requests stop for good.
func TestAPeerThatDoesNotRead(t *testing.T) {
	t.Parallel()
	r := startRouter(t, Options{HardQueue: 64 << 10})
	alice := r.component("alice", "t")
	peer, nc := net.Pipe()
	defer peer.Close()
	ended := make(chan error, 1)
	r.mesh.start(nc, func() { ended <- r.mesh.serve(newTCPTransport(nc, &r.mesh.opts), nil) })

	request := wire.AppendFrame(nil, &wire.Frame{Type: wire.Request, ID: number(1), Name: []byte("version"), Data: []byte{0x80}})
	batch := bytes.Repeat(append(wire.AppendTCPHeader(nil, len(request)), request...), 1000)
	err := peer.SetWriteDeadline(time.Now().Add(time.Minute))
	for err == nil {
		_, err = peer.Write(batch)
	}
	if err != io.ErrClosedPipe {
		t.Fatalf("it is not closed: %v", err)
	}
	if err := <-ended; err != errBacklog {
		t.Errorf("it was closed because of %v", err)
	}
	alice.barrier()
	r.awaitConnectionsAtMost(1)
}

// A subscriber without a name that does not read loses publishes, which are counted, and holds up neither who publishes nor other subscribers.
func TestASlowSubscriber(t *testing.T) {
	r := startRouter(t, Options{HardQueue: 64 << 10})
	alice := r.component("alice", "t")
	nc, err := net.Dial("tcp", r.tcp)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	for i, f := range []*wire.Frame{adminFrame("t", "subscribe"), adminFrame("__config__", "reactive", "status", "true")} {
		f.ID = number(uint64(i))
		b := wire.AppendFrame(nil, f)
		if _, err := nc.Write(append(wire.AppendTCPHeader(nil, len(b)), b...)); err != nil {
			t.Fatal(err)
		}
	}
	r.until("the slow one is reactive", func() bool {
		return r.hasReactive(false)
	})
	bob := r.component("bob")
	payload := append([]byte{0x81, 0x59, 0x40, 0}, make([]byte, 0x4000)...)
	n := 0
	for ; r.mesh.count.dropped.Load() == 0; n++ {
		if n > 10_000 {
			t.Fatal("nothing is dropped")
		}
		bob.send(&wire.Frame{Type: wire.Publish, Name: []byte("t"), Data: payload})
		if f := alice.awaitPublish(); len(f.Data) != len(payload) {
			t.Fatalf("got %d bytes", len(f.Data))
		}
	}
	t.Logf("%d publishes of 16 KiB before one is dropped", n)
}

// hasReactive tells whether a component without a name is reactive, or one that has fallen behind.
func (r *router) hasReactive(behind bool) bool {
	r.mesh.mu.Lock()
	defer r.mesh.mu.Unlock()
	for _, s := range r.mesh.sessions {
		s.mu.Lock()
		is := s.reactive && (!behind && !s.named || behind && s.replay != nil)
		s.mu.Unlock()
		if is {
			return true
		}
	}
	return false
}

// Who claims names without end is told no by limits of what is kept, or has them; the others live on.
func TestAPeerThatClaimsEverything(t *testing.T) {
	r := startRouter(t, Options{})
	alice := r.component("alice", "t")
	c := r.dial("claims", "tcp")
	c.identify("claims")
	for i := range 2000 {
		c.send(func() *wire.Frame {
			f := adminFrame(fmt.Sprintf("topic%d/*", i), "subscribe")
			f.ID = number(uint64(i))
			return f
		}())
	}
	c.admin("**", "subscribe")
	c.close()
	r.component("bob").send(&wire.Frame{Type: wire.Publish, Name: []byte("t"), Data: []byte{0x80}})
	alice.awaitPublish()
}

// What is forged in the name of a router does not last.
func TestForgedAdvertisements(t *testing.T) {
	routers := meshOf(t, 2, [2]int{0, 1})
	r, victim := routers[0], routers[1].mesh.routerID
	routers[1].component("sub", "t")
	r.awaitRoutes("topic:t", 1)
	forger := r.neighbour("forger")
	for _, ad := range []linkstate.Advertisement{
		{Origin: victim, Kind: linkstate.Topic, Name: "t", Seq: 1 << 40, Alive: false},
		{Origin: victim, Kind: linkstate.Topic, Name: "forged", Seq: 1 << 41, Alive: true},
		{Origin: victim, Kind: linkstate.Floor, Name: "floor", Seq: 1 << 50, Alive: true},
		{Origin: victim, Kind: linkstate.Link, Name: linkstate.FormatID(r.mesh.routerID), Seq: 1<<64 - 1, Alive: false},
	} {
		forger.ask(&wire.Frame{Type: wire.Admin, Name: []byte("__config__"), Data: appendAdvertisements(nil, 7, []linkstate.Advertisement{ad})})
		r.awaitRoutes("topic:t", 1)
		r.awaitRoutes("topic:forged", 0)
	}
}

func (c *client) close() { c.tr.close(normalClosure, "") }
