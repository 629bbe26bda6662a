package dataplane_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// crowdSize is more than one word of signals holds.
const crowdSize = 80

// crowd attaches competing consumers without credit to A. The channel names each that gets a message.
func (r *router) crowd() (consumers []*manualClient, got chan int) {
	got = make(chan int, 10_000)
	for i := range crowdSize {
		h := r.recv("A", asQueue)
		h.conn.Do(func() { h.auto = func(*arrival) { got <- i } })
		consumers = append(consumers, h)
	}
	return consumers, got
}

func TestALargeGroupFindsItsOnlyIdleConsumer(t *testing.T) {
	if rerunSimulated(t, TestALargeGroupFindsItsOnlyIdleConsumer) {
		return
	}
	r := start(t, dataplane.Options{})
	consumers, got := r.crowd()
	for _, h := range consumers {
		h.credit(10)
	}
	s := r.send("A")
	synctest.Wait()
	isBusy := map[int]bool{}
	for range consumers {
		s.put(body("", 1), false)
		isBusy[<-got] = true
	}
	if len(isBusy) != crowdSize {
		t.Fatalf("%d consumers got the first %d messages", len(isBusy), crowdSize)
	}
	for _, idle := range []int{70, 3, 64, 63, 79, 0} {
		consumers[idle].accept(consumers[idle].message(0))
		synctest.Wait()
		s.put(body("", 1), false)
		if i := <-got; i != idle {
			t.Errorf("consumer %d got the message, while %d was idle", i, idle)
		}
	}
}

func TestALargeGroupPassesOverConsumersWithoutCredit(t *testing.T) {
	if rerunSimulated(t, TestALargeGroupPassesOverConsumersWithoutCredit) {
		return
	}
	r := start(t, dataplane.Options{})
	consumers, _ := r.crowd()
	workers := []*manualClient{consumers[5], consumers[6], consumers[75]}
	for _, h := range workers {
		h.credit(10)
	}
	s := r.send("A")
	synctest.Wait()
	for range 60 { // The second half has to wait for more credit.
		s.put(body("", 1), false)
	}
	for _, want := range []int{10, 20} {
		synctest.Wait()
		for i, h := range workers {
			if got := h.arrived(); got < want-2 || got > want+2 {
				t.Errorf("worker %d has %d messages, want about %d", i, got, want)
			}
			h.credit(100)
		}
	}
}

func TestEveryRouteOfALargeGroupCountsItsMatches(t *testing.T) {
	if rerunSimulated(t, TestEveryRouteOfALargeGroupCountsItsMatches) {
		return
	}
	r := start(t, dataplane.Options{})
	consumers, _ := r.crowd()
	consumers[0].credit(10)
	s := r.send("A")
	for want := uint64(1); want <= 3; want++ {
		s.put(body("", 1), true)
		synctest.Wait()
		for route := range r.table.Snapshot().Routes() {
			if got := r.node.RowCounters(route).Matched; route.Pattern == "A" && got != want {
				t.Fatalf("%s has matched %d messages, want %d", route.Address, got, want)
			}
		}
	}
}

func TestAMessageToManyConsumersAllocatesNothing(t *testing.T) {
	r := start(t, dataplane.Options{})
	consumers, _ := r.crowd()
	taken := make(chan struct{}, 1)
	for _, h := range consumers {
		h.conn.Do(func() { h.taken = taken })
		h.credit(1000)
	}
	in := r.node.NewInlet(dataplane.InletOptions{})
	payload := encoded(t, body("A", 100))
	send := func() {
		in.Send(payload, nil)
		in.Flush()
		<-taken
	}
	for range 2 * crowdSize { // A consumer's first copy makes its backlog.
		send()
	}
	least := testing.AllocsPerRun(10, send)
	for range 30 { // A tick of the node's clock allocates for each consumer, and spoils the round that it falls in.
		least = min(least, testing.AllocsPerRun(10, send))
	}
	if least > allocationsAllowed {
		t.Errorf("%v allocations for each message", least)
	}
}

func TestAMessageToManyNamesAllocatesNothing(t *testing.T) {
	for _, balance := range []routetable.Balance{routetable.LeastBusy, routetable.RoundRobin, routetable.Weighted, routetable.Hash} {
		r := start(t, dataplane.Options{}, "shard/* --> peer:0", "shard/7 --> peer:1")
		var hops sinks
		r.node.Handle("peer", &hops)
		for i := range 300 {
			columns := []routetable.Column{routetable.WithPick(routetable.PickAny), routetable.WithBalance(balance)}
			if balance == routetable.Weighted {
				columns = append(columns, routetable.WithWeight(1+i%9))
			}
			r.rows(row{"A", fmt.Sprint("route:shard/", i), columns})
		}
		in := r.node.NewInlet(dataplane.InletOptions{})
		payload := encoded(t, body("A", 100))
		n := testing.AllocsPerRun(1000, func() {
			in.Send(payload, nil)
			in.Flush()
		})
		if n > allocationsAllowed || hops[0] != 1001 {
			t.Errorf("%s: %v allocations for the copies %v", balance, n, hops)
		}
	}
}

// A has 101 names, each of which leads to the same 100 names with a group that picks one hop.
func TestFurtherWaysToAChoosingNameCostNoLookups(t *testing.T) {
	var rows []string
	for i := range 101 {
		rows = append(rows, fmt.Sprint("A --> route:region/", i))
	}
	for i := range 100 {
		rows = append(rows, fmt.Sprint("region/* --> route:shop/", i))
	}
	r := start(t, dataplane.Options{}, rows...)
	var hops sinks
	r.node.Handle("peer", &hops)
	r.rows(row{"shop/*", "peer:0", []routetable.Column{routetable.WithPick(routetable.PickAny)}})
	r.send("A").mustSend(&wire.Message{}, "accepted")
	if x := r.table.Snapshot().Explain("A", "", nil); hops[0] != 1 || len(x.Hops) != 1 {
		t.Errorf("the hops have %v copies, and explain has the hops %v", hops, x.Hops)
	}
}
