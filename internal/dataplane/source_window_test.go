package dataplane_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// wantUnsettled lets some time pass, and checks how many messages the broker has given out.
func (b *queueBroker) wantUnsettled(after time.Duration, least, most int) {
	b.t.Helper()
	pass(after)
	if n := b.state().unsettled; n < least || n > most {
		b.t.Fatalf("%d messages are unsettled, want %d to %d", n, least, most)
	}
}

func keyed(to string, k int32, n int) (all []*wire.Message) {
	for _, m := range numberedTexts(to, n) {
		all = append(all, withKey(m, k))
	}
	return all
}

func TestASourceTakesOnlyWhatItsReceiverCanTake(t *testing.T) {
	for name, c := range map[string]struct {
		to      string
		options []attachOption
	}{
		"a receiver of copies": {"NAME", nil},
		"a consumer":           {"NAME", []attachOption{asQueue}},
		"with a selector":      {"NAME", []attachOption{asQueue, selecting("k = 1")}},
		"behind another name":  {"ALIAS", nil},
		"by the message's to":  {"", nil},
	} {
		runSimulated(t, name, func(t *testing.T) {
			b, r := startQueueBroker(t, keyed("NAME", 1, 900)...), start(t, dataplane.Options{DeliveryTimeout: time.Second})
			if r.withDeadLetter(); c.to == "ALIAS" {
				r.addRoute("ALIAS", "route:NAME")
			}
			h := r.recv("NAME", c.options...)
			r.recv("NAME", withCapability("fingerpost:tap")).accepts()
			r.pull(dataplane.Source{URL: b.url, To: c.to})
			b.wantUnsettled(time.Minute, 1, 10)
			if most := h.work(b, 50, time.Millisecond); most > 10 {
				t.Errorf("%d messages were unsettled for a credit of 1", most)
			}

			began := time.Now()
			h.credit(300)
			if h.message(349); time.Since(began) > 0 {
				t.Errorf("new credit took %v to reach the broker", time.Since(began))
			}
			b.wantUnsettled(time.Minute, 300, 310)
			for i := 50; i < 350; i++ {
				h.accept(h.message(i))
			}
			b.wantUnsettled(time.Minute, 1, 10)
		})
	}
}

func TestTheDemandOfSeveralReceivers(t *testing.T) {
	for name, c := range map[string]struct {
		options []attachOption
		want    int
	}{"copies follow the slowest": {nil, 20}, "consumers add up": {[]attachOption{asQueue}, 70}} {
		runSimulated(t, name, func(t *testing.T) {
			b, r := startQueueBroker(t, numberedTexts("", 500)...), start(t, patient)
			r.recv("NAME", c.options...).credit(20)
			r.recv("NAME", c.options...).credit(50)
			r.pull(dataplane.Source{URL: b.url, To: "NAME"})
			b.wantUnsettled(time.Second, c.want, c.want+10)
		})
	}
}

func TestASourceTakesItsCreditBackWhenTheDemandFalls(t *testing.T) {
	simulated(t, func(t *testing.T) {
		b, r := startQueueBroker(t), start(t, patient)
		eager := r.recv("NAME", asQueue).accepts()
		r.recv("NAME", asQueue).credit(1)
		r.pull(dataplane.Source{URL: b.url, To: "NAME"})
		pass(time.Second)
		eager.close()
		pass(time.Second)
		b.put(numberedTexts("", 500)...)
		b.wantUnsettled(time.Second, 1, 10)
	})
}

func TestReceiversThatComeAndGoLeaveFewMessagesHeld(t *testing.T) {
	simulated(t, func(t *testing.T) {
		b, r := startQueueBroker(t, numberedTexts("", 500)...), start(t, patient)
		r.pull(dataplane.Source{URL: b.url, To: "NAME"})
		for range 30 {
			h := r.recv("NAME")
			h.work(b, 1, time.Second)
			h.close()
			b.wantUnsettled(time.Second, 0, 10)
		}
	})
}

func TestSendersDoNotStarveASource(t *testing.T) {
	simulated(t, func(t *testing.T) {
		b, r := startQueueBroker(t, text("", "pulled")), start(t, patient)
		r.recv("NAME")
		s := r.send("NAME")
		for range 50 {
			s.put(text("", "pushed"), false)
		}
		r.pull(dataplane.Source{URL: b.url, To: "NAME"})
		b.wantUnsettled(time.Second, 1, 1)
	})
}

func TestMessagesThatWaitDoNotStopOthers(t *testing.T) {
	for name, c := range map[string]struct {
		to, first string
		prepare   func(*router)
	}{
		"no route":           {"", "NOWHERE", func(*router) {}},
		"a hop that is down": {"", "DOWN", func(r *router) { r.addRoute("DOWN", "amqp://127.0.0.1:1/x") }},
		"a stalled receiver": {"", "STALLED", func(r *router) { r.recv("STALLED") }},
		"no selector":        {"NAME", "", func(*router) {}},
		"a stalled selector": {"NAME", "", func(r *router) { r.recv("NAME", asQueue, selecting("k = 0")) }},
		"answered modified":  {"", "BAD", func(r *router) { r.answering("BAD", isModified) }},
		"a full queue": {"", "FULL", func(r *router) {
			full := startQueueBroker(r.t.(*testing.T))
			full.change(func() { full.whenFull = rejection(wire.CondResourceLimitExceeded) })
			r.addRoute("FULL", full.url)
		}},
		"at the next router": {"FAR", "", func(*router) {}},
	} {
		runSimulated(t, name, func(t *testing.T) {
			b := startQueueBroker(t, append(keyed(c.first, 0, 60), keyed("NAME", 1, 20)...)...)
			r := start(t, patient)
			c.prepare(r)
			r.recv("NAME", asQueue, selecting("k = 1")).accepts()
			if c.to == "FAR" {
				r = start(t, patient, "NAME --> "+r.url)
				c.to = "NAME"
			}
			r.pull(dataplane.Source{URL: b.url, To: c.to})
			if pass(7 * time.Second); b.state().accepted != 20 {
				t.Errorf("got %+v", r.source())
			}
			for range 25 { // All at once could reach a receiver that has the credit before it has answered one.
				b.put(keyed(c.first, 0, 20)...)
				pass(0)
			}
			b.wantUnsettled(7*time.Second, 60, 150) // 100, and the credit that was out
		})
	}
}

func TestWorkersOfDifferentAddressesWorkTogether(t *testing.T) {
	simulated(t, func(t *testing.T) {
		b, r := startQueueBroker(t), start(t, patient)
		var workers []*manualClient
		for i := range 20 {
			workers = append(workers, r.recv(fmt.Sprint("W", i)))
		}
		r.pull(dataplane.Source{URL: b.url})
		for round := range 2 { // The first round shows the source its destinations.
			for i, h := range workers {
				h.credit(1)
				b.put(text(fmt.Sprint("W", i), "x"))
				if round == 0 {
					h.accept(h.message(0))
				}
			}
		}
		b.wantUnsettled(time.Second, 20, 20)
	})
}

func TestASourceWidensAsAHopAccepts(t *testing.T) {
	for _, roundTrip := range []time.Duration{time.Millisecond, 3 * time.Second} {
		runSimulated(t, roundTrip.String(), func(t *testing.T) {
			b := startQueueBroker(t, numberedTexts("", 3000)...)
			next := startQueueBroker(t)
			next.change(func() { next.confirmsLater = true })
			r := start(t, patient, "NAME --> "+next.url)
			r.pull(dataplane.Source{URL: b.url, To: "NAME"})
			b.wantUnsettled(roundTrip+time.Second, 1, 10)
			answer := func() {
				next.confirm()
				pass(roundTrip)
			}
			for range 8 {
				answer()
			}
			b.wantUnsettled(0, 200, 1000)

			r.edited(r.table.Replace("NAME", "route:NOBODY"))
			answer()
			b.wantUnsettled(time.Second, 0, 0)
			r.edited(r.table.Replace("NAME", next.url))
			b.wantUnsettled(time.Second, 1, 10)
		})
	}
}

func TestASlowConsumerAtAnotherRouterKeepsTheSourceNarrow(t *testing.T) {
	for _, inCluster := range []bool{false, true} {
		runSimulated(t, fmt.Sprint("in a cluster: ", inCluster), func(t *testing.T) {
			b := startQueueBroker(t, numberedTexts("", 500)...)
			r, next := chainOf(t, 2, patient, "NAME")
			if inCluster {
				c := startCluster(t, 2, patient)
				r, next = c[0], c[1]
			}
			h := next.recv("NAME", asQueue)
			r.pull(dataplane.Source{URL: b.url, To: "NAME"})
			if most := h.work(b, 300, 100*time.Millisecond); most > 20 {
				t.Errorf("%d messages were unsettled", most)
			}
		})
	}
}

func TestPrefetchBoundsHeldMessagesToo(t *testing.T) {
	for _, to := range []string{"NAME", "NOWHERE"} {
		runSimulated(t, to, func(t *testing.T) {
			b, r := startQueueBroker(t, numberedTexts(to, 500)...), start(t, patient)
			r.recv("NAME").credit(1000)
			r.pull(dataplane.Source{URL: b.url, Prefetch: 7})
			b.wantUnsettled(time.Minute, 7, 7)
		})
	}
}

func TestUnsentCopiesEndWithTheirSourcesLink(t *testing.T) {
	for name, end := range map[string]func(*router, *queueBroker){
		"the source is deleted": func(r *router, _ *queueBroker) { r.node.SetSources(nil) },
		"the broker closes":     func(_ *router, b *queueBroker) { b.change(func() { b.missing = true }); b.disconnect() },
	} {
		for _, answer := range []*wire.State{isAccepted, isReleased} {
			runSimulated(t, fmt.Sprint(name, "/", answer.Kind), func(t *testing.T) {
				b, r := startQueueBroker(t, numberedTexts("", 50)...), start(t, patient)
				h := r.recv("NAME")
				h.credit(2)
				r.pull(dataplane.Source{URL: b.url, To: "NAME"})
				b.wantUnsettled(time.Second, 3, 10)
				end(r, b)
				pass(0)
				h.answer(h.message(0), answer)
				h.answer(h.message(1), answer)
				h.credit(100)
				b.wantUnsettled(time.Second, 0, 0)
				if n := h.arrived(); n != 2 {
					t.Errorf("the receiver got %d messages", n)
				}
			})
		}
	}
}

func TestRestartsUseUpNoRedeliveries(t *testing.T) {
	simulated(t, func(t *testing.T) {
		b := startQueueBroker(t, numberedTexts("", 500)...)
		for range 22 {
			r := start(t, patient)
			r.pull(dataplane.Source{URL: b.url, To: "NAME"})
			h := r.recv("NAME")
			h.work(b, 3, time.Millisecond)
			h.close()
			r.node.Stop(context.Background())
		}
		if s := b.state(); s.accepted != 66 || s.returned > 22*5 {
			t.Errorf("%d messages were accepted and %d returned", s.accepted, s.returned)
		}
	})
}

func TestASourceTakesLittleWhileNothingCanFlow(t *testing.T) {
	for name, c := range map[string]struct {
		to      string
		most    int
		prepare func(*router)
	}{
		"no route at all":    {"", 10, func(*router) {}},
		"a hop that is down": {"NAME", 0, func(r *router) { r.addRoute("NAME", "amqp://127.0.0.1:1/x") }},
		"a receiver that releases": {"NAME", 10, func(r *router) {
			h := r.recv("NAME")
			h.conn.Do(func() { h.auto = func(a *arrival) { a.incoming.Settle(isReleased); h.link.Grant(1) } })
			h.credit(1)
		}},
	} {
		runSimulated(t, name, func(t *testing.T) {
			b, r := startQueueBroker(t, numberedTexts("NAME", 500)...), start(t, dataplane.Options{})
			c.prepare(r)
			r.pull(dataplane.Source{URL: b.url, To: c.to})
			b.wantUnsettled(25*time.Second, 0, c.most)
		})
	}
}

func TestAConsumerAtAnotherRouterGetsItsBatch(t *testing.T) {
	for _, way := range []string{"two routers", "three routers", "a cluster"} {
		runSimulated(t, way, func(t *testing.T) {
			b := startQueueBroker(t, numberedTexts("", 900)...)
			r, last := chainOf(t, map[string]int{"two routers": 2, "three routers": 3}[way], patient, "NAME")
			if way == "a cluster" {
				c := startCluster(t, 2, patient)
				r, last = c[0], c[1]
			}
			h := last.recv("NAME", asQueue)
			h.credit(100)
			r.pull(dataplane.Source{URL: b.url, To: "NAME"})
			if b.wantUnsettled(3*time.Second, 100, 210); h.arrived() != 100 {
				t.Errorf("the consumer has %d messages", h.arrived())
			}
		})
	}
}

func TestANewConsumerGetsWhatWaitsForABusyOne(t *testing.T) {
	for name, c := range map[string]struct{ address, to string }{
		"of a name":                    {"eu/x", "eu/x"},
		"of a pattern":                 {"eu/*", "eu/x"},
		"of a pattern, without any to": {"eu/*", ""},
	} {
		runSimulated(t, name, func(t *testing.T) {
			b, r := startQueueBroker(t, numberedTexts("eu/x", 50)...), start(t, patient)
			consumer := func() *manualClient { return r.recv(c.address, asQueue, withCapability("fingerpost:pattern")) }
			consumer().credit(1)
			r.pull(dataplane.Source{URL: b.url, To: c.to})
			pass(time.Second)
			h := consumer()
			h.accepts()
			if b.wantUnsettled(5*time.Second, 1, 1); h.arrived() != 49 {
				t.Errorf("the new consumer has %d messages", h.arrived())
			}
		})
	}
}

func TestADrainGetsWhatTheQueueHas(t *testing.T) {
	simulated(t, func(t *testing.T) {
		b, r := startQueueBroker(t, numberedTexts("", 25)...), start(t, patient)
		h := r.recv("NAME")
		r.pull(dataplane.Source{URL: b.url, To: "NAME"})
		pass(time.Second)
		for _, want := range []int{10, 20, 25} {
			h.conn.Do(func() { h.link.Grant(10); h.link.Drain() })
			if pass(time.Second); h.arrived() != want || h.credits() != 0 {
				t.Fatalf("%d messages have come, want %d; the credit is %d", h.arrived(), want, h.credits())
			}
		}
	})
}
