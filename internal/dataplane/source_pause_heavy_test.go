//go:build heavy

package dataplane_test

import (
	"context"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestEarlyEndsPauseASourceUntilItIsResumed(t *testing.T) {
	for name, end := range map[string]func(*queueConn){"of the link": endLink, "of the connection": endConnection} {
		runSimulated(t, name, func(t *testing.T) {
			table, options := routetable.New(), patient
			options.Network = networkOf(t)
			core := admin.New(table, admin.Options{})
			b, r := startQueueBroker(t), &router{t: t, node: dataplane.New(core, options), table: table}
			t.Cleanup(func() { r.node.Stop(context.Background()) })
			resume := func() {
				sources := core.Provider("source").(admin.Operator)
				if _, err := sources.Operate(admin.Caller{Role: access.RoleOperator}, "RESUME-SOURCE", admin.Arguments{"name": "in"}); err != nil {
					t.Fatal(err)
				}
			}
			r.addRoute("NAME", "null")
			r.pull(dataplane.Source{URL: b.url, To: "NAME"})
			for range 3 {
				b.endAfterCredit(time.Second, end)
			}
			r.awaitSource("paused", "cannot encode")

			resume()
			b.endAfterCredit(0, end)
			r.awaitSource("paused", "4 times in a row")

			b.put(text("", "x"))
			r.addRoute("OTHER", "null")
			b.disconnect()
			pass(2 * time.Hour)
			if r.awaitSource("paused", "source resume"); r.source().Received > 0 {
				t.Fatalf("got %+v", r.source())
			}

			resume()
			r.awaitAccepted(b, 1)
			r.awaitSource("running", "")
		})
	}
}
