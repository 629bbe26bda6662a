package mesh

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// fill has another protocol use the whole budget, until free is called.
func (r *router) fill() (free func()) {
	b := r.node.Budget()
	b.Account("other").Add(b.Limit())
	return func() { b.Account("other").Add(-b.Limit()) }
}

func bytesArgument(n int) []byte {
	return wire.AppendBytes([]byte{wire.MajorArray<<5 | 1}, make([]byte, n))
}

func TestAtTheBoundAPublishIsNotAcknowledgedBeforeItsCopiesFit(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"ws", "tcp"} {
		r := startRouter(t, Options{RequestTimeout: 100 * time.Millisecond})
		sub, pub := r.component("sub", "t"), r.dial("pub", kind)
		large := &wire.Frame{Type: wire.Publish, Flags: wire.FlagQoS2, HasID: true, ID: wire.NewID(), Name: []byte("t"), Data: bytesArgument(200 << 10)}
		free := r.fill()
		pub.send(large)
		pub.send(&wire.Frame{Type: wire.Publish, Name: []byte("t"), Data: bytesArgument(200 << 10)})
		pub.send(&wire.Frame{Type: wire.Publish, Name: []byte("t"), Data: bytesArgument(10)})
		if frames, _ := pub.barrier(); len(frames) > 0 {
			t.Errorf("%s: the publisher is told %s", kind, show(frames[0]))
		}
		if f := sub.awaitPublish(); len(f.Data) > 100 && f.QoS() != 0 {
			t.Errorf("%s: a publish came that was not acknowledged", kind)
		}
		free()
		pub.send(large)
		if f := pub.next(); f.Type != wire.Ack {
			t.Errorf("%s: sent again, it is answered %+v", kind, f)
		}
		f := sub.awaitPublish()
		for f.QoS() == 0 {
			f = sub.awaitPublish()
		}
		sub.send(&wire.Frame{Type: wire.Ack, ID: f.ID})
		r.until("the window alone is counted", func() bool {
			return r.mesh.opts.memory.Used() == memory.Round(r.mesh.retained.Stats().Memory)
		})
	}
}

func TestAtTheBoundLargeRequestsAndAnswersAreErrors(t *testing.T) {
	t.Parallel()
	r := startRouter(t, Options{})
	server, asker := r.component("server"), r.dial("asker", "ws")
	server.admin("m", "expose")
	defer r.fill()()
	if f := asker.ask(&wire.Frame{Type: wire.Request, Name: []byte("m"), Data: bytesArgument(200 << 10)}); f.Status != wire.StatusMethodUnavailable {
		t.Errorf("a large request is answered %d", f.Status)
	}
	for size, want := range map[int]wire.Status{10: wire.StatusOK, 200 << 10: wire.StatusError} {
		asker.send(&wire.Frame{Type: wire.Request, ID: asker.id(), HasID: true, Name: []byte("m"), Data: wire.NoArguments})
		server.send(&wire.Frame{Type: wire.Response, ID: server.next().ID, Data: bytesArgument(size)})
		if f := asker.next(); f.Status != want {
			t.Errorf("an answer of %d bytes has the status %d", size, f.Status)
		}
	}
}
