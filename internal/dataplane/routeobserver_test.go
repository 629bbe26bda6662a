package dataplane_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

func (r *router) wantRoles(pattern, want string) {
	r.t.Helper()
	var roles []string
	for _, s := range r.standings(pattern) {
		roles = append(roles, strings.TrimSuffix(s.Role+":"+s.DownReason, ":"))
	}
	if got := strings.Join(roles, ", "); got != want {
		r.t.Errorf("the roles of %s are %s, want %s", pattern, got, want)
	}
}

// startRejecting starts a hop for the name pay. It rejects every nth message, or none while n is 0.
func startRejecting(t *testing.T, n int64) (url string, every *atomic.Int64) {
	hop := start(t, dataplane.Options{})
	every = new(atomic.Int64)
	every.Store(n)
	rejected := &wire.State{Kind: wire.Rejected, Error: &wire.Error{Condition: "app:schema"}}
	var count int64
	h := hop.recv("pay")
	h.conn.Do(func() {
		h.auto = func(a *arrival) {
			count++
			if n := every.Load(); n > 0 && count%n == 0 {
				a.incoming.Settle(rejected)
			} else {
				a.incoming.Settle(isAccepted)
			}
		}
	})
	h.credit(1 << 20)
	return hop.url, every
}

func weighted(address string, weight int) string {
	return fmt.Sprintf("pay --> %s ; pick=any ; balance=weighted ; weight=%d", address, weight)
}

func TestARouteToANameShowsTheFailuresBehindIt(t *testing.T) {
	simulated(t, func(t *testing.T) {
		hop, _ := startRejecting(t, 4)
		r := startWithTable(t, dataplane.Options{}, "pay --> route:bad", "bad --> "+hop+"/pay")
		r.sendEvery(10*time.Millisecond, 200)
		if got := r.standings("pay")[0].FailedShare; got != 0.25 {
			t.Errorf("the failed share is %v, want 0.25", got)
		}
	})
}

func TestTheWarningOfAnOutlierGivesTheReasonAndEnds(t *testing.T) {
	simulated(t, func(t *testing.T) {
		a, _ := startRejecting(t, 0)
		b, rejectsEvery := startRejecting(t, 5)
		r := startWithTable(t, dataplane.Options{}, weighted("route:old", 1), weighted("route:new", 1), "old --> "+a, "new --> "+b)
		r.sendEvery(10*time.Millisecond, 200)
		const reason = "20% of its last 100 copies failed, against 0% for the others; last error: rejected app:schema"
		if all := r.observer().Outliers(); len(all) != 1 || all[0].Name != "pay --> route:new" || all[0].Statement() != reason {
			t.Errorf("got %+v", all)
		}
		if got := r.standings("new")[0]; got.FailedShare != 0.2 || got.Outlier {
			t.Errorf("the route behind the name has %+v", got)
		}
		r.setDrain(b, true)
		r.wantRoles("pay", "100%, down:drained")
		if all := r.observer().Outliers(); all != nil {
			t.Errorf("a drained route has %+v", all)
		}
		r.setDrain(b, false)
		rejectsEvery.Store(0)
		r.sendEvery(30*time.Millisecond, 600)
		if got := r.standings("pay")[1]; got.FailedShare != 0 || got.Outlier {
			t.Errorf("after its repair, the route has %+v", got)
		}
	})
}

func TestAReplacedCanaryIsNotBlamedForItsPredecessor(t *testing.T) {
	simulated(t, func(t *testing.T) {
		a, _ := startRejecting(t, 0)
		bad, _ := startRejecting(t, 2)
		good, _ := startRejecting(t, 0)
		r := startWithTable(t, dataplane.Options{}, weighted(bad, 1), weighted(a, 1))
		r.sendEvery(20*time.Millisecond, 350)
		r.edited(r.table.Replace("pay", good, routetable.WithPick(routetable.PickAny)))
		r.wantRoles("pay", "50%, 50%")
		for range 20 {
			if all := r.observer().Outliers(); all != nil {
				t.Fatalf("got %+v", all)
			}
			r.sendEvery(100*time.Millisecond, 10)
		}
	})
}

func TestAFaultOfTheWholeGroupLeavesNoOutlierBehind(t *testing.T) {
	simulated(t, func(t *testing.T) {
		a, atA := startRejecting(t, 3)
		b, atB := startRejecting(t, 3)
		r := startWithTable(t, dataplane.Options{}, weighted(a, 9), weighted(b, 1))
		r.sendEvery(20*time.Millisecond, 500)
		atA.Store(0)
		atB.Store(0)
		for range 8 {
			r.sendEvery(50*time.Millisecond, 100)
			if all := r.observer().Outliers(); all != nil {
				t.Fatalf("got %+v", all)
			}
		}
	})
}

// dialLog is a network that records what is dialled.
type dialLog struct {
	dataplane.Network
	mu    sync.Mutex
	dials map[string]int
}

func (l *dialLog) Dial(ctx context.Context, address string) (net.Conn, error) {
	l.mu.Lock()
	l.dials["amqp://"+address]++
	l.mu.Unlock()
	return l.Network.Dial(ctx, address)
}

func (l *dialLog) count(url string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dials[url]
}

func TestTheNextStandbyIsCheckedOnceItsGroupIsInUse(t *testing.T) {
	for _, mode := range []string{"message", "link"} {
		runSimulated(t, mode, func(t *testing.T) {
			network := &dialLog{Network: networkOf(t), dials: map[string]int{}}
			r, a, b := startWithBrokers(t, brokerScript{}, dataplane.Options{Network: network})
			c := startBroker(t, brokerScript{})
			for _, name := range []string{"p", "q"} {
				for _, hop := range []*broker{a, b, c} {
					r.mergeLines(name + " --> " + hop.url + " ; pick=first ; mode=" + mode)
				}
			}
			pass(time.Minute)
			if n := network.count(b.url); n != 0 {
				t.Errorf("the edit has led to %d dials", n)
			}
			r.sendFor("p", time.Second)
			r.sendFor("q", time.Second)
			pass(time.Minute)
			if n, last := network.count(b.url), network.count(c.url); n < 10 || n > 13 || last != 0 {
				t.Errorf("in a minute, the standbys were dialled %d and %d times", n, last)
			}
			r.wantRoles("q", "active, standby, standby")

			restore := powerLoss.hit(t, b.url)
			pass(15 * time.Second)
			all := r.observer().DownStandbys()
			switch {
			case len(all) != 1 || all[0].Name != b.url || all[0].Pattern != "p":
				t.Errorf("the standbys that are down are %+v, want only %s of the pattern p", all, b.url)
			case r.hopNamed(b.url).Reason != all[0].Reason+": "+all[0].Error:
				t.Errorf("the hop has the reason %q, want the standby's %q", r.hopNamed(b.url).Reason, all[0].Reason)
			}
			r.wantRoles("q", "active, down:unreachable, standby")
			restore()
			pass(15 * time.Second)
			r.wantRoles("q", "active, standby, standby")

			r.setDrain(b.url, true)
			pass(5 * time.Second)
			before := network.count(b.url)
			pass(time.Minute)
			if n, last := network.count(b.url)-before, network.count(c.url); n != 0 || last == 0 {
				t.Errorf("the drained standby was dialled %d times, and the next one %d times", n, last)
			}
		})
	}
}

func TestAStandbyIsUsedAtOnceAlthoughItsLastCheckFailed(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r, a, b := startWithBrokers(t, brokerScript{}, dataplane.Options{}, firstOfTwo...)
		restore := powerLoss.hit(t, b.url)
		r.sendFor("q", time.Second)
		pass(15 * time.Second)
		if standby := r.node.RowCounters(r.find("q", b.url+"/q")); !standby.LastUsed.IsZero() {
			t.Errorf("the standby has had no message, but has %+v", standby)
		}
		restore()
		r.setDrain(a.url, true)
		r.sendFor("q", 50*time.Millisecond)
		r.wantRoles("q", "down:drained, active")
		if got := b.bodies(); len(got) != 1 {
			t.Errorf("the standby has %q", got)
		}
	})
}

func TestAStandbyWhoseHostIsCapturedIsNotChecked(t *testing.T) {
	simulated(t, func(t *testing.T) {
		network := &dialLog{Network: networkOf(t), dials: map[string]int{}}
		r, _, _ := startWithBrokers(t, brokerScript{}, dataplane.Options{Network: network},
			"q/* --> $A/q ; pick=first", "q/* --> amqp://$1.example/q ; pick=first")
		r.sendFor("q/b", time.Second)
		pass(time.Minute)
		network.mu.Lock()
		defer network.mu.Unlock()
		for url := range network.dials {
			if strings.Contains(url, "example") {
				t.Errorf("%s was dialled", url)
			}
		}
	})
}

func TestTheWarningOfAMissingQueueEndsWithItsRoute(t *testing.T) {
	for name, edit := range map[string]func(*routetable.Table, string) (routetable.Change, error){
		"delete": func(table *routetable.Table, hop string) (routetable.Change, error) {
			return table.Delete("q", hop+"/typo")
		},
		"replace": func(table *routetable.Table, hop string) (routetable.Change, error) {
			return table.Replace("q", hop+"/q")
		},
	} {
		runSimulated(t, name, func(t *testing.T) {
			missing := func(target *wire.Target) *engine.LinkError {
				if target.Address != "typo" {
					return nil
				}
				return &engine.LinkError{Condition: wire.CondNotFound}
			}
			r, a, _ := startWithBrokers(t, brokerScript{refuses: missing}, dataplane.Options{}, "q --> $A/typo")
			isReported := func() bool {
				return slices.ContainsFunc(r.node.Hops(), func(h dataplane.HopState) bool { return h.Reason != "" })
			}
			r.send("q").put(body("", 1), false)
			pass(time.Second)
			r.addRoute("other", a.url+"/other")
			r.edited(r.table.Delete("other", a.url+"/other"))
			pass(time.Second)
			r.wantRoles("q", "down:not taking messages")
			if !isReported() {
				t.Errorf("the refusal is not reported: %+v", r.node.Hops())
			}
			r.edited(edit(r.table, a.url))
			for range 45 { // The copy waits until its timeout.
				pass(time.Second)
				if isReported() {
					t.Fatalf("the refusal is still reported: %+v", r.node.Hops())
				}
			}
		})
	}
}
