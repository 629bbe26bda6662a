package mesh

import (
	"os"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/store/statefile"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/tube"
)

func (c *client) publishNumber(topic string, n byte) {
	c.publishText(topic, string(rune(n)), wire.FlagQoS1)
	c.barrier()
}

func TestOnlyARestartIsReplayedAtSetup(t *testing.T) {
	for name, tc := range map[string]struct {
		isKilled, isAlways, leaves, pauses bool
		want                               []byte
	}{
		"the router stops":             {want: []byte{3, 5}},
		"the router is killed":         {isKilled: true, want: []byte{3, 5}},
		"everybody is always reactive": {isAlways: true, want: []byte{3, 5}},
		"the subscriber had left":      {leaves: true, want: []byte{5}},
		"the subscriber had paused":    {pauses: true, want: []byte{5}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			r := startRouter(t, retentionOptions(dir))
			pub := r.component("pub")
			sub := r.component("sub")
			pub.publishNumber("T", 1)
			sub.admin("T", "subscribe")
			if tc.leaves {
				sub.close()
				r.awaitConnectionsAtMost(1)
			} else if tc.pauses {
				sub.admin(configTopic, "reactive", "status", "false")
			}
			if tc.isKilled {
				running := os.DirFS(dir)
				dir = t.TempDir()
				if err := os.CopyFS(dir, running); err != nil {
					t.Fatal(err)
				}
			}
			r.stopOnce()

			o := retentionOptions(dir)
			o.AlwaysReactive = tc.isAlways
			r = startRouterOn(t, r.table, o)
			pub = r.component("pub")
			pub.publishNumber("T", 3)
			pub.publishNumber("added", 4)
			sub = r.dial("sub", "ws")
			sub.send(&wire.Frame{Type: wire.Identity, ID: sub.id(), Name: []byte("sub")})
			sub.admin(configTopic, "setup", "subscribers", `["T", "added"]`)
			pub.publishNumber("T", 5)
			sub.wantPublishes(tc.want...)

			sub.close()
			r.awaitConnectionsAtMost(1)
			pub.publishNumber("T", 6)
			sub = r.setUp("sub")
			pub.publishNumber("T", 7)
			sub.wantPublishes(7)
		})
	}
}

func TestASubscriberThatIsSentBackToThePrimaryMissesNothing(t *testing.T) {
	for name, hasState := range map[string]bool{"with a state directory": true, "without": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var o Options
			if hasState {
				o = retentionOptions(t.TempDir())
			}
			o.Name = "leaf"
			hub := startRouter(t, Options{Name: "hub"})
			leaf := startRouter(t, o)
			link := tube.Lay(t)
			link.Lead(hub.ws)
			dead := tube.Lay(t)
			dead.Shut(true)
			peer := PeerOptions{URL: "ws://" + link.Address(), As: "leaf", Failovers: []string{"ws://" + dead.Address()}, Period: 10 * time.Millisecond}
			if err := leaf.mesh.Connect(peer); err != nil {
				t.Fatal(err)
			}
			awaitConnected([]*router{hub, leaf}, [][2]int{{1, 0}})
			sub := leaf.component("sub", "T")
			pub := hub.component("pub")
			hub.awaitRoutes("topic:T", 1)
			pub.publishNumber("T", 1)
			sub.wantPublishes(1)
			sub.barrier()

			session := leaf.mesh.findSession("sub")
			kept := leaf.mesh.Counters()["meshKept"]
			link.Shut(true)
			hub.awaitRoutes("topic:T", 0)
			pub.publishNumber("T", 2)
			pub.publishText("T", "\x03", 0)
			link.Shut(false)
			leaf.until("the subscriber is sent away", func() bool { return !session.connected.Load() })
			leaf.until("the replay has come", func() bool { return leaf.mesh.Counters()["meshKept"] >= kept+2 })
			sub = leaf.setUp("sub")
			pub.publishNumber("T", 4)
			sub.wantPublishes(2, 3, 4)

			leaf.mesh.CloseConnection("peer:sub")
			wasOwed := session.owedSince() != notHeld
			session.mu.Lock()
			session.resume.owedUntil = time.Now().Add(-time.Second)
			session.mu.Unlock()
			if !wasOwed || session.owedSince() != notHeld {
				t.Error("the resume point does not last until its time, and then lapse")
			}
		})
	}
}

func TestResumePointsAndInterestsOfVersion1AreRead(t *testing.T) {
	const stamp = 1798730000000000000
	stored, err := os.ReadFile("testdata/resume-v1/point")
	if err != nil {
		t.Fatal(err)
	}
	m := startRouter(t, retentionOptions(t.TempDir())).mesh
	for text, want := range map[string]int64{string(stored): stamp, "version 2\n7\n": notHeld, "": notHeld} {
		if err := statefile.Write(m.resumeFile("sub"), []byte(text)); err != nil {
			t.Fatal(err)
		}
		s := newSession(m, "sub")
		s.loadResumePoint()
		if got := s.owedSince(); got != want {
			t.Errorf("%q: got %d, want %d", text, got, want)
		}
	}
	var x interests
	x.load(&Options{RetentionDir: "testdata/resume-v1"})
	if got := x.since("0000000000000002", "topic:room one/*"); got != stamp {
		t.Errorf("the interest begins at %d", got)
	}
}
