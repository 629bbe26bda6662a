package load

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"time"
)

// Suite measures the standard AMQP workloads on routers that it starts, each in alternation with a
// yardstick. Both `routectl bench --goals` and the harness in bench/ report its results.
type Suite struct {
	Program      string        // path of the router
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
	Lost                    uint64 // copies that the router lost or duplicated, in all rounds
	goal                    goal
}

// workload is a kind of traffic and the metrics that are taken from it.
type workload struct {
	name       string
	o          Options
	largeTable bool
	base       *Options // the yardstick, run on the same router; nil means the byte relay
	baseName   string
	split      int // divides a turn into several, so that one stall decides few of them
	metrics    []metric
}

type metric struct {
	name, unit string
	value      func(*Figures) float64
	goal       goal
}

func workloads() []workload {
	perCopy := func(f *Figures) float64 { return f.PerCopy }
	message := func(g goal) []metric { return []metric{{"CPU per message", "µs", perCopy, g}} }
	fanOut := func(g goal) []metric { return []metric{{"CPU per copy", "µs", perCopy, g}} }
	rate := metric{"throughput", "/s", func(f *Figures) float64 { return f.PerSecond }, goal{}}
	latency := func(f *Figures) Latency { return *cmp.Or(f.Latency, &Latency{}) }
	mixed := func(how string, settled bool) workload {
		return workload{
			name: "16 → 16 over 10,000 addresses, anonymous links, " + how, largeTable: true,
			o: Options{
				Size: 100, Settled: settled, Senders: 16, Receivers: 16, Addresses: 10_000,
				Anonymous: true, Warmup: 1500 * time.Millisecond,
			},
			base: &Options{Size: 100, Settled: settled}, baseName: "1 → 1",
			metrics: message(goal{ratio: 1.5}),
		}
	}
	return []workload{
		{name: "1 → 1, 100 B, pre-settled", o: Options{Size: 100, Settled: true}, metrics: append(message(goal{value: .8}), rate)},
		{name: "1 → 1, 100 B, unsettled, window 1000", o: Options{Size: 100}, metrics: append(message(goal{value: 1.2}), rate)},
		{name: "1 → 16, 100 B, pre-settled", o: Options{Size: 100, Settled: true, Receivers: 16}, metrics: fanOut(goal{value: .3})},
		{name: "1 → 16, 100 B, unsettled", o: Options{Size: 100, Receivers: 16}, metrics: fanOut(goal{value: .45})},
		{name: "1 → 1, 1 KiB, pre-settled", o: Options{Size: 1 << 10, Settled: true}, metrics: message(goal{value: 1.6})},
		{name: "1 → 1, 64 KiB, pre-settled", o: Options{Size: 64 << 10, Settled: true}, metrics: message(goal{ratio: 1.5})},
		mixed("pre-settled", true),
		mixed("unsettled", false),
		{name: "1 → 1, 100 B, unsettled, 10,000 messages/s", o: Options{Size: 100, Rate: 10_000}, split: 5, metrics: []metric{
			{"median latency", "µs", func(f *Figures) float64 { return latency(f).P50 }, goal{ratio: 1.3}},
			{"p99 latency", "µs", func(f *Figures) float64 { return latency(f).P99 }, goal{ratio: 1.3}},
		}},
	}
}

// Run measures the workloads in order and reports each comparison as soon as it is complete.
func (s *Suite) Run(ctx context.Context, report func(Comparison)) error {
	for _, w := range workloads() {
		if err := s.runWorkload(ctx, w, report); err != nil {
			return fmt.Errorf("%s: %w", w.name, err)
		}
	}
	return s.runIdle(ctx, report)
}

func (s *Suite) runWorkload(ctx context.Context, w workload, report func(Comparison)) error {
	rows := 0
	if w.largeTable {
		rows = s.Rows
	}
	router, err := StartRouter(s.Program, rows)
	if err != nil {
		return err
	}
	defer router.Stop()
	split := max(w.split, 1)
	d := s.Duration / time.Duration(split)
	w.o.RelayCommand = s.RelayCommand
	yardstick := turn(ctx, w.o, d, runRelay)
	if w.base != nil {
		yardstick = router.Turn(ctx, *w.base, d)
	}
	results, err := Alternate(s.Count*split, router.Turn(ctx, w.o, d), yardstick)
	if err != nil {
		return err
	}
	var lost uint64
	for _, f := range results[0] {
		lost += f.Lost + f.Duplicates
	}
	for _, m := range w.metrics {
		report(Comparison{
			What: w.name + ": " + m.name, Unit: m.unit, Values: Column(results[0], m.value),
			Yardstick: cmp.Or(w.baseName, "byte relay"), YardstickValues: Column(results[1], m.value),
			Lost: lost, goal: m.goal,
		})
	}
	return nil
}

// Turn returns a function that puts the load o on the router and measures it for d.
func (r *Router) Turn(ctx context.Context, o Options, d time.Duration) func() (*Figures, error) {
	o.Dial.Address, o.PID = r.Address, r.PID
	return turn(ctx, o, d, func(ctx context.Context, o Options) (*Figures, error) {
		return measure(ctx, o, direct(o.Dial))
	})
}

// minWarmup lets the queues of a fan-out fill. Until then the router works on copies that no
// receiver has counted yet.
const minWarmup = 150 * time.Millisecond

// turn treats a run that was cut short as an error.
func turn(ctx context.Context, o Options, d time.Duration, run func(context.Context, Options) (*Figures, error)) func() (*Figures, error) {
	o.Duration, o.Warmup = d, max(o.Warmup, d/4, minWarmup)
	return func() (*Figures, error) {
		o, err := o.withDefaults()
		if err != nil {
			return nil, err
		}
		f, err := run(ctx, o)
		return f, cmp.Or(err, context.Cause(ctx))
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
	sleep(ctx, idleWait)
	after, err := UsageOf(relay.pid())
	return &Idle{PerConnection: over(float64(after.RSS-before.RSS), float64(s.Connections))}, cmp.Or(err, context.Cause(ctx))
}
