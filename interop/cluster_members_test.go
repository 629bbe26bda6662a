//go:build heavy

package interop

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
)

func TestForeignClientsShareOneAddressSpace(t *testing.T) {
	t.Parallel()
	x := startAddressSpace(t)
	a := x.routers[0]
	news := batchOf{to: "news", id: "n", count: 6, sizes: []int{0, 100, 70_000, 3 << 20}}
	var received []func() []got
	for i, kind := range allClients {
		received = append(received, receiveBy(t, kind, x.urls[i], "news", news.count))
	}
	x.awaitRoutes(0, 2)
	if out := a.ctl(t, "explain", "news"); !strings.Contains(out, "link:b/") || !strings.Contains(out, "link:c/") {
		t.Errorf("explain shows no receivers at the other members:\n%s", out)
	}
	wantAllOutcomes(t, "proton", sendBy(t, proton, a.url(), news), "accepted")
	for i, messages := range received {
		sameMessages(t, allClients[i], messages(), news.want())
	}
	x.awaitRoutes(0, 0)

	waitReady(client(t, rhea, "recv", "--url", x.urls[1], "--address", "service", "--reply", "--quiet"))
	x.awaitRoutes(0, 1)
	q := client(t, proton, "request", "--url", a.url(), "--to", "service", "--count", "2")
	q.expect("attached")
	q.expect("reply")
	q.expect("reply")
}

func TestAPausedMemberIsForgottenAndFoundAgain(t *testing.T) {
	t.Parallel()
	x := startAddressSpace(t)
	waitReady(client(t, proton, "recv", "--url", x.urls[1], "--address", "at-b", "--quiet"))
	waitReady(client(t, rhea, "recv", "--url", x.urls[2], "--address", "at-c", "--quiet"))
	x.awaitRoutes(0, 2)

	paused := x.routers[1]
	paused.freeze()
	defer paused.thaw()
	began := time.Now()
	x.awaitRoutes(0, 1)
	t.Logf("forgotten after %v", time.Since(began))
	paused.thaw()
	x.awaitRoutes(0, 2)

	x.routers[2].kill() // NATS still has a majority.
	x.awaitRoutes(0, 1)
	x.routers[0].kill() // Now it has none, and the router that starts has only its state directory.
	x.start(0)
	x.routers[0].ctl(t, "send", "at-b", "x")
}

// keepConnected calls work with a new session whenever the last one has failed, until ctx ends.
func keepConnected(ctx context.Context, url string, work func(*amqp.Session)) {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for ; ctx.Err() == nil; <-tick.C {
		c, err := amqp.Dial(ctx, url, &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous(), IdleTimeout: -1}) // It outlasts any pause.
		if err != nil {
			continue
		}
		if s, err := c.NewSession(ctx, nil); err == nil {
			work(s)
		}
		c.Close()
	}
}

func TestNoAcceptedMessageIsLostWhileMembersRestart(t *testing.T) {
	t.Parallel()
	x := startAddressSpace(t)
	ctx, cancel := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	var accepted, consumed sync.Map
	var numbers atomic.Int64
	var progress [3]atomic.Int64
	consume := func(url string) {
		keepConnected(ctx, url, func(s *amqp.Session) {
			r, err := s.NewReceiver(ctx, "jobs", &amqp.ReceiverOptions{Credit: 5, SourceCapabilities: []string{"queue"}})
			for err == nil {
				var m *amqp.Message
				if m, err = r.Receive(ctx, nil); err == nil {
					consumed.Store(string(m.GetData()), true)
					err = r.AcceptMessage(ctx, m)
				}
			}
		})
	}
	for _, url := range x.urls[1:] {
		clients.Go(func() { consume(url) })
	}
	x.awaitRoutes(0, 2)
	for i, url := range x.urls {
		for range 8 {
			clients.Go(func() {
				keepConnected(ctx, url, func(s *amqp.Session) {
					sender, err := s.NewSender(ctx, "jobs", nil)
					for err == nil {
						number := fmt.Sprint(numbers.Add(1))
						var receipt amqp.SendReceipt
						if receipt, err = sender.SendWithReceipt(ctx, amqp.NewMessage([]byte(number)), nil); err != nil {
							return
						}
						if state, _ := receipt.Wait(ctx); stateInWords(state) == "accepted" {
							accepted.Store(number, true)
							progress[i].Add(1)
						}
					}
				})
			})
		}
	}
	flows := func() {
		for i := range progress {
			before := progress[i].Load()
			eventually(t, "messages are accepted at every router", func() bool { return progress[i].Load() > before+100 })
		}
	}
	for _, end := range []func(*process){(*process).stop, (*process).kill} {
		for i := range x.routers {
			flows()
			end(x.routers[i].process)
			x.start(i)
			x.awaitConnections()
			x.awaitRoutes(0, 2)
		}
	}
	flows()
	cancel()
	clients.Wait()
	count := 0
	for number := range accepted.Range {
		count++
		if _, ok := consumed.Load(number); !ok {
			t.Fatalf("message %s was accepted, and no consumer has it", number)
		}
	}
	t.Logf("%d of %d messages were accepted", count, numbers.Load())
}
