package mesh

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/retain"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

func publishOf(topic string, n int) *wire.Frame {
	return &wire.Frame{Type: wire.Publish, Name: []byte(topic), Data: wire.AppendHead([]byte{0x81}, wire.MajorUint, uint64(n))}
}

// retentionOptions keep everything below a directory.
func retentionOptions(dir string) Options {
	return Options{Acks: filepath.Join(dir, "acks"), RetentionDir: filepath.Join(dir, "rest"), AckTimeout: time.Hour}
}

// A component gets what it has missed over the end of the router, once: also where that was no orderly end.
func TestMissedOverTheEndOfTheRouter(t *testing.T) {
	dir := t.TempDir()
	r := startRouter(t, retentionOptions(dir))
	bob := r.component("bob")
	for i := range 2 {
		bob.send(publishOf("t", i))
	}
	bob.send(&wire.Frame{Type: wire.Publish, Flags: wire.FlagQoS2, ID: number(7), HasID: true, Name: []byte("t"), Data: []byte{0x81, 2}})
	bob.barrier()
	again := func(want ...int) {
		t.Helper()
		copied := t.TempDir()
		if err := os.CopyFS(copied, os.DirFS(dir)); err != nil { // as it is when a router is killed
			t.Fatal(err)
		}
		dir = copied
		r = startRouter(t, retentionOptions(dir))
		alice := r.dial("alice", "ws")
		alice.identify("alice")
		alice.admin("t", "subscribe", "msg_from", "1e18")
		alice.react()
		for _, n := range want {
			f := alice.awaitPublish()
			if int(f.Data[1]) != n {
				t.Errorf("got %x, want %d", f.Data, n)
			}
			if f.QoS() != 0 {
				alice.send(&wire.Frame{Type: wire.Ack, ID: f.ID})
			}
		}
		alice.wantNoPublish()
	}
	again(0, 1, 2)
	again()
	bob = r.component("bob")
	bob.send(publishOf("t", 3))
	bob.barrier()
	again() // it was there
	bob = r.component("bob")
	r.mesh.findSession("alice").currentConn().transport.Abort(errClosed)
	r.until("alice has gone", func() bool { return !r.mesh.findSession("alice").connected.Load() })
	bob.send(publishOf("t", 4))
	bob.barrier()
	again(4)
}

// While others publish without pause, a component comes and goes: it gets every publish of each once, in order.
func TestMissedInOrderAndOnce(t *testing.T) {
	dir := t.TempDir()
	o := retentionOptions(dir)
	o.HardQueue = 256 << 10
	r := startRouter(t, o)
	const publishers, each = 3, missedPublishes
	var running sync.WaitGroup
	var sent atomic.Int64
	for p := range publishers {
		c := r.component(fmt.Sprintf("pub%d", p))
		running.Go(func() {
			for i := range each {
				f := publishOf(fmt.Sprintf("t/%d", p), i)
				if i%50 == 49 {
					f.Flags, f.ID, f.HasID = []byte{wire.FlagQoS1, wire.FlagQoS2}[i/50%2], wire.NewID(), true
				}
				c.send(f)
				sent.Add(1)
				if i%10 == 9 {
					c.barrier() // and so others take turns
				}
			}
		})
	}
	got := map[string]int{}
	turns := 0
	for left := publishers * each; left > 0; turns++ {
		c := r.dial("sub", "ws")
		for c.identify("sub").Status != wire.StatusOK { // it was just here
		}
		for p := range publishers {
			if turns == 0 {
				c.admin(fmt.Sprintf("t/%d", p), "subscribe", "msg_from", "1e18")
			}
		}
		c.react()
		for n := min(left, 1+rand.IntN(1500)); n > 0; n-- {
			left -= c.takes(got)
		}
		off := adminFrame("__config__", "reactive", "status", "false")
		off.ID = c.id()
		c.send(off)
		frames, _ := c.barrier()
		for _, b := range frames {
			left -= c.wantNextOfTopic(got, b)
		}
		c.close()
		r.until("it has gone", func() bool { return !r.mesh.findSession("sub").connected.Load() })
	}
	running.Wait()
	t.Logf("%d publishes in %d turns, %d of them again", sent.Load(), turns, r.mesh.count.replayed.Load())
}

func TestAPublishThatIsInFlightDuringAWholeReplayIsStillSent(t *testing.T) {
	r := startRouter(t, retentionOptions(t.TempDir()))
	bob, alice := r.component("bob"), r.dial("alice", "ws")
	alice.identify("alice")
	alice.admin("t", "subscribe", "msg_from", "1e18")
	alice.react()
	s := r.mesh.findSession("alice")
	locked := func(f func() bool) func() bool {
		return func() bool { s.mu.Lock(); defer s.mu.Unlock(); return f() }
	}
	r.until("she has caught up", locked(func() bool { return s.reactive && s.replay == nil }))
	slow := &retain.Publisher{}
	stamp := r.mesh.retained.Append(slow, "carol", publishOf("t", 1), wire.ID{})
	defer r.mesh.retained.Delivered(slow)
	bob.send(publishOf("t", 2))
	alice.awaitPublish()
	alice.close()
	r.until("she has gone", func() bool { return !s.connected.Load() })

	alice = r.dial("alice", "ws")
	alice.identify("alice")
	alice.react()
	r.until("the replay has passed the publish", locked(func() bool { return s.replay == nil && s.replayed.upTo > stamp }))
	if !locked(func() bool { return s.shouldSendLive(stamp, false) })() {
		t.Error("the publish counts as replayed")
	}
}

// takes takes one publish.
func (c *client) takes(got map[string]int) int {
	c.t.Helper()
	for {
		select {
		case b, ok := <-c.got:
			if !ok {
				c.t.Fatalf("%s waits for a frame, but its connection has ended: %v", c.name, c.err)
			}
			if n := c.wantNextOfTopic(got, b); n > 0 {
				return n
			}
		case <-time.After(20 * time.Second):
			c.t.Fatalf("nothing comes any more: %v", got)
		}
	}
}

// wantNextOfTopic holds that a publish is the next of its topic.
func (c *client) wantNextOfTopic(got map[string]int, b []byte) int {
	c.t.Helper()
	var f wire.Frame
	if wire.ParseFrame(b, &f) != nil || f.Type != wire.Publish {
		return 0
	}
	if f.QoS() != 0 {
		c.send(&wire.Frame{Type: wire.Ack, ID: f.ID})
	}
	h, err := wire.ReadHead(f.Data[1:])
	if topic := string(f.Name); err != nil || int(h.Arg) != got[topic] {
		c.t.Fatalf("%s: got %d, want %d", topic, h.Arg, got[topic])
	}
	got[string(f.Name)]++
	return 1
}

// A component that does not read what it is sent gets it later, all of it and in order, and holds up nobody.
func TestFallsBehind(t *testing.T) {
	r := startRouter(t, Options{HardQueue: 64 << 10})
	alice := r.component("alice", "t")
	nc, err := net.Dial("tcp", r.tcp)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	say := func(i int, f *wire.Frame) {
		f.ID = number(uint64(i))
		b := wire.AppendFrame(nil, f)
		if _, err := nc.Write(append(wire.AppendTCPHeader(nil, len(b)), b...)); err != nil {
			t.Fatal(err)
		}
	}
	say(1, &wire.Frame{Type: wire.Identity, Name: []byte("slow")})
	say(2, adminFrame("t", "subscribe"))
	say(3, adminFrame("__config__", "reactive", "status", "true"))
	r.until("it is reactive", func() bool { s := r.mesh.findSession("slow"); return s != nil && s.isReactive() })
	bob := r.component("bob")
	n := 0
	for ; !r.hasReactive(true) || n%100 != 0; n++ {
		if n > 20_000 {
			t.Fatal("it does not fall behind")
		}
		f := &wire.Frame{Type: wire.Publish, Name: []byte("t"), Data: append(wire.AppendHead(append([]byte{0x82, 0x59, 0x10, 0}, make([]byte, 0x1000)...), wire.MajorUint, uint64(n)), nil...)}
		bob.send(f)
		alice.awaitPublish()
	}
	o := Options{}.withDefaults(r.node)
	tr := newTCPTransport(nc, &o)
	defer tr.end()
	nc.SetReadDeadline(time.Now().Add(20 * time.Second))
	for want := 0; want < n; {
		b, _, _, err := tr.next()
		if err != nil {
			t.Fatalf("after %d of %d: %v", want, n, err)
		}
		var f wire.Frame
		if wire.ParseFrame(b, &f) != nil || f.Type != wire.Publish {
			continue
		}
		if h, _ := wire.ReadHead(f.Data[0x1004:]); int(h.Arg) != want {
			t.Fatalf("got %d, want %d", h.Arg, want)
		}
		want++
	}
	r.until("it has caught up", func() bool { return !r.hasReactive(true) })
	if dropped := r.mesh.count.dropped.Load(); dropped > 0 {
		t.Errorf("%d are dropped", dropped)
	}
}

func (s *session) isReactive() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reactive
}

// What was on its way when a component went, behind a newer publish of another sender that it got, it gets when it is back.
func TestMissedOnItsWay(t *testing.T) {
	dir := t.TempDir()
	r := startRouter(t, retentionOptions(dir))
	bob, alice := r.component("bob"), r.dial("alice", "ws")
	alice.identify("alice")
	alice.admin("t", "subscribe", "msg_from", "1e18")
	alice.admin("__config__", "reactive", "status", "true")
	alice.barrier() // it has caught up
	on := &retain.Publisher{}
	stamp := r.mesh.retained.Append(on, "bob", publishOf("t", 1), wire.ID{})
	bob.send(publishOf("t", 2))
	if f := alice.awaitPublish(); f.Data[1] != 2 {
		t.Errorf("got %x", f.Data)
	}
	alice.close()
	s := r.mesh.findSession("alice")
	r.until("it has gone", func() bool { return !s.connected.Load() })
	s.mu.Lock()
	if s.shouldSendLive(stamp, false) {
		t.Error("it goes out")
	}
	s.logPosition()
	s.commitLog()
	s.mu.Unlock()
	r.mesh.retained.Delivered(on)
	copied := t.TempDir()
	if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	for _, r := range []*router{r, startRouter(t, retentionOptions(copied))} {
		alice := r.dial("alice", "ws")
		alice.identify("alice")
		alice.admin("t", "subscribe", "msg_from", "1e18")
		alice.react()
		if f := alice.awaitPublish(); f.Data[1] != 1 {
			t.Errorf("got %x", f.Data)
		}
		alice.wantNoPublish()
		alice.react()
		alice.wantNoPublish()
	}
}

// What AMQP clients send to a topic is kept too: once, whoever is there.
func TestMissedOfAMQP(t *testing.T) {
	r := startRouter(t, Options{})
	alice, bob := r.component("alice", "t"), r.dial("bob", "ws")
	bob.identify("bob")
	bob.admin("t", "subscribe", "msg_from", "1e18")
	snd, err := r.session().NewSender(within(t), "topic:t", nil)
	if err != nil {
		t.Fatal(err)
	}
	told := make(chan error, 1)
	go func() { told <- snd.Send(context.Background(), amqp.NewMessage([]byte{7}), nil) }()
	f := alice.awaitPublish()
	alice.send(&wire.Frame{Type: wire.Ack, ID: f.ID})
	if err := <-told; err != nil {
		t.Fatal(err)
	}
	bob.react()
	if f := bob.awaitPublish(); f.QoS() != wire.FlagQoS1 || !bytes.Equal(f.Data, []byte{0x81, 0x41, 7}) {
		t.Errorf("got %+v", f)
	} else {
		bob.send(&wire.Frame{Type: wire.Ack, ID: f.ID})
	}
	alice.admin("t", "subscribe", "msg_from", "1e18")
	alice.react()
	bob.wantNoPublish()
	alice.wantNoPublish()
}

// Where nothing is to be kept, nothing is.
func TestNothingIsKept(t *testing.T) {
	dir := t.TempDir()
	o := retentionOptions(dir)
	o.Retention = -1
	r := startRouter(t, o)
	bob, alice := r.component("bob"), r.dial("alice", "ws")
	bob.send(publishOf("t", 1))
	bob.barrier()
	alice.identify("alice")
	alice.admin("t", "subscribe", "msg_from", "1e18")
	alice.react()
	alice.wantNoPublish()
	bob.send(publishOf("t", 2))
	if f := alice.awaitPublish(); f.Data[1] != 2 {
		t.Errorf("got %x", f.Data)
	}
	if _, err := os.Stat(o.RetentionDir); err == nil {
		t.Error("there is a directory")
	}
}

// rembus.python reconnects with setup, and sends no reactive after it.
func TestSetupReplaysWhatAComponentHasMissed(t *testing.T) {
	r := startRouter(t, retentionOptions(t.TempDir()))
	alice, bob := r.component("alice"), r.component("bob")
	alice.admin("t", "subscribe", "msg_from", "1e18")
	alice.close()
	r.until("alice has gone", func() bool { return !r.mesh.findSession("alice").connected.Load() })
	bob.send(publishOf("t", 1))
	bob.barrier()
	alice = r.dial("alice", "ws")
	alice.identify("alice")
	alice.admin("__config__", "setup", "exposers", "[]", "subscribers", `["t"]`)
	if f := alice.awaitPublish(); f.Data[1] != 1 {
		t.Errorf("got %x", f.Data)
	}
	alice.wantNoPublish()
}
