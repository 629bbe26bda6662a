package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/wake"
)

// Suite measures the standard AMQP workloads on routers that it starts, each in alternation with a
// yardstick. Both `routectl bench --goals` and the harness in bench/ report its results.
type Suite struct {
	Program      string        // path of the router
	Only         []string      // the names of the workloads or groups to run; empty is all
	RelayCommand []string      // see Options
	Count        int           // rounds
	IdleCount    int           // rounds of the idle measurements; 0 means Count
	Duration     time.Duration // length of one turn
	Rows         int           // routes in the large table
	Connections  int           // idle connections
	Links        int           // idle links
}

// Comparison holds one value per round for the router and for its yardstick.
type Comparison struct {
	What, Yardstick         string
	Unit                    string // µs, s, B or /s
	Values, YardstickValues []float64
	Lost                    uint64 // pre-settled copies that the router lost or duplicated, in all rounds
	goal                    goal
}

// idleName selects the measurements of idle connections and links.
const idleName = "idle"

// Check returns an OptionError if an element of s.Only selects nothing.
func (s *Suite) Check() error {
	names := []string{}
	groups := []string{}
	for _, w := range workloads(s.Rows) {
		names = append(names, w.name)
		groups = append(groups, w.group)
	}
	names = append(names, idleName)
	groups = slices.Compact(groups)
	for _, name := range s.Only {
		if !slices.Contains(names, name) && !slices.Contains(groups, name) {
			return optionErrorf("there is no workload %q: choose from %s, or the groups %s",
				name, strings.Join(names, ", "), strings.Join(groups, ", "))
		}
	}
	return nil
}

func (s *Suite) selects(name string) bool { return len(s.Only) == 0 || slices.Contains(s.Only, name) }

// Names returns the names of the workloads that s.Only selects.
func (s *Suite) Names() (names []string) {
	for _, w := range append(workloads(s.Rows), workload{name: idleName, group: idleName}) {
		if s.selects(w.name) || s.selects(w.group) {
			names = append(names, w.name)
		}
	}
	return names
}

// Run measures the workloads in order and reports each comparison as soon as it is complete. It
// stops with an error at the first turn whose messages do not arrive where they should.
func (s *Suite) Run(ctx context.Context, report func(Comparison)) error {
	if err := s.Check(); err != nil {
		return err
	}
	for _, w := range workloads(s.Rows) {
		if !s.selects(w.name) && !s.selects(w.group) {
			continue
		}
		if err := s.runWorkload(ctx, w, report); err != nil {
			return fmt.Errorf("%s: %w", w.title, err)
		}
	}
	if !s.selects(idleName) {
		return nil
	}
	return s.runIdle(ctx, report)
}

func (s *Suite) runWorkload(ctx context.Context, w workload, report func(Comparison)) error {
	router, err := startRouter(s.Program, w.table, false)
	if err != nil {
		return err
	}
	defer router.Stop()
	front := router
	if w.front != nil {
		if front, err = w.front(s.Program, router); err != nil {
			return err
		}
		defer front.Stop()
	}
	split := max(w.split, 1)
	d := s.Duration / time.Duration(split)
	w.options.RelayCommand = s.RelayCommand
	yardstick := turn(ctx, w.options, d, runRelay)
	if w.base != nil {
		yardstick = router.Turn(ctx, *w.base, d)
	}
	subject := front.Turn(ctx, w.options, d)
	if w.dialled {
		subject = DialledTurn(ctx, s.Program, w.options, d)
	}
	results, err := Alternate(s.Count*split, subject, yardstick)
	if err != nil {
		return err
	}
	var lost uint64
	for _, f := range results[0] {
		lost += f.Lost + f.Duplicates
	}
	for _, m := range w.metrics {
		report(Comparison{
			What: w.title + ": " + m.name, Unit: m.unit, Values: Column(results[0], m.value),
			Yardstick: cmp.Or(w.baseName, "byte relay"), YardstickValues: Column(results[1], m.value),
			Lost: lost, goal: m.goal,
		})
	}
	return nil
}

// minWarmup lets the queues of a fan-out fill. Until then the router works on copies that no
// receiver has counted yet.
const minWarmup = 150 * time.Millisecond

// turn returns a function that runs one measurement. It treats a run that was cut short, or whose
// messages went astray, as an error.
func turn(ctx context.Context, o Options, d time.Duration, run func(context.Context, Options) (*Figures, error)) func() (*Figures, error) {
	o.Duration = d
	o.Warmup = max(o.Warmup, d/4, minWarmup)
	o.awaitCopy = true // a stall must not give a cost of zero
	if !o.Settled {
		o.Patience = 10 * time.Second // every outcome will come, however slow the router is
	}
	return func() (*Figures, error) {
		o, err := o.withDefaults()
		if err != nil {
			return nil, err
		}
		f, err := run(ctx, o)
		if err := cmp.Or(err, context.Cause(ctx)); err != nil {
			return nil, err
		}
		if f.Copies == 0 {
			return nil, cmp.Or(f.check(o.Settled), errors.New("no message arrived during the measurement"))
		}
		return f, f.check(o.Settled)
	}
}

// idleWait gives a process time to release its start-up buffers before its memory is read.
const idleWait = 2 * time.Second

// runIdle starts a new process for every turn, because a process does not return memory at once.
func (s *Suite) runIdle(ctx context.Context, report func(Comparison)) error {
	onRouter := func(connections, links int) func() (*Idle, error) {
		return func() (*Idle, error) {
			router, err := StartRouter(s.Program, 0)
			if err != nil {
				return nil, err
			}
			defer router.Stop()
			o := Options{PID: router.PID, Warmup: idleWait}
			o.Dial.Address = router.Address
			x, err := RunIdle(ctx, o, connections, links)
			return x, cmp.Or(err, context.Cause(ctx))
		}
	}
	onRelay := func() (*Idle, error) { return s.idleRelay(ctx) }
	results, err := Alternate(cmp.Or(s.IdleCount, s.Count), onRouter(s.Connections, 0), onRelay, onRouter(0, s.Links))
	if err != nil {
		return fmt.Errorf("%d idle connections, %d links: %w", s.Connections, s.Links, err)
	}
	perConnection := func(x *Idle) float64 { return x.PerConnection }
	links := fmt.Sprintf("%d idle receiving links, one route each: ", s.Links)
	report(Comparison{
		What: fmt.Sprintf("%d idle connections: memory per connection", s.Connections),
		Unit: "B", Values: Column(results[0], perConnection), goal: goal{value: 20 << 10},
		Yardstick: "idle TCP connection to the byte relay", YardstickValues: Column(results[1], perConnection),
	})
	report(Comparison{
		What: links + "memory per link", Unit: "B", goal: goal{value: 2 << 10},
		Values:    Column(results[2], func(x *Idle) float64 { return x.PerLink }),
		Yardstick: "idle connection", YardstickValues: Column(results[0], perConnection),
	})
	report(Comparison{
		What: links + "time to attach all", Unit: "s", goal: goal{value: 2},
		Values:          Column(results[2], func(x *Idle) float64 { return x.AttachSeconds }),
		Yardstick:       fmt.Sprintf("opening %d connections", s.Connections),
		YardstickValues: Column(results[0], func(x *Idle) float64 { return x.ConnectSeconds }),
	})
	return nil
}

// idleRelay measures silent connections to the byte relay, where each is one goroutine in a read.
func (s *Suite) idleRelay(ctx context.Context) (*Idle, error) {
	relay, address, err := startChild(s.RelayCommand)
	if err != nil {
		return nil, err
	}
	defer relay.stop()
	before, err := UsageOf(relay.pid())
	if err != nil {
		return nil, err
	}
	for range s.Connections {
		nc, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		defer nc.Close()
	}
	wake.After(ctx.Done(), idleWait)
	after, err := UsageOf(relay.pid())
	return &Idle{PerConnection: over(float64(after.RSS-before.RSS), float64(s.Connections))}, cmp.Or(err, context.Cause(ctx))
}
