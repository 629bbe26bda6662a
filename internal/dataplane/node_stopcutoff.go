package dataplane

import (
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

// A stopping node gives no more credit, but senders still have some. A steady sender could keep the node
// busy until the grace ends, and the last messages would be delivered without an outcome. So new work is
// cut off. But a worker that sends on before it accepts looks like any other sender, and needs its
// messages to be routed. With a grace of 10 s:
//
//	until 5 s    everything is routed
//	until 9 s    new work for a hop with a backlog is cut off; this step ends when those hops are idle
//	until 10 s   all new work is cut off, and what is in flight finishes
//
// A hop has a backlog if at 5 s it has a copy that is older than the last step is long, here 1 s. What the
// second step still routes therefore has time to finish. That step also waits for passed links, since a
// broker's consumer may send on through this node.

// assumedGrace times the first step of a stop that has no deadline.
const assumedGrace = 10 * time.Second

// cutoff says which new work a stopping node no longer routes. It is never changed.
type cutoff struct {
	isTotal    bool
	backlogged []*sendQueue
}

// applies reports whether an unsettled message is cut off. The caller holds the lock of its connection.
func (x *cutoff) applies(l *inboundLink, d *delivery) bool {
	l.putTargetFirst(d)
	if !l.isNewWork(d) {
		return false
	}
	isBacklogged := func(t *planTarget) bool { return !t.optional && slices.Contains(x.backlogged, d.queueFor(t)) }
	return x.isTotal || l.conn.node.plans.find(l, &d.Message).hasQueue(isBacklogged)
}

// isInLastStep reports whether the node is about to close its connections. Any goroutine may call it.
func (n *Node) isInLastStep() bool {
	x := n.cutoff.Load()
	return x != nil && x.isTotal
}

// isNewWork reports whether a client has sent the message, and it is neither a reply nor another
// router's dead letter. Work that is under way may wait for those.
func (l *inboundLink) isNewWork(d *delivery) bool {
	isReply := strings.HasPrefix(view(l.wholeAddress(d)), replyPrefix)
	return l.kind == senderLink && !isReply && !d.isRoutedAsDeadLetter()
}

// finishWork takes the steps above. It returns when no copy is in flight, or when ctx ends.
func (n *Node) finishWork(ctx context.Context) {
	began := now()
	grace := int64(assumedGrace)
	lastCall := int64(math.MaxInt64)
	if deadline, ok := ctx.Deadline(); ok {
		grace = int64(time.Until(deadline))
		lastCall = began + grace - grace/10
	}
	isIdle := func() bool { return n.inFlight() == 0 }
	n.awaitStep(ctx, func() bool { return isIdle() || now() >= began+grace/2 })

	longAgo := now() - grace/10
	backlogged := slices.DeleteFunc(n.busyQueues(), func(q *sendQueue) bool { return !q.hasCopyFromBefore(longAgo) })
	n.cutoff.Store(&cutoff{backlogged: backlogged})
	n.awaitStep(ctx, func() bool {
		isWorking := slices.ContainsFunc(backlogged, func(q *sendQueue) bool { return q.countWork() > 0 })
		mayWorkForBroker := n.passing.links.InFlight() > 0
		return (!isWorking && !mayWorkForBroker) || now() >= lastCall
	})

	n.cutoff.Store(&cutoff{isTotal: true})
	if !n.awaitStep(ctx, isIdle) {
		n.log.Warn("shutdown grace period expired with messages in flight: waiting senders get no outcome, and accepted replies are lost",
			"copies", n.inFlight())
	}
}

// awaitStep waits for the end of a step of the stop. It returns false if ctx ends first.
func (n *Node) awaitStep(ctx context.Context, isOver func() bool) bool {
	t := time.NewTicker(10 * time.Millisecond)
	defer t.Stop()
	for n.cluster.dismissClients(); !isOver(); n.cluster.dismissClients() {
		select {
		case <-t.C:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// hasCopyFromBefore reports whether a waiting or unsettled copy has arrived before a time. The caller holds no lock.
func (q *sendQueue) hasCopyFromBefore(at int64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	found := q.waiting.hasOlder(at)
	if q.link != nil {
		q.link.Unsettled(func(d *engine.OutDelivery) {
			if c, ok := d.Context.(*Copy); ok && c.delivery.receivedAt < at {
				found = true
			}
		})
	}
	return found
}
