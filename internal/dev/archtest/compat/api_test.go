package compat

import (
	"os/exec"
	"testing"
)

// Each listing is Go source, written by internal/dev/archtest/recordapi. It is built with -race because the
// suite has then compiled its imports already.
func TestReleasedGoAPIIsStillThere(t *testing.T) {
	t.Parallel()
	args := []string{"build", "-race", "-gcflags=-e"}
	for _, r := range releases {
		args = append(args, r.surface("api"))
	}
	if out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput(); err != nil {
		t.Fatalf("the API of a release has changed: %v\n%s", err, out)
	}
}
