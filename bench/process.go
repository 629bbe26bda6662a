package main

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/fingerpost/fingerpost/internal/ctl/load"
)

// cleanups stop child processes and remove files, however the run ends.
var cleanups struct {
	sync.Mutex
	list []func()
}

func atExit(f func()) {
	cleanups.Lock()
	defer cleanups.Unlock()
	cleanups.list = append(cleanups.list, f)
}

// exit prints the reasons and runs the cleanups. It never releases the lock, so goroutines that
// fail because of a cleanup print nothing.
func exit(status int, reasons ...error) {
	cleanups.Lock()
	for _, err := range reasons {
		fmt.Fprintln(os.Stderr, "bench:", err)
	}
	for _, f := range slices.Backward(cleanups.list) {
		f()
	}
	os.Exit(status)
}

func exitOnSignal() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() { exit(1, fmt.Errorf("stopped by signal: %v", <-signals)) }()
}

// check ends the run on an error, because a measurement of a failed workload means nothing.
func check(err error) {
	if err != nil {
		exit(1, err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

// runPart runs this program as a yardstick or a component, if the arguments ask for one. Each has
// a process of its own so that its CPU time can be read.
func runPart(args []string) bool {
	switch {
	case slices.Equal(args, []string{"part-bytes"}):
		check(load.Relay(os.Stdin, os.Stdout))
	case slices.Equal(args, []string{"part-websocket"}):
		serve(&bareRelay{})
	case len(args) == 2 && parts[args[0]] != nil:
		parts[args[0]](args[1])
	default:
		return false
	}
	return true
}

// part is a child process: a router, a yardstick or a component.
type part struct {
	cmd   *exec.Cmd
	out   *bufio.Scanner
	lines []string // read from out, and not yet asked for
	addr  string   // host:port of its listener, if there is one
	end   func()   // kills the process and waits for it
}

func startPart(program string, args ...string) *part {
	return startCommand(exec.Command(program, args...))
}

func startCommand(cmd *exec.Cmd) *part {
	must(cmd.StdinPipe()) // cmd holds the pipe open; a yardstick exits when it closes
	p := &part{cmd: cmd, out: bufio.NewScanner(must(cmd.StdoutPipe()))}
	check(cmd.Start())
	p.end = sync.OnceFunc(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	atExit(p.end)
	return p
}

// startRouter starts the router with the given configuration file.
func startRouter(s settings, config string, args ...string) *part {
	args = append(args, "--config", writeFile(s, "*.yaml", config), "--log-level", "error")
	return startPart(s.router(), args...)
}

func writeFile(s settings, pattern, text string) (path string) {
	f := must(os.CreateTemp(s.dir, pattern))
	must(f.WriteString(text))
	check(f.Close())
	return f.Name()
}

// ready waits for an output line with the prefix and returns the rest of that line. The lines may be
// asked for in any order.
func (p *part) ready(prefix string) string {
	for {
		for i, line := range p.lines {
			if rest, ok := strings.CutPrefix(line, prefix); ok {
				p.lines = slices.Delete(p.lines, i, i+1)
				return rest
			}
		}
		if !p.out.Scan() {
			check(fmt.Errorf("%s ended before it printed %q", p.cmd, prefix))
		}
		p.lines = append(p.lines, p.out.Text())
	}
}

// cpu returns the CPU time that the process has used, in ns.
func (p *part) cpu() int64 { return int64(must(load.UsageOf(p.cmd.Process.Pid)).CPU) }

// rss returns the resident memory of the process, in bytes.
func (p *part) rss() float64 { return float64(must(load.UsageOf(p.cmd.Process.Pid)).RSS) }

// peakOf returns the highest resident memory of a running process since resetPeak, in bytes.
func peakOf(pid int) float64 {
	_, status, _ := strings.Cut(string(must(os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)))), "VmHWM:")
	var kib float64
	must(fmt.Sscan(status, &kib))
	return kib * 1024
}

func resetPeak(pid int) { check(os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0)) }

// costOf returns the cost of a process that has ended.
func costOf(p *os.ProcessState) cost {
	return cost{float64(p.UserTime() + p.SystemTime()), peakMemory(p)}
}
