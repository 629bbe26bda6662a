//go:build heavy

package interop

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

func startArtemisAt(t *testing.T, addr, settings string) *artemis {
	return startArtemis(t, withAllProtocols, func(a *brokers.Artemis) {
		a.Addr = addr
		a.Settings = settings
	})
}

// artemisNode returns the settings of a node of a cluster of two.
func artemisNode(own, other string) string {
	return fmt.Sprintf(`
<connectors><connector name="own">tcp://%s</connector><connector name="last">tcp://%s</connector></connectors>
<cluster-user>member</cluster-user><cluster-password>member</cluster-password>
<cluster-connections><cluster-connection name="both">
  <connector-ref>own</connector-ref><static-connectors><connector-ref>last</connector-ref></static-connectors>
</cluster-connection></cluster-connections>`, own, other)
}

// awaitOutgoing returns the queue in which a node keeps its messages for the other node.
func (b *artemis) awaitOutgoing(t *testing.T) *artemisQueue {
	q := b.queue(t, "")
	eventually(t, "the cluster has formed", func() bool {
		names := artemisAttribute[[]string](t, q, "broker", "queueNames")
		i := slices.IndexFunc(names, func(name string) bool { return strings.HasPrefix(name, "$.artemis.internal.sf.") })
		if i < 0 {
			return false
		}
		q.name = names[i]
		return q.consumers(t) > 0
	})
	return q
}

// frontFirst starts a router with a hop for each broker, whose home is the first.
func frontFirst(t *testing.T, all ...*artemis) homeRouter {
	var hops []string
	for _, b := range all {
		hops = append(hops, rabbitHop(b.addr, brokers.User, "login: client"))
	}
	r, _ := startRestartable(t, hops...)
	r.ctl(t, "add", "MAIN", "amqp://"+all[0].addr, "--mode", "link")
	return r
}

// moveInCircle moves a queue without a carrier. New messages reach the old queue too, so the move
// need not end until the senders pause.
func (r homeRouter) moveInCircle(t *testing.T, w *workload, queue, url string) {
	t.Helper()
	move := moveOf(queue, url, "--no-carry")
	r.runLong(t, 10*time.Second, move...)
	w.isStopped.Store(true)
	w.senders.Wait()
	eventually(t, "the move ends", func() bool { _, status := r.runLong(t, patience, move...); return status == 0 })
	eventually(t, "every message has arrived", func() bool { _, missing := w.count(t); return missing == 0 })
	r.wantReceiversAt(t, queue, url)
	r.wantCarriers(t)
}

func TestManualArtemisClusterIsLeft(t *testing.T) {
	t.Parallel()
	old, other := clientsOf(ports.Reserve(t), ""), clientsOf(ports.Reserve(t), "")
	first := startArtemisAt(t, old.addr, artemisNode(old.addr, other.addr))
	second := startArtemisAt(t, other.addr, artemisNode(other.addr, old.addr)+block(t, "move-cases.md", "## An Artemis cluster", "xml"))
	outside := startArtemis(t)
	next := clientsOf(outside.addr, "")
	outgoing := first.awaitOutgoing(t)
	second.awaitOutgoing(t)
	send := func(t *testing.T, at carrierEnd, queue string) {
		at.send(t, "queue", queue, durableMessages(20)...)
	}
	send(t, old, "orders")
	send(t, other, "orders")

	t.Run("another node is a circle", func(t *testing.T) {
		r := frontFirst(t, first, second)
		r.wantEnd(t, moveOf("orders", other.url()), 1, "same Artemis cluster", "--accept circle")
		r.wantRefusal(t, retireOf(old.url(), other.url()), "--accept circle")
		first.operate(t, "addAddressSettings", "live", map[string]any{"redistributionDelay": 0})
		r.moveInCircle(t, startWorkload(t, r.clients(), "live"), "live", other.url())
	})
	t.Run("a node counts only its own messages", func(t *testing.T) {
		r := frontFirst(t, first, outside)
		r.wantRefusal(t, moveOf("orders", next.url()), "--accept clustered")
		r.wantRefusal(t, retireOf(old.url(), next.url()), "--accept clustered")
	})
	t.Run("retire waits for messages to a node that has crashed", func(t *testing.T) {
		other.consume(t, "queue", "remote")
		eventually(t, "messages go to the other node", func() bool {
			send(t, old, "remote")
			return outgoing.counter(t, "queue."+outgoing.name, "messagesAdded") > 0 && second.queue(t, "remote").length(t) > 0
		})
		second.freeze()
		send(t, old, "remote")
		second.kill()
		r, retire := frontFirst(t, first, outside), retireOf(old.url(), next.url(), "--accept", "clustered")
		r.wantEnd(t, retire, 1, "not empty: "+outgoing.name)
		second.run(t)
		r.wantEnd(t, retire, 0, "only this node is empty")
	})
	t.Run("the cluster is scaled down", func(t *testing.T) {
		second.awaitOutgoing(t)
		remote := second.queue(t, "remote").length(t)
		second.stop()
		frontFirst(t, first, outside).wantEnd(t, retireOf(old.url(), next.url(), "--accept", "clustered"), 0)
		if got := outside.queue(t, "orders").length(t); got != 40 {
			t.Errorf("the new broker has %d of 40 orders", got)
		}
		if got := outside.queue(t, "remote").length(t); got < remote {
			t.Errorf("the new broker has %d of the other node's %d messages", got, remote)
		}
	})
}

func TestAnArtemisWithAMirrorIsACircle(t *testing.T) {
	t.Parallel()
	plain := startArtemis(t)
	mirrored := startArtemisAt(t, ports.Reserve(t), fmt.Sprintf(`<broker-connections>
<amqp-connection uri="tcp://%s" name="site" user=%q password=%q><mirror/></amqp-connection>
</broker-connections>`, plain.addr, brokers.User, brokers.Password))
	plainURL, mirroredURL := "amqp://"+plain.addr, "amqp://"+mirrored.addr
	frontFirst(t, mirrored, plain).move(t, moveOf("orders", plainURL, "--dry-run")) // Nothing comes back this way.

	r := frontFirst(t, plain, mirrored)
	w := startWorkload(t, r.clients(), "orders")
	r.wantRefusal(t, moveOf("orders", mirroredURL), "has a mirror", "--accept circle")
	r.wantRefusal(t, retireOf(plainURL, mirroredURL), "has a mirror", "--accept circle")
	r.moveInCircle(t, w, "orders", mirroredURL)
	r.wantEnd(t, retireOf(plainURL, mirroredURL, "--leave", "orders"), 0)
}
