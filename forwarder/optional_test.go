package forwarder_test

import (
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// startWithTable is start for lines of a table file, which may have columns.
func startWithTable(t *testing.T, o forwarder.Options, lines ...string) *router {
	r := start(t, o)
	f, err := routetable.ParseFile("t.routes", []byte(strings.Join(lines, "\n")))
	if err != nil {
		t.Fatal(err)
	}
	r.edited(r.table.LoadFile(f, routetable.LoadMerge))
	return r
}

func TestAMessageWaitsForItsReceiverBesideATapThatGetsItOnce(t *testing.T) {
	if rerunSimulated(t, TestAMessageWaitsForItsReceiverBesideATapThatGetsItOnce) {
		return
	}
	r := start(t, forwarder.Options{})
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
			s, began := startWithTable(t, forwarder.Options{DeliveryTimeout: 2 * time.Second}, rows...).send("A"), time.Now()
			if got := s.outcome(s.put(body("", 1), false)); got != "released" || time.Since(began) < 2*time.Second {
				t.Errorf("the message is %s after %v", got, time.Since(began))
			}
		})
	}
	runSimulated(t, "its place in a group", func(t *testing.T) {
		s := startWithTable(t, forwarder.Options{}, "A* --> "+down+" ; optional", "A --> "+down+" ; pick=any", "A --> null ; pick=any").send("A")
		for range 4 {
			if got := s.outcome(s.put(body("", 1), false)); got != "accepted" {
				t.Errorf("the message is %s", got)
			}
		}
	})
}

func TestATapHidesNoDirectAddress(t *testing.T) {
	if rerunSimulated(t, TestATapHidesNoDirectAddress) {
		return
	}
	last, r := start(t, forwarder.Options{}, "inbox --> null"), startWithTable(t, forwarder.Options{}, "* --> route:log ; optional")
	r.quick("log")
	addr, err := r.node.ListenWith(forwarder.ListenOptions{Address: "127.0.0.1:0", Direct: true})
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
