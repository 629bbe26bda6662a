// Player plays the workload of one seed on a simulated clock, and prints its counts as JSON.
// "make compare" builds it once for each side; it does not run when it is built in another way.
//
// It uses the side through public packages only. Its internal imports, for the scripted brokers and
// the network, always come from the working tree. Read play first.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"log"
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/internal/dev/compare/workload"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/memnet"
)

// The addresses in the simulated network.
const (
	routerAddress = "127.0.0.1:1"
	firstBroker   = "127.0.0.1:2"
	secondBroker  = "127.0.0.1:3"
	targetAddress = "127.0.0.1:4" // the service to which Forward sends
	targetRouter  = "127.0.0.1:5" // the router in front of that target, if it is a queue
	auditAddress  = "127.0.0.1:6"
)

const (
	// quietTime without progress ends a run. It exceeds the longest pause of a failed job, and a
	// sender's latest start.
	quietTime = 75 * time.Second
	// reconnectPause is how long a client waits before it dials again.
	reconnectPause = 300 * time.Millisecond
)

func main() {
	seed := flag.Uint64("seed", 0, "the seed of the workload")
	isLogged := flag.Bool("log", false, "write the logs of the router and the messengers to standard error")
	// Only a test can have a simulated clock.
	run := func(t *testing.T) {
		w := &world{Workload: workload.Generate(*seed), log: slog.New(slog.DiscardHandler)}
		if *isLogged {
			w.log = slog.New(slog.NewTextHandler(os.Stderr, nil))
		}
		must(json.NewEncoder(os.Stdout).Encode(w.play()))
		os.Exit(0) // This saves stopping everything.
	}
	matchAll := func(_, _ string) (bool, error) { return true, nil }
	testing.Main(matchAll, []testing.InternalTest{{Name: "play", F: func(t *testing.T) { synctest.Test(t, run) }}}, nil, nil)
}

func must(err error) {
	if err != nil {
		log.Panic(err)
	}
}

// world is what the parts of a run share.
type world struct {
	workload.Workload
	log     *slog.Logger
	network memnet.Network
	began   time.Time
	ledger  *ledger
}

func (w *world) now() time.Duration         { return time.Since(w.began) }
func (w *world) sleepUntil(t time.Duration) { time.Sleep(t - w.now()) }

// play runs the workload until nothing moves any more.
func (w *world) play() workload.Counts {
	w.began = time.Now()
	w.ledger = newLedger(w.Workload)
	w.redirectDials()
	var brokers []*broker
	if w.Path != workload.Router {
		brokers = []*broker{w.startBroker(firstBroker), w.startBroker(secondBroker)}
	}
	if w.Table.FanOut {
		w.startAudit()
	}

	var router *router
	var events sync.WaitGroup
	for _, e := range w.Events {
		events.Go(func() {
			w.sleepUntil(e.At)
			switch e.Kind {
			case workload.Kill, workload.Restart:
				brokers[0].interrupt(e)
			case workload.KillStandby:
				brokers[1].interrupt(e)
				time.Sleep(e.For)
			case workload.Stop:
				router.restart(e.For)
			case workload.Edit:
				router.edit()
				if w.Path == workload.Home { // The workers have moved, so another one empties the old queue.
					go w.superviseWorker([]string{firstBroker})
				}
			}
		})
	}
	synctest.Wait() // The events of time 0 come first.
	if w.Path != workload.Queue {
		router = w.startRouter()
	}
	w.startWorkers()
	w.startSenders()

	events.Wait()
	w.sleepUntil(w.Workers.FailFrom + w.Workers.FailFor)
	time.Sleep(quietTime)
	for w.ledger.sinceProgress() < quietTime {
		time.Sleep(time.Second)
	}
	return w.ledger.counts()
}

// redirectDials leads every dial of this process into the simulated network. That needs the change
// to the package net that "make compare" makes.
func (w *world) redirectDials() {
	var isRedirected atomic.Bool
	net.DefaultResolver.Dial = func(ctx context.Context, _, address string) (net.Conn, error) {
		isRedirected.Store(true)
		return w.network.Dial(ctx, address)
	}
	net.Dial("no such network", "")
	if !isRedirected.Load() {
		log.Fatal(`this player would dial real ports: run it through "make compare"`)
	}
}
