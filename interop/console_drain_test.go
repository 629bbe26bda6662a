//go:build heavy

package interop

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// The Drain dialog says what then becomes of real messages, at Artemis and at attached workers.
func TestTheConsolePredictsADrain(t *testing.T) {
	needsACore(t)
	if ranWithoutRace(t) {
		return
	}
	broker := startArtemis(t)
	primary, standby := "amqp://"+broker.addr, "amqp://"+ports.Reserve(t)
	table := fmt.Sprintf(`
jobs --> %[1]s/jobs ; pick=first ; timeout=2s
jobs --> %[2]s/jobs ; pick=first
safe --> %[1]s/safe ; pick=first
safe --> route:spare ; pick=first
probe --> %[2]s/probe ; timeout=1s
split --> route:WORK ; pick=any
split --> route:green ; pick=any
`, primary, standby)
	r := &fortress{dir: t.TempDir()}
	r.write(t, "password", []byte(brokers.Password))
	url := startConsole(t, r, routerProgram, table, consoleOnLoopback+fmt.Sprintf(`
limits: {deliveryTimeout: 3s}
hops: [{url: %q, user: %s, passwordFile: password}]
`, primary, brokers.User))
	for _, name := range []string{"WORK", "spare"} {
		defer start(t, name, routectlProgram, "--url", r.url(), "recv", name, "--count", "100").kill()
		eventually(t, name+" has a receiver", func() bool { return strings.Contains(r.ctl(t, "list", "--origin", "link"), name) })
	}
	wantFailure := func(name string) {
		t.Helper()
		if out, stderr, code := r.tryCtl(t, "send", name, "x"); code == 0 {
			t.Fatalf("a message to %s has not failed: %s%s", name, out, stderr)
		}
	}
	wantFailure("probe") // The router now knows that the standby is down.
	r.ctl(t, "send", "jobs", "before")
	r.ctl(t, "send", "split", "before")

	b := browser{start(t, "chromium", nodeProgram, "console/drain.mjs", url, primary)}
	b.reach("hop drained")
	wantFailure("jobs")
	r.ctl(t, "send", "safe", "by the standby")
	b.resume("")
	b.reach("name drained")
	wantFailure("split")
	wantContainsAll(t, "explain", r.ctl(t, "explain", "split"), "next message: waits for route:WORK (drained), and fails after 3s")
	b.resume("")
	b.reach("done")
	r.ctl(t, "send", "jobs", "after")
	if held := broker.drain(t, "jobs"); len(held) != 2 {
		t.Errorf("the queue has %d messages, want those from before and after the drain", len(held))
	}
}
