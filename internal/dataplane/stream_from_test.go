package dataplane_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestAMessageStaysWholeWhileThereIsMemoryForIt(t *testing.T) {
	for name, c := range map[string]struct {
		memory, sixteenthsUsed int64
		largestWhole           int
	}{
		"a large budget": {1024 * mib, 7, 16 * mib},
		"a small budget": {64 * mib, 0, 4 * mib},
		"a tight budget": {1024 * mib, 8, mib},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := start(t, dataplane.Options{Memory: c.memory})
			r.occupy(c.sixteenthsUsed)
			to := r.recv("q").accepts()
			from := r.send("q")
			x := from.begin(large("", c.largestWhole+mib), false, c.largestWhole)
			pass(tick)
			to.conn.Do(func() {
				if len(to.parts) > 0 {
					t.Error("the message is streamed too early")
				}
			})
			x.tell(mib / 2)
			to.awaitBytes(c.largestWhole)
			x.rest()
			from.wantAccepted(x.dispatch)
		})
	}
}

func TestManySendersKeepOnlyAnEighthOfTheBudgetWhole(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{Memory: 128 * mib})
		to := r.recv("q").accepts()
		var tales []*tale
		for range 4 { // Each has a buffer of 4 MiB.
			tales = append(tales, r.send("q").begin(large("", 4*mib-1000), false, 3*mib))
			pass(tick)
		}
		to.conn.Do(func() {
			if len(to.parts) > 0 {
				t.Error("a message is streamed too early")
			}
		})
		last := r.send("q").begin(large("", 4*mib-1000), false, 2*mib)
		to.awaitBytes(mib)
		for _, x := range append([]*tale{last}, tales...) {
			x.rest()
			x.client.wantAccepted(x.dispatch)
		}
	})
}

// Together the messages are larger than the budget, and than what a connection may leave unfinished.
func TestLinksOfOneSessionSendLargeMessagesAtOnce(t *testing.T) {
	if rerunSimulated(t, TestLinksOfOneSessionSendLargeMessagesAtOnce) {
		return
	}
	r := start(t, dataplane.Options{Memory: 48 * mib}, "q --> null")
	from := r.send("q")
	payload := encoded(t, large("", 3*mib-1000))
	var tales []*tale
	var links []*engine.Link
	for i := range 20 {
		x := &tale{client: from, dispatch: &dispatch{}, payload: payload, told: 1000}
		x.dispatch.out.Context = x.dispatch
		var l *engine.Link
		from.conn.Do(func() {
			l, _ = from.link.Session().Attach(engine.AttachOptions{
				Name: fmt.Sprint(i), Role: engine.RoleSender, Source: &wire.Source{}, Target: &wire.Target{Address: "q", HasAddress: true},
			})
		})
		from.until("credit", func() bool { return l.SendStream(&x.dispatch.out, false, 0, nil, x) != engine.Refused })
		tales = append(tales, x)
		links = append(links, l)
	}
	for told := 0; told < len(payload); told += 100_000 {
		for i, x := range tales {
			from.conn.Do(func() {
				x.told = min(x.told+100_000, len(payload))
				links[i].Continue(&x.dispatch.out)
			})
			pass(0)
		}
	}
	for _, x := range tales {
		from.wantAccepted(x.dispatch)
	}
}

// The copy takes longer than the fan-out's timeout, and than a copy may wait behind a worker's job.
func TestAWholeMessageMayTakeAnyTimeOnASlowLine(t *testing.T) {
	if rerunSimulated(t, TestAWholeMessageMayTakeAnyTimeOnASlowLine) {
		return
	}
	r := start(t, dataplane.Options{})
	r.recv("q").accepts()
	slow := r.recv("q").accepts()
	slow.conn.Do(func() { slow.link.Session().SetWindow(1) })
	slow.conn.Do(func() { slow.stalls = true })
	pass(tick)
	from := r.send("q")
	first := from.put(large("", 4*mib), false)
	second := from.put(body("", 10), false)
	began := time.Now()
	for slow.arrived() < 2 && time.Since(began) < time.Hour {
		pass(20 * time.Second)
		slow.conn.Do(func() { slow.link.Session().SetWindow(1) })
	}
	from.wantAccepted(first, second)
	if took := time.Since(began); took < 6*time.Minute {
		t.Errorf("the line is too fast for this test: it took %v", took)
	}
}

func TestAnotherSystemGetsNoBodyOverOneMiB(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r, other, _ := penned(t, dataplane.Options{}, "A --> peer:a")
		s := r.send("A")
		s.mustSend(body("A", 2*mib), "rejected amqp:link:message-size-exceeded")
		sent := s.put(body("A", mib), false)
		other.take(t, 0).Settle(dataplane.Outcome{Kind: wire.Accepted})
		s.wantAccepted(sent)

		r.load("A --> peer:a ; optional", "A --> null")
		s.mustSend(body("A", 2*mib), "accepted")
		if got := other.Busy(); got != 1 {
			t.Errorf("the other system has got %d messages, want 1", got)
		}
	})
}

func TestALargeMessageGetsADeadLetter(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, withDLQ)
		letters := r.accepting("DLQ")
		m := large("NOWHERE", 8*mib)
		r.send("").mustSend(m, "accepted")
		if sum(&letters.message(0).message) != sum(m) {
			t.Error("the dead letter has another body")
		}
	})
}
