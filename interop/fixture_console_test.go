//go:build heavy

package interop

import (
	"fmt"
	"strings"
	"testing"
)

// browser is a script of testdata/interop/console, which takes turns with its test.
type browser struct{ *process }

// reach waits until the script has come to a step.
func (b browser) reach(step string) {
	b.t.Helper()
	if got := b.line(); got != step {
		b.t.Fatalf("the browser is at %q, want %q", got, step)
	}
}

// resume lets the script go on.
func (b browser) resume(answer string) { fmt.Fprintln(b.stdin, answer) }

// startConsole runs a router with a table and further configuration, and returns the console's URL.
func startConsole(t testing.TB, f *fortress, program, table, config string) string {
	f.write(t, "main.routes", []byte(table))
	sasl := "ANONYMOUS"
	if strings.Contains(config, "users:") {
		sasl = "SCRAM-SHA-256, ANONYMOUS"
		if !strings.Contains(config, "sasl:") {
			config = strings.Replace(config, "http: {", "http: {sasl: ["+sasl+"], ", 1)
		}
	}
	f.write(t, "router.yaml", []byte("listeners: [{url: 'amqp://127.0.0.1:0', sasl: ["+sasl+"]}]\ntables: [main.routes]\n"+config))
	p := start(t, "router", program, "--config", f.path("router.yaml"))
	f.router = &router{process: p, addr: strings.TrimPrefix(p.line(), "ready amqp://")}
	return strings.TrimPrefix(p.line(), "ready ")
}

// restartWithConsole restarts a member of the cluster with a console, and returns its URL.
func (x *addressSpace) restartWithConsole(i int) string {
	x.routers[i].stop()
	p := start(x.t, "router with a console", routerProgram, "--config", x.configs[i], "--http", "127.0.0.1:0")
	p.line()
	url := strings.TrimPrefix(p.line(), "ready ")
	x.routers[i].process = p
	x.awaitConnections()
	return url
}
