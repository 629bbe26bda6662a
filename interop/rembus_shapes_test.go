//go:build heavy

package interop

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/tube"
)

func meshPeers(urls ...string) string {
	var peers []string
	for _, url := range urls {
		peers = append(peers, "{url: '"+url+"'}")
	}
	return "mesh: {peers: [" + strings.Join(peers, ", ") + "]}\n"
}

func startMeshRouter(t *testing.T, name, config string) (r *router, url string) {
	t.Helper()
	r, urls := startRembus(t, name, config, listener("rembus+ws", ""), listener("amqp", ""))
	return r, urls[0]
}

func startShapeCheck(t *testing.T, args ...string) *process {
	command := []string{"REMBUS_DIR=" + t.TempDir(), "REMBUS_TIMEOUT=20", "REMBUS_ACK_TIMEOUT=20", rembusPython(t), "rembus/shapes.py"}
	return start(t, "rembus.python", "env", append(command, args...)...)
}

// awaitMatch waits until the output of a command has a regular expression.
func (r *router) awaitMatch(t *testing.T, command, expression string) {
	t.Helper()
	eventually(t, command+" shows "+expression, func() bool {
		out, _, _ := r.tryCtl(t, command)
		return regexp.MustCompile(expression).MatchString(out)
	})
}

func TestARembusCallThatFindsNobodyFailsAtOnceAndShows(t *testing.T) {
	t.Parallel()
	a, first := startMeshRouter(t, "a", "")
	trace := a.startTrace(t, "rpc:pay", "--count", "1")
	alone := startShapeCheck(t, "calls", first)
	alone.wantLine("ok")
	alone.kill()
	if line := trace.line(); !strings.Contains(line, "method unavailable") {
		t.Errorf("the trace shows %s", line)
	}
	a.awaitMatch(t, "unrouted", `rpc:pay.*no receiver`)

	_, second := startMeshRouter(t, "b", meshPeers(first))
	c, third := startMeshRouter(t, "c", meshPeers(first, second))
	startShapeCheck(t, "calls", first, second, third).wantLine("ok")
	c.awaitMatch(t, "status", "rpc:pay")
}

func TestARembusSubscriberMissesNothingWhenItsRouterRestarts(t *testing.T) {
	for name, end := range map[string]func(*process){"stopped": (*process).stop, "killed": (*process).kill} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, hub := startMeshRouter(t, "hub", "")
			config := meshPeers(hub) + "state: " + t.TempDir()
			leaf, url := startMeshRouter(t, "leaf", config)
			front := tube.Lay(t)
			front.Lead(strings.TrimPrefix(url, "ws://"))
			p := startShapeCheck(t, "restart", hub, "ws://"+front.Address())
			p.wantLine("hide the leaf")
			end(leaf.process)
			fmt.Fprintln(p.stdin)
			p.wantLine("show the leaf")
			leaf, url = startMeshRouter(t, "leaf", config)
			leaf.awaitMatch(t, "list", "rpc:late0")
			front.Lead(strings.TrimPrefix(url, "ws://"))
			fmt.Fprintln(p.stdin)
			p.wantLine("ok")
		})
	}
}

func TestARembusBrokerDialsTheMesh(t *testing.T) {
	t.Parallel()
	_, first := startMeshRouter(t, "a", "")
	_, second := startMeshRouter(t, "b", meshPeers(first))
	startShapeCheck(t, "dialling", first, second).wantLine("ok")
}

func TestARembusBrokerInACycleRepeatsNothing(t *testing.T) {
	t.Parallel()
	p := startShapeCheck(t, "cycle")
	broker := p.line()
	a, first := startMeshRouter(t, "a", meshPeers(broker))
	a.awaitMatch(t, "peers", "connected")
	b, second := startMeshRouter(t, "b", meshPeers(first, strings.Replace(broker, "127.0.0.1", "localhost", 1)))
	eventually(t, "the younger link stands by", func() bool { return strings.Contains(b.log.String(), "standby=true") })
	fmt.Fprintln(p.stdin, first, second)
	p.wantLine("stop the first")
	a.stop()
	eventually(t, "it takes over", func() bool { return strings.Contains(b.log.String(), "standby=false") })
	fmt.Fprintln(p.stdin)
	p.wantLine("ok")
}

func TestARembusMeshMayHaveARouterOfTheLastRelease(t *testing.T) {
	t.Parallel()
	_, first := startMeshRouter(t, "a", "")
	config := writeConfig(t, filepath.Join(t.TempDir(), "old.yaml"), meshPeers(first))
	old := start(t, "router old", buildReleasedRouter(t, lastRelease), "--name", "old", "--listen", "rembus+ws://127.0.0.1:0", "--config", config)
	second := strings.TrimPrefix(old.line(), "ready rembus+")
	_, third := startMeshRouter(t, "c", meshPeers(second))
	startShapeCheck(t, "publishes", first, second, third).wantLine("ok")
}

func TestARembusLinkThatTakesATenantFromTheRoutersNameIsReported(t *testing.T) {
	t.Parallel()
	_, hub := startMeshRouter(t, "hub", "")
	leaf, _ := startMeshRouter(t, "leaf.example.com", meshPeers(hub))
	leaf.awaitMatch(t, "status", `tenant example\.com.*\n  set the key as`)
	check := start(t, "router --check", routerProgram, append(leaf.cmd.Args[1:], "--check")...)
	for _, p := range []*process{leaf.process, check} {
		eventually(t, p.name+" warns", func() bool { return strings.Contains(p.log.String(), "mesh.peers[0].as") })
	}
}
