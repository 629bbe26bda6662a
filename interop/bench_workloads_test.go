//go:build heavy

package interop

import (
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

// A workload fails unless its messages arrive where they should. Its limit is not looked at here.
func TestTheRoutingWorkloadsDeliverTheirMessages(t *testing.T) {
	t.Parallel()
	run := exec.Command(routectlProgram, "bench", "--workload", "predicates,wildcards,transports,hops,connections",
		"--count", "1", "--duration", "50ms", "--rows", "10000", "-o", "json")
	var stderr strings.Builder
	run.Stderr = &stderr
	out, _ := run.Output() // a missed limit gives the status 1, and no text
	var verdicts []struct{ Median float64 }
	if err := json.Unmarshal(out, &verdicts); err != nil || len(verdicts) != 18 || stderr.Len() > 0 {
		t.Fatalf("%v: %s%s", err, out, &stderr)
	}
	for i, v := range verdicts {
		if v.Median <= 0 {
			t.Errorf("workload %d measured nothing: %s", i, out)
		}
	}
}

func TestAnInterruptedWorkloadLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	p := start(t, "bench", "env", "TMPDIR="+dir, routectlProgram, "bench", "--workload", "capture", "--duration", "1h")
	var router string
	eventually(t, "a router is at work", func() bool {
		router = childOf(p.cmd.Process.Pid)
		return router != "" && cpuOf(router) > 100 // more than its start takes
	})
	p.cmd.Process.Signal(syscall.SIGINT)
	for range p.lines {
	}
	status := p.wait()
	if status == 0 {
		t.Error("the interrupted workload exits with 0, want a failure")
	}
	if exists(router) {
		t.Errorf("the router's process %s still exists, want it ended", router)
	}
	if left, err := os.ReadDir(dir); len(left) > 0 || err != nil {
		t.Errorf("the directory holds %v, %v, want it empty", left, err)
	}
}
