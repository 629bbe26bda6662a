package dataplane_test

import (
	"context"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// The group's second route is a name. It leads to two receivers, of which x has a copy already and releases it.
func TestAFailoverToANameNeedsEveryRequiredHopOfIt(t *testing.T) {
	for name, c := range map[string]struct {
		lines []string
		want  string
	}{
		"x had an optional copy":        {[]string{"A* --> route:x ; optional"}, "modified"},
		"both had optional copies":      {[]string{"A* --> route:x ; optional", "A* --> route:y ; optional"}, "modified"},
		"x had another group's copy":    {[]string{"A* --> $x ; pick=first", "A* --> $y ; pick=first"}, "modified"},
		"x is optional behind the name": {[]string{"BOTH --> route:x ; optional"}, "accepted"},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := start(t, dataplane.Options{DeliveryTimeout: 2 * time.Second})
			r.answering("main", isReleased)
			r.answering("y", isAccepted)
			x := r.recv("x")
			x.auto = func(a *arrival) { a.incoming.Settle(isReleased) }
			lines := append([]string{"A --> route:main ; pick=first", "A --> route:BOTH ; pick=first"}, c.lines...)
			if c.want != "accepted" {
				lines = append(lines, "BOTH --> route:x")
			}
			r.mergeLines(strings.NewReplacer("$x", r.link("x"), "$y", r.link("y")).Replace(strings.Join(lines, "\n")), "BOTH --> route:y")
			defer time.AfterFunc(time.Second, func() { x.credit(1000) }).Stop()
			s := r.send("A")
			if got := s.outcome(s.put(body("", 1), false)); !strings.HasPrefix(got, c.want) {
				t.Errorf("the message is %s, want %s", got, c.want)
			}
		})
	}
}

func TestALargeMessageFailsOverToEveryHopOfAName(t *testing.T) {
	if rerunSimulated(t, TestALargeMessageFailsOverToEveryHopOfAName) {
		return
	}
	r := startWithTable(t, dataplane.Options{DeliveryTimeout: 2 * time.Second},
		"A --> amqp://127.0.0.1:1/q ; pick=first", "A --> route:BOTH ; pick=first", "BOTH --> route:x", "BOTH --> route:y")
	r.node.StreamEarly()
	x, y, s := r.answering("x", isAccepted), r.answering("y", isAccepted), r.send("A")
	if got := s.outcome(s.put(large("", 3*mib/2), false)); got != "accepted" || x.arrived() != 1 || y.arrived() != 1 {
		t.Errorf("the message is %s; x had it %d times, and y %d times", got, x.arrived(), y.arrived())
	}
}

func TestAGroupPassesOverANameWhoseHopsAreAllDown(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := startWithTable(t, dataplane.Options{}, "A --> route:BOTH ; pick=first", "A --> route:standby ; pick=first",
			"BOTH --> amqp://127.0.0.1:1/q", "BOTH --> amqp://127.0.0.1:2/q")
		r.answering("standby", isAccepted)
		s := r.send("A")
		s.put(text("", "finds them down"), false)
		pass(time.Second)
		s.wantAcceptedAtOnce(s.put(text("", "takes the standby"), false))
	})
}

func TestAMessageThatCrashesItsHopsInTurnEnds(t *testing.T) {
	runSimulated(t, "two hops", func(t *testing.T) {
		const timeout = 10 * time.Second
		r := start(t, dataplane.Options{DeliveryTimeout: timeout})
		var crashes atomic.Int32
		for range 2 {
			var downUntil atomic.Int64
			crash := func(c *amqp.Conn, _ *engine.Link) {
				crashes.Add(1)
				downUntil.Store(time.Now().Add(time.Second).UnixNano())
				go c.Abort(io.EOF)
			}
			b := &broker{t: t, script: brokerScript{fails: func(*wire.Message) failure { return crash }}}
			ln := listen(t)
			go ln.Serve(func(nc net.Conn) *amqp.Conn {
				if time.Now().UnixNano() < downUntil.Load() {
					nc.Close()
				}
				return b.take(nc)
			}, func(*amqp.Conn, error) {})
			t.Cleanup(func() { ln.Close(context.Background()) })
			r.mergeLines("q --> amqp://" + ln.Addr().String() + "/q ; pick=first")
		}
		s := r.send("q")
		x := s.put(body("", 1), false)
		pass(3 * timeout)
		var got string
		s.conn.Do(func() { got = x.String() })
		if got != "modified failed" || crashes.Load() < 3 {
			t.Errorf("after %d crashes the outcome is %q", crashes.Load(), got)
		}
	})
}
