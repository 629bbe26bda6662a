package ctl

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/ctl/load"
	"github.com/fingerpost/fingerpost/internal/net/socket"
)

// benchOptions are the flags of bench.
type benchOptions struct {
	load.Options
	self, relay, goals bool
	rows, count        int
	connections, links int
	workloads          []string
}

// defaultGoals sets the standard sizes of --goals for the flags that were not given.
func (o *benchOptions) defaultGoals(c *cobra.Command) {
	set := func(name string, v *int, n int) {
		if !c.Flags().Changed(name) {
			*v = n
		}
	}
	set("rows", &o.rows, 1_000_000)
	set("idle-connections", &o.connections, 10_000)
	set("idle-links", &o.links, 100_000)
	if !c.Flags().Changed("duration") {
		o.Duration = 2 * time.Second
	}
	o.count = max(o.count, 1)
}

// relayCommand is the hidden command that runs the byte-copying relay of a bench.
const relayCommand = "bench-relay"

func benchCommand(r *run) *cobra.Command {
	var o benchOptions
	c := &cobra.Command{
		Use:   "bench",
		Short: "measure the throughput, latency and CPU use of a router or any AMQP 1.0 peer",
		Args:  arguments(cobra.NoArgs),
		RunE: func(c *cobra.Command, _ []string) error {
			if c.Flags().Changed("workload") {
				if len(o.workloads) == 0 {
					return usage("--workload: give a name, such as when or wildcards")
				}
				if c.Flags().Changed("url") || o.PID != 0 {
					return usage("--workload: the routers are started here: leave --url and --pid out")
				}
				o.goals = true
			}
			if o.goals {
				o.defaultGoals(c)
			}
			// Package load treats 0 as unset.
			for _, name := range []string{"senders", "receivers", "addresses", "window", "credit", "duration", "pid"} {
				if f := c.Flags().Lookup(name); f.Changed && (f.Value.String() == "0" || f.Value.String() == "0s") {
					return usage("bench: %s: more than 0", name)
				}
			}
			if o.self && (c.Flags().Changed("url") || o.PID != 0) {
				return usage("--self: the router is started here: leave --url and --pid out")
			}
			return r.bench(c.Context(), o)
		},
	}
	f := c.Flags()
	f.IntVar(&o.Size, "size", 100, "size of a message body in `BYTES`; at least 33")
	f.BoolVar(&o.Settled, "settled", false, "send pre-settled, without waiting for outcomes")
	f.IntVar(&o.Window, "window", 1000, "unsettled messages that each sender may have in flight")
	f.IntVar(&o.Credit, "credit", 2000, "credit of each receiving link")
	f.IntVar(&o.Senders, "senders", 1, "number of sending connections")
	f.IntVar(&o.Receivers, "receivers", 1, "number of receiving connections")
	f.IntVar(&o.Addresses, "addresses", 1, "number of addresses; several are divided among the receivers")
	f.StringVar(&o.Address, "address", "", "`NAME` of the address; several addresses are NAME/0, NAME/1 and so on (default: a unique name)")
	f.BoolVar(&o.Anonymous, "anonymous", false, "send on links without a target, with the address in each message")
	f.Float64Var(&o.Rate, "rate", 0, "messages per second of all senders together; 0 is as fast as possible")
	f.DurationVar(&o.Duration, "duration", 5*time.Second, "how long to measure")
	f.DurationVar(&o.Warmup, "warmup", 500*time.Millisecond, "how long to wait before measuring")
	f.IntVar(&o.PID, "pid", 0, "process id of the router on this machine, to measure its CPU time and memory")
	f.BoolVar(&o.self, "self", false, "start a router for the run; the program router must be beside routectl, or in PATH")
	f.IntVar(&o.rows, "rows", 0, "with --self, fill the table with `N` routes that no message matches")
	f.BoolVar(&o.relay, "relay", false, "also measure a process that only copies bytes, for comparison")
	f.IntVar(&o.connections, "idle-connections", 0, "measure the cost of `N` idle connections instead of traffic")
	f.IntVar(&o.links, "idle-links", 0, "measure the cost of `N` idle links, on four connections")
	f.BoolVar(&o.goals, "goals", false, "run the standard workloads, and print a Markdown table of the results and their limits")
	f.StringSliceVar(&o.workloads, "workload", nil,
		"like --goals, but run only the workloads or groups with these `NAMES`, separated by commas")
	f.IntVar(&o.count, "count", 5, "with --goals, how often to run each workload; the median is reported")
	return c
}

func benchRelayCommand(r *run) *cobra.Command {
	return &cobra.Command{
		Use: relayCommand, Hidden: true, Args: arguments(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error { return load.Relay(r.env.Stdin, r.env.Stdout) },
	}
}

func (r *run) bench(ctx context.Context, o benchOptions) error {
	if o.relay || o.goals {
		self, err := os.Executable()
		if err != nil {
			return failure("relay: %v", err)
		}
		o.RelayCommand = []string{self, relayCommand}
	}
	if o.goals {
		return r.benchGoals(ctx, o)
	}
	stop, err := r.benchPeer(ctx, &o)
	if err != nil {
		return err
	}
	defer stop()
	if o.connections > 0 || o.links > 0 {
		return r.benchIdle(ctx, o)
	}
	x, err := load.Run(ctx, o.Options)
	if err != nil && (x == nil || x.Peer == nil) {
		return r.benchFailed(err)
	}
	if printed := r.print(x, func(p *printer) { drawBench(p, x) }); printed != nil {
		return printed
	}
	if err != nil {
		return r.benchFailed(err)
	}
	if x.Peer.Lost > 0 || x.Peer.Duplicates > 0 {
		return silentNo
	}
	return nil
}

// benchPeer sets the address to dial. With --self it starts a router, which stop ends.
func (r *run) benchPeer(ctx context.Context, o *benchOptions) (stop func(), err error) {
	if o.self {
		program, err := load.FindRouter()
		if err != nil {
			return nil, failure("--self: %v", err)
		}
		router, err := load.StartRouter(program, o.rows)
		if err != nil {
			return nil, failure("--self: %v", err)
		}
		o.Dial.Address = router.Address
		o.PID = router.PID
		return router.Stop, nil
	}
	at, err := r.endpoint(ctx)
	if err != nil {
		return nil, err
	}
	o.Dial, err = at.engineDial()
	return func() {}, err
}

// engineDial returns the options with which the project's own AMQP client dials the endpoint.
func (e endpoint) engineDial() (amqp.DialOptions, error) {
	u, err := url.Parse(e.addr)
	if err != nil {
		return amqp.DialOptions{}, usage("--url: not a URL")
	}
	return amqp.DialOptions{
		Address: u.Host, TLS: e.tls, WebSocket: e.path,
		PLAIN: e.hasUser && e.password != "", User: e.user, Password: e.password, Mechanisms: e.mechanisms(), AllowInsecurePlain: e.allowsInsecurePlain,
	}, nil
}

func (r *run) benchFailed(err error) error {
	if bad, ok := errors.AsType[*load.OptionError](err); ok {
		return usage("bench: %v", bad)
	}
	if _, ok := err.(*net.OpError); ok || errors.Is(err, socket.ErrRefused) {
		at, e := parseEndpoint(r.url, r.tls)
		if e != nil {
			return e
		}
		return at.explain(context.Background(), err)
	}
	return failure("bench: %s", oneLine(err.Error()))
}

func (r *run) benchIdle(ctx context.Context, o benchOptions) error {
	if o.PID == 0 {
		return usage("--idle-connections and --idle-links measure a process: give --pid or --self")
	}
	o.Senders = 0
	o.Warmup = max(o.Warmup, 2*time.Second)
	x, err := load.RunIdle(ctx, o.Options, o.connections, o.links)
	if err != nil {
		return r.benchFailed(err)
	}
	return r.print(x, func(p *printer) {
		p.columns("WHAT", "NUMBER", "SECONDS", "CPU-SECONDS", "BYTES-EACH")
		if x.Connections > 0 {
			p.columns("connections", fmt.Sprint(x.Connections), fmt.Sprintf("%.2f", x.ConnectSeconds), fmt.Sprintf("%.2f", x.ConnectCPU), fmt.Sprintf("%.0f", x.PerConnection))
		}
		if x.Links > 0 {
			p.columns("links", fmt.Sprint(x.Links), fmt.Sprintf("%.2f", x.AttachSeconds), fmt.Sprintf("%.2f", x.AttachCPU), fmt.Sprintf("%.0f", x.PerLink))
		}
	})
}

// drawBench prints a result as a table: the parameters, and then one line for the peer and one for
// the relay.
func drawBench(p *printer, x *load.Result) {
	kind := "unsettled, window " + fmt.Sprint(x.Window)
	if x.Settled {
		kind = "pre-settled"
	}
	if x.Anonymous {
		kind += ", anonymous links"
	}
	if x.Rate > 0 {
		kind += fmt.Sprintf(", %.0f messages/s", x.Rate)
	}
	p.line(fmt.Sprintf("%d → %d, %s, %d bytes, %s", x.Senders, x.Receivers, countAddresses(x.Addresses), x.Size, kind))
	p.columns("BY", "MESSAGES/S", "COPIES/S", "MB/S", "µS/MESSAGE", "µS/COPY", "CPU", "RSS", "P50", "P99", "P99.9", "MAX")
	drawFigures(p, "peer", x.Peer)
	if x.Relay != nil {
		drawFigures(p, "relay", x.Relay)
	}
	if q := x.Ratio; q != nil {
		p.columns("ratio", "", "", "", times(q.PerMsg), times(q.PerCopy), "", "", times(q.P50), times(q.P99))
	}
	f := x.Peer
	p.line("")
	p.line(fmt.Sprintf("sent %d, lost %d, duplicates %d, of others %d", f.Sent, f.Lost, f.Duplicates, f.Unexpected))
	if !x.Settled {
		p.line(fmt.Sprintf("accepted %d, rejected %d, released %d, modified %d, no outcome %d",
			f.Accepted, f.Rejected, f.Released, f.Modified, f.Unanswered))
	}
}

func drawFigures(p *printer, name string, f *load.Figures) {
	cpu := ""
	msg := ""
	copied := ""
	rss := ""
	if f.PerMsg > 0 {
		msg = fmt.Sprintf("%.3f", f.PerMsg)
		copied = fmt.Sprintf("%.3f", f.PerCopy)
		cpu = fmt.Sprintf("%.0f%%", f.CPU)
	}
	if f.RSS > 0 {
		rss = fmt.Sprintf("%.0fM", float64(f.RSS)/(1<<20))
	}
	var l load.Latency
	if f.Latency != nil {
		l = *f.Latency
	}
	p.columns(name, fmt.Sprintf("%.0f", f.PerSecond), fmt.Sprintf("%.0f", f.CopiesPer), fmt.Sprintf("%.1f", f.MBPer), msg, copied, cpu, rss,
		micros(l.P50), micros(l.P99), micros(l.P999), micros(l.Max))
}

// micros formats a time that is given in microseconds.
func micros(us float64) string {
	if us >= 10_000 {
		return fmt.Sprintf("%.1fms", us/1000)
	}
	return fmt.Sprintf("%.0fµs", us)
}

func times(x float64) string {
	if x == 0 {
		return ""
	}
	return fmt.Sprintf("%.2f×", x)
}

// benchGoals runs the standard workloads against their limits, and prints each result as soon as it
// is measured.
func (r *run) benchGoals(ctx context.Context, o benchOptions) error {
	s := load.Suite{
		Only: o.workloads, RelayCommand: o.RelayCommand, Count: o.count, Duration: o.Duration,
		Rows: o.rows, Connections: o.connections, Links: o.links,
	}
	err := s.Check()
	if err != nil {
		return usage("--workload: %v", err)
	}
	if s.Program, err = load.FindRouter(); err != nil {
		return failure("--goals: %v", err)
	}
	isTable := r.output == "table" || r.output == "wide"
	if isTable {
		fmt.Fprintln(r.env.Stdout, load.MarkdownHead)
	}
	var verdicts []load.Verdict
	err = s.Run(ctx, func(c load.Comparison) {
		if v, ok := c.Judge(); ok {
			verdicts = append(verdicts, v)
			if isTable {
				fmt.Fprintln(r.env.Stdout, v.Markdown())
			}
		}
	})
	if !isTable {
		if printed := r.print(verdicts, nil); printed != nil {
			return printed
		}
	}
	switch {
	case err != nil:
		return failure("bench: %s", oneLine(err.Error()))
	case slices.ContainsFunc(verdicts, func(v load.Verdict) bool { return !v.Held }):
		return silentNo
	}
	return nil
}
