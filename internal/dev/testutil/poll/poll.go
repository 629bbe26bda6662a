package poll

import (
	"testing"
	"time"
)

// Patience is how long a test waits for what should happen at once. It allows for a busy machine.
const Patience = 20 * time.Second

// Eventually fails the test unless a condition comes to hold within Patience.
func Eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	if !Until(Patience, time.Millisecond, holds) {
		t.Fatalf("not within %v: %s", Patience, what)
	}
}

// Until reports whether a condition comes to hold within limit. It sleeps for pause between tries.
func Until(limit, pause time.Duration, holds func() bool) bool {
	for deadline := time.Now().Add(limit); !holds(); time.Sleep(pause) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}
