//go:build heavy

package interop

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"
)

// Each accepted message reaches every destination that a seeded table requires, while workers and
// strict routers restart or are killed.
func TestLedger(t *testing.T) {
	t.Parallel()
	playLedgers(t, 1, time.Minute)
}

// playLedgers plays seed after seed until the span is over, or only the seed that SEED names.
func playLedgers(t *testing.T, first uint64, span time.Duration) {
	b := startArtemis(t)
	b.operate(t, "addAddressSettings", "ledger.#", map[string]any{"maxDeliveryAttempts": -1})
	play := func(seed uint64) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { playLedger(t, b, seed) })
	}
	if text := os.Getenv("SEED"); text != "" {
		seed, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("SEED: %v", err)
		}
		play(seed)
		return
	}
	began := time.Now()
	// Two seeds are the least, so that a busy machine too plays one router and three.
	for seed := first; seed < first+2 || time.Since(began) < span; seed++ {
		play(seed)
	}
}

// ledgerRun is the programs and clients of one seed.
type ledgerRun struct {
	t           *testing.T
	book        *ledger
	site        ledgerRouters
	workers     []*ledgerWorker
	stopSenders map[string]func() // by name
}

func playLedger(t *testing.T, b *artemis, seed uint64) {
	prefix := fmt.Sprintf("ledger.%d.", seed)
	plan := drawLedgerPlan(seed, func(name string) string { return b.url(prefix + name) })
	r := &ledgerRun{t: t, book: newLedger(), stopSenders: map[string]func(){}}
	defer func() {
		if t.Failed() {
			t.Logf("to replay: SEED=%d go test -tags heavy -run TestLedger ./interop\n%v%s", seed, plan, r.book.timeline())
		}
	}()
	input := prefix + "in"
	b.put(t, input)
	settings := fmt.Sprintf("limits: {routeWait: %v}\n", plan.routeWait)
	r.site = startLedgerRouters(t, plan.members, plan.table(), settings+ledgerSource(b, input))
	for _, worker := range plan.workers {
		r.workers = append(r.workers, r.site.startWorker(r.book, worker))
	}
	r.startSender("targeted", ledgerAddress, 0)
	r.startSender("anonymous", "", 1)
	r.startFeeder(b, input)

	r.awaitFlow()
	for _, outage := range plan.outages {
		for range outage.times {
			r.suffer(outage)
		}
		r.awaitFlow()
	}

	for _, stop := range r.stopSenders {
		stop()
	}
	r.site.awaitEmpty(b.queue(t, input))
	for _, name := range plan.queues {
		for _, m := range b.drain(t, prefix+name) {
			r.book.recordArrival(gotOf(m).id, name, "the broker")
		}
	}
	r.book.judge(t, plan.demand)
}

func (r *ledgerRun) startSender(name, target string, member int) {
	sender := ledgerSender{name: name, target: target, book: r.book}
	r.stopSenders[name] = runUntilStopped(r.t, func(ctx context.Context) {
		r.site.roam(ctx, member, func(conn ledgerConn) { sender.send(ctx, conn.session, conn.place) })
	})
}

// startFeeder sends straight to the source's queue.
func (r *ledgerRun) startFeeder(b *artemis, queue string) {
	sender := ledgerSender{name: "source", target: queue, book: r.book}
	session := b.session(r.t)
	r.stopSenders[sender.name] = runUntilStopped(r.t, func(ctx context.Context) { sender.send(ctx, session, "the broker") })
}

func (r *ledgerRun) suffer(outage outagePlan) {
	r.book.note("outage of the workers %v and the routers %v; killed: %v", outage.workers, outage.members, outage.kills)
	end := func(stop, kill func()) {
		if outage.kills {
			kill()
		} else {
			stop()
		}
	}
	for _, i := range outage.workers {
		end(r.workers[i].stop, r.workers[i].kill)
	}
	for _, i := range outage.members {
		end(r.site.routers[i].stop, r.site.routers[i].kill)
	}
	pause(r.t.Context(), outage.away)
	for _, i := range outage.members {
		r.site.start(i)
		r.book.note("router %d is back", i)
	}
	for _, i := range outage.workers {
		r.workers[i] = r.site.startWorker(r.book, r.workers[i].workerPlan)
	}
	if len(outage.members) > 0 && r.site.count > 1 {
		r.site.awaitConnections()
	}
}

// awaitFlow waits until all workers are back, and some more messages of each sender are accepted.
func (r *ledgerRun) awaitFlow() {
	const more = 30
	for _, w := range r.workers {
		eventually(r.t, "a worker of "+w.name+" is back", w.isAttached.Load)
	}
	goals := map[string]int{}
	for sender := range r.stopSenders {
		goals[sender] = r.book.acceptedOf(sender) + more
	}
	for sender, goal := range goals {
		eventually(r.t, "more ids are accepted from the sender "+sender, func() bool { return r.book.acceptedOf(sender) >= goal })
	}
}
