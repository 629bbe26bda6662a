//go:build heavy

package interop

import (
	"encoding/json"
	"strconv"
	"syscall"
	"testing"
)

// benchFigures is what a test looks at of a result of bench.
type benchFigures struct {
	Seconds    float64 `json:"seconds"`
	Messages   uint64  `json:"messages"`
	Copies     uint64  `json:"copies"`
	Sent       uint64  `json:"sent"`
	Accepted   uint64  `json:"accepted"`
	Lost       uint64  `json:"lost"`
	Duplicates uint64  `json:"duplicates"`
	RSS        int64   `json:"rss_bytes"`
	Latency    *struct {
		P50 float64 `json:"p50_us"`
	} `json:"latency"`
}

type benchResult struct{ Peer, Relay *benchFigures }

func readBench(t *testing.T, text string) benchResult {
	t.Helper()
	var x benchResult
	if err := json.Unmarshal([]byte(text), &x); err != nil || x.Peer == nil {
		t.Fatalf("%v: %s", err, text)
	}
	return x
}

func TestBenchThroughARouter(t *testing.T) {
	t.Parallel()
	r := startRouter(t, "benched", "")
	pid := strconv.Itoa(r.cmd.Process.Pid)
	for _, args := range [][]string{
		{"--settled", "--rate", "2000"},
		{"--relay"},
		{"--receivers", "4"},
		{"--senders", "3", "--receivers", "3", "--addresses", "30", "--anonymous"},
		{"--size", "200000"},
	} {
		args = append([]string{"bench", "-o", "json", "--pid", pid, "--warmup", "50ms", "--duration", "1s"}, args...)
		f := readBench(t, r.ctl(t, args...))
		switch p := f.Peer; {
		case p.Messages == 0 || p.Copies == 0:
			t.Errorf("%q: got %d messages and %d copies, want some of each", args, p.Messages, p.Copies)
		case p.Lost != 0 || p.Duplicates != 0:
			t.Errorf("%q: got %d lost and %d duplicates, want none", args, p.Lost, p.Duplicates)
		case p.RSS == 0 || p.Latency == nil:
			t.Errorf("%q: got the RSS %d and the latency %+v, want both", args, p.RSS, p.Latency)
		}
		switch isRelayed := args[len(args)-1] == "--relay"; {
		case isRelayed != (f.Relay != nil):
			t.Errorf("%q: the relay has the figures %+v, want them only with --relay", args, f.Relay)
		case isRelayed && (f.Relay.Lost != 0 || f.Relay.Messages == 0):
			t.Errorf("%q: the relay has %d messages and %d lost, want some and none", args, f.Relay.Messages, f.Relay.Lost)
		}
	}
}

func TestBenchStartsARouterAndCtrlCEndsBoth(t *testing.T) {
	t.Parallel()
	p := start(t, "bench", routectlProgram, "bench", "--self", "--duration", "1h", "--warmup", "1ms", "-o", "json", "--rows", "1000")
	var router string
	eventually(t, "a router is started", func() bool {
		router = childOf(p.cmd.Process.Pid)
		return router != "" && cpuOf(router) > 100 // more than its start takes
	})
	p.cmd.Process.Signal(syscall.SIGINT)
	text := ""
	for l := range p.lines {
		text += l + "\n"
	}
	switch f := readBench(t, text).Peer; {
	case f.Messages == 0 || f.Seconds <= 0:
		t.Errorf("the interrupted run has %d messages in %v seconds, want both above 0", f.Messages, f.Seconds)
	case f.Lost != 0 || f.Accepted != f.Sent:
		t.Errorf("the interrupted run has %d lost and %d accepted, want 0 and all %d", f.Lost, f.Accepted, f.Sent)
	}
	if status := p.wait(); status != 0 {
		t.Errorf("exit status %d", status)
	}
	if exists(router) {
		t.Errorf("the router %s is left behind", router)
	}
}
