//go:build heavy

package interop

import (
	"strings"
	"testing"
)

// The guide to a queue behind a name stores a message in RabbitMQ, and pulls it out again.
func TestManualQueueBehindAName(t *testing.T) {
	t.Parallel()
	s, queue := newStage(t), &rabbitQueue{rabbit: sharedRabbit(t), vhost: "/", name: "jobs"}
	queue.declare(t, map[string]any{"x-queue-type": "quorum"})
	s.free["5672"] = portOf(queue.rabbit.addr)
	writeTexts(t, s.dir, map[string]string{"rabbit-password": rabbitPassword})
	s.follow(strings.ReplaceAll(strings.Join(shellBlocks(t, "queues.md", "## Move the queue with its backlog"), ""), "user: fingerpost", "user: carrot"))
	eventually(t, "the queue is empty", func() bool { return queue.length(t) == 0 })
}

// The guide to a load balancer sends a message through HAProxy, and its router takes EDRI's tokens.
func TestManualLoadBalancer(t *testing.T) {
	t.Parallel()
	script := "PATH=$PATH:/usr/sbin\n" + strings.Join(shellBlocks(t, "load-balancer.md", ""), "") +
		block(t, "edri.md", "### Behind a load balancer", "sh")
	if out := newStage(t).follow(script); !strings.Contains(out, "accepted") {
		t.Error("no message was accepted")
	}
}
