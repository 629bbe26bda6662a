package mesh

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestWithheldPublishesAreLoggedOncePerComponent(t *testing.T) {
	t.Parallel()
	file, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	r := startRouter(t, Options{Log: slog.New(slog.NewTextHandler(file, &slog.HandlerOptions{Level: slog.LevelWarn}))})
	for _, name := range []string{"alice", "carol"} {
		c := r.dial(name, "ws")
		c.identify(name)
		c.admin("t", "subscribe")
		defer c.wantNoPublish()
	}
	r.component("paused", "t").admin("__config__", "reactive", "status", "false")
	r.component("reactive", "t")
	bob := r.component("bob")
	for i := range 3 {
		bob.send(publishOf("t", i))
		bob.barrier()
	}
	bob.barrier() // the flush of the last publish is over
	text, err := os.ReadFile(file.Name())
	if err != nil {
		t.Fatal(err)
	}
	for part, want := range map[string]int{"mesh.reactive: always": 2, "component=alice": 1, "component=carol": 1} {
		if got := strings.Count(string(text), part); got != want {
			t.Errorf("the log has %q %d times, want %d:\n%s", part, got, want, text)
		}
	}
}

// The subscription to "live" does not look back, so it gets only what is published after it.
func TestAlwaysReactiveReplaysAndLosesNothingMeanwhile(t *testing.T) {
	t.Parallel()
	r := startRouter(t, Options{AlwaysReactive: true})
	bob := r.component("bob")
	publish := func(topic string, n int) {
		bob.send(publishOf(topic, n))
		bob.barrier()
	}
	var alice *client
	expect := func(want ...int) {
		t.Helper()
		for _, n := range want {
			if f := alice.awaitPublish(); int(f.Data[1]) != n {
				t.Fatalf("got %d on %s, want %d", f.Data[1], f.Name, n)
			}
		}
		alice.wantNoPublish()
	}
	publish("old", 0)
	publish("live", 1)
	alice = r.dial("alice", "ws")
	alice.identify("alice")
	alice.admin("live", "subscribe")
	alice.admin("old", "subscribe", "msg_from", "1e18")
	publish("live", 2)
	expect(0, 2)

	alice.tr.close(normalClosure, "")
	r.awaitConnectionsAtMost(1)
	publish("old", 3)
	publish("live", 4)
	alice = r.dial("alice", "ws")
	alice.identify("alice")
	publish("live", 5)
	expect(3, 5)
}
