package dataplane_test

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestAMessageWaitsForItsReceiverBesideATapThatGetsItOnce(t *testing.T) {
	if rerunSimulated(t, TestAMessageWaitsForItsReceiverBesideATapThatGetsItOnce) {
		return
	}
	r := start(t, dataplane.Options{})
	tapped := r.quick("A", func(o *engine.AttachOptions) { o.Source.Capabilities = []wire.Symbol{"fingerpost:tap"} })
	to, s := r.recv("A"), r.send("A")
	sent := s.putAll(20)
	r.until("the tap has them", func() bool { return tapped.Load() == 20 })
	to.close()
	pass(600 * time.Millisecond)
	got := r.quick("A")
	for i, x := range append(sent, s.putAll(5)...) {
		if outcome := s.outcome(x); outcome != "accepted" {
			t.Fatalf("message %d is %s", i, outcome)
		}
	}
	if pass(time.Second); got.Load() != 25 || tapped.Load() != 25 {
		t.Errorf("the receiver has %d messages and the tap %d, want 25", got.Load(), tapped.Load())
	}
}

func TestAnOptionalRouteToTheSameHopLendsNoColumn(t *testing.T) {
	const down = "amqp://127.0.0.1:1/q"
	for name, rows := range map[string][]string{
		"its dead letter": {"A* --> " + down + " ; optional ; dead-letter=DLQ", "A --> " + down, "DLQ --> null"},
		"its timeout":     {"A* --> " + down + " ; optional ; timeout=10ms", "A --> " + down + " ; pick=first"},
	} {
		runSimulated(t, name, func(t *testing.T) {
			s, began := startWithTable(t, dataplane.Options{DeliveryTimeout: 2 * time.Second}, rows...).send("A"), time.Now()
			if got := s.outcome(s.put(body("", 1), false)); got != "released" || time.Since(began) < 2*time.Second {
				t.Errorf("the message is %s after %v", got, time.Since(began))
			}
		})
	}
	runSimulated(t, "its place in a group", func(t *testing.T) {
		s := startWithTable(t, dataplane.Options{}, "A* --> "+down+" ; optional", "A --> "+down+" ; pick=any", "A --> null ; pick=any").send("A")
		for range 4 {
			if got := s.outcome(s.put(body("", 1), false)); got != "accepted" {
				t.Errorf("the message is %s", got)
			}
		}
	})
}

// The group has the routes main, standby and reserve, and an optional route leads to the standby too.
func TestAnOptionalRouteToAHopOfAGroupChangesNoOutcome(t *testing.T) {
	rejected := &wire.State{Kind: wire.Rejected}
	for _, c := range []struct {
		name, columns string
		standby       *wire.State
		standbyWakes  time.Duration // when it gives credit
		mainReleases  time.Duration // when main releases the message; 0: it accepts
		keeper        string
	}{
		{"main keeps its share", "", rejected, 0, 0, "main"},
		{"the optional copy has timed out", "; timeout=100ms", isAccepted, 2 * time.Second, time.Second, "standby"},
		{"the optional copy times out later", "; timeout=1s", isAccepted, 2 * time.Second, time.Millisecond, "standby"},
		{"the optional copy has been released", "; retry=0", isReleased, 0, time.Second, "reserve"},
		{"the optional copy is released later", "", isReleased, time.Second, time.Millisecond, "reserve"},
		{"the optional copy has a dead letter", "; retry=0 ; dead-letter=DLQ", isReleased, 0, time.Second, "reserve"},
		{"the optional copy has been rejected", "", rejected, 0, time.Second, "DLQ"},
		{"the optional copy is rejected later", "", rejected, time.Second, time.Millisecond, "DLQ"},
	} {
		runSimulated(t, c.name, func(t *testing.T) {
			r := start(t, dataplane.Options{DeadLetter: "DLQ"})
			main, standby := r.recv("main"), r.recv("standby")
			hands := map[string]*manualClient{"main": main, "standby": standby, "reserve": r.answering("reserve", isAccepted), "DLQ": r.answering("DLQ", isAccepted)}
			standby.auto = func(a *arrival) { a.incoming.Settle(c.standby) }
			main.credit(1)
			r.mergeLines("A --> "+r.link("main")+" ; pick=any", "A --> "+r.link("standby")+" ; pick=any ; order=1",
				"A --> "+r.link("reserve")+" ; pick=any ; order=2", "A* --> "+r.link("standby")+" ; optional "+c.columns)
			defer time.AfterFunc(c.standbyWakes, func() { standby.credit(10) }).Stop()
			s := r.send("A")
			x := s.put(body("", 1), false)
			a, answer := main.message(0), isAccepted
			if pass(c.mainReleases); c.mainReleases > 0 {
				answer = isReleased
			}
			main.conn.Do(func() { a.incoming.Settle(answer) })
			if got := s.outcome(x); got != "accepted" || hands[c.keeper].arrived() != 1 {
				t.Errorf("the message is %s, and %s had it %d times", got, c.keeper, hands[c.keeper].arrived())
			}
		})
	}
}

func TestATapHidesNoDirectAddress(t *testing.T) {
	if rerunSimulated(t, TestATapHidesNoDirectAddress) {
		return
	}
	last, r := start(t, dataplane.Options{}, "inbox --> null"), startWithTable(t, dataplane.Options{}, "* --> route:log ; optional")
	r.quick("log")
	addr, err := r.node.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0", Direct: true})
	if err != nil {
		t.Fatal(err)
	}
	s := (&router{t: t, node: r.node, table: r.table, url: "amqp://" + addr.String()}).sender("")
	for _, c := range []struct{ to, want string }{{"amqp://" + last.hop + "/inbox", "Accepted"}, {"inbox", "Rejected amqp:not-found"}} {
		if got := r.verdict(s, message(c.to, "x")); got != c.want {
			t.Errorf("%s: got %s, want %s", c.to, got, c.want)
		}
	}
}
