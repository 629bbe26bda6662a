package ctl

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/move/guard"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// quietWait is how long send waits for its first outcome before it says what it waits for.
const quietWait = 3 * time.Second

// tellOfWaiting prints a hint and the lines that why returns, unless stop is called within
// quietWait. Nothing is printed after stop has returned.
func (r *run) tellOfWaiting(ctx context.Context, o *sendOptions, why func(context.Context) []string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var telling sync.WaitGroup
	telling.Go(func() {
		if !wake.After(ctx.Done(), quietWait) {
			return
		}
		fmt.Fprintf(r.env.Stderr, "waiting for an outcome, up to %v: %s says where the message goes\n",
			o.timeout, cell(guard.Command("explain", o.address)))
		for _, line := range why(ctx) {
			fmt.Fprintln(r.env.Stderr, "  "+cell(line))
		}
	})
	return func() {
		cancel()
		telling.Wait()
	}
}

// askWhyWaiting asks the router what holds a message up. It returns nothing if the router does not
// answer, as when the sender has no role or its listener has a home.
func askWhyWaiting(ctx context.Context, at endpoint, o *sendOptions) []string {
	m, err := openManager(ctx, at)
	if err != nil {
		return nil
	}
	defer m.close()
	router := &remote{caller: m}
	x, err := router.explain(ctx, question{address: o.address, properties: o.properties, target: o.link})
	if err != nil {
		return nil
	}
	problems, _ := gatherProblems(ctx, m, true)
	return whyWaiting(x, problems.Own)
}

// whyWaiting names the problems of a message's hops, or else the hops, which have yet to answer.
func whyWaiting(x explanation, problems []problem.Problem) (lines []string) {
	if !x.routed() {
		return []string{"no route leads to a receiver or a hop yet"}
	}
	for _, p := range problems {
		isThisHop := func(hop string) bool { return survey.WithoutPath(hop) == survey.WithoutPath(p.Name) }
		if p.Type != problem.TypeHop || !slices.ContainsFunc(slices.Concat(x.Hops, x.Next), isThisHop) {
			continue
		}
		lines = append(lines, fmt.Sprintf("hop %s (%s): %s", p.Name, problem.StateWord(p.Type, p.State), cell(p.Statement())))
		for _, m := range x.Matches {
			if m.Hop != nil && isThisHop(*m.Hop) && !strings.ContainsAny(m.Address, ":./") {
				lines = append(lines, fmt.Sprintf("the address %[1]s means a host: route:%[1]s leads to the receivers of that name", m.Address))
			}
		}
	}
	if len(lines) == 0 && len(x.Hops) > 0 {
		return []string{"it goes to " + problem.ListSome(x.Hops)}
	}
	return lines
}
