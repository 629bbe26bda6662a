//go:build heavy

package interop

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
)

// A backlog waits for a worker that holds a job. That must not leave a sender's credit with a canary
// that was taken back.
func TestASenderGoesOnAfterACanaryIsTakenBack(t *testing.T) {
	t.Parallel()
	// A worker counts as hung after ten timeouts. That is longer than patience, so it cannot pass this test.
	const timeout = 7 * time.Second
	for name, work := range map[string]answerer{
		"it hangs": func(context.Context, *amqp.Receiver, *amqp.Message) bool { return false },
		"it is slow": func(ctx context.Context, r *amqp.Receiver, m *amqp.Message) bool {
			pause(ctx, time.Second)
			return acceptIt(ctx, r, m)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSiteWithTimeout(t, "canary", timeout)
			s.attach("old", acceptIt)
			s.attachWithCredit("new", 1, work)
			s.ctl(t, "add", "pay", "route:old")
			canary := start(t, "canary", routectlProgram, "--url", s.url(), "canary", "pay", "route:new", "--steps", "50", "--answer-within", "3s")
			eventually(t, "the name is split", func() bool { return strings.Contains(s.ctl(t, "list", "pay"), "route:new") })

			sender := senderTo(t, s.router, "pay")
			sendAll(t, sender, numberedMessages(400)...) // The slow worker would need 200 s for its half.
			if status := canary.wait(); status != 1 || strings.Contains(s.ctl(t, "list", "pay"), "route:new") {
				t.Fatalf("the canary has ended with the status %d, and must be taken back", status)
			}
			eventually(t, "only the worker's present job lacks an outcome", func() bool { return s.inboundLink("pay").InFlight <= 1 })
			wantAllOutcomes(t, "after the canary", inWords(sendAll(t, sender, numberedMessages(400)...)()), "accepted")
		})
	}
}
