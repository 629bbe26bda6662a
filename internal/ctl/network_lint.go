package ctl

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/ctl/way"
	"github.com/fingerpost/fingerpost/internal/move/guard"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// networkFinding is a warning about one router of a network.
type networkFinding struct {
	Router string `json:"router"`
	Kind   string `json:"kind"`
	Name   string `json:"name,omitempty"` // the name that the finding is about
	routetable.Warning
}

// The kinds of a networkFinding.
const (
	findingCircle   = "circle"
	findingDouble   = "twice"
	findingDeadEnd  = "needs-receiver"
	findingUnused   = "unreached"
	findingOfTable  = "table"
	findingOfAdvice = "advice"
)

// isFault reports whether the finding sets the exit status. Files show no receivers, so a dead end does not.
func (f networkFinding) isFault() bool {
	return f.Kind == findingCircle || f.Kind == findingDouble || f.Kind == findingOfTable
}

func (f networkFinding) String() string {
	switch f.Kind {
	case findingUnused:
		return f.Router + ": " + f.What
	case findingOfTable:
		return f.Router + ": " + f.Warning.String()
	}
	return f.Router + ": " + guard.WholeText(f.Warning)
}

// wayChecker collects the findings of the ways of a network, each once.
type wayChecker struct {
	findings  []networkFinding
	isListed  map[string]bool
	expected  map[fileQuestion]bool // the receivers that expectations name
	isReached map[*fileRouter]bool
	endless   int // the branches that never end
}

// maxEndless is the number of endless branches after which no further way is checked. Each such way
// is long, and one route usually causes them all.
const maxEndless = 100

// checkWays walks from each pattern and each expectation of each file.
func (n *network) checkWays(ctx context.Context) []networkFinding {
	c := wayChecker{findings: []networkFinding{}, isListed: map[string]bool{}, expected: n.expectedReceivers(), isReached: map[*fileRouter]bool{}}
	plain := n.newWalk(nil, nil)
	for _, router := range n.routers {
		isWalked := map[string]bool{}
		for route := range router.table.Snapshot().Routes() {
			// A pattern with wildcards stands for its names, since it mostly matches its own text.
			name, isLiteral := pattern.LiteralOf(route.Pattern)
			if !isLiteral {
				name = strings.TrimPrefix(route.Pattern, pattern.GlobPrefix)
			}
			if !isWalked[name] && c.endless < maxEndless && ctx.Err() == nil {
				isWalked[name] = true
				c.check(way.Walk(plain, router, name))
			}
			c.isReached[n.routerBehind(route.Address)] = true
		}
	}
	for _, f := range n.files {
		for _, e := range f.file.Expect {
			if c.endless < maxEndless && ctx.Err() == nil {
				c.check(way.Walk(n.newWalk(e.Property(), nil), f.router, cmp.Or(e.Target, e.Address)))
			}
		}
	}
	for _, router := range n.routers[1:] {
		if !c.isReached[router] {
			const what = "no route leads to this URL: if one should, give the URL as that route has it"
			c.findings = append(c.findings, networkFinding{Router: router.url, Kind: findingUnused, What: what})
		}
	}
	return c.findings
}

func (n *network) expectedReceivers() map[fileQuestion]bool {
	expected := map[fileQuestion]bool{}
	for _, f := range n.files {
		for _, e := range f.file.Expect {
			for _, hop := range e.Hops {
				if h, err := routetable.ParseHop(hop); err == nil && h.HasName {
					expected[fileQuestion{n.routerBehind(hop), h.Name}] = true
				}
			}
		}
	}
	return expected
}

func (c *wayChecker) check(first *fileStep) {
	for s := range first.All {
		c.isReached[s.Router] = c.isReached[s.Router] || s != first
		for _, b := range s.Branches {
			if b.Kind == way.Endless || b.Kind == way.Cut {
				c.endless++
				what := fmt.Sprintf("%q gets ever new names, until a router rejects it as a loop", first.Name)
				c.add(s.Router, b.Exit, findingCircle, first.Name, what, s.Router.url+" "+b.Pattern+" "+b.Address)
			}
		}
		if s.IsLast() && !c.expected[fileQuestion{s.Router, s.Arrives}] {
			c.checkEnd(s)
		}
	}
	for d := range first.Doubles {
		what := fmt.Sprintf("%q reaches %s twice, by %s and by %s: delete a route, so that one way is left",
			d.At.Arrives, d.At.Router.url, describeWay(d.First, d.At), describeWay(d.Second, d.At))
		last := d.Second[len(d.Second)-1]
		c.add(last.From.Router, last.Exit, findingDouble, d.At.Arrives, what, findingDouble+" "+d.At.Router.url+" "+d.At.Arrives)
	}
}

// describeWay returns the URLs of the routers on a way to a step.
func describeWay(legs []way.Leg[*fileRouter], to *fileStep) (text string) {
	for _, leg := range legs {
		text += leg.From.Router.url + " --> "
	}
	return text + to.Router.url
}

// checkEnd reports a way that ends at a router at which no receiver is expected.
func (c *wayChecker) checkEnd(s *fileStep) {
	for _, b := range s.Branches {
		if b.Kind != way.Echo || s.Name != s.Arrives { // The message's own address only stands in for a receiver.
			continue
		}
		var urls []string
		for _, step := range s.Circle(b) {
			if c.expected[fileQuestion{step.Router, step.Arrives}] {
				return
			}
			urls = append(urls, step.Router.url)
		}
		if urls != nil {
			what := fmt.Sprintf("%q runs in a circle through %s: delete a route; if a receiver is meant, make this route a fallback, or expect %s/%s",
				s.Name, strings.Join(urls, ", "), s.Router.url, s.Arrives)
			c.add(s.Router, b.Exit, findingCircle, s.Name, what, s.Name+" "+strings.Join(slices.Sorted(slices.Values(urls)), " "))
			return
		}
	}
	if s.Previous != nil && s.Arrives != "*" && !address.IsTopic(s.Arrives) {
		what := fmt.Sprintf("%q needs a receiver at %s", s.Arrives, s.Router.url)
		c.add(s.Previous.Router, s.Taken(), findingDeadEnd, s.Arrives, what, what)
	}
}

// add lists a finding about a route, unless one with the same key is listed.
func (c *wayChecker) add(router *fileRouter, exit routetable.Exit, kind, name, what, key string) {
	if !c.isListed[key] {
		c.isListed[key] = true
		mask := routetable.MaskSecrets // The output ends up in the logs of CI.
		c.findings = append(c.findings, networkFinding{
			Router: router.url, Kind: kind, Name: mask(name), Pattern: mask(exit.Pattern), Address: exit.Address, What: mask(what),
		})
	}
}

// lintNetwork is lint for the arguments FILE=URL.
func (r *run) lintNetwork(ctx context.Context, argv []string) error {
	n, err := r.openNetwork("lint", argv)
	if err != nil {
		return err
	}
	all := []networkFinding{}
	for _, router := range n.routers {
		var ofFiles []routetable.Warning
		for _, f := range router.files {
			ofFiles = append(ofFiles, f.file.Warnings...)
		}
		found := lintFile(&routetable.File{Warnings: ofFiles}, router.table.Snapshot())
		for _, w := range found.Warnings {
			all = append(all, networkFinding{Router: router.url, Kind: findingOfTable, Warning: w})
		}
		for _, w := range found.Advice {
			all = append(all, networkFinding{Router: router.url, Kind: findingOfAdvice, Warning: w})
		}
	}
	all = append(all, n.checkWays(ctx)...)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	err = r.print(all, func(p *printer) {
		drawFindings(p, all)
		if len(all) == 0 {
			p.line("no warnings")
		}
	})
	if err == nil && slices.ContainsFunc(all, networkFinding.isFault) {
		return silentNo
	}
	return err
}

// drawFindings prints the faults last, where many lines of advice do not hide them.
func drawFindings(p *printer, all []networkFinding) {
	for _, isFault := range []bool{false, true} {
		for _, f := range all {
			if f.isFault() == isFault {
				p.line(f.String())
			}
		}
	}
}

// testNetwork is test for the arguments FILE=URL.
func (r *run) testNetwork(ctx context.Context, argv []string) error {
	n, err := r.openNetwork("test", argv)
	if err != nil {
		return err
	}
	var v struct {
		Files    []tested         `json:"files"`
		Findings []networkFinding `json:"findings"`
	}
	v.Findings = n.checkWays(ctx)
	hasFailed := slices.ContainsFunc(v.Findings, networkFinding.isFault)
	for _, f := range n.files {
		r.printNotices(f.name, f.file)
		t := testedOf(f.name, f.file, n.checkExpect(ctx, f))
		t.Router = f.router.url
		v.Files = append(v.Files, t)
		hasFailed = hasFailed || len(t.Failures) > 0
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	err = r.print(v, func(p *printer) {
		drawFindings(p, v.Findings)
		drawTested(p, v.Files...)
	})
	if err == nil && hasFailed {
		return silentNo
	}
	return err
}
