package compat

import (
	"os/exec"
	"testing"
)

// The listing is Go source, written by internal/archtest/recordapi. It is built with -race because the
// suite has then compiled its imports already.
func TestReleasedGoAPIIsStillThere(t *testing.T) {
	t.Parallel()
	out, err := exec.CommandContext(t.Context(), "go", "build", "-race", "-gcflags=-e", surface+"/api").CombinedOutput()
	if err != nil {
		t.Fatalf("the API of release 59a7cde has changed: %v\n%s", err, out)
	}
}
