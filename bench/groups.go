package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/ctl/load"
)

const (
	// groupConnections is the most connections among which competing consumers are divided.
	groupConnections = 10

	// churnInterval is the time from one change of a group's consumers to the next.
	churnInterval = 10 * time.Millisecond
)

// measureGroups compares large groups that pick one route with small ones.
func measureGroups(s settings) (figures []figure) {
	var table strings.Builder
	writeGroup(&table, "hash", 2)
	writeGroup(&table, "hash", 200)
	writeGroup(&table, "weighted", 2)
	writeGroup(&table, "weighted", 1000)
	router := startAMQPRouter(s, "", "--table", writeFile(s, "*.routes", table.String()))
	defer router.end()

	turn := func(o load.Options) func() (*load.Figures, error) {
		return load.Across(router.address, router.address, router.cmd.Process.Pid).Turn(context.Background(), o, s.turn)
	}
	add := func(what string, subject func() (*load.Figures, error), name string, yardstick func() (*load.Figures, error)) [][]*load.Figures {
		r := must(load.Alternate(s.count, subject, yardstick))
		figures = append(figures, compare(what+": CPU per message"+lostIn(r[0]), ns, cpuPerCopy(r[0]), name, cpuPerCopy(r[1])))
		return r
	}
	add("1,000 competing consumers, one message at a time", turn(singly(toConsumers(1000))), "10 consumers", turn(singly(toConsumers(10))))
	add("A hash group of 200 names", turn(toGroup("hash", 200)), "2 names", turn(toGroup("hash", 2)))
	add("A weighted group of 1,000 routes", turn(toGroup("weighted", 1000)), "2 routes", turn(toGroup("weighted", 2)))

	const steady = "no changes"
	latency := func(f *load.Figures) float64 {
		if f.Latency == nil { // The router was behind by more than the whole turn.
			return float64(s.turn)
		}
		return f.Latency.P99 * 1e3
	}
	addChurn := func(traffic string, senders int) {
		what := "1,000 consumers at " + traffic + ", while 100 a second join or leave"
		paced := toConsumers(1000)
		paced.Rate = 10_000
		paced.Senders = senders
		r := add(what, withChurn(router.address, paced.Address, turn(paced)), steady, turn(paced))
		figures = append(figures, compare(what+": p99 latency", ns, load.Column(r[0], latency), steady, load.Column(r[1], latency)))
	}
	addChurn("10,000 messages/s", 1)
	addChurn("10,000 messages/s from 50 senders", 50)
	return figures
}

func toConsumers(n int) load.Options {
	return load.Options{Size: 100, Address: "work", Receivers: min(n, groupConnections), Consumers: n}
}

// singly makes the sender wait for each outcome, so that no two messages share any work.
func singly(o load.Options) load.Options {
	o.Window = 1
	return o
}

// writeGroup writes a group of n routes to names. Those of a weighted group have the weights 1 to 5.
func writeGroup(table *strings.Builder, balance string, n int) {
	for k := range n {
		column := "hash-key=customer"
		if balance == "weighted" {
			column = fmt.Sprint("weight=", 1+k%5)
		}
		fmt.Fprintf(table, "%s-%d --> route:shard/%d ; pick=any ; balance=%[1]s ; %[4]s\n", balance, n, k, column)
	}
}

// toGroup sends to a group of writeGroup. One receiver takes the messages of all its names.
func toGroup(balance string, n int) load.Options {
	return load.Options{Size: 100, Routed: &load.Routed{
		To: fmt.Sprint(balance, "-", n), Source: "shard/*",
		Properties: wire.Map{{Key: "customer", Value: "c" + load.Number}}, Next: load.Scatter(1_000_000),
	}}
}

// withChurn returns a turn during which one more consumer keeps joining and leaving an address. That
// consumer gives no credit, so the others get all messages.
func withChurn(router, address string, turn func() (*load.Figures, error)) func() (*load.Figures, error) {
	return func() (*load.Figures, error) {
		ctx := context.Background()
		conn := must(amqp.Dial(ctx, "amqp://"+router, &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()}))
		defer conn.Close()
		session := must(conn.NewSession(ctx, nil))
		stop := make(chan struct{})
		var churning sync.WaitGroup
		defer churning.Wait()
		defer close(stop)
		churning.Go(func() {
			for due := time.Tick(churnInterval); !isClosed(stop); <-due {
				r := must(session.NewReceiver(ctx, address, &amqp.ReceiverOptions{Credit: -1, SourceCapabilities: []string{"queue"}}))
				<-due
				check(r.Close(ctx))
			}
		})
		return turn()
	}
}
