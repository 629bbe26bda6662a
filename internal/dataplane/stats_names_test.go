package dataplane_test

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// startCanary starts routers that send a quarter of pay to pay-new. The last has the worker of pay-old.
func startCanary(t *testing.T, members int) (c cluster) {
	for range members {
		c = append(c, startWithTable(t, patient, weighted("route:pay-old", 3), weighted("route:pay-new", 1)))
	}
	if members > 1 {
		c.introduce()
	}
	c[members-1].recv("pay-old", asQueue).accepts()
	return c
}

// causedBy sums what the members have counted for each route of a pattern.
func (c cluster) causedBy(pattern string) []admin.Caused {
	pass(time.Millisecond)
	sums := make([]admin.Caused, len(c[0].standings(pattern)))
	for _, r := range c {
		for i, s := range r.standings(pattern) {
			sums[i].Made += s.Caused.Made
			sums[i].Accepted += s.Caused.Accepted
			sums[i].Failed += s.Caused.Failed
			sums[i].Released += s.Caused.Released
			sums[i].PreSettled += s.Caused.PreSettled
		}
	}
	return sums
}

func (c cluster) wantCaused(pattern string, want ...admin.Caused) {
	c[0].t.Helper()
	if got := c.causedBy(pattern); !slices.Equal(got, want) {
		c[0].t.Errorf("the routes of %s have caused %+v, want %+v", pattern, got, want)
	}
}

func (r *router) wantCanary(failedShare float64, isOutlier bool) {
	r.t.Helper()
	all := r.standings("pay")
	if all[0].FailedShare != 0 || all[0].Outlier {
		r.t.Errorf("the stable route has the failed share %v and outlier %v, want 0 and false", all[0].FailedShare, all[0].Outlier)
	}
	if all[1].FailedShare != failedShare || all[1].Outlier != isOutlier {
		r.t.Errorf("the canary has the failed share %v and outlier %v, want %v and %v", all[1].FailedShare, all[1].Outlier, failedShare, isOutlier)
	}
	if problems := r.observer().Outliers(); (len(problems) == 1) != isOutlier {
		r.t.Errorf("the outliers are %+v", problems)
	}
}

func TestACanaryBehindANameIsJudgedByItsOwnCopies(t *testing.T) {
	for name, test := range map[string]func(t *testing.T, c cluster, workers *router){
		"rejects": func(t *testing.T, c cluster, workers *router) {
			w := workers.recv("pay-new", asQueue)
			w.answerWith(&wire.State{Kind: wire.Rejected, Error: &wire.Error{Condition: "app:schema"}})
			w.credit(1000)
			c.awaitAgreement()
			c[0].sendEvery(10*time.Millisecond, 240)
			c.wantCaused("pay", admin.Caused{Made: 180, Accepted: 180}, admin.Caused{Made: 60, Failed: 60})
			c[0].wantCanary(1, true)
			for _, r := range c[1:] {
				r.wantCanary(0, false)
			}
			if x := c[0].traffic("pay", "route:pay-new"); x.LastError != "rejected app:schema" || x.Outcomes != (admin.Outcomes{}) || x.Rate == 0 {
				t.Errorf("the route has %+v", x)
			}
			var sum admin.Outcomes
			var copied uint64
			for _, series := range c[0].node.Stats().Routes {
				sum.Add(series.Outcomes)
				copied += series.Copied
			}
			if sum != (admin.Outcomes{Accepted: 180, Rejected: 60}) || copied != 240 {
				t.Errorf("the metrics have %d copies and %+v", copied, sum)
			}

			c[len(c)/2].sendEvery(10*time.Millisecond, 40)
			c.wantCaused("pay", admin.Caused{Made: 210, Accepted: 210}, admin.Caused{Made: 70, Failed: 70})
		},
		"crashes at every third message": func(t *testing.T, c cluster, workers *router) {
			s := c[0].send("pay")
			for range 20 {
				w := workers.recv("pay-new", asQueue)
				w.credit(10)
				c.awaitAgreement()
				for i := range 3 {
					for w.arrived() == i {
						s.put(body("", 1), false)
						pass(10 * time.Millisecond)
					}
					if i < 2 {
						w.accept(w.message(i))
					}
				}
				w.cut()
				pass(10 * time.Millisecond)
			}
			if got := c.causedBy("pay")[1]; got != (admin.Caused{Made: 60, Accepted: 40, Failed: 20}) {
				t.Errorf("the canary has caused %+v", got)
			}
			c[0].wantRoles("pay", "100%, down:no receiver")
			c[0].wantCanary(1.0/3, true)
			pass(15 * time.Second)
			c[0].wantCanary(1.0/3, false) // It stays away.
			workers.recv("pay-new", asQueue)
			c.awaitAgreement()
			c[0].wantCanary(1.0/3, true)
		},
		"never answers": func(t *testing.T, c cluster, workers *router) {
			workers.recv("pay-new", asQueue).credit(1000)
			c.awaitAgreement()
			c[0].send("pay").putAll(40)
			c.wantCaused("pay", admin.Caused{Made: 30, Accepted: 30}, admin.Caused{Made: 10})
			c[0].wantCanary(0, false)
		},
		"releases": func(t *testing.T, c cluster, workers *router) {
			w := workers.recv("pay-new", asQueue)
			w.answerWith(&wire.State{Kind: wire.Released})
			w.credit(1000)
			c.awaitAgreement()
			c[0].sendEvery(10*time.Millisecond, 40)
			released := uint64(w.arrived())
			c.wantCaused("pay", admin.Caused{Made: 40, Accepted: 40}, admin.Caused{Made: released, Released: released})
			c[0].wantCanary(1, false)
		},
		"gets pre-settled messages": func(t *testing.T, c cluster, workers *router) {
			workers.recv("pay-new", asQueue).credit(1000)
			c.awaitAgreement()
			s := c[0].send("pay")
			for range 40 {
				s.put(body("", 1), true)
			}
			c.wantCaused("pay", admin.Caused{Made: 30, PreSettled: 30}, admin.Caused{Made: 10, PreSettled: 10})
		},
		"has a tap that rejects, and other senders": func(t *testing.T, c cluster, workers *router) {
			workers.recv("pay-new", asQueue).accepts()
			c[0].answering("watch", &wire.State{Kind: wire.Rejected})
			c[0].mergeLines("pay-new --> route:watch ; optional")
			c.awaitAgreement()
			c[0].sendEvery(10*time.Millisecond, 40)
			c[0].send("pay-new").putAll(5)
			c.wantCaused("pay", admin.Caused{Made: 30, Accepted: 30}, admin.Caused{Made: 10, Accepted: 10})
			c[0].wantCanary(0, false)
		},
	} {
		for _, members := range []int{1, 3} {
			runSimulated(t, fmt.Sprintf("%s, %d routers", name, members), func(t *testing.T) {
				c := startCanary(t, members)
				test(t, c, c[members-1])
			})
		}
	}
}

func TestWhichRoutesCountACopy(t *testing.T) {
	const first = " ; pick=first"
	accepted := admin.Caused{Made: 1, Accepted: 1}
	released := admin.Caused{Made: 1, Released: 1}
	for name, c := range map[string]struct {
		routes []string
		want   []admin.Caused // for the routes of q
	}{
		"a route to a hop":       {[]string{"q --> $GOOD"}, []admin.Caused{accepted}},
		"a chain of names":       {[]string{"q --> route:a", "a --> route:b", "b --> $GOOD"}, []admin.Caused{accepted}},
		"a fan-out behind it":    {[]string{"q --> route:a", "a --> $GOOD", "a* --> $BAD"}, []admin.Caused{{Made: 2, Accepted: 1, Failed: 1}}},
		"null":                   {[]string{"q --> route:a" + first, "q --> null", "a --> null"}, []admin.Caused{{}, {}}},
		"a name without a route": {[]string{"q --> route:a", "q --> $GOOD"}, []admin.Caused{{}, accepted}},
		"one hop behind two names": {
			[]string{"q --> route:a", "q --> route:b", "a --> $GOOD", "b --> $GOOD"}, []admin.Caused{accepted, accepted},
		},
		"two ways to one hop": {
			[]string{"q --> route:a", "a --> route:b", "a --> $GOOD", "b --> $GOOD"}, []admin.Caused{accepted},
		},
		"a failover behind the name": {
			[]string{"q --> route:a", "a --> $BUSY" + first, "a --> $GOOD" + first}, []admin.Caused{{Made: 2, Accepted: 1, Released: 1}},
		},
		"a failover from a hop that never had it": {
			[]string{"q --> route:a", "a --> $GONE" + first, "a --> $GOOD" + first}, []admin.Caused{accepted},
		},
		"a failover to a fan-out": {
			[]string{"q --> route:a" + first, "q --> route:b" + first, "a --> $BUSY", "b --> $GOOD", "b --> $BAD"},
			[]admin.Caused{released, {Made: 2, Accepted: 1, Failed: 1}},
		},
		"a pick that needs a mirror's copy": {
			[]string{"q --> route:a" + first, "q --> route:b ; optional", "a --> $BAD", "b --> $BAD"},
			[]admin.Caused{{Made: 1, Failed: 1}, {}},
		},
	} {
		runSimulated(t, name, func(t *testing.T) {
			hop := start(t, dataplane.Options{}, "good --> null")
			hop.answering("bad", &wire.State{Kind: wire.Rejected})
			gone := start(t, dataplane.Options{})
			gone.node.Stop(t.Context())
			hops := strings.NewReplacer("$GOOD", hop.url+"/good", "$BAD", hop.url+"/bad", "$BUSY", "route:busy", "$GONE", gone.url)
			r := startWithTable(t, dataplane.Options{LenientFanOut: true}, hops.Replace(strings.Join(c.routes, "\n")))
			r.answering("busy", &wire.State{Kind: wire.Released})
			s := r.send("q")
			s.outcome(s.put(body("", 1), false))
			cluster{r}.wantCaused("q", c.want...)
		})
	}
}

// prepareThroughNames is prepareLoad with two names between the sender and its receiver.
func prepareThroughNames(t testing.TB, n int) (run func()) {
	front := start(t, dataplane.Options{}, "Q --> route:a", "a --> route:b")
	return prepareBetween(t, front, front, func() {
		front.addRoute("b", front.link("Q"))
	}, false, 100, 1, n)
}

func TestCountingForNamesAllocatesNothing(t *testing.T) {
	const n = 10_000
	run := prepareThroughNames(t, n)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	run()
	runtime.ReadMemStats(&after)
	if per := float64(after.Mallocs-before.Mallocs) / n; per > allocationsAllowed {
		t.Errorf("%.2f allocations a message", per)
	}
}

func BenchmarkThroughNames(b *testing.B) {
	run := prepareThroughNames(b, b.N)
	b.ReportAllocs()
	b.ResetTimer()
	run()
}
