package forwarder_test

import (
	"strings"
	"testing"
)

// What one client can make the node keep or do, at the cost of others.

func TestATargetTooLongForAFrameBreaksNoConnection(t *testing.T) {
	r := start(t, patient, "* --> "+start(t, patient, "* --> null").url+"/$1")
	s := r.send("")
	s.outcome(s.put(body("short", 1), false))
	long := body(strings.Repeat("x", 40_000), 1)
	s.put(long, false)
	if got := s.outcome(s.put(body("short", 1), false)); got != "accepted" {
		t.Errorf("got %s", got)
	}
}
