//go:build heavy

package interop

import (
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
)

// The guide's commands run at Artemis. The test adds a dead letter, which only shipping may get.
// Billing's new worker runs in the background, and must get each later order once.
func TestManualOrdersToSeveralServices(t *testing.T) {
	t.Parallel()
	s, b := newStage(t), startArtemis(t)
	s.free["5682"] = portOf(b.addr)
	writeTexts(t, s.dir, map[string]string{"broker-password": brokers.Password})
	script := strings.NewReplacer(
		"user: fingerpost", "user: "+brokers.User,
		"python3 retry.py", pythonProgram+" retry.py",
		"kill $old\n", "kill $old\nwait $old || true\n",
		"routectl source add again", "routectl send FAILED-SHIP 'order 4'\nroutectl recv workers-shipping --count 0 &\nroutectl source add again",
		"--once\n", "--once\nkill $!\nwait $! || true\ngrep -qx 'order 4' job.*\n",
	).Replace(strings.Join(shellBlocks(t, "orders.md", ""), ""))
	// The stage sends the output of a background program to a file of its own.
	out := s.follow(script + "until grep -q ORDERS job.* && grep -qx later job.*; do routectl send ORDERS later; done\n")
	if want := "attached to workers-billing\norder 2\norder 3\nlater\n"; !strings.Contains(out, want) {
		t.Errorf("no worker has printed %q", want)
	}
}
