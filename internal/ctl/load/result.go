package load

import (
	"fmt"
	"strconv"
	"time"
)

// Result is the result of a run.
type Result struct {
	Senders   int     `json:"senders"`
	Receivers int     `json:"receivers"`
	Addresses int     `json:"addresses"`
	Size      int     `json:"size"` // bytes of a body
	Settled   bool    `json:"settled"`
	Anonymous bool    `json:"anonymous"`
	Window    int     `json:"window,omitempty"`
	Rate      float64 `json:"rate,omitempty"` // the requested messages per second

	Peer  *Figures `json:"peer"`
	Relay *Figures `json:"relay,omitempty"`
	Ratio *Ratio   `json:"ratio,omitempty"` // the peer's figures divided by the relay's
}

// Figures are the measurements of a peer or a relay. The fields up to Latency cover the measured
// period, and the counts from Sent on cover the whole run.
type Figures struct {
	Seconds   float64  `json:"seconds"`
	Messages  uint64   `json:"messages"`
	Copies    uint64   `json:"copies"`
	PerSecond float64  `json:"messages_per_second"`
	CopiesPer float64  `json:"copies_per_second"`
	MBPer     float64  `json:"megabytes_per_second"` // counts the bodies received
	PerMsg    float64  `json:"cpu_us_per_message,omitempty"`
	PerCopy   float64  `json:"cpu_us_per_copy,omitempty"`
	CPU       float64  `json:"cpu_percent,omitempty"` // percent of one processor
	RSS       int64    `json:"rss_bytes,omitempty"`   // read at the end of the measurement
	Latency   *Latency `json:"latency,omitempty"`

	NextPerCopy float64 `json:"-"` // the part of PerCopy that the second of two routers took

	Sent       uint64 `json:"sent"`
	Accepted   uint64 `json:"accepted"`
	Rejected   uint64 `json:"rejected"`
	Released   uint64 `json:"released"`
	Modified   uint64 `json:"modified"`
	Unanswered uint64 `json:"unanswered"`
	Lost       uint64 `json:"lost"`       // copies that never arrived
	Duplicates uint64 `json:"duplicates"` // copies that arrived again
	Unexpected uint64 `json:"strays"`     // messages of other runs, or at the wrong receiver
}

// check returns an error unless every message was accepted, and arrived once and only where it
// should. A router may drop pre-settled messages, so their loss is not an error.
func (f *Figures) check(settled bool) error {
	if f.Unexpected == 0 && (settled || (f.Accepted == f.Sent && f.Lost+f.Duplicates == 0)) {
		return nil
	}
	return fmt.Errorf("of %d messages, %d were accepted; %d copies were lost, %d came twice and %d came to the wrong receiver",
		f.Sent, f.Accepted, f.Lost, f.Duplicates, f.Unexpected)
}

// Ratio holds the peer's figures divided by the relay's. A figure that was not measured is 0.
type Ratio struct {
	PerMsg  float64 `json:"cpu_per_message,omitempty"`
	PerCopy float64 `json:"cpu_per_copy,omitempty"`
	P50     float64 `json:"p50,omitempty"`
	P99     float64 `json:"p99,omitempty"`
}

func figures(a, b sample, o *Options) *Figures {
	f := &Figures{Messages: b.sent - a.sent, Copies: b.copies - a.copies, Seconds: time.Duration(b.at - a.at).Seconds(), RSS: b.RSS}
	cpu := float64(b.CPU-a.CPU) / float64(time.Microsecond)
	f.PerSecond = float64(f.Messages) / f.Seconds
	f.CopiesPer = float64(f.Copies) / f.Seconds
	f.MBPer = f.CopiesPer * float64(o.Size) / 1e6
	if o.PID != 0 {
		f.PerMsg = over(cpu, float64(f.Messages))
		f.PerCopy = over(cpu, float64(f.Copies))
		f.NextPerCopy = over(float64(b.nextCPU-a.nextCPU)/float64(time.Microsecond), float64(f.Copies))
		f.CPU = cpu / f.Seconds / 1e4
	}
	return f
}

func over(a, b float64) float64 {
	if b == 0 {
		return 0
	}
	return a / b
}

func (x *Result) compare() {
	p := x.Peer
	r := x.Relay
	x.Ratio = &Ratio{PerMsg: over(p.PerMsg, r.PerMsg), PerCopy: over(p.PerCopy, r.PerCopy)}
	if p.Latency != nil && r.Latency != nil {
		x.Ratio.P50 = over(p.Latency.P50, r.Latency.P50)
		x.Ratio.P99 = over(p.Latency.P99, r.Latency.P99)
	}
}

// Thousands formats n as in 1,000,000.
func Thousands(n int) string {
	s := strconv.Itoa(n)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}
