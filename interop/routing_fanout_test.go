package interop

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestAnOperatorLearnsOfASkippedRouteAndMakesItWait(t *testing.T) {
	t.Parallel()
	config := writeConfig(t, filepath.Join(t.TempDir(), "router.yaml"), "fanOut: lenient\n")
	r := startRouter(t, "r", rows("WORK", "route:jobs", "WORK", "null"), "--config", config)
	wantOutput := func(text string, args ...string) {
		t.Helper()
		if stdout, stderr, _ := r.tryCtl(t, args...); !strings.Contains(stdout+stderr, text) {
			t.Errorf("%v: got %s%s, want %q", args, stdout, stderr, text)
		}
	}
	r.ctl(t, "send", "WORK", "x", "--count", "2")
	wantOutput("it has missed 2 accepted messages", "status")

	writeConfig(t, config, "")
	if err := r.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the reload makes the router strict", func() bool {
		_, _, status := r.tryCtl(t, "send", "WORK", "x")
		return status == 1
	})
	wantOutput(`"jobs" has no receiver, so the messages of its fan-out wait or fail`, "status")

	worker := start(t, "routectl recv", routectlProgram, "--url", r.url(), "recv", "jobs", "--share", "--count", "0")
	eventually(t, "the worker is attached", func() bool { return strings.Contains(worker.log.String(), "attached") })
	wantOutput("accepted", "send", "WORK", "x")
	for _, edit := range [][]string{{"add", "job*", "route:audit", "--dry-run"}, {"add", "jobs", "route:audit"}} {
		if _, stderr, status := r.tryCtl(t, edit...); status == 0 || !strings.Contains(stderr, `competing consumers read "jobs"`) {
			t.Errorf("routectl %q: status %d and %q, want a refusal", edit, status, stderr)
		}
	}
}
