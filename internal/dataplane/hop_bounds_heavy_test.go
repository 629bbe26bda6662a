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
