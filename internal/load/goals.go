package load

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"
)

// Line is one line of the product's table: a figure, the median of its repetitions, and the goal that it is held to.
type Line struct {
	What   string    `json:"what"`
	Unit   string    `json:"unit"` // µs, ×, B, s
	Values []float64 `json:"values"`
	Median float64   `json:"median"`
	Goal   float64   `json:"goal"` // at most
	Beside string    `json:"beside,omitempty"`
	Held   bool      `json:"held"`
}

// Suite measures the product against its goals.
type Suite struct {
	Program      string        // the router
	RelayCommand []string      // see Options
	Count        int           // repetitions
	Duration     time.Duration // of each
	Rows         int           // of the large table
	Connections  int           // idle
	Links        int           // idle

	Done func(Line) // told of each line when it is measured
}

// measured is a kind of run and the figures that it gives.
type measured struct {
	what    string
	rows    bool // with the large table
	o       Options
	by      *Options // a run in turn with each, whose figures the others are divided by; nil: none
	relay   bool
	split   int // each repetition is so many short ones, so that a stall or a slow spell of the machine decides few of them; 0 is 1
	figures []figure
}

type figure struct {
	name, unit string
	goal       float64
	of         func(x *Result) float64
}

func perMessage(x *Result) float64 { return x.Peer.PerMsg }
func perCopy(x *Result) float64    { return x.Peer.PerCopy }

func (s *Suite) runs() []measured {
	cpu := func(goal float64) []figure { return []figure{{"CPU of a message", "µs", goal, perMessage}} }
	fan := func(goal float64) []figure { return []figure{{"CPU of a copy", "µs", goal, perCopy}} }
	mixed := func(how string, settled bool) measured {
		return measured{
			what: "16 → 16 over 10,000 addresses, anonymous links, " + how, rows: true,
			o:       Options{Size: 100, Settled: settled, Senders: 16, Receivers: 16, Addresses: 10_000, Anonymous: true, Warmup: 1500 * time.Millisecond},
			split:   3,
			by:      &Options{Size: 100, Settled: settled},
			figures: []figure{{"CPU of a message, by that of 1 → 1", "×", 1.5, perMessage}},
		}
	}
	return []measured{
		{what: "1 → 1, 100 B, pre-settled", o: Options{Size: 100, Settled: true}, relay: true, figures: cpu(.8)},
		{what: "1 → 1, 100 B, unsettled, window 1000", o: Options{Size: 100}, figures: cpu(1.2)},
		{what: "1 → 16, 100 B, pre-settled", o: Options{Size: 100, Settled: true, Receivers: 16}, figures: fan(.3)},
		{what: "1 → 16, 100 B, unsettled", o: Options{Size: 100, Receivers: 16}, figures: fan(.45)},
		{what: "1 → 1, 1 KiB, pre-settled", o: Options{Size: 1 << 10, Settled: true}, figures: cpu(1.6)},
		{what: "1 → 1, 64 KiB, pre-settled", o: Options{Size: 64 << 10, Settled: true}, relay: true, figures: []figure{
			{"CPU of a byte, by the relay's", "×", 1.5, func(x *Result) float64 { return x.Ratio.PerCopy }},
		}},
		mixed("pre-settled", true),
		mixed("unsettled", false),
		{what: "1 → 1, 100 B, unsettled, 10,000 messages/s", o: Options{Size: 100, Rate: 10_000, Warmup: 200 * time.Millisecond}, relay: true, split: 5, figures: []figure{
			{"median latency, by the relay's", "×", 1.3, func(x *Result) float64 { return x.Ratio.P50 }},
			{"latency of 99 in 100, by the relay's", "×", 1.3, func(x *Result) float64 { return x.Ratio.P99 }},
		}},
	}
}

// Run measures line by line. Where ctx ends, the lines that are whole are given.
func (s *Suite) Run(ctx context.Context) (lines []Line, err error) {
	put := func(l Line) {
		lines = append(lines, l)
		if s.Done != nil {
			s.Done(l)
		}
	}
	for _, m := range s.runs() {
		got, err := s.repeat(ctx, m)
		if err != nil {
			return lines, fmt.Errorf("%s: %w", m.what, err)
		}
		for _, l := range got {
			put(l)
		}
	}
	idle, err := s.idle(ctx)
	for _, l := range idle {
		put(l)
	}
	return lines, err
}

// repeat runs one kind of run, all repetitions on one router.
func (s *Suite) repeat(ctx context.Context, m measured) ([]Line, error) {
	rows := 0
	if m.rows {
		rows = s.Rows
	}
	router, err := StartRouter(s.Program, rows)
	if err != nil {
		return nil, err
	}
	defer router.Stop()
	o := m.o
	if m.relay {
		o.RelayCommand = s.RelayCommand
	}
	values := make([][]float64, len(m.figures))
	var speed, lost, cpu, relayed []float64
	split := max(m.split, 1)
	each := s.Duration / time.Duration(split)
	for range s.Count * split {
		var base *Result
		if m.by != nil {
			if base, err = once(ctx, router, *m.by, each); err != nil {
				return nil, err
			}
		}
		x, err := once(ctx, router, o, each)
		if err != nil {
			return nil, err
		}
		for i, f := range m.figures {
			v := f.of(x)
			if base != nil {
				v = over(v, f.of(base))
			}
			values[i] = append(values[i], v)
		}
		if cpu = append(cpu, x.Peer.PerMsg); x.Relay != nil {
			relayed = append(relayed, x.Relay.PerMsg)
		}
		speed = append(speed, x.Peer.PerSecond)
		lost = append(lost, float64(x.Peer.Lost+x.Peer.Duplicates))
	}
	var lines []Line
	for i, f := range m.figures {
		l := newLine(m.what+": "+f.name, f.unit, f.goal, values[i])
		if o.Rate == 0 {
			l.Beside = fmt.Sprintf("%.0f messages/s", median(speed))
		}
		if m.by != nil {
			l.Beside += fmt.Sprintf(", %.2f µs each", median(cpu))
		} else if relayed != nil && o.Rate == 0 {
			l.Beside += fmt.Sprintf(", a relay takes %.2f µs", median(relayed))
		}
		if n := slices.Max(lost); n > 0 {
			l.Beside += fmt.Sprintf(", up to %.0f copies lost", n)
		}
		lines = append(lines, l)
	}
	return lines, nil
}

// once is one run against a router; one that was cut short is an error.
func once(ctx context.Context, router *Router, o Options, d time.Duration) (*Result, error) {
	o.Dial.Address, o.PID, o.Duration = router.Address, router.PID, d
	x, err := Run(ctx, o)
	return x, cmp.Or(err, context.Cause(ctx))
}

// idle measures what does nothing, each repetition on a router of its own: memory that was used once is not given back at once.
func (s *Suite) idle(ctx context.Context) ([]Line, error) {
	var perConn, perLink, attach, cpu []float64
	for range s.Count {
		for _, n := range [][2]int{{s.Connections, 0}, {0, s.Links}} {
			x, err := s.idleOnce(ctx, n[0], n[1])
			if err == nil {
				err = context.Cause(ctx)
			}
			if err != nil {
				return nil, fmt.Errorf("%d idle connections, %d links: %w", n[0], n[1], err)
			}
			if n[0] > 0 {
				perConn = append(perConn, x.PerConnection)
			} else {
				perLink, attach, cpu = append(perLink, x.PerLink), append(attach, x.AttachSeconds), append(cpu, x.AttachCPU)
			}
		}
	}
	attached := newLine(fmt.Sprintf("%d idle receiving links, a row each: all attached", s.Links), "s", 2, attach)
	attached.Beside = fmt.Sprintf("%.2f s of CPU", median(cpu))
	return []Line{
		newLine(fmt.Sprintf("%d idle connections: memory of each", s.Connections), "B", 20<<10, perConn),
		newLine(fmt.Sprintf("%d idle receiving links, a row each: memory of each", s.Links), "B", 2<<10, perLink),
		attached,
	}, nil
}

func (s *Suite) idleOnce(ctx context.Context, connections, links int) (*Idle, error) {
	router, err := StartRouter(s.Program, 0)
	if err != nil {
		return nil, err
	}
	defer router.Stop()
	o := Options{PID: router.PID, Warmup: 2 * time.Second}
	o.Dial.Address = router.Address
	return RunIdle(ctx, o, connections, links)
}

func newLine(what, unit string, goal float64, values []float64) Line {
	m := median(values)
	return Line{What: what, Unit: unit, Values: values, Median: m, Goal: goal, Held: m <= goal}
}

func median(values []float64) float64 {
	v := slices.Clone(values)
	slices.Sort(v)
	if len(v) == 0 {
		return 0
	}
	return (v[(len(v)-1)/2] + v[len(v)/2]) / 2
}

// Markdown writes a line as a row of a table with the columns what, value, least – most, goal, verdict.
func (l Line) Markdown() string {
	verdict := "held"
	if !l.Held {
		verdict = "**missed**"
	}
	if l.Beside != "" {
		verdict += ", " + l.Beside
	}
	return fmt.Sprintf("| %s | %s | %s – %s | ≤ %s | %s |", l.What, l.amount(l.Median), l.amount(slices.Min(l.Values)), l.amount(slices.Max(l.Values)), l.amount(l.Goal), verdict)
}

// MarkdownHead is what stands above the rows.
const MarkdownHead = "| what | value | least – most | goal | verdict |\n|---|---|---|---|---|"

func (l Line) amount(v float64) string {
	if l.Unit == "B" {
		return fmt.Sprintf("%.1f KiB", v/1024)
	}
	return fmt.Sprintf("%.2f %s", v, l.Unit)
}
