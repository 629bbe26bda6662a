package mesh

import (
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// The publish is made while the router writes the routes to the neighbour that is back.
func TestAPublishAtReconnectionWaitsForTheMissedOnes(t *testing.T) {
	t.Parallel()
	a := newApart(t, 2, [2]int{0, 1})
	a.tubes[0].Shut(true)
	for _, r := range a.routers {
		r.until("it knows of the cut", func() bool { return r.ways() == 0 })
	}
	publish := func(n int) {
		a.pubs[0].send(publishOf("a", n))
		a.pubs[0].barrier()
	}
	publish(0)
	routed, published := make(chan struct{}), make(chan struct{})
	pause := sync.OnceFunc(func() { close(routed); <-published })
	defer a.tables[0].OnChange(func(routetable.Change) {
		for r := range a.tables[0].Snapshot().Routes() {
			if isLearned(r.Origin) {
				pause()
			}
		}
	})()
	a.tubes[0].Shut(false)
	func() {
		defer close(published)
		<-routed
		publish(1)
	}()
	for n := range 2 {
		if f := a.subs[1].awaitPublish(); int(f.Data[1]) != n {
			t.Fatalf("got %d, want %d", f.Data[1], n)
		}
	}
	a.subs[1].wantNoPublish()
}

// expectNumbers has a client take and acknowledge publishes until none is left.
func (c *client) expectNumbers(want ...int) {
	c.t.Helper()
	var got []int
	for more := true; more; {
		frames, _ := c.barrier()
		more = false
		for _, b := range frames {
			var f wire.Frame
			if wire.ParseFrame(b, &f) != nil || f.Type != wire.Publish {
				continue
			}
			if got = append(got, int(f.Data[1])); f.QoS() != 0 {
				c.send(&wire.Frame{Type: wire.Ack, ID: f.ID})
				more = true
			}
		}
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("%s got %v, want %v", c.name, got, want)
	}
}

func TestQueuedPublishesOfQoS0SurviveAShutdown(t *testing.T) {
	t.Parallel()
	o := retentionOptions(t.TempDir())
	r := startRouter(t, o)
	r.component("alice", "t")
	bob := r.component("bob")
	for i, qos := range []byte{wire.FlagQoS1, 0, wire.FlagQoS2, 0, 0} {
		bob.send(&wire.Frame{Type: wire.Publish, Flags: qos, ID: number(uint64(i + 1)), HasID: qos != 0, Name: []byte("t"), Data: []byte{0x81, byte(i)}})
	}
	bob.barrier()
	for _, want := range [][]int{{0, 1, 2, 3, 4}, nil} {
		r.stopOnce()
		r = startRouter(t, o)
		alice := r.dial("alice", "ws")
		alice.identify("alice")
		alice.react()
		alice.expectNumbers(want...)
	}
}

func TestUnsentFilesAreReadByVersion(t *testing.T) {
	t.Parallel()
	for dir, want := range map[string][]int{"unsent-v1": {0, 1, 2, 3}, "unsent-unknown": {0, 2}} {
		t.Run(dir, func(t *testing.T) {
			o := Options{Acks: t.TempDir()}
			if err := os.CopyFS(o.Acks, os.DirFS(filepath.Join("../../../testdata/rembus", dir))); err != nil {
				t.Fatal(err)
			}
			alice := startRouter(t, o).dial("alice", "ws")
			alice.identify("alice")
			alice.react()
			alice.expectNumbers(want...)
		})
	}
}

func FuzzUnsent(f *testing.F) {
	f.Add([]byte(unsentHeader + "0 830161748101\n7 830161748102\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		queue, err := mergeUnsent([]queuedPublish{{qos: wire.FlagQoS1}}, text)
		if err != nil {
			return
		}
		again, err := mergeUnsent([]queuedPublish{{qos: wire.FlagQoS1}}, append([]byte(unsentHeader), appendUnsent(nil, queue)...))
		if err != nil || !slices.EqualFunc(queue, again, func(a, b queuedPublish) bool { return slices.Equal(a.frame, b.frame) }) {
			t.Fatalf("%v, then %v, %v", queue, again, err)
		}
	})
}
