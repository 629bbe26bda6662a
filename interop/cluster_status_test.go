//go:build heavy

package interop

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// memberHealth is what "routectl cluster status" says of a member's connections and replicas.
type memberHealth struct {
	State, Warning             string
	Connected, Disconnected    []string
	LogSurvives, ChunksSurvive int
}

func TestTheStatusShowsWhatAMemberLacks(t *testing.T) {
	t.Parallel()
	const a, b, c = 0, 1, 2
	x, web := startAddressSpace(t), ports.Reserve(t)
	original := [3]string{readText(t, x.configs[a]), readText(t, x.configs[b]), readText(t, x.configs[c])}
	restart := func(i int, args ...string) {
		x.routers[i].stop()
		x.routers[i].process = start(t, fmt.Sprint("router ", i), routerProgram, append([]string{"--config", x.configs[i]}, args...)...)
		x.routers[i].line()
	}
	reload := func(i int, more string) {
		writeFile(t, x.configs[i], original[i]+more)
		x.routers[i].cmd.Process.Signal(syscall.SIGHUP)
	}
	var last []memberHealth
	defer func() { t.Logf("the last status: %+v", last) }()
	await := func(what string, holds func(s []memberHealth) bool) time.Duration {
		t.Helper()
		began := time.Now()
		eventually(t, what, func() bool {
			out, _, _ := x.routers[a].tryCtl(t, "cluster", "status", "-o", "json")
			last = nil
			return json.Unmarshal([]byte(out), &last) == nil && len(last) == 3 && holds(last)
		})
		t.Logf("%s: after %v", what, time.Since(began))
		return time.Since(began)
	}
	awaitHealth := func() {
		t.Helper()
		await("all is well", func(s []memberHealth) bool {
			return !slices.ContainsFunc(s, func(m memberHealth) bool {
				return m.State != "ok" || m.Warning != "" || len(m.Connected) != 2 || m.LogSurvives != 1 || m.ChunksSurvive != 1
			})
		})
	}
	client := http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}
	awaitPage := func(path string, want ...string) {
		t.Helper()
		eventually(t, fmt.Sprintf("%s has %q", path, want), func() bool {
			response, err := client.Get("http://" + web + path)
			if err != nil {
				return false
			}
			defer response.Body.Close()
			page, _ := io.ReadAll(response.Body)
			return !slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(string(page), text) })
		})
	}
	awaitHealth()

	reload(b, "deadLetter: dead\naddresses: [{pattern: 'jobs/*', distribution: share}]\nlimits: {connections: 1}\n")
	await("b's settings differ", func(s []memberHealth) bool {
		return strings.Contains(s[b].Warning, "deadLetter") && strings.Contains(s[b].Warning, "addresses") && s[a].Warning+s[c].Warning == ""
	})
	reload(b, "limits: {connections: 1}\n")
	awaitHealth()

	// The only client that b takes does not keep a out, and the members do not keep that client out.
	receiver := start(t, "receiver", routectlProgram, "--url", x.urls[b], "recv", "orders")
	x.awaitRoutes(a, 1)
	restart(a, "--http", web)
	awaitHealth()
	if _, stderr, _ := x.routers[b].tryCtl(t, "send", "orders", "no seat"); !strings.Contains(stderr, "too many connections") {
		t.Errorf("a second client at b is told: %s", stderr)
	}
	x.routers[a].ctl(t, "send", "orders", "hello")
	if got := receiver.line(); got != "hello" {
		t.Errorf("the receiver at b got %q", got)
	}

	restart(c, "--advertise", "amqp://"+ports.Reserve(t))
	await("nobody reaches c", func(s []memberHealth) bool {
		return !slices.ContainsFunc(s[:c], func(m memberHealth) bool {
			return m.State != "ok" || !slices.Equal(m.Disconnected, []string{"c"}) || !strings.Contains(m.Warning, "no AMQP connection to c")
		}) && s[c].State == "ok" && len(s[c].Connected) == 2
	})
	if log := x.routers[c].log.String(); !strings.Contains(log, "nothing listens at the advertised address") {
		t.Errorf("c does not warn at its start:\n%s", log)
	}
	awaitPage("/metrics", `fingerpost_cluster_member_connected{member="b"} 1`, `fingerpost_cluster_member_connected{member="c"} 0`)
	awaitPage("/api/v1/problems", "no AMQP connection to c")
	restart(c)
	awaitHealth()
	awaitPage("/metrics", `fingerpost_cluster_survivable_failures{store="chunks"} 1`, `fingerpost_cluster_store_degraded{store="log"} 0`)

	x.routers[c].freeze()
	defer x.routers[c].kill()
	if took := await("a warns of the paused c", func(s []memberHealth) bool {
		return strings.Contains(s[a].Warning, "no AMQP connection to c")
	}); took > 20*time.Second {
		t.Errorf("the warning took %v", took)
	}
	await("a and b warn of the missing replicas", func(s []memberHealth) bool {
		return !slices.ContainsFunc(s[:c], func(m memberHealth) bool {
			return m.State != "ok" || len(m.Connected) != 1 || m.LogSurvives+m.ChunksSurvive != 0 || !strings.Contains(m.Warning, "2 of 3 replicas")
		})
	})
	awaitPage("/metrics", `fingerpost_cluster_survivable_failures{store="log"} 0`, `fingerpost_cluster_store_degraded{store="chunks"} 1`)
	lines := strings.Split(x.routers[a].ctl(t, "cluster", "status"), "\n")
	for i, want := range []string{"CONNECTED LOG-SURVIVES CHUNKS-SURVIVE", " b 0 0", " a 0 0", " - - -"} {
		if got := strings.Join(strings.Fields(lines[i]), " "); !strings.HasSuffix(got, want) {
			t.Errorf("the line %q does not end with %q", got, want)
		}
	}
}
