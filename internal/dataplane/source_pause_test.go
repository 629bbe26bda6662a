package dataplane_test

import (
	"slices"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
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
			r.pull(dataplane.Source{URL: b.url, To: "NAME"})
			for range 6 {
				round(b)
			}
			r.awaitSource("running", "")
		})
	}
}
