//go:build heavy

package dataplane_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestTheIdleLinksOfAHopAreBounded(t *testing.T) {
	if rerunSimulated(t, TestTheIdleLinksOfAHopAreBounded) {
		return
	}
	r := start(t, dataplane.Options{IdleLink: time.Hour}, "* --> "+start(t, patient, "* --> null").url+"/$1")
	s := r.send("")
	for i := range 400 {
		s.outcome(s.put(body(fmt.Sprint(strings.Repeat("x", 30_000), i), 1), false))
	}
	r.until("some are gone", func() bool { return r.node.SendQueues() < 300 })
}

func TestTheLinksToTheAddressesAtArtemisAreBounded(t *testing.T) {
	simulated(t, func(t *testing.T) {
		const addresses, burst, maxLinks = 40_000, 500, 32 << 10
		r := start(t, dataplane.Options{IdleLink: time.Hour}, "* --> "+startArtemis(t).url)
		s := r.send("")
		for first := 0; first < addresses; first += burst {
			var sent []*dispatch
			for i := range burst {
				sent = append(sent, s.put(text(fmt.Sprint("q", first+i), "x"), false))
			}
			s.wantAcceptedAtOnce(sent...)
		}
		r.until("the links are within the bound", func() bool { return r.node.SendQueues() <= maxLinks })
		s.mustSend(text("q0", "x"), "accepted")
	})
}
