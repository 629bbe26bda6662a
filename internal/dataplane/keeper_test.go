package dataplane_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// deadHop refuses connections.
const deadHop = "amqp://127.0.0.1:1/jobs"

// shovel attaches a sender that names itself as RabbitMQ's shovel does.
func (r *router) shovel(address string) *manualClient {
	r.t.Helper()
	o := engine.AttachOptions{Role: engine.RoleSender, Source: &wire.Source{}, Target: &wire.Target{Address: address, HasAddress: true}}
	return r.connect(o, engine.Config{Properties: wire.Map{{Key: wire.Symbol("product"), Value: "AMQP 1.0 client"}}})
}

func (h *manualClient) wantEachOnce(n int) {
	h.t.Helper()
	if got := h.texts(); len(got) != n || len(slices.Compact(slices.Sorted(slices.Values(got)))) != n {
		h.t.Errorf("the receiver got %v, want %d messages once each", got, n)
	}
}

func TestAShovelOutlastsALateReceiver(t *testing.T) {
	runLayouts(t, "", func(t *testing.T, near, far *router) {
		letters := near.withDeadLetter()
		s := near.shovel("jobs")
		sent := s.putNumbers(1, false)
		pass(longWait)
		s.wantOutcomes(sent, "")
		worker := far.accepting("jobs")
		s.wantAccepted(sent...)
		worker.wantEachOnce(1)
		letters.wantEachOnce(0)
	})
}

func TestAShovelOutlastsAHungReceiverAndItsRestart(t *testing.T) {
	runLayouts(t, "", func(t *testing.T, near, far *router) {
		letters := near.withDeadLetter()
		hung := far.recv("jobs", asQueue)
		pass(time.Second)
		s := near.shovel("jobs")
		sent := s.putNumbers(10, false)
		pass(longWait)
		hung.close()
		pass(longWait)
		s.wantOutcomes(sent, "")
		worker := far.recv("jobs", asQueue).accepts()
		pass(time.Minute)
		s.wantOutcomes(sent, "accepted:10")
		worker.wantEachOnce(10)
		letters.wantEachOnce(0)
	})
}

func TestAShovelsMessagesFollowAnEditInOrder(t *testing.T) {
	for name, c := range map[string]struct{ before, after []string }{
		"the route is replaced":          {[]string{"in --> " + deadHop}, []string{"in --> route:new"}},
		"it has a long timeout":          {[]string{"in --> " + deadHop + " ; timeout=24h"}, []string{"in --> route:new"}},
		"a route behind a name":          {[]string{"in --> route:x", "x --> " + deadHop}, []string{"in --> route:x", "x --> route:new"}},
		"a standby is added":             {[]string{"in --> " + deadHop}, []string{"in --> " + deadHop + " ; pick=first", "in --> route:new ; pick=first"}},
		"another route has had its copy": {[]string{"in --> route:audit", "in --> " + deadHop}, []string{"in --> route:audit", "in --> route:new"}},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := startWithTable(t, dataplane.Options{}, c.before...)
			audit := r.accepting("audit")
			successor := r.accepting("new")
			tap := r.accepting("tap")
			r.mergeLines("in* --> route:tap ; optional")
			s := r.shovel("in")
			sent := s.putNumbers(10, false)
			pass(longWait)
			s.wantOutcomes(sent, "")
			audited := audit.arrived()

			r.load(append(c.after, "in* --> route:tap ; optional")...)
			pass(time.Second)
			s.wantOutcomes(sent, "accepted:10")
			successor.wantNumbers(t, 0, 10)
			tap.wantEachOnce(10)
			audit.wantEachOnce(audited)
		})
	}
}

func TestARetryGivesNoSecondCopyToWhatHasAccepted(t *testing.T) {
	for name, routes := range map[string][]string{
		"a failover to a name": {
			"in --> route:unwilling ; pick=first", "in --> route:both ; pick=first",
			"both --> route:a", "both --> route:audit",
		},
		"a failover to a name with a split": {
			"in --> route:unwilling ; pick=first", "in --> route:both ; pick=first",
			"both --> route:split", "both --> route:audit",
			"split --> FAR/a ; pick=any ; balance=round-robin", "split --> FAR/b ; pick=any ; balance=round-robin",
		},
		"a split of names that lead to routers": {
			"in --> route:split", "in --> route:audit",
			"split --> route:x ; pick=any ; balance=round-robin", "split --> route:y ; pick=any ; balance=round-robin",
			"x --> FAR/a", "y --> FAR/b",
		},
		"a split of a hop and a name": {
			"in --> route:split", "in --> route:audit",
			"split --> FAR/a ; pick=any ; balance=round-robin", "split --> route:b ; pick=any ; balance=round-robin",
		},
	} {
		runSimulated(t, name, func(t *testing.T) {
			far := start(t, dataplane.Options{})
			r := startWithTable(t, dataplane.Options{}, strings.Split(strings.ReplaceAll(strings.Join(routes, "\n"), "FAR", far.url), "\n")...)
			workers := []*manualClient{r.accepting("a"), r.accepting("b"), far.accepting("a"), far.accepting("b")}
			r.answering("unwilling", isReleased)
			audit := r.answering("audit", isReleased)
			s := r.shovel("in")
			sent := s.putNumbers(1, false)
			pass(time.Minute)
			s.wantOutcomes(sent, "")
			audit.answerWith(isAccepted)
			pass(time.Minute)
			s.wantOutcomes(sent, "accepted:1")
			copies := 0
			for _, w := range workers {
				copies += w.arrived()
			}
			if copies != 1 {
				t.Errorf("the workers got %d copies, want 1", copies)
			}
		})
	}
}

func TestAShovelsMessageInDoubtFollowsAnEditAsARepeat(t *testing.T) {
	simulated(t, func(t *testing.T) {
		far := start(t, dataplane.Options{})
		far.recv("jobs").credit(1)
		r := start(t, dataplane.Options{}, "in --> "+far.url+"/jobs")
		successor := r.accepting("new")
		s := r.shovel("in")
		sent := s.putNumbers(1, false)
		pass(time.Second)
		far.stopAtOnce()
		pass(longWait)
		r.edited(r.table.Replace("in", "route:new"))
		s.wantAccepted(sent...)
		if h := successor.message(0).message.Header; h == nil || h.DeliveryCount != 1 {
			t.Errorf("got the header %+v, want the delivery count 1", h)
		}
	})
}

func TestAShovelsJobOutlastsItsWorker(t *testing.T) {
	for name, leave := range map[string]func(*manualClient){"closes": (*manualClient).close, "crashes": (*manualClient).cut} {
		runLayouts(t, name, func(t *testing.T, near, far *router) {
			first := far.recv("jobs", asQueue, modeUnsettled)
			first.credit(1)
			pass(time.Second)
			s := near.shovel("jobs")
			sent := s.putNumbers(1, false)
			first.message(0)
			leave(first)
			pass(longWait)
			s.wantOutcomes(sent, "")
			second := far.recv("jobs", asQueue).accepts()
			pass(time.Minute)
			s.wantOutcomes(sent, "accepted:1")
			if h := second.message(0).message.Header; h == nil || h.DeliveryCount != 1 {
				t.Errorf("got the header %+v, want the delivery count 1", h)
			}
		})
	}
}

func TestAJobThatKillsEachWorkerReturnsToItsShovel(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{})
		s := r.shovel("jobs")
		sent := s.putNumbers(1, false)
		for range 11 {
			s.wantOutcomes(sent, "")
			worker := r.recv("jobs", asQueue, modeUnsettled)
			worker.credit(1)
			worker.message(0)
			worker.cut()
			pass(5 * time.Second)
		}
		s.wantOutcomes(sent, "modified failed:1")
	})
}

func TestWhatAShovelIsStillTold(t *testing.T) {
	for name, c := range map[string]struct {
		route  string
		answer *wire.State
		ttl    time.Duration
		want   string
	}{
		"a route's own timeout": {route: "in --> " + deadHop + " ; timeout=1m", want: "released:1"},
		"a ttl":                 {route: "in --> " + deadHop, ttl: time.Minute, want: "rejected fingerpost:expired:1"},
		"a ttl without a route": {ttl: time.Minute, want: "rejected fingerpost:expired:1"},
		"a rejection":           {route: "in --> route:jobs", answer: isRejected, want: "rejected x:no:1"},
		"a failure":             {route: "in --> route:jobs", answer: isModified, want: "modified failed:1"},
		"a route's retry limit": {route: "in --> route:jobs ; retry=2", answer: isReleased, want: "released:1"},
		"but no other release":  {route: "in --> route:jobs", answer: isReleased},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := startWithTable(t, dataplane.Options{}, c.route, "other --> null")
			r.answering("jobs", c.answer)
			s := r.shovel("in")
			m := text("", "0")
			m.Header = &wire.Header{TTL: uint32(c.ttl.Milliseconds()), HasTTL: c.ttl > 0}
			sent := []*dispatch{s.put(m, false)}
			pass(2 * time.Minute)
			s.wantOutcomes(sent, c.want)
		})
	}
}

func TestAListenersRouteWaitBoundsAShovelsWait(t *testing.T) {
	runLayouts(t, "", func(t *testing.T, near, _ *router) {
		addr, err := near.node.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0", RouteWait: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		s := (&router{t: t, hop: addr.String()}).shovel("jobs")
		sent := s.putNumbers(1, false)
		pass(55 * time.Second)
		s.wantOutcomes(sent, "")
		pass(time.Minute)
		s.wantOutcomes(sent, "rejected amqp:not-found:1")
	})
}

func TestTheCopiesOfAShovelThatHasLeftTimeOut(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{}, "in --> "+deadHop)
		letters := r.withDeadLetter()
		s := r.shovel("in")
		s.putNumbers(10, false)
		pass(time.Minute)
		s.close()
		pass(time.Second)
		if left := r.node.Kept()["copies"]; left != 0 {
			t.Errorf("%d copies still wait, and their sender will send them again", left)
		}
		letters.wantEachOnce(0)
	})
}

func TestAShovelIsNotToldWhatItWouldDiscard(t *testing.T) {
	runSimulated(t, "a streamed message has no route at a second router", func(t *testing.T) {
		far := startStreaming(t, dataplane.Options{})
		s := startStreaming(t, dataplane.Options{}, "* --> "+far.url).shovel("jobs")
		sent := []*dispatch{s.put(large("", 5*mib), false)}
		pass(time.Minute)
		s.wantOutcomes(sent, "released:1")
	})
	runSimulated(t, "a message on an anonymous link has no route", func(t *testing.T) {
		start(t, dataplane.Options{}).shovel("").mustSend(text("jobs", "0"), "released")
	})
	runLayouts(t, "a queue is full", func(t *testing.T, near, far *router) {
		queue := far.answering("jobs", &wire.State{Kind: wire.Rejected, Error: &wire.Error{Condition: wire.CondResourceLimitExceeded}})
		pass(time.Second)
		s := near.shovel("jobs")
		sent := s.putNumbers(1, false)
		pass(time.Minute)
		s.wantOutcomes(sent, "")
		queue.answerWith(isAccepted)
		s.wantAccepted(sent...)
	})
}

func TestAShovelKeepsARejectedJobUntilItsDeadLetterIsAccepted(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := startWithTable(t, dataplane.Options{}, "dlq --> route:keep", "dlq --> route:alert")
		r.setDeadLetter("dlq")
		keep := r.accepting("keep")
		r.answering("jobs", &wire.State{Kind: wire.Rejected})
		s := r.shovel("jobs")
		sent := s.putNumbers(1, false)
		pass(3 * time.Second)
		alert := r.accepting("alert")
		pass(3 * time.Second)
		s.wantOutcomes(sent, "accepted:1")
		wantArrivals(t, keep, alert, 1, 1)
	})
}

// shovelPrefetch is how many messages a shovel takes from its queue by default. It restarts if it lacks credit for one.
const shovelPrefetch = 1000

func TestAShovelGetsItsWholeWindow(t *testing.T) {
	for name, begin := range map[string]func(far *router) (end func() *manualClient){
		"a late worker": func(far *router) func() *manualClient {
			return func() *manualClient { return far.recv("jobs", asQueue).accepts() }
		},
		"a hung worker": func(far *router) func() *manualClient {
			return far.recv("jobs", asQueue).accepts
		},
		"a paused worker": func(far *router) func() *manualClient {
			worker := far.recv("jobs", asQueue).accepts()
			far.setDrain("route:jobs", true)
			return func() *manualClient {
				far.setDrain("route:jobs", false)
				return worker
			}
		},
	} {
		runLayouts(t, name, func(t *testing.T, near, far *router) {
			end := begin(far)
			pass(time.Second)
			shovels := []*manualClient{near.shovel("jobs"), near.shovel("jobs")}
			var sent [2][]*dispatch
			for i, s := range shovels {
				for n := range shovelPrefetch {
					sent[i] = append(sent[i], s.put(text("", fmt.Sprint(i, "/", n)), false))
				}
			}
			pass(time.Minute)
			for i, s := range shovels {
				s.wantOutcomes(sent[i], "")
				if credit := s.credits(); credit != 0 {
					t.Errorf("a shovel has %d credits beyond its window", credit)
				}
			}
			worker := end()
			pass(time.Minute)
			for i, s := range shovels {
				s.wantOutcomes(sent[i], fmt.Sprint("accepted:", shovelPrefetch))
			}
			worker.wantEachOnce(2 * shovelPrefetch)
		})
	}
}

func TestAShovelGetsItsWholeWindowBeforeADeadHop(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := startWithTable(t, dataplane.Options{}, "jobs --> "+deadHop)
		r.shovel("jobs").putNumbers(shovelPrefetch, false)
		pass(time.Second)
		s := r.shovel("jobs") // The hop's queue is full already.
		s.wantOutcomes(s.putNumbers(shovelPrefetch, false), "")
	})
}
