package dataplane_test

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// The crossed test has the ordinary edits. These are the cases beside them.

func TestACopyFollowsAnEditWhileTheAuditHangs(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := startWithTable(t, dataplane.Options{}, "in --> "+deadHop, "in --> route:audit")
		audit := r.recv("audit")
		audit.credit(3)
		successor := r.accepting("new")
		s := r.send("in")
		sent := s.putNumbers(10, false)
		pass(time.Second)
		r.load("in --> route:new", "in --> route:audit")
		pass(tick)
		successor.wantNumbers(t, 0, 10)
		s.wantOutcomes(sent, "")
		for i := range 3 {
			audit.accept(audit.message(i))
		}
		audit.accepts()
		s.wantAccepted(sent...)
		audit.wantEachOnce(10)
	})
}

func TestAWaitingMessageFollowsAnEditToSeveralHops(t *testing.T) {
	for name, isSettled := range map[string]bool{"unsettled": false, "pre-settled": true} {
		runSimulated(t, name, func(t *testing.T) {
			r := startWithTable(t, dataplane.Options{}, "in --> "+deadHop, "in --> route:audit")
			receivers := []*manualClient{r.accepting("audit"), r.accepting("a"), r.accepting("b")}
			s := r.send("in")
			s.putNumbers(1, isSettled) // Later pre-settled copies are demoted, and only this one counts for certain.
			pass(time.Millisecond)
			r.load("in --> route:a", "in --> route:b", "in --> route:audit")
			pass(tick)
			for _, h := range receivers {
				h.wantEachOnce(1)
			}
		})
	}
}

func TestALargeMessageFollowsAnEdit(t *testing.T) {
	for name, names := range map[string][]string{"to one hop": {"a"}, "to two": {"a", "b"}} {
		runSimulated(t, name, func(t *testing.T) {
			r := startWithTable(t, dataplane.Options{}, "in --> "+deadHop)
			var routes []string
			var receivers []*manualClient
			for _, name := range names {
				routes = append(routes, "in --> route:"+name)
				receivers = append(receivers, r.accepting(name))
			}
			r.node.StreamEarly()
			s := r.send("in")
			m := large("", 8*mib)
			sent := s.put(m, false)
			pass(time.Second)
			r.load(routes...)
			pass(time.Second)
			s.wantOutcomes([]*dispatch{sent}, "accepted:1")
			for _, h := range receivers {
				if sum(&h.message(0).message) != sum(m) {
					t.Error("the message has changed")
				}
			}
		})
	}
}

func TestAWorkerTakesOverWhatWaitsForAFallback(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := startWithTable(t, dataplane.Options{}, "* --> "+deadHop+" ; fallback")
		s := r.send("jobs")
		sent := s.putNumbers(5, false)
		pass(time.Second + tick/2)
		worker := r.recv("jobs", asQueue).accepts()
		sent = append(sent, s.put(text("", "5"), false))
		pass(tick)
		s.wantOutcomes(sent, "accepted:6")
		worker.wantNumbers(t, 0, 6)
	})
}

func TestAMessageIsNotAcceptedBecauseItsRouteIsDeleted(t *testing.T) {
	tables := map[string]struct{ before, after []string }{
		"beside an audit":    {[]string{"in --> " + deadHop, "in --> route:audit"}, []string{"in --> route:audit"}},
		"before a discarder": {[]string{"in --> " + deadHop, "* --> null ; fallback"}, []string{"* --> null ; fallback"}},
		"on a side of a split": {
			[]string{"in --> route:v1" + inOrder, "in --> route:other" + inOrder, "v1 --> route:audit", "v1 --> " + deadHop},
			[]string{"in --> route:v1" + inOrder, "in --> route:other" + inOrder, "v1 --> route:audit"},
		},
	}
	for name, table := range tables {
		for kind, attach := range map[string]func(*router, string) *manualClient{
			"an application": func(r *router, address string) *manualClient { return r.send(address) },
			"a shovel":       (*router).shovel,
		} {
			runSimulated(t, name+"/"+kind, func(t *testing.T) {
				r := startWithTable(t, dataplane.Options{}, table.before...)
				r.accepting("audit")
				r.accepting("other")
				s := attach(r, "in")
				sent := s.putNumbers(3, false)
				pass(time.Second)
				r.load(table.after...)
				pass(time.Minute)
				if got := s.countOutcomes(sent); got["released"]+got["modified failed"] != len(sent) {
					t.Errorf("got the outcomes %v, want %d failures", got, len(sent))
				}
			})
		}
	}
}

func TestJobsWaitForTheWorkersBesideACopyingRouteOnlyForTheRouteWait(t *testing.T) {
	for name, wait := range map[string]time.Duration{"the node's": 0, "the listener's": 5 * time.Minute} {
		runSimulated(t, name, func(t *testing.T) {
			r := startWithTable(t, dataplane.Options{}, "jobs --> route:audit")
			audit := r.accepting("audit")
			r.accepting("other")
			addr, err := r.node.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0", RouteWait: wait})
			if err != nil {
				t.Fatal(err)
			}
			s := (&router{t: t, hop: addr.String()}).send("")
			r.recv("jobs", asQueue).close()
			pass(time.Second)
			sent := []*dispatch{s.put(text("jobs", "0"), false)}
			s.mustSend(text("other", "passes"), "accepted")
			pass(max(wait, 30*time.Second) - 2*time.Second)
			audit.wantEachOnce(0)
			pass(2 * time.Second)
			s.wantOutcomes(sent, "accepted:1")
		})
	}
}

func TestJobsWaitBesideACopyingRouteForTheWorkerWhoseSelectorTakesThem(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := startWithTable(t, dataplane.Options{}, "jobs --> route:audit")
		audit := r.accepting("audit")
		stays := r.recv("jobs", asQueue, selecting("JMSCorrelationID = 'none'")).accepts()
		r.recv("jobs", asQueue, selecting("n IS NULL")).close()
		pass(time.Second)
		s := r.send("jobs")
		sent := s.putNumbers(3, false)
		pass(2 * time.Second)
		audit.wantEachOnce(0)
		back := r.recv("jobs", asQueue, selecting("n IS NULL")).accepts()
		pass(time.Second)
		s.wantOutcomes(sent, "accepted:3")
		wantArrivals(t, stays, back, 0, 3)
	})
}

func TestAWorkersBacklogOutlastsItsRestartBesideAnAudit(t *testing.T) {
	for name, c := range map[string]struct {
		routes   []string
		audit    string
		isBack   bool
		outcomes string
	}{
		"a copying route":          {[]string{"jobs --> route:audit"}, "audit", true, "accepted:3"},
		"the worker does not come": {[]string{"jobs --> route:audit"}, "audit", false, "modified failed:3"},
		"a subscriber":             {nil, "jobs", false, "modified failed:3"},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := startWithTable(t, dataplane.Options{}, c.routes...)
			audit := r.accepting(c.audit)
			worker := r.recv("jobs", asQueue) // It gives no credit.
			s := r.send("jobs")
			sent := s.putNumbers(3, false)
			pass(time.Second)
			worker.close()
			pass(time.Second)
			if c.isBack {
				defer r.recv("jobs", asQueue).accepts().wantEachOnce(3)
			}
			pass(time.Minute)
			s.wantOutcomes(sent, c.outcomes)
			audit.wantEachOnce(3)
		})
	}
}

func TestNoJobWaitsForTheWorkersOfAStandby(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := startWithTable(t, dataplane.Options{}, "pay --> route:svc.main"+inOrder, "pay --> route:svc.standby"+inOrder, "svc.* --> route:audit")
		r.accepting("audit")
		r.recv("svc.main", asQueue).accepts()
		r.recv("svc.standby", asQueue).close()
		pass(time.Second)
		s := r.send("pay")
		s.wantAcceptedAtOnce(s.put(body("", 1), false))
	})
}

func TestACopyThatFollowsAnEditToAMemberSparesTheAuditThere(t *testing.T) {
	for name, successors := range map[string][]string{"one hop": {"new"}, "several hops": {"new", "here"}} {
		runSimulated(t, name, func(t *testing.T) {
			near, far := start(t, dataplane.Options{}), start(t, dataplane.Options{})
			cluster{near, far}.introduce()
			near.load("in --> route:old", "in --> route:audit")
			near.recv("old") // It gives no credit.
			near.accepting("here")
			audit, next := far.accepting("audit"), far.accepting("new")
			cluster{near, far}.awaitAgreement()
			s := near.send("in")
			sent := s.putNumbers(3, false)
			pass(time.Second)
			routes := []string{"in --> route:audit"}
			for _, name := range successors {
				routes = append(routes, "in --> route:"+name)
			}
			near.load(routes...)
			pass(time.Second)
			s.wantOutcomes(sent, "accepted:3")
			wantArrivals(t, audit, next, 3, 3)
		})
	}
}

func TestAuditsAtOneMemberDoNotSucceedADeletedRoute(t *testing.T) {
	simulated(t, func(t *testing.T) {
		near, far := start(t, dataplane.Options{}), start(t, dataplane.Options{})
		cluster{near, far}.introduce()
		audits := []string{"in --> route:first", "in --> route:second"}
		near.load(append(audits, "in --> "+deadHop)...)
		far.accepting("first")
		far.accepting("second")
		cluster{near, far}.awaitAgreement()
		s := near.send("in")
		sent := s.putNumbers(3, false)
		pass(time.Second)
		near.load(audits...)
		pass(time.Minute)
		s.wantOutcomes(sent, "modified failed:3")
	})
}

func TestAJobThatIsUndeliverableHereReachesAnotherMember(t *testing.T) {
	runSimulated(t, "a source's", func(t *testing.T) {
		c := startCluster(t, 3, dataplane.Options{})
		unwilling := c[1].recv("jobs", asQueue)
		unwilling.answerWith(&wire.State{Kind: wire.Modified, UndeliverableHere: true})
		unwilling.credit(100)
		willing := c[2].recv("jobs", asQueue).accepts()
		c.awaitAgreement()
		queue := startQueueBroker(t, numberedTexts("", 10)...)
		c[0].pull(dataplane.Source{URL: queue.url, To: "jobs"})
		pass(5 * time.Second)
		willing.wantEachOnce(10)
	})
}
