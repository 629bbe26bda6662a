package main

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"

	"github.com/fingerpost/fingerpost/internal/load"
	"github.com/fingerpost/fingerpost/internal/testutil/mix"
	"github.com/fingerpost/fingerpost/routetable"
)

// measureBulk runs routectl and the router of this tree and of the other build on large table files.
func measureBulk(s settings) (figures []figure) {
	// The peak of a child process starts at that of its parent, so reset what other suites have left.
	debug.FreeOSMemory()
	check(os.WriteFile("/proc/self/clear_refs", []byte("5"), 0))
	yamlRows := min(s.rows, routetable.MaxYAMLRows-1) // The add needs space for one more.
	for _, file := range []struct{ what, path string }{
		{thousands(s.rows) + " routes", writeTable(s, "*.routes", "", "%s --> %s\n", s.rows)},
		{thousands(yamlRows) + " routes in YAML", writeTable(s, "*.yaml", "routes:\n", "  - {pattern: %q, address: %q}\n", yamlRows)},
	} {
		turn := func(router string) func() []float64 {
			return func() []float64 { return append(liveLoad(router, file.path), fileAdd(router, file.path)...) }
		}
		rounds := interleave(s.memoryRounds(), turn(s.router()), turn(s.against))
		for i, process := range []string{"`load` of %s, router", "`load` of %s, routectl", "`--file add` to %s"} {
			what := fmt.Sprintf(process, file.what)
			figures = append(figures,
				compare(what+": CPU", ns, column(rounds[0], 2*i), "the other build", column(rounds[1], 2*i)),
				compare(what+": peak memory", memory, column(rounds[0], 2*i+1), "the other build", column(rounds[1], 2*i+1)))
		}
	}
	return figures
}

// writeTable writes n generated routes, each by a format for its pattern and address.
func writeTable(s settings, name, head, format string, n int) (path string) {
	f := must(os.CreateTemp(s.dir, name))
	w := bufio.NewWriter(f)
	w.WriteString(head)
	for i := range n {
		r := mix.Mix{Rows: n}.Row(i)
		fmt.Fprintf(w, format, r.Pattern, r.Address)
	}
	check(w.Flush())
	check(f.Close())
	return f.Name()
}

// liveLoad loads a file into a new router. It returns the CPU time and the peak memory of the
// router, and then those of routectl.
func liveLoad(router, path string) []float64 {
	r := must(load.StartRouter(router, 0))
	stop := sync.OnceFunc(r.Stop)
	atExit(stop)
	defer stop()
	ctl := runRoutectl(router, "--url", "amqp://"+r.Address, "load", path)
	_, status, _ := strings.Cut(string(must(os.ReadFile(fmt.Sprintf("/proc/%d/status", r.PID)))), "VmHWM:")
	var peakKiB float64
	must(fmt.Sscan(status, &peakKiB))
	return append([]float64{float64(must(load.UsageOf(r.PID)).CPU), peakKiB * 1024}, ctl...)
}

// fileAdd adds a route to a copy of a file.
func fileAdd(router, path string) []float64 {
	edited := filepath.Join(filepath.Dir(path), "edited"+filepath.Ext(path))
	check(os.Link(path, edited)) // An edit replaces the file, so the original stays as it is.
	defer os.Remove(edited)
	return runRoutectl(router, "--file", edited, "add", "one/more", "null")
}

// runRoutectl runs the routectl beside a router, and returns its CPU time and peak memory.
func runRoutectl(router string, args ...string) []float64 {
	cmd := exec.Command(filepath.Join(filepath.Dir(router), "routectl"), args...)
	if out, err := cmd.CombinedOutput(); err != nil {
		check(fmt.Errorf("%s: %w: %s", cmd, err, out))
	}
	return []float64{float64(cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()), peakMemory(cmd.ProcessState)}
}
