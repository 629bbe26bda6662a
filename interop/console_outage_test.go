//go:build heavy

package interop

import (
	"fmt"
	"net"
	"os"
	"testing"
)

func TestTheConsoleColoursDeadServicesAndNotBusyWorkers(t *testing.T) {
	needsACore(t)
	if ranWithoutRace(t) {
		return
	}
	var table string
	for i := range 1000 {
		table += fmt.Sprintf("idle.%d --> null\n", i)
	}
	for i := range 50 {
		table += fmt.Sprintf("account.%d --> route:ledger\n", i)
	}
	table += rows("orders", "route:packers", "news", "route:blue", "news", "route:green")
	r := &fortress{dir: t.TempDir()}
	url := startConsole(t, r, routerProgram, table, "http: {listen: '127.0.0.1:0'}\nshutdownGrace: 1ms\n")
	broker := startRouter(t, "broker", "")
	r.ctl(t, "source", "add", "POST", broker.url()+"/post", "--to", "letters")
	_, port, _ := net.SplitHostPort(r.addr)
	defer start(t, "sender", routectlProgram, "--url", broker.url(), "send", "post", "x").kill()
	b := browser{start(t, "chromium", nodeProgram, "console/outage.mjs", url, port, os.Getenv("SCREENSHOTS"))}
	b.pass("failing", "dead")
	b.reach("done")
}

func TestTheConsoleShowsWhoRejectsAQuarter(t *testing.T) {
	needsACore(t)
	if ranWithoutRace(t) {
		return
	}
	r := &fortress{dir: t.TempDir()}
	url := startConsole(t, r, routerProgram, "old --> null\n", consoleOnLoopback)
	_, port, _ := net.SplitHostPort(r.addr)
	browser{start(t, "chromium", nodeProgram, "console/degraded.mjs", url, port)}.reach("done")
}
