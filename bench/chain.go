package main

import (
	"context"
	"fmt"

	"github.com/fingerpost/fingerpost/internal/ctl/load"
)

// startChain starts two routers, of which the first dials the second for the messages to an address.
func startChain(s settings, address string) (first, second amqpRouter) {
	second = startAMQPRouter(s, "")
	table := writeFile(s, "*.routes", fmt.Sprintf("%s --> amqp://%s/%[1]s\n", address, second.address))
	return startAMQPRouter(s, "", "--table", table), second
}

// acrossBoth returns a turn that sends at one router, receives at another, and measures both.
func acrossBoth(s settings, from, to amqpRouter, o load.Options) func() (*load.Figures, error) {
	return load.AcrossBoth(from.address, to.address, from.cmd.Process.Pid, to.cmd.Process.Pid).Turn(context.Background(), o, s.turn)
}

// cpuPerCopy returns the CPU time of each round, in ns.
func cpuPerCopy(rounds []*load.Figures) []float64 {
	return load.Column(rounds, func(f *load.Figures) float64 { return f.PerCopy * 1e3 })
}

// lostIn returns the note of lostCopies for all rounds.
func lostIn(rounds []*load.Figures) string {
	var lost uint64
	for _, f := range rounds {
		lost += f.Lost + f.Duplicates
	}
	return lostCopies(lost)
}

// measureChain compares each router of a chain with a router whose receiver is attached to it.
func measureChain(s settings) (figures []figure) {
	const address, attached = "orders", "an attached receiver"
	first, second := startChain(s, address)
	single := startAMQPRouter(s, "")
	for _, r := range []amqpRouter{first, second, single} {
		defer r.end()
	}
	for _, mode := range []string{"pre-settled", "unsettled"} {
		o := load.Options{Size: 100, Address: address, Settled: mode == "pre-settled"}
		alone := load.Across(single.address, single.address, single.cmd.Process.Pid).Turn(context.Background(), o, s.turn)
		r := must(load.Alternate(s.count, acrossBoth(s, first, second, o), alone))
		atFirst := load.Column(r[0], func(f *load.Figures) float64 { return (f.PerCopy - f.NextPerCopy) * 1e3 })
		atSecond := load.Column(r[0], func(f *load.Figures) float64 { return f.NextPerCopy * 1e3 })
		what := " router of a chain, " + mode + ": CPU per message" + lostIn(r[0])
		figures = append(figures,
			compare("First"+what, ns, atFirst, attached, cpuPerCopy(r[1])),
			compare("Second"+what, ns, atSecond, attached, cpuPerCopy(r[1])))
	}
	return figures
}

// measureReleaseColossus compares this router with another build in the COLOSSUS example, where two
// hops that the router dials each get a copy.
func measureReleaseColossus(s settings) (figures []figure) {
	program := s.router()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	atExit(func() { cancel(); <-done }) // A turn stops its own router.
	var err error
	for _, mode := range []string{"pre-settled", "unsettled"} {
		o := load.Options{Size: 100, Receivers: 2, Settled: mode == "pre-settled"}
		var r [][]*load.Figures
		if r, err = load.Alternate(s.count, load.DialledTurn(ctx, program, o, s.turn), load.DialledTurn(ctx, s.against, o, s.turn)); err != nil {
			break
		}
		figures = append(figures, compare("COLOSSUS to two dialled hops, 100 B, "+mode+": CPU per copy"+lostIn(r[0]),
			ns, cpuPerCopy(r[0]), otherBuild, cpuPerCopy(r[1])))
	}
	close(done)
	check(err)
	return figures
}
