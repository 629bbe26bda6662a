package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/fingerpost/fingerpost/internal/ctl/load"
)

// Times vary by a third on a shared machine, which hides small gains and losses. Cachegrind counts the
// instructions that a router executes outside the kernel, and that count varies by 1 to 3 %.

const (
	// A short run is subtracted from a long one, which removes the start, the clients' setup and the stop.
	shortRun = 200 * time.Millisecond
	longRun  = 4 * time.Second

	countedAddress = "work"
)

// countedCase is a workload whose instructions are counted.
type countedCase struct {
	name    string // for -counted, and for the files of the counts
	what    string
	layout  layout
	options load.Options
}

// layout starts the routers of a workload, and returns those of the sender and of the receiver.
type layout func(s settings, start func(args ...string) countedRouter) (from, to countedRouter)

func oneRouter(_ settings, start func(...string) countedRouter) (from, to countedRouter) {
	only := start()
	return only, only
}

// chainOf returns the layout in which each of n routers has a route to the next.
func chainOf(n int) layout {
	return func(s settings, start func(...string) countedRouter) (from, to countedRouter) {
		to = start()
		from = to
		for range n - 1 {
			from = start("--table", writeFile(s, "*.routes", fmt.Sprintf("%s --> amqp://%s/%[1]s\n", countedAddress, from.address)))
		}
		return from, to
	}
}

func countedCases() (cases []countedCase) {
	single := load.Options{Size: 100, Address: countedAddress}
	anonymous := single
	anonymous.Anonymous = true
	for _, c := range []countedCase{
		{"receiver", "One receiver", oneRouter, single},
		{"chain", "A chain of two, at both routers", chainOf(2), single},
		{"pool", "A pool of 100", oneRouter, toConsumers(100)},
	} {
		preSettled := c
		preSettled.options.Settled = true
		preSettled.name += "-settled"
		preSettled.what += ", pre-settled"
		c.what += ", unsettled"
		cases = append(cases, preSettled, c)
	}
	return append(cases, countedCase{"chain-anonymous", "A chain of two, at both routers, from an anonymous link", chainOf(2), anonymous})
}

// measureInstructions counts the instructions for a message of 100 bytes, beside those of another build.
func measureInstructions(s settings) (figures []figure) {
	for _, c := range countedCases() {
		if !s.counted.MatchString(c.name) {
			continue
		}
		ours := []float64{c.perMessage(s, s.router(), "router")}
		theirs := []float64{c.perMessage(s, s.against, "against")}
		figures = append(figures, compare(c.what+": instructions per message", number, ours, otherBuild, theirs))
	}
	return figures
}

func (c countedCase) perMessage(s settings, program, label string) float64 {
	prefix := filepath.Join(cmp.Or(s.countsDir, s.dir), label+"."+c.name)
	overhead, few := c.count(s, program, shortRun, prefix+".short")
	instructions, many := c.count(s, program, longRun, prefix+".long")
	fmt.Fprintf(os.Stderr, "%s: %.0f messages in the short run, and %.0f in the long one\n", filepath.Base(prefix), few, many)
	return (instructions - overhead) / (many - few)
}

// count returns the instructions of the routers in their whole lives, and the messages that they have passed.
func (c countedCase) count(s settings, program string, d time.Duration, file string) (instructions, messages float64) {
	var routers []countedRouter
	from, to := c.layout(s, func(args ...string) countedRouter {
		routers = append(routers, startCounted(s, program, fmt.Sprint(file, ".", len(routers)), args...))
		return routers[len(routers)-1]
	})
	o := c.options
	o.Patience = time.Minute
	f := must(load.Across(from.address, to.address, 0).Turn(context.Background(), o, d)())
	for _, r := range slices.Backward(routers) {
		instructions += r.stop()
	}
	return instructions, float64(f.Sent - f.Lost)
}

// countedRouter is a router that runs under Cachegrind.
type countedRouter struct {
	amqpRouter
	file string // gets the counts when the router exits
}

func startCounted(s settings, program, file string, args ...string) countedRouter {
	config := writeFile(s, "*.yaml", "listeners: [{url: 'amqp://127.0.0.1:0'}]\n")
	cmd := exec.Command("valgrind", "--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file="+file,
		program, "--config", config, "--http", "off", "--log-level", "error")
	cmd.Args = append(cmd.Args, args...)
	// Valgrind runs one thread at a time, and fails at the signals by which Go preempts goroutines.
	cmd.Env = append(os.Environ(), "GODEBUG=asyncpreemptoff=1", "GOMAXPROCS=1")
	p := startCommand(cmd)
	return countedRouter{amqpRouter{p, p.ready("ready amqp://")}, file}
}

// stop ends the router in order, and returns its instructions.
func (r countedRouter) stop() (instructions float64) {
	check(r.cmd.Process.Signal(syscall.SIGTERM))
	check(r.cmd.Wait())
	_, summary, _ := strings.Cut(string(must(os.ReadFile(r.file))), "\nsummary:")
	must(fmt.Sscan(summary, &instructions))
	return instructions
}
