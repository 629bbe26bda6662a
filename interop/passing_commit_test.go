//go:build heavy

package interop

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// Without a home, the message routes serve an anonymous producer first. If the broker then refuses
// the address of a new link route, the message must fail its transaction, and not wait for them.
func TestACommitFailsIfTheBrokerLacksOneOfItsQueues(t *testing.T) {
	t.Parallel()
	const atOnce = 10 * time.Second // The delivery timeout is 30 s.
	b := startArtemis(t)
	b.put(t, "orders") // This creates the queue.
	orders := b.queue(t, "orders")
	front, control, dir := ports.Reserve(t), ports.Reserve(t), t.TempDir()
	writeTexts(t, dir, map[string]string{"router.yaml": fmt.Sprintf(`
listeners: [{url: "amqp://%s"}, {url: "amqp://%s"}]
hops: [{url: "amqp://%s", user: %s, password: {file: %q}}]`, front, control, b.addr, brokers.User, scratchFile(t, "password", brokers.Password))})
	r := startRouterIn(t, dir, control)
	r.ctl(t, "add", "orders", b.url("orders"), "--mode", "link")

	source := filepath.Join(filepath.Dir(clients), "jms", "Commit.java")
	direct := startFromSource(t, "JMS", "jms", source, "amqp://"+b.addr, brokers.User, brokers.Password)
	routed := startFromSource(t, "JMS", "jms", source, "amqp://"+front, "", "")
	direct.wantLine("ready")
	routed.wantLine("ready")
	r.ctl(t, "add", "missing.invoices", b.url("missing.invoices"), "--mode", "link")

	for stored, app := range []*process{direct, routed} {
		began := time.Now()
		fmt.Fprintln(app.stdin, "missing.invoices orders")
		app.wantLine("threw")
		if took := time.Since(began); took > atOnce {
			t.Errorf("the commit has failed only after %v", took)
		}
		if n := orders.length(t); n != stored {
			t.Fatalf("the queue has %d orders after the failed commit, want %d", n, stored)
		}
		fmt.Fprintln(app.stdin, "orders")
		app.wantLine("committed")
		eventually(t, "the next transaction is stored", func() bool { return orders.length(t) == stored+1 })
	}
}
