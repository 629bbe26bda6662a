package forwarder_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// endAfterCredit waits until the queue's consumer has credit, and ends its link or connection after a delay.
func (b *queueBroker) endAfterCredit(delay time.Duration, end func(*queueConn)) {
	b.t.Helper()
	for deadline := time.Now().Add(time.Minute); b.credit() == 0; pass(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			b.t.Fatal("the source gives no credit")
		}
	}
	pass(delay)
	b.mu.Lock()
	consumers := slices.Clone(b.consumers)
	b.mu.Unlock()
	end(consumers[0])
	pass(0)
}

func endLink(c *queueConn) {
	c.conn.Do(func() { c.link.Detach(&engine.LinkError{Condition: wire.CondInternalError, Text: "cannot encode"}) })
}

func endConnection(c *queueConn) {
	c.conn.Close(&engine.ConnectionError{Condition: wire.CondInternalError, Text: "cannot encode"})
}

func TestEarlyEndsPauseASourceUntilItIsResumed(t *testing.T) {
	for name, end := range map[string]func(*queueConn){"of the link": endLink, "of the connection": endConnection} {
		runSimulated(t, name, func(t *testing.T) {
			table, options := routetable.New(), patient
			options.Network = networkOf(t)
			core := admin.New(table, admin.Options{})
			b, r := startQueueBroker(t), &router{t: t, node: forwarder.New(core, options), table: table}
			t.Cleanup(func() { r.node.Stop(context.Background()) })
			resume := func() {
				sources := core.Provider("source").(admin.Operator)
				if _, err := sources.Operate(admin.Caller{Role: admin.RoleOperator}, "RESUME-SOURCE", admin.Arguments{"name": "in"}); err != nil {
					t.Fatal(err)
				}
			}
			r.addRoute("NAME", "null")
			r.pull(forwarder.Source{URL: b.url, To: "NAME"})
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

func TestOtherEndsDoNotPauseASource(t *testing.T) {
	for name, round := range map[string]func(*queueBroker){
		"late ones":             func(b *queueBroker) { b.endAfterCredit(3*time.Second, endLink) },
		"an announced shutdown": func(b *queueBroker) { b.endAfterCredit(0, func(*queueConn) { b.disconnect() }) },
		"after an acceptance": func(b *queueBroker) {
			b.put(text("", "x"))
			b.endAfterCredit(time.Second, endLink)
		},
		"with an outage in between": func(b *queueBroker) {
			b.endAfterCredit(0, endConnection)
			b.change(func() { b.missing = true })
			pass(time.Second)
			b.change(func() { b.missing = false })
		},
	} {
		runSimulated(t, name, func(t *testing.T) {
			b, r := startQueueBroker(t), start(t, patient, "NAME --> null")
			r.pull(forwarder.Source{URL: b.url, To: "NAME"})
			for range 6 {
				round(b)
			}
			r.awaitSource("running", "")
		})
	}
}
