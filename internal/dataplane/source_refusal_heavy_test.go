//go:build heavy

package dataplane_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestBackPressureOnlySlowsASource(t *testing.T) {
	unavailable := rejection("amqp:precondition-failed", wire.KV{Key: wire.Symbol("reason"), Value: wire.Symbol("unavailable")})
	for name, c := range map[string]struct {
		product string
		answer  *wire.State
		isFinal bool
	}{
		"a resource limit":                {"", rejection(wire.CondResourceLimitExceeded), false},
		"a busy service":                  {"", rejection("com.microsoft:server-busy"), false},
		"RabbitMQ without an error":       {"RabbitMQ", &wire.State{Kind: wire.Rejected}, false},
		"RabbitMQ's unavailable queue":    {"RabbitMQ", unavailable, false},
		"RabbitMQ with another error":     {"RabbitMQ", rejection("amqp:precondition-failed"), true},
		"another broker without an error": {"", &wire.State{Kind: wire.Rejected}, true},
	} {
		for routers := 1; routers <= 2; routers++ {
			runSimulated(t, fmt.Sprint(name, "/", routers), func(t *testing.T) {
				const n = 600
				from, to := startQueueBroker(t, numberedTexts("", n)...), startQueueBroker(t)
				to.change(func() { to.product, to.capacity, to.whenFull = c.product, 100, c.answer })
				r, last := chainOf(t, routers, patient, "NAME")
				last.addRoute("NAME", to.url)
				dead := last.withDeadLetter()
				r.pull(dataplane.Source{URL: from.url, To: "NAME"})
				if pass(time.Minute); c.isFinal {
					if got := dead.arrived(); got != n-100 {
						t.Errorf("%d dead letters", got)
					}
					return
				}
				r.awaitSource("waiting", "capacity at")
				before := to.state().refused
				if pass(10 * time.Second); to.state().refused-before > 100 {
					t.Errorf("%d attempts in 10 s", to.state().refused-before)
				}
				moved := 0
				for range n / 100 {
					to.change(func() { moved, to.ready = moved+len(to.ready), nil })
					pass(3 * time.Second)
				}
				if r.awaitAccepted(from, n); moved != n || dead.arrived() != 0 || from.state().returned != 0 {
					t.Errorf("%d moved and %d dead letters: %+v", moved, dead.arrived(), r.source())
				}
				r.awaitSource("running", "")
			})
		}
	}
}
