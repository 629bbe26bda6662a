//go:build heavy

package interop

import (
	"strconv"
	"syscall"
	"testing"
)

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
		if p := f.Peer; p.Messages == 0 || p.Copies == 0 || p.Lost != 0 || p.Duplicates != 0 || p.RSS == 0 || p.Latency == nil {
			t.Errorf("%q: got %+v", args, p)
		}
		if isRelayed := args[len(args)-1] == "--relay"; isRelayed != (f.Relay != nil) || isRelayed && (f.Relay.Lost != 0 || f.Relay.Messages == 0) {
			t.Errorf("%q: relay %+v", args, f.Relay)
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
	if f := readBench(t, text).Peer; f.Messages == 0 || f.Lost != 0 || f.Seconds <= 0 || f.Accepted != f.Sent {
		t.Errorf("got %+v", f)
	}
	if status := p.wait(); status != 0 {
		t.Errorf("exit status %d", status)
	}
	if exists(router) {
		t.Errorf("the router %s is left behind", router)
	}
}
