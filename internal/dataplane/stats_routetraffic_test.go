package dataplane_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func (r *router) traffic(pattern, address string) admin.Traffic {
	return r.node.RouteTraffic(r.find(pattern, address).ID)
}

func (r *router) hopNamed(name string) dataplane.HopState {
	hops := r.node.Hops()
	return hops[slices.IndexFunc(hops, func(h dataplane.HopState) bool { return h.Hop == name })]
}

func TestACanaryThatRejectsIsSeenToFailAndToRecover(t *testing.T) {
	if rerunSimulated(t, TestACanaryThatRejectsIsSeenToFailAndToRecover) {
		return
	}
	stable, canary := start(t, dataplane.Options{}, "pay --> null"), start(t, dataplane.Options{})
	rejects := canary.answering("pay", &wire.State{Kind: wire.Rejected, Error: &wire.Error{Condition: "app:schema", Description: "no currency"}})
	a, b := "amqp://"+stable.hop, "amqp://"+canary.hop
	r := startWithTable(t, dataplane.Options{}, "pay --> "+a+" ; pick=any ; balance=weighted ; weight=9", "pay --> "+b+" ; pick=any ; balance=weighted ; weight=1")
	r.sendFor("pay", 10*time.Second)

	good, bad := r.traffic("pay", a), r.traffic("pay", b)
	if good.Outcomes != (admin.Outcomes{Accepted: 180}) || good.Failing {
		t.Errorf("the stable route has the outcomes %+v and failing %v, want 180 accepted and false", good.Outcomes, good.Failing)
	}
	if good.Rate < 17 || good.Rate > 19 {
		t.Errorf("the stable route has the rate %v, want 17 to 19", good.Rate)
	}
	const lastError = "rejected app:schema: no currency"
	for _, x := range []admin.Traffic{bad, r.hopNamed(b).Traffic} {
		if x.Outcomes != (admin.Outcomes{Rejected: 20}) || !x.Failing {
			t.Errorf("the canary has the outcomes %+v and failing %v, want 20 rejected and true", x.Outcomes, x.Failing)
		}
		if x.LastError != lastError {
			t.Errorf("the canary's last error is %q, want %q", x.LastError, lastError)
		}
		if x.Rate < 1.5 || x.Rate > 2.5 || x.FailureRate != x.Rate {
			t.Errorf("the canary has the rate %v and the failure rate %v, want them equal, from 1.5 to 2.5", x.Rate, x.FailureRate)
		}
	}
	if h := r.hopNamed(b); h.State != "connected" || !strings.HasSuffix(h.Reason, lastError) {
		t.Errorf("the canary is %s: %s", h.State, h.Reason)
	}
	if all := r.node.FailingRoutes(); len(all) != 0 {
		t.Errorf("the fault of the hop is reported again: %+v", all)
	}
	for _, h := range r.node.Stats().Hops {
		if want := map[string]uint64{a: 180, b: 20}[h.Hop]; h.Outcomes.Accepted+h.Outcomes.Failed() != want || h.SettleTime.Count != want {
			t.Errorf("%s has %+v and %d settle times, want %d", h.Hop, h.Outcomes, h.SettleTime.Count, want)
		}
	}

	rejects.close()
	canary.quick("pay")
	r.sendFor("pay", 15*time.Second)
	if h := r.hopNamed(b); h.Failing || h.Reason != "" {
		t.Errorf("after its repair, the canary has failing %v and the reason %q, want false and none", h.Failing, h.Reason)
	}
	if route := r.traffic("pay", b); route.Failing || route.FailureRate != 0 {
		t.Errorf("after its repair, the route has failing %v and the failure rate %v, want false and 0", route.Failing, route.FailureRate)
	}
	pass(20 * time.Second)
	if active := r.node.ActiveRoutes(); len(active) != 1 || active[0].Failed != 20 || active[0].Rate != 0 {
		t.Errorf("without traffic, these are active: %+v", active)
	}
}

func TestAHopThatGetsNothingMoreCeasesToFail(t *testing.T) {
	if rerunSimulated(t, TestAHopThatGetsNothingMoreCeasesToFail) {
		return
	}
	canary := start(t, dataplane.Options{})
	canary.answering("pay", &wire.State{Kind: wire.Rejected})
	hop := "amqp://" + canary.hop
	r := start(t, dataplane.Options{}, "pay --> "+hop)
	r.sendFor("pay", time.Second)
	for _, want := range []bool{true, false} {
		if pass(20 * time.Second); r.hopNamed(hop).Failing != want {
			t.Errorf("the hop has %+v, want failing %v", r.hopNamed(hop), want)
		}
	}
}

func TestARouteFailsIfItsReceiverRejects(t *testing.T) {
	if rerunSimulated(t, TestARouteFailsIfItsReceiverRejects) {
		return
	}
	r := start(t, dataplane.Options{})
	r.answering("pay", &wire.State{Kind: wire.Rejected, Error: &wire.Error{Condition: "app:schema"}})
	r.sendFor("pay", time.Second)
	if all := r.node.FailingRoutes(); len(all) != 1 || !strings.HasPrefix(all[0].Name, "pay --> link:") || !strings.HasSuffix(all[0].Reason, "rejected app:schema") {
		t.Errorf("these routes fail: %+v", all)
	}
}

func TestEachNameOfASplitHasItsOwnRate(t *testing.T) {
	if rerunSimulated(t, TestEachNameOfASplitHasItsOwnRate) {
		return
	}
	r := startWithTable(t, dataplane.Options{}, "in --> route:pay",
		"pay --> route:old ; pick=any ; balance=weighted ; weight=3", "pay --> route:new ; pick=any ; balance=weighted ; weight=1")
	r.quick("old")
	r.quick("new")
	r.sendFor("in", 4*time.Second)
	if got := fmt.Sprint(r.traffic("in", "route:pay").Rate, r.traffic("pay", "route:old").Rate, r.traffic("pay", "route:new").Rate); got != "20 15 5" {
		t.Errorf("the rates are %s", got)
	}
}

func TestTheTimeToSettleIsSampled(t *testing.T) {
	if rerunSimulated(t, TestTheTimeToSettleIsSampled) {
		return
	}
	next := start(t, dataplane.Options{}, "slow --> route:later")
	r := start(t, dataplane.Options{}, "slow --> amqp://"+next.hop)
	s := r.send("slow")
	later := next.recv("later")
	first := s.put(body("", 1), false)
	pass(2 * time.Second) // It waits for credit at the next router.
	later.accepts()
	s.outcome(first)
	for range 640 {
		s.outcome(s.put(body("", 1), false))
	}
	pass(time.Millisecond)
	h := r.node.Stats().Hops[0].SettleTime
	if h.Count < 105 || h.Count > 112 {
		t.Errorf("the histogram has %d samples, want 105 to 112", h.Count)
	}
	if h.Buckets[1] != h.Count-1 || h.Buckets[2.5] != h.Count {
		t.Errorf("the buckets are %v, want all but one of %d samples within 1s, and all within 2.5s", h.Buckets, h.Count)
	}
	if h.Sum < 1.9 || h.Sum > 2.5 {
		t.Errorf("the samples add up to %vs, want 1.9 to 2.5", h.Sum)
	}
}

func TestSamplesCoverAnHour(t *testing.T) {
	if rerunSimulated(t, TestSamplesCoverAnHour) {
		return
	}
	r := start(t, dataplane.Options{}, "A --> null")
	pass(10 * time.Minute)
	r.sendFor("A", time.Second)
	pass(55 * time.Minute)
	all := r.node.Samples()
	first, last := all[0], all[len(all)-1]
	if last.Time.Sub(first.Time) != time.Hour {
		t.Errorf("the samples cover %v, want an hour", last.Time.Sub(first.Time))
	}
	if first.Received != 0 {
		t.Errorf("the first sample has received %d, want 0", first.Received)
	}
	if last.Received != 20 || last.Accepted != 20 {
		t.Errorf("the last sample has received %d and accepted %d, want 20 and 20", last.Received, last.Accepted)
	}
	if last.ProcessMemory == 0 {
		t.Error("the last sample has no process memory, want some")
	}
}

func TestAHopThatSettlesNothingIsFailing(t *testing.T) {
	if rerunSimulated(t, TestAHopThatSettlesNothingIsFailing) {
		return
	}
	next := start(t, dataplane.Options{}, "other --> null")
	mute, hop := next.recv("pay"), "amqp://"+next.hop
	mute.credit(10)
	r := start(t, dataplane.Options{}, "pay --> "+hop+"/pay", "other --> "+hop+"/other")
	check := func(when string, hasReason, isFailing bool) {
		t.Helper()
		if h := r.hopNamed(hop); strings.Contains(h.Reason, "settled none") != hasReason || h.Failing != isFailing {
			t.Errorf("%s, the hop has %+v", when, h)
		}
		if slices.ContainsFunc(next.node.Links(), func(l dataplane.Link) bool { return l.Unanswered > 0 }) != hasReason {
			t.Errorf("%s, the links are %+v", when, next.node.Links())
		}
	}
	s := r.send("pay")
	s.put(body("", 1), false)
	pass(25 * time.Second)
	check("before the timeout", false, false)
	s.put(body("", 1), false)
	pass(10 * time.Second)
	check("after the timeout", true, true)
	r.sendFor("other", 2*time.Second)
	check("while another link settles", true, false)
	mute.close()
	pass(time.Second)
	check("after the outcomes", false, false)
}

func TestAHopThatClosesAfterTakingACopyCountsItAsModified(t *testing.T) {
	if rerunSimulated(t, TestAHopThatClosesAfterTakingACopyCountsItAsModified) {
		return
	}
	next := startBroker(t, brokerScript{mute: true})
	hop := next.url
	r := start(t, dataplane.Options{}, "pay --> "+hop)
	r.send("pay").put(body("", 1), false)
	pass(time.Second)
	next.stop()
	pass(35 * time.Second)
	want := "modified fingerpost:modified: the link to the hop broke before the outcome, and then " +
		hop + " did not take the message within 30s: connection refused"
	for _, x := range []admin.Traffic{r.traffic("pay", hop), r.hopNamed(hop).Traffic} {
		if x.Outcomes != (admin.Outcomes{Modified: 1}) || x.LastError != want {
			t.Errorf("got %+v", x)
		}
	}
}
