//go:build heavy

package interop

import (
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
)

// The guide's commands run at Artemis. The test adds a dead letter, which only shipping may get again.
func TestManualOrdersToSeveralServices(t *testing.T) {
	t.Parallel()
	s, b := newStage(t), startArtemis(t)
	s.free["5682"] = portOf(b.addr)
	writeTexts(t, s.dir, map[string]string{"broker-password": brokers.Password})
	script := strings.NewReplacer(
		"user: fingerpost", "user: "+brokers.User,
		"routectl source add again", "routectl send FAILED-SHIP 'order 3'\nroutectl source add again",
		"routectl source delete again", "routectl recv workers-shipping --timeout 20s | grep -x 'order 3'\nroutectl source delete again",
	).Replace(strings.Join(shellBlocks(t, "orders.md", ""), ""))
	// The stage sends the output of a background program to a file of its own.
	s.follow(script + "until grep -q ORDERS job.*; do routectl send ORDERS later; done\n")
	for _, m := range b.drain(t, "billing") {
		if got := string(m.GetData()); got != "later" {
			t.Errorf("billing has got %q again", got)
		}
	}
}
