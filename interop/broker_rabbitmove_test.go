//go:build heavy

package interop

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
)

func moveBacklogBySource(t *testing.T) {
	const page, backlog = "queues.md", 5000
	s := newStage(t)
	var queues [2]*rabbitQueue
	for i, port := range []string{"5672", "5682"} {
		queues[i] = &rabbitQueue{rabbit: startRabbit(t), vhost: "/", name: "jobs"}
		queues[i].declare(t, map[string]any{"x-queue-type": "quorum"})
		s.free[port] = portOf(queues[i].rabbit.addr)
	}
	from, to := queues[0], queues[1]
	_, config, _ := strings.Cut(shellBlocks(t, page, "")[0], "<<'END'\n")
	config, commands, _ := strings.Cut(config, "END\n")
	config += block(t, page, "## Move the queue with its backlog", "yaml")
	config = strings.ReplaceAll(s.elsewhere(config), "user: fingerpost", "user: carrot")
	_, route, _ := strings.Cut(s.elsewhere(commands), "routectl add ")
	route, _, _ = strings.Cut(route, "\n")
	writeTexts(t, s.dir, map[string]string{"router.yaml": config, "rabbit-password": rabbitPassword})

	var r *router
	restart := func() {
		if r != nil {
			r.kill()
		}
		p := start(t, "router", routerProgram, "--config", filepath.Join(s.dir, "router.yaml"))
		r = &router{process: p, addr: strings.TrimPrefix(p.line(), "ready amqp://")}
	}
	follow := func(heading string) {
		for line := range strings.Lines(s.elsewhere(block(t, page, heading, "sh"))) {
			r.ctl(t, strings.Fields(line)[1:]...)
		}
	}
	restart()
	r.ctl(t, strings.Fields("add "+route)...)
	sender := startNumbering(t, r.url(), "JOBS", backlog)
	sender.awaitMore(t, backlog)

	follow("### 1. Shovel the messages to another broker")
	eventually(t, "messages are moving", func() bool { return r.source(t).Accepted > 0 })
	t.Logf("the first kill comes with %d messages in the old queue", from.length(t))
	restart()
	sender.awaitMore(t, 100)
	eventually(t, "the old queue is nearly empty", func() bool { return from.length(t) < 100 })

	follow("### 2. Switch the senders")
	restart()
	sender.awaitMore(t, 100)
	eventually(t, "the old queue is empty", func() bool { return from.length(t) == 0 && r.source(t).InFlight == 0 })

	follow("### 3. Stop the old broker")
	if left := from.drain(t); len(left) > 0 {
		t.Errorf("%d messages are left in the old queue", len(left))
	}
	from.rabbit.shutDown(t)
	sender.awaitMore(t, 100)

	accepted, copies := sender.stop(), to.copies(t)
	twice := 0
	for _, n := range copies {
		twice += n - 1
	}
	t.Logf("%d messages were accepted; the new queue has %d, and %d duplicates", len(accepted), len(copies), twice)
	if lost := slices.DeleteFunc(accepted, func(id string) bool { return copies[id] > 0 }); len(lost) > 0 {
		t.Errorf("%d accepted messages are not in the new queue, such as %s", len(lost), lost[0])
	}
}

// numbering sends numbered durable messages, and reconnects when the router is gone.
type numbering struct {
	stop func() (accepted []string)

	mu       sync.Mutex // guards accepted
	accepted []string
}

// startNumbering sends a burst of messages at once, and then 200 a second.
func startNumbering(t *testing.T, url, address string, burst int) *numbering {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	s := &numbering{}
	s.stop = func() []string { cancel(); wg.Wait(); return s.accepted }
	t.Cleanup(func() { s.stop() })
	tick, next := time.NewTicker(5*time.Millisecond), 0
	connection := func() {
		conn, err := amqp.Dial(ctx, url, nil)
		if err != nil {
			return
		}
		defer conn.Close()
		session, err := conn.NewSession(ctx, nil)
		if err != nil {
			return
		}
		sender, err := session.NewSender(ctx, address, nil)
		for ; err == nil; next++ {
			id := fmt.Sprint("number-", next)
			var receipt amqp.SendReceipt
			if receipt, err = sender.SendWithReceipt(ctx, messageWithID(id), nil); err == nil {
				wg.Go(func() { s.await(ctx, id, receipt) })
			}
			if next >= burst {
				<-tick.C
			}
		}
	}
	wg.Go(func() {
		defer tick.Stop()
		for ; ctx.Err() == nil; <-tick.C {
			connection()
		}
	})
	return s
}

func (s *numbering) await(ctx context.Context, id string, receipt amqp.SendReceipt) {
	if state, err := receipt.Wait(ctx); err == nil && stateInWords(state) == "accepted" {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.accepted = append(s.accepted, id)
	}
}

// awaitMore waits until n more messages have been accepted.
func (s *numbering) awaitMore(t *testing.T, n int) {
	t.Helper()
	count := func() int {
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.accepted)
	}
	had := count()
	eventually(t, fmt.Sprint(n, " more messages are accepted"), func() bool { return count() >= had+n })
}
