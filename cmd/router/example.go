package main

import (
	"bytes"
	"fmt"
	"net"
	"net/url"
	"strings"

	"github.com/spf13/pflag"

	"github.com/fingerpost/fingerpost/internal/app"
	"github.com/fingerpost/fingerpost/internal/example"
)

// defaultURL is where the example listens, and where routectl looks, unless they are told otherwise.
const defaultURL = "amqp://127.0.0.1:5672"

// checkExampleFlags refuses the flags with which the example would read or write files, or reach
// another router.
func checkExampleFlags(flags *pflag.FlagSet) error {
	for _, name := range []string{"config", "table", "state", "relay-keys", "advertise", "join", "join-names"} {
		isStateOff := name == "state" && flags.Lookup(name).Value.String() == app.StateOff
		if flags.Changed(name) && !isStateOff {
			return fmt.Errorf("--example has its own configuration and table, and stores nothing: leave out --%s, and unset %s",
				name, variableOf(name))
		}
	}
	return nil
}

// exampleConfig returns the example's configuration. Every client on loopback is an administrator,
// and the example has no logins for others.
func (f *flags) exampleConfig() (app.Config, error) {
	c := app.Config{Name: "example"}
	c.Listen([]string{defaultURL})
	c.ListenHTTP(defaultHTTP)
	f.override(&c)
	for _, l := range c.Listeners {
		if u, err := url.Parse(l.URL); err != nil || u.Scheme != "amqp" || !app.IsLoopbackAddress(net.JoinHostPort(u.Hostname(), "0")) {
			return c, fmt.Errorf("--listen: %q: the example listens for AMQP on loopback only: write amqp://127.0.0.1:PORT", l.URL)
		}
	}
	if c.HTTP.Listen != "off" && !app.IsLoopbackAddress(c.HTTP.Listen) {
		return c, fmt.Errorf("--http: %q: the example listens on loopback only: write 127.0.0.1:PORT", c.HTTP.Listen)
	}
	return c, nil
}

// runningExample holds the applications around the router. The zero value has none.
type runningExample struct {
	hops    *example.Hops
	senders *example.Senders
}

// start gives a router the example's table and traffic. It writes to out what the user can try.
func (e *runningExample) start(a *app.App, out *bytes.Buffer) (err error) {
	if e.hops, err = example.StartHops(); err != nil {
		return err
	}
	if err := a.LoadTable("example", e.hops.Table()); err != nil {
		return err
	}
	urls := a.URLs()
	if err := e.hops.StartWorkers(urls[0]); err != nil {
		return err
	}
	if e.senders, err = example.StartSenders(urls[0]); err != nil {
		return err
	}
	out.WriteString(invitation(urls[0], urls[len(urls)-1]))
	return nil
}

// invitation says what the example does, and what to try. last is the URL of the last listener,
// which is the console's unless that is off.
func invitation(router, last string) string {
	text := `
The example is running, with senders and hops of its own. It stores nothing, and Ctrl-C ends it.
COLOSSUS fans out, HAL9000 is discarded, orders has a standby, and pay has a canary that fails now and then.
`
	if strings.HasPrefix(last, "http://") {
		text += "\nOpen the console: " + last + "/\n"
	}
	program := "routectl"
	if router != defaultURL {
		program += " --url " + strings.NewReplacer("[", `\[`, "]", `\]`).Replace(router) // A shell expands the brackets of IPv6.
	}
	return text + fmt.Sprintf(`
Try these in another terminal. In a checkout, "go run ./cmd/routectl" is the same program.

  %[1]s list
  %[1]s explain pay
  %[1]s send COLOSSUS hello

The worker of ship has two new versions. The first command takes the bad one back, and the second rolls the good one out.

  %[1]s canary ship route:ship-bad --hold 5s --copies 20
  %[1]s canary ship route:ship-good --hold 5s --copies 20
`, program)
}

// stopSenders comes before the router stops, so that no message is refused.
func (e *runningExample) stopSenders() {
	if e.senders != nil {
		e.senders.Stop()
	}
}

// stopHops comes after the router has stopped, so that no hop is reported as lost.
func (e *runningExample) stopHops() {
	if e.hops != nil {
		e.hops.Stop()
	}
}
