package main

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/mix"
	"github.com/fingerpost/fingerpost/routetable"
)

// cost is the CPU time and the peak memory of a process, as the two columns of a round.
type cost = []float64

// measureBulk runs routectl and the router of this tree and of the other build on large table files.
func measureBulk(s settings) []figure {
	// A child process inherits its parent's peak, so reset what other suites have left.
	debug.FreeOSMemory()
	resetPeak(os.Getpid())
	const arrowRow, yamlRow = "%s --> %s\n", "  - {pattern: %q, address: %q}\n"
	yamlRows := min(s.rows, routetable.MaxYAMLRows-1) // The add needs space for one more.
	first := writeTable(s, "*.routes", "", arrowRow, 0, s.rows)
	second := writeTable(s, "*.routes", "", arrowRow, s.rows, s.rows)
	what := thousands(s.rows) + " routes"
	return slices.Concat(
		compareFile(s, what, first),
		compareReloads(s, what, first, second),
		compareFile(s, thousands(yamlRows)+" routes in YAML", writeTable(s, "*.yaml", "routes:\n", yamlRow, 0, yamlRows)))
}

// compareFile compares the two builds when they load a file, and when they edit it.
func compareFile(s settings, what, path string) []figure {
	turn := func(router string) func() []float64 {
		return func() []float64 {
			r := startLoadedRouter(router, "")
			routerCost, ctlCost := r.load(path)
			r.end()
			return slices.Concat(routerCost, ctlCost, fileAdd(router, path), []float64{routerCost[0] + ctlCost[0]})
		}
	}
	rounds := interleave(s.memoryRounds(), turn(s.router()), turn(s.against))
	costs := func(format string, at int) []figure {
		return compareCosts(fmt.Sprintf(format, what), rounds[0], at, otherBuild, rounds[1], at)
	}
	both := compare("`load` of "+what+", both: CPU", ns, column(rounds[0], 6), otherBuild, column(rounds[1], 6))
	return slices.Concat(costs("`load` of %s, router", 0), costs("`load` of %s, routectl", 2), []figure{both}, costs("`--file add` to %s", 4))
}

// compareReloads measures a router that alternately loads two different files, with and without a
// state directory. The other build does only the first load, because a second load needs gigabytes.
func compareReloads(s settings, what, first, second string) []figure {
	const reloads = 3
	turn := func(router string, keepsState bool, reloads int) func() []float64 {
		return func() []float64 {
			dir := ""
			if keepsState {
				dir = must(os.MkdirTemp(s.dir, "state"))
				defer os.RemoveAll(dir)
			}
			r := startLoadedRouter(router, dir)
			defer r.end()
			initial, _ := r.load(first)
			var cpu, peak float64
			for i := range reloads {
				again, _ := r.load([]string{second, first}[i%2])
				cpu += again[0] / float64(reloads)
				peak = again[1]
			}
			return append(initial, cpu, peak)
		}
	}
	rounds := interleave(s.memoryRounds(), turn(s.router(), false, reloads), turn(s.router(), true, reloads), turn(s.against, true, 0))
	return slices.Concat(
		compareCosts("`load` onto "+what+", router", rounds[0], 2, "the first load", rounds[0], 0),
		compareCosts("`load` of "+what+", router with state", rounds[1], 0, otherBuild, rounds[2], 0),
		compareCosts("`load` onto "+what+", router with state", rounds[1], 2, "the first load", rounds[1], 0))
}

const otherBuild = "the other build"

// compareCosts compares the cost at column at of rounds with the cost at column otherAt of others.
func compareCosts(what string, rounds [][]float64, at int, yardstick string, others [][]float64, otherAt int) []figure {
	return []figure{
		compare(what+": CPU", ns, column(rounds, at), yardstick, column(others, otherAt)),
		compare(what+": peak memory", memory, column(rounds, at+1), yardstick, column(others, otherAt+1)),
	}
}

// writeTable writes n generated routes, starting at route from. format takes the pattern and the
// address of each. The host of each address becomes a part of its name, so that all routes lead to
// loopback.
func writeTable(s settings, name, head, format string, from, n int) (path string) {
	f := must(os.CreateTemp(s.dir, name))
	w := bufio.NewWriter(f)
	w.WriteString(head)
	for i := range n {
		r := mix.Mix{Rows: n}.Row(from + i)
		_, rest, _ := strings.Cut(r.Address, ".")
		fmt.Fprintf(w, format, r.Pattern, "amqp://127.0.0.1:9/"+rest)
	}
	check(w.Flush())
	check(f.Close())
	return f.Name()
}

// loadedRouter is a router that gets table files and no messages.
type loadedRouter struct {
	*part
	url string
}

// startLoadedRouter starts a router, with a state directory unless stateDir is empty.
func startLoadedRouter(program, stateDir string) loadedRouter {
	args := []string{"--listen", "amqp://127.0.0.1:0", "--http", "off", "--log-level", "error"}
	if stateDir != "" {
		args = append(args, "--state", stateDir)
	}
	p := startPart(program, args...)
	return loadedRouter{p, "amqp://" + p.ready("ready amqp://")}
}

// load loads a file. The router's CPU time includes work after its reply, such as writing a
// snapshot. Its peak memory is measured since its start.
func (r loadedRouter) load(path string) (router, routectl cost) {
	const quiet = 200 * time.Millisecond
	before := r.cpu()
	routectl = runRoutectl(r.cmd.Path, "--url", r.url, "load", path)
	after := before
	for now := r.cpu(); now-after > int64(quiet/20); now = r.cpu() {
		after = now
		time.Sleep(quiet)
	}
	return cost{float64(r.cpu() - before), peakOf(r.cmd.Process.Pid)}, routectl
}

// fileAdd adds a route to a copy of a file.
func fileAdd(router, path string) cost {
	edited := filepath.Join(filepath.Dir(path), "edited"+filepath.Ext(path))
	check(os.Link(path, edited)) // An edit replaces the file, so the original stays as it is.
	defer os.Remove(edited)
	return runRoutectl(router, "--file", edited, "add", "one/more", "null")
}

// runRoutectl runs the routectl beside a router.
func runRoutectl(router string, args ...string) cost {
	cmd := exec.Command(filepath.Join(filepath.Dir(router), "routectl"), args...)
	if out, err := cmd.CombinedOutput(); err != nil {
		check(fmt.Errorf("%s: %w: %s", cmd, err, out))
	}
	return costOf(cmd.ProcessState)
}
