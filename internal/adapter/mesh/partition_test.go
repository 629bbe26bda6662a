package mesh

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/tube"
)

// cut takes a link in a line of routers down, and waits until both ends of the line know of it.
func (a *apart) cut(link int) {
	a.tubes[link].Shut(true)
	a.routers[0].until("it knows of the cut", func() bool { return a.routers[0].ways() == link })
	last := a.routers[len(a.routers)-1]
	last.until("it knows of the cut", func() bool { return last.ways() == len(a.tubes)-1-link })
}

func TestWhatARouteLeadsToATopicCrossesAPartitionOnce(t *testing.T) {
	for name, send := range map[string]func(a *apart, text string){
		"a message of another protocol": func(a *apart, text string) {
			in := a.routers[0].node.NewInlet(dataplane.InletOptions{Account: &access.Account{}})
			payload, _ := amqp.NewMessage([]byte(text)).MarshalBinary()
			in.SendDurable("other", payload, dataplane.RetryOutages)
			in.Flush()
		},
		"a publish on another topic": func(a *apart, text string) {
			a.pubs[0].send(&wire.Frame{
				Type: wire.Publish, Flags: wire.FlagQoS1, HasID: true, ID: wire.NewID(), Name: []byte("other"), Data: wire.AppendText([]byte{0x81}, text),
			})
			a.pubs[0].barrier()
		},
	} {
		t.Run(name, func(t *testing.T) {
			a := newApart(t, 3, [2]int{0, 1}, [2]int{1, 2})
			for _, pattern := range []string{"other", "topic:other"} {
				if _, err := a.tables[0].Add(pattern, "topic:far"); err != nil {
					t.Fatal(err)
				}
			}
			far := a.routers[2].component("far", "far")
			next := func(text string) {
				t.Helper()
				f := far.awaitPublish()
				if far.send(&wire.Frame{Type: wire.Ack, ID: f.ID}); !bytes.HasSuffix(f.Data, []byte(text)) {
					t.Fatalf("got %q, want %s", f.Data, text)
				}
			}
			for link := range a.tubes {
				a.routers[0].awaitRoutes("topic:far", 1)
				send(a, "before")
				next("before")
				a.cut(link)
				send(a, "during")
				if link == 0 {
					a.restart(0)
				}
				a.tubes[link].Shut(false)
				next("during")
			}
			send(a, "after")
			next("after")
			far.wantNoPublish()
		})
	}
}

func TestAnOutageThatRetentionDoesNotCoverIsCountedOnce(t *testing.T) {
	a := newApart(t, 2, [2]int{0, 1})
	m := a.routers[0].mesh
	a.cut(0)
	a.publish()
	if m.native.reportGaps(); m.Counters()["meshGaps"] != 0 {
		t.Fatal("a gap is counted although all is retained")
	}
	m.retained.Expire(time.Now().Add(2 * m.opts.Retention))
	a.routers[0].until("the gap is counted", func() bool { return m.Counters()["meshGaps"] > 0 })
	if m.native.reportGaps(); m.Counters()["meshGaps"] != 1 {
		t.Errorf("%d gaps are counted", m.Counters()["meshGaps"])
	}
}

func TestTheQueueOfARouterThatReconnectsWaitsForItsSetup(t *testing.T) {
	for name, o := range map[string]Options{"setup": {RequestTimeout: time.Hour}, "no setup": {RequestTimeout: time.Millisecond}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := startRouter(t, o)
			publisher := r.component("publisher")
			publish := func(n uint64) {
				publisher.send(&wire.Frame{Type: wire.Publish, Flags: wire.FlagQoS1, HasID: true, ID: number(n), Name: []byte("T"), Data: []byte{0x81, byte(n)}})
				publisher.next()
			}
			login := func() *client {
				c := r.dial("far", "ws")
				c.ask(&wire.Frame{Type: wire.Identity, Name: []byte("far"), Data: r.mesh.ports()})
				return c
			}
			setup := adminFrame(configTopic, "setup", "subscribers", `["T"]`)
			far := login()
			far.ask(setup)
			publish(1)
			far.tr.Abort(errClosed)
			r.awaitConnectionsAtMost(1)

			if far = login(); name == "setup" {
				publish(2)
				frames, _ := far.barrier()
				for _, b := range frames {
					if f := new(wire.Frame); wire.ParseFrame(b, f) == nil && f.Type == wire.Publish {
						t.Fatal("a publish precedes the setup")
					}
				}
				far.send(setup)
			}
			f := far.next()
			for ; f.Type != wire.Publish; f = far.next() {
			}
			if f.Data[1] != 1 {
				t.Errorf("the first publish is %x", f.Data)
			}
		})
	}
}

func TestAnOutageDoesNotReachBackBeforeTwoRoutersMet(t *testing.T) {
	t.Parallel()
	near, far, link := startRouter(t, Options{Name: "near", RetentionDir: t.TempDir()}), startRouter(t, Options{Name: "far", RetentionDir: t.TempDir()}), tube.Lay(t)
	publisher, subscriber := near.component("publisher"), far.component("subscriber", "T")
	publish := func(n byte) {
		publisher.send(&wire.Frame{Type: wire.Publish, Name: []byte("T"), Data: []byte{0x81, n}})
		publisher.barrier()
	}
	publish(1)
	link.Lead(near.ws)
	if err := far.mesh.Connect(PeerOptions{URL: "ws://" + link.Address(), As: "link", Period: 20 * time.Millisecond}); err != nil {
		t.Fatal(err)
	}
	near.awaitRoutes("topic:T", 1)
	link.Shut(true)
	near.awaitRoutes("topic:T", 0)
	publish(2)
	link.Shut(false)
	if f := subscriber.next(); f.Data[1] != 2 {
		t.Errorf("the subscriber first gets %x", f.Data)
	}
}

func TestACopyOfAnEndedLinkIsNotSentBeforeTheNextSetup(t *testing.T) {
	t.Parallel()
	r := startRouter(t, Options{})
	r.component("publisher")
	far := r.dial("far", "ws")
	far.ask(&wire.Frame{Type: wire.Identity, Name: []byte("far"), Data: r.mesh.ports()})
	s, now := r.mesh.findSession("far"), time.Now()
	for _, isLearned := range []bool{true, false} {
		sub := s.subscription(subscriptionKeyOf("topic:T", "topic:T", isLearned))
		s.beginPublishes()
		sub.send(nil, &envelope{data: []byte{0x80}}, r.mesh.findSession("publisher"), 0, &now)
		s.endPublishes()
		frames, _ := far.barrier()
		isSent := slices.ContainsFunc(frames, func(b []byte) bool {
			f := new(wire.Frame)
			return wire.ParseFrame(b, f) == nil && f.Type == wire.Publish
		})
		if isSent == isLearned {
			t.Errorf("learned: %v, sent: %v", isLearned, isSent)
		}
	}
}
