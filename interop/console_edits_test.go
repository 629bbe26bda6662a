//go:build heavy

package interop

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

const consoleOnLoopback = "http: {listen: '127.0.0.1:0'}\nshutdownGrace: 1ms\n"

func TestTheConsoleSaysWhatBecameOfAnEdit(t *testing.T) {
	needsACore(t)
	if ranWithoutRace(t) {
		return
	}
	r := &fortress{dir: t.TempDir()}
	url := startConsole(t, r, routerProgram, "old --> null\n", consoleOnLoopback)
	b := browser{start(t, "chromium", nodeProgram, "console/conflicts.mjs", url, t.TempDir())}
	b.pass("a conflict")
	b.reach("freeze")
	r.freeze()
	defer r.thaw()
	b.resume("")
	b.reach("thaw")
	r.thaw()
	b.resume("")
	b.reach("done")
}

func TestTheConsoleHidesNoChange(t *testing.T) {
	needsACore(t)
	if ranWithoutRace(t) {
		return
	}
	r := &fortress{dir: t.TempDir()}
	url := startConsole(t, r, routerProgram, "old --> null\n", consoleOnLoopback)
	_, port, _ := net.SplitHostPort(r.addr)
	b := browser{start(t, "chromium", nodeProgram, "console/unseen.mjs", url, port, t.TempDir())}
	b.pass("conflicts")
	b.reach("done")
}

func TestAFormOfTheConsoleChangesOnlyWhatWasTouched(t *testing.T) {
	needsACore(t)
	if ranWithoutRace(t) {
		return
	}
	const seed = "20260"
	url := startConsole(t, &fortress{dir: t.TempDir()}, routerProgram, "old --> null\n", consoleOnLoopback)
	b := browser{start(t, "chromium", nodeProgram, "console/forms.mjs", url, seed)}
	b.pass("touched")
	for range 4 {
		b.pass("ten untouched")
	}
	b.reach("done")
}

func TestTheConsoleOffersWhatAUsersRightsAllow(t *testing.T) {
	needsACore(t)
	if ranWithoutRace(t) {
		return
	}
	r := &fortress{dir: t.TempDir()}
	r.userAdd(t, "secret", "ada", "--role", "admin")
	r.userAdd(t, "secret", "nora")
	r.userAdd(t, "secret", "sam", "--role", "operator", "--edit", "team/*")
	url := startConsole(t, r, routerProgram, "old --> null\n", "users: users.yaml\nhttp: {listen: '127.0.0.1:0', sasl: [SCRAM-SHA-256]}\n")
	_, port, _ := net.SplitHostPort(r.addr)
	b := browser{start(t, "chromium", nodeProgram, "console/rights.mjs", url, port, "amqp://"+ports.Reserve(t))}
	b.reach("scoped")
	r.userAdd(t, "secret", "sam", "--unscoped")
	b.resume("")
	b.pass("drained")
	b.reach("done")
}

func TestTheConsoleEditsAndRollsBackInACluster(t *testing.T) {
	needsACore(t)
	if ranWithoutRace(t) {
		return
	}
	x := startAddressSpace(t)
	url := x.restartWithConsole(0)
	other := x.routers[2]
	awaitTable := func(has, lacks string) {
		t.Helper()
		eventually(t, "another member has the change", func() bool {
			table := other.ctl(t, "list")
			return strings.Contains(table, has) && !strings.Contains(table, lacks)
		})
	}
	x.routers[0].ctl(t, "add", "orders", "route:blue")
	b := browser{start(t, "chromium", nodeProgram, "console/clusteredit.mjs", url)}
	b.reach("previewed")
	other.ctl(t, "add", "meanwhile", "null")
	b.resume("")
	b.reach("edited")
	awaitTable("route:green", "route:blue")
	awaitTable("meanwhile", "route:blue")
	b.resume("")
	b.reach("looking at the history")
	other.ctl(t, "add", "unseen", "null")
	b.resume("")
	b.reach("warned")
	awaitTable("unseen", "route:blue")
	b.resume("")
	b.reach("rolled back")
	awaitTable("route:blue", "meanwhile")
	other.stop()
	b.resume("")
	b.reach("done")
}

// The queue does not exist before the source does. It must be a queue, and so outlast the source.
func TestTheConsoleAddsASourceAtArtemis(t *testing.T) {
	needsACore(t)
	if ranWithoutRace(t) {
		return
	}
	broker := startArtemis(t)
	r := &fortress{dir: t.TempDir()}
	login := fmt.Sprintf("hops: [{url: 'amqp://%s', user: %s, password: {env: INTEROP_PASSWORD}}]\n", broker.addr, brokers.User)
	url := startConsole(t, r, routerProgram, "old --> null\n", consoleOnLoopback+login)
	worker := start(t, "worker", routectlProgram, "--url", r.url(), "recv", "workers", "--count", "1")
	b := browser{start(t, "chromium", nodeProgram, "console/source.mjs", url, broker.url("newjobs"))}
	b.reach("added")
	broker.put(t, "newjobs", numberedMessages(1)...)
	if status := worker.wait(); status != 0 {
		t.Fatalf("the worker has ended with the status %d", status)
	}
	broker.put(t, "newjobs", numberedMessages(30)...)
	b.resume("")
	b.reach("done")
	queue := broker.queue(t, "newjobs")
	eventually(t, "the queue has the other jobs", func() bool { return queue.length(t) == 30 })
}
