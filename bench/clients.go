package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/ctl/load"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
	"github.com/fingerpost/fingerpost/messenger"
)

// clientWindow is the number of messages that a client library has in flight.
const clientWindow = 1000

// library is a client library with a sending and a receiving connection to one address.
type library struct {
	send    func(body []byte) (accepted func() bool) // the result waits for the outcome
	receive func() (body []byte)                     // receives a message and accepts it
	close   func()
}

// measureClients compares two client libraries, which run in this process.
func measureClients(s settings) []figure {
	router := must(load.StartRouter(s.router(), 0))
	stop := sync.OnceFunc(router.Stop)
	atExit(stop)
	defer stop()
	url := "amqp://" + router.Address
	busy := compareClients(s.count, s.turn, url, library.exchange)
	lone := compareClients(s.count, s.turn, url, library.exchangeOne)
	figures := []figure{
		busy("`messenger` sends and receives 100 B, unsettled: client CPU per message", ns, func(c clientCost) float64 { return c.cpu }),
		busy("The same: allocations per message", allocs, func(c clientCost) float64 { return c.allocations }),
		lone("One message at a time: client CPU per message", ns, func(c clientCost) float64 { return c.cpu }),
		lone("One message at a time: time until its outcome", ns, func(c clientCost) float64 { return c.elapsed }),
		measureConsume(s, url),
	}
	if !hasArtemis() {
		fmt.Fprintln(os.Stderr, `clients: the row at Artemis is left out: run "make artemis"`)
		return figures
	}
	broker := startArtemis(s)
	defer broker.end()
	url = "amqp://" + brokers.User + ":" + brokers.Password + "@" + broker.addr
	compareClients(1, brokerWarmup/2, url, library.exchange)
	atArtemis := compareClients(s.count, brokerTurns*s.turn, url, library.exchange)
	return append(figures, atArtemis("At Artemis, 1,000 in flight: throughput",
		perSecond, func(c clientCost) float64 { return 1e9 / c.elapsed }))
}

func hasArtemis() bool {
	home, err := brokers.Installed("ARTEMIS", "artemis")
	if err == nil {
		_, err = os.Stat(home)
	}
	return err == nil
}

// clientCost is the cost of one message. Times are in ns.
type clientCost struct{ cpu, elapsed, allocations float64 }

// compareClients runs a step with both libraries in turn. Its result makes a figure of one cost.
func compareClients(count int, d time.Duration, url string, step func(library) int) func(string, unit, func(clientCost) float64) figure {
	turn := func(open func(url string) library) func() clientCost {
		return func() clientCost {
			l := open(url)
			defer l.close()
			return l.measure(d, step)
		}
	}
	costs := interleave(count, turn(openMessenger), turn(openGoAMQP))
	return func(what string, u unit, cost func(clientCost) float64) figure {
		return compare(what, u, load.Column(costs[0], cost), "go-amqp", load.Column(costs[1], cost))
	}
}

func (l library) measure(d time.Duration, step func(library) int) clientCost {
	step(l) // The first message opens a connection.
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	began := time.Now()
	var messages float64
	cpu := cpuPerUnit(thisProcess(), d, func() int {
		n := step(l)
		messages += float64(n)
		return n
	})
	elapsed := time.Since(began)
	runtime.ReadMemStats(&after)
	return clientCost{cpu, float64(elapsed) / messages, float64(after.Mallocs-before.Mallocs) / messages}
}

// exchangeOne sends a message, receives it and waits for its outcome.
func (l library) exchangeOne() int {
	body := make([]byte, 100)
	accepted := l.send(body)
	got := l.receive()
	if len(got) != len(body) || !accepted() {
		check(fmt.Errorf("a message of %d bytes arrived with %d, or was not accepted", len(body), len(got)))
	}
	return 1
}

// exchange sends a window of messages, receives them and waits for their outcomes.
func (l library) exchange() int {
	body := make([]byte, 100)
	var receiving sync.WaitGroup
	receiving.Go(func() {
		for range clientWindow {
			if got := l.receive(); len(got) != len(body) {
				check(fmt.Errorf("received %d bytes, and sent %d", len(got), len(body)))
			}
		}
	})
	outcomes := make([]func() bool, clientWindow)
	for i := range outcomes {
		outcomes[i] = l.send(body)
	}
	for i, accepted := range outcomes {
		if !accepted() {
			check(fmt.Errorf("message %d was not accepted", i))
		}
	}
	receiving.Wait()
	return clientWindow
}

func messengerFor(url, address string, prefetch int) *messenger.Messenger {
	m := must(messenger.New(messenger.Options{Prefetch: prefetch}))
	must(m.Routes().Add(address, url+"/"+address))
	return m
}

func sendBy(m *messenger.Messenger, address string) func(body []byte) func() bool {
	ctx := context.Background()
	return func(body []byte) func() bool {
		tracker := must(m.Put(ctx, &messenger.Message{Address: address, Body: body}))
		return func() bool { return must(tracker.Wait(ctx)).State == messenger.Accepted }
	}
}

func openMessenger(url string) library {
	ctx := context.Background()
	address := "by-messenger"
	sender := messengerFor(url, address, 2*clientWindow)
	receiver := messengerFor(url, address, 2*clientWindow)
	must(receiver.Subscribe(ctx, address, nil))
	return library{
		send: sendBy(sender, address),
		receive: func() []byte {
			d := must(receiver.Get(ctx))
			check(d.Accept())
			return d.Message.Body
		},
		close: func() { check(sender.Close(ctx)); check(receiver.Close(ctx)) },
	}
}

func openGoAMQP(url string) library {
	ctx := context.Background()
	address := "by-go-amqp"
	options := &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()}
	in := must(amqp.Dial(ctx, url, options))
	out := must(amqp.Dial(ctx, url, options))
	receiver := must(must(in.NewSession(ctx, nil)).NewReceiver(ctx, address, &amqp.ReceiverOptions{Credit: 2 * clientWindow}))
	sender := must(must(out.NewSession(ctx, nil)).NewSender(ctx, address, nil))
	return library{
		send: func(body []byte) func() bool {
			m := &amqp.Message{Properties: &amqp.MessageProperties{To: &address}, Data: [][]byte{body}}
			receipt := must(sender.SendWithReceipt(ctx, m, nil))
			return func() bool { _, ok := must(receipt.Wait(ctx)).(*amqp.StateAccepted); return ok }
		},
		receive: func() []byte {
			m := must(receiver.Receive(ctx, nil))
			check(receiver.AcceptMessage(ctx, m))
			return m.GetData()
		},
		close: func() { check(out.Close()); check(in.Close()) },
	}
}

// thisProcess lets cpuPerUnit measure the harness itself.
func thisProcess() *part { return &part{cmd: &exec.Cmd{Process: must(os.FindProcess(os.Getpid()))}} }
