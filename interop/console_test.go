//go:build heavy

package interop

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// A route that is added in the page carries a message, a rollback undoes it, a pattern with markup stays
// text, and a viewer cannot edit.
func TestTheConsoleOperatesARouter(t *testing.T) {
	needsACore(t)
	r := &fortress{dir: t.TempDir()}
	r.userAdd(t, "secret", "ada", "--role", "admin")
	r.userAdd(t, "secret", "vic", "--role", "viewer")
	url := startConsole(t, r, routerProgram, "old/* --> null\n", "users: users.yaml\nhttp: {listen: '127.0.0.1:0', sasl: [SCRAM-SHA-256]}\n")
	inbox := start(t, "receiver", routectlProgram, "--url", r.url(), "recv", "inbox", "--count", "100")
	eventually(t, "the receiver has a route", func() bool { return strings.Contains(r.ctl(t, "list"), "inbox") })
	expectBody := func(body string) {
		t.Helper()
		if got := inbox.line(); !strings.Contains(got, body) {
			t.Fatalf("the receiver got %q, want %q", got, body)
		}
	}
	expectUnrouted := func() {
		t.Helper()
		if out, stderr, _ := r.tryCtl(t, "send", "orders/eu", "x"); !strings.Contains(out+stderr, "no route matches") {
			t.Fatalf("send: %s%s", out, stderr)
		}
	}

	b := browser{start(t, "chromium", nodeProgram, "console/operate.mjs", url)}
	b.reach("logged in")
	expectUnrouted()
	b.resume("")
	b.reach("previewed")
	expectUnrouted()
	r.ctl(t, "add", "meanwhile", "null")
	b.resume("")
	b.reach("added")
	r.ctl(t, "send", "orders/eu", "by the new route")
	expectBody("by the new route")
	b.resume("")
	b.reach("tracing")
	expectBody("from the page")
	r.ctl(t, "send", "orders/traced", "x")
	b.resume("")
	b.reach("rolled back")
	expectUnrouted()
	b.resume("")

	hop, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer hop.Close()
	b.reach("which hop")
	b.resume("amqp://" + hop.Addr().String())
	b.reach("closed")
	eventually(t, "the receiver's route is gone", func() bool { return !strings.Contains(r.ctl(t, "list"), "inbox") })
	inbox.stop()
	b.resume("")
	b.reach("done")
	if got := r.ctl(t, "list"); !strings.Contains(got, "<script>alert(1)</script>") || !strings.Contains(got, "optional") || strings.Contains(got, "meanwhile") {
		t.Errorf("the table is\n%s", got)
	}
	if got := r.ctl(t, "history"); !strings.Contains(got, "ada") {
		t.Errorf("the history is\n%s", got)
	}
}

func TestTheConsoleCopesWithFaultsAndALargeTable(t *testing.T) {
	needsACore(t)
	if ranWithoutRace(t) {
		return
	}
	down, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer down.Close()
	go func() { // The hop hangs up on every connection.
		for c, err := down.Accept(); err == nil; c, err = down.Accept() {
			c.Close()
		}
	}()
	stuck := ports.Reserve(t) // The script listens there, and gives no credit.
	table := fmt.Sprintf("broker/down --> %s/q\nbroker/stuck --> amqp://%s/q ; timeout=10m\n", down.Addr(), stuck)
	table += fmt.Sprintf("broker/login --> amqp://u:pw@%s/q\n", stuck) // This is another hop, which gets no message.
	for i := range 400 {
		table += fmt.Sprintf("tenant/%d --> route:shard\n", i)
	}
	r := &fortress{dir: t.TempDir()}
	r.userAdd(t, "secret", "ada", "--role", "operator")
	url := startConsole(t, r, routerProgram, table, "users: users.yaml\nhttp: {listen: '127.0.0.1:0'}\nshutdownGrace: 1ms\n")
	for _, address := range []string{"broker/down", "broker/stuck"} {
		defer start(t, "sender", routectlProgram, "--url", r.url(), "send", address, "x", "--count", "1000").kill()
	}
	b := browser{start(t, "chromium", nodeProgram, "console/details.mjs", url, stuck)}
	for _, step := range []string{"logged in", "edited", "faults shown", "topology shown"} {
		b.reach(step)
		b.resume("")
	}
	b.reach("done")
}

func TestTheConsoleFindsAFailingCanaryAmongManyRoutes(t *testing.T) {
	needsACore(t)
	if ranWithoutRace(t) {
		return
	}
	var table strings.Builder
	for i := range 100_000 {
		fmt.Fprintf(&table, "tenant/%d/orders --> route:shard/%d\n", i, i%64)
	}
	r := &fortress{dir: t.TempDir()}
	url := startConsole(t, r, routerProgram, table.String(), "http: {listen: '127.0.0.1:0'}\nshutdownGrace: 1ms\n")
	_, port, _ := net.SplitHostPort(r.addr)
	b := browser{start(t, "chromium", nodeProgram, "console/traffic.mjs", url, port)}
	for _, step := range []string{"problems shown", "lists shown", "topology shown"} {
		b.reach(step)
		b.resume("")
	}
	b.reach("done")
}

// BenchmarkOpenConsole reports the share of one core that a router with a million routes uses while a page
// of the console is open. A second router has no console, and shows what is still due to the load. Run it
// with -benchtime 1x.
func BenchmarkOpenConsole(b *testing.B) {
	const span = 15 * time.Second
	var table strings.Builder
	for i := range 1_000_000 {
		fmt.Fprintf(&table, "tenant/%d/orders --> route:shard/%d\n", i, i%64)
	}
	program := buildWithoutRace(b, "../cmd/router")
	startLoaded := func() (url, pid string) {
		r := &fortress{dir: b.TempDir()}
		url = startConsole(b, r, program, "first --> null\n", "http: {listen: '127.0.0.1:0'}\n")
		r.write(b, "million.routes", []byte(table.String()))
		r.ctl(b, "load", r.path("million.routes"))
		return url, strconv.Itoa(r.cmd.Process.Pid)
	}
	url, watched := startLoaded()
	_, control := startLoaded()
	page := browser{start(b, "chromium", nodeProgram, "console/watch.mjs", url)}
	page.reach("open")
	for _, fragment := range []string{"overview", "routes", "routes?view=all", "routes?view=all&search=4711"} {
		page.resume(fragment)
		page.reach("open")
		with, without, began := cpuOf(watched), cpuOf(control), time.Now()
		<-time.After(span)
		b.ReportMetric(float64(cpuOf(watched)-with)/time.Since(began).Seconds(), "%core/"+fragment)
		b.ReportMetric(float64(cpuOf(control)-without)/time.Since(began).Seconds(), "%core/"+fragment+"/control")
	}
	page.resume("")
	page.reach("done")
}

func TestTheConsoleAsksTwiceBeforeItUndoesAMove(t *testing.T) {
	needsACore(t)
	if ranWithoutRace(t) {
		return
	}
	r := &fortress{dir: t.TempDir()}
	url := startConsole(t, r, routerProgram, "old/* --> null\n", "http: {listen: '127.0.0.1:0'}\n")
	r.ctl(t, "add", "orders", "amqp://127.0.0.1:1/orders", "--mode", "link", "--note", "moved from amqp://127.0.0.1:2")
	browser{start(t, "chromium", nodeProgram, "console/undomove.mjs", url)}.reach("done")
}
