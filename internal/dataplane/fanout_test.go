package dataplane_test

import (
	"cmp"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

const jobsAndAudit = "WORK --> route:jobs\nWORK --> route:audit\n"

func startFanOut(t *testing.T, isStrict bool, routes string) *router {
	r := start(t, dataplane.Options{LenientFanOut: !isStrict, RouteWait: 5 * time.Second})
	r.mergeLines(routes)
	return r
}

// attachAll attaches receivers that accept everything. A name may end in a mark: "?" for a subscriber that
// declines every message, "!" for such a competing consumer, and "~" for a tap.
func (r *router) attachAll(names string) (arrived func() int) {
	var all []*manualClient
	for name := range strings.FieldsSeq(names) {
		all = append(all, r.recv(strings.TrimRight(name, "?!~"), func(o *engine.AttachOptions) {
			switch name[len(name)-1] {
			case '!':
				asQueue(o)
				fallthrough
			case '?':
				selecting("colour = 'red'")(o)
			case '~':
				o.Source.Capabilities = append(o.Source.Capabilities, "fingerpost:tap")
			}
		}).accepts())
	}
	return func() (sum int) {
		for _, h := range all {
			sum += h.arrived()
		}
		return sum
	}
}

func TestAMessageWaitsOnlyForARequiredRouteThatIsMissing(t *testing.T) {
	noProperties := func(string) (string, bool) { return "", false }
	for name, c := range map[string]struct{ routes, to, attached, awaited string }{
		"a missing route":               {jobsAndAudit, "", "audit", "jobs"},
		"one with only a tap":           {jobsAndAudit, "", "audit jobs~", "jobs"},
		"beside null":                   {jobsAndAudit + "audit --> null ; fallback", "", "", "jobs"},
		"beside an empty topic":         {"WORK --> route:jobs\nWORK --> topic:news", "", "", "jobs"},
		"beside one who declines":       {jobsAndAudit, "", "audit?", "jobs"},
		"through further names":         {"in --> route:WORK\n" + jobsAndAudit + "jobs --> route:v2", "in", "audit", "v2"},
		"through wildcards":             {"in.* --> route:jobs.$1\nin* --> route:audit", "in.eu", "audit", "jobs.eu"},
		"inside their pattern":          {"in.* --> route:in.jobs\nin.* --> route:in.audit", "in.eu", "in.audit", "in.jobs"},
		"a selector inside its pattern": {"in.* --> route:in.jobs ; selector=\"colour IS NULL\"\nin.eu --> route:audit", "in.eu", "audit", "in.jobs"},
		"a rename with a selector":      {"in.* --> route:in.v2.$1 ; selector=\"colour IS NULL\"\nin.eu --> route:audit", "in.eu", "audit", "in.v2.eu"},
		"a whole split":                 {"WORK --> route:a ; pick=any\nWORK --> route:b ; pick=any\nWORK --> route:audit", "", "audit", "a"},
		"behind a failover":             {"in --> route:WORK ; pick=first\nin --> route:b ; pick=first\n" + jobsAndAudit, "in", "audit b", "jobs"},
		"an unread alias":               {"WORK --> route:queue://WORK\nWORK --> route:audit", "", "audit", "queue://WORK"},
		"beside its own receivers":      {"old.* --> route:new.$1", "old.eu", "old.eu", "new.eu"},
		"beside those of a later name":  {jobsAndAudit + "jobs --> route:v2", "", "audit jobs", "v2"},
		"behind a topic":                {"topic:t --> route:audit", "topic:t", "", "audit"},
		"beside a topic's subscriber":   {"topic:t --> route:audit", "topic:t", "topic:t", "audit"},
		"behind a later topic":          {"WORK --> topic:t\ntopic:t --> route:audit", "", "", "audit"},
		"beside an alias":               {"WORK --> route:queue://WORK\nWORK --> route:audit", "", "WORK", "audit"},

		"an optional route":            {"WORK --> route:jobs ; optional\nWORK --> route:audit", "", "audit", ""},
		"behind an optional route":     {"in --> route:WORK ; optional\nin --> route:b\n" + jobsAndAudit, "in", "audit b", ""},
		"a topic":                      {jobsAndAudit + "jobs --> topic:news", "", "audit", ""},
		"a fallback":                   {jobsAndAudit + "jobs --> null ; fallback", "", "audit", ""},
		"a standby":                    {jobsAndAudit + "jobs --> route:a ; pick=first\njobs --> route:b ; pick=first", "", "audit b", ""},
		"behind a standby":             {"in --> route:b ; pick=first\nin --> route:WORK ; pick=first\n" + jobsAndAudit, "in", "audit b", ""},
		"a subscriber that declines":   {jobsAndAudit, "", "audit jobs?", ""},
		"a route that declines":        {jobsAndAudit + `jobs --> route:red ; selector="colour = 'red'"`, "", "audit", ""},
		"another that declines there":  {"in.* --> route:in.jobs ; selector=\"colour IS NULL\"\nin.eu --> route:audit\nin.jobs --> route:red ; selector=\"colour = 'red'\"", "in.eu", "audit", ""},
		"an alias with own receivers":  {"WORK --> route:queue://WORK\nWORK --> route:audit", "", "audit WORK", ""},
		"an alias with ones declining": {"WORK --> route:queue://WORK\nWORK --> route:audit", "", "audit WORK?", ""},
		"an alias for a slash":         {"/* --> route:$1\n/in --> route:audit", "/in", "audit /in", ""},
		"two routes to one split":      {"WORK --> route:x\nWOR* --> route:x\nx --> route:a ; pick=any\nx --> route:b ; pick=any", "", "a", ""},
	} {
		to := cmp.Or(c.to, "WORK")
		runSimulated(t, name+", from a sender", func(t *testing.T) {
			r := startFanOut(t, true, c.routes)
			arrived := r.attachAll(c.attached)
			x := r.table.Snapshot().Explain(to, "", noProperties)
			r.node.Choose(x)
			if isHeld := strings.Contains(fmt.Sprint(x.Matches), `until "`+c.awaited); isHeld != (c.awaited != "") || (isHeld && x.Next != nil) {
				t.Errorf("explained as %+v", x)
			}
			s := r.send(to)
			sent := s.put(body(to, 1), false)
			pass(2 * time.Second)
			if c.awaited != "" {
				if arrived() != 0 {
					t.Error("another route got the message meanwhile")
				}
				r.accepting(c.awaited).message(0)
			}
			s.wantAcceptedAtOnce(sent)
		})
		runSimulated(t, name+", from a source", func(t *testing.T) {
			r := startFanOut(t, false, c.routes)
			r.withDeadLetter()
			arrived := r.attachAll(c.attached)
			b := startQueueBroker(t, body("", 1))
			r.pull(dataplane.Source{URL: b.url, To: to})
			if c.awaited != "" {
				pass(40 * time.Second)
				r.awaitSource("waiting", `"`+c.awaited+`"`)
				x := r.table.Snapshot().Explain(to, "", noProperties)
				r.node.Choose(x)
				if !strings.Contains(fmt.Sprint(x.Matches), `a source's messages wait until "`+c.awaited) {
					t.Errorf("explained as %+v", x)
				}
				if arrived() != 0 || b.state().accepted != 0 {
					t.Error("the message went on meanwhile")
				}
				r.accepting(c.awaited).message(0)
			}
			r.until("the message is accepted", func() bool { return b.state().accepted == 1 })
		})
	}
}

func TestAMissingRouteGivesTheOutcomesThatItWouldAlone(t *testing.T) {
	for name, c := range map[string]struct {
		target, attached, columns string
		hasLeft                   bool
		size                      int
	}{
		"on an anonymous link":       {},
		"on a link with a target":    {target: "WORK"},
		"after its receiver left":    {target: "WORK", hasLeft: true},
		"for a large message":        {target: "WORK", size: 3 << 19, columns: " ; dead-letter=dlq", attached: "dlq"},
		"with a dead letter":         {target: "WORK", hasLeft: true, columns: " ; dead-letter=dlq", attached: "dlq"},
		"with an unread dead letter": {columns: " ; dead-letter=dlq"},
		"if its consumers decline":   {target: "WORK", attached: "jobs!"},
	} {
		runSimulated(t, name, func(t *testing.T) {
			play := func(more string) (told string, audited int) {
				r := startFanOut(t, true, "WORK --> route:jobs"+c.columns+"\n"+more)
				r.attachAll(c.attached)
				audit := r.accepting("audit")
				s := r.send(c.target)
				if c.hasLeft {
					worker := r.accepting("jobs")
					told = s.outcome(s.put(body("WORK", 1), false))
					worker.close()
				}
				for range 3 {
					pass(time.Second)
					began := time.Now()
					told += ", " + s.outcome(s.put(body("WORK", c.size), false)) + " in " + time.Since(began).Round(time.Second).String()
				}
				return told, audit.arrived()
			}
			want, _ := play("")
			got, audited := play("WORK --> route:audit")
			if got != want || audited != strings.Count(want, "accepted") {
				t.Errorf("got %s, with %d audited; want %s", got, audited, want)
			}
		})
	}
}

func TestTheOtherRoutesGetCopiesOnlyIfEachMissingOneHasItsLetter(t *testing.T) {
	for name, c := range map[string]struct {
		second, want     string
		letters, audited int
	}{
		"both have one":    {" ; dead-letter=dlq", "accepted", 2, 1},
		"one is discarded": {" ; dead-letter=IGNORE\nIGNORE --> null", "accepted", 1, 1},
		"one has none":     {"", "rejected amqp:not-found", 1, 0},
		"one is unread":    {" ; dead-letter=nowhere", "rejected amqp:not-found", 1, 0},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := startFanOut(t, true, "WORK --> route:audit ; dead-letter=dlq\nWORK --> route:a ; dead-letter=dlq\nWORK --> route:b"+c.second)
			letters, audit := r.accepting("dlq"), r.accepting("audit")
			r.send("").mustSend(body("WORK", 1), c.want)
			if letters.arrived() != c.letters || audit.arrived() != c.audited {
				t.Errorf("%d letters, and %d audited", letters.arrived(), audit.arrived())
			}
		})
	}
}

func TestTheRuleAppliesToTheRouteThatASplitChose(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := startFanOut(t, true, "in --> route:WORK ; pick=any ; balance=round-robin\nin --> route:b ; pick=any\n"+jobsAndAudit)
		audit, b := r.accepting("audit"), r.accepting("b")
		r.accepting("jobs").close()
		s := r.send("in")
		var told []string
		for range 4 {
			told = append(told, s.outcome(s.put(body("", 1), false)))
		}
		if strings.Count(strings.Join(told, " "), "accepted") != 2 || b.arrived() != 2 || audit.arrived() != 0 {
			t.Errorf("told %v; b has %d, and audit %d", told, b.arrived(), audit.arrived())
		}
	})
}

func TestACopyDoesNotFailOverToHalfAFanOut(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := startFanOut(t, true, "in --> route:first ; pick=first\nin --> route:WORK ; pick=first\n"+jobsAndAudit)
		r.answering("first", isReleased)
		r.accepting("audit")
		r.send("in").mustSend(body("", 1), "released")
		r.node.SetLenientFanOut(true)
		r.send("in").mustSend(body("", 1), "accepted")
		r.wantMissed("missed 1 accepted message,")
	})
}

func TestAPreSettledMessageSkipsAMissingRoute(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := startFanOut(t, true, jobsAndAudit)
		audit := r.accepting("audit")
		r.send("WORK").put(body("", 1), true)
		audit.message(0)
	})
}

func TestADeadLetterFailsUnlessEachRouteHasItsReceiver(t *testing.T) {
	for name, isAtSecondRouter := range map[string]bool{"at its own router": false, "at a second router": true} {
		runSimulated(t, name, func(t *testing.T) {
			last := startFanOut(t, true, jobsAndAudit)
			first := last
			if isAtSecondRouter {
				first = startFanOut(t, true, "WORK --> "+last.url)
			}
			first.setDeadLetter("WORK")
			audit := last.accepting("audit")
			first.send("").mustSend(body("nowhere", 1), "rejected amqp:not-found")
			jobs := last.accepting("jobs")
			first.send("").mustSend(body("nowhere", 1), "accepted")
			wantArrivals(t, jobs, audit, 1, 1)
		})
	}
}

func TestABranchThatIsCutShortRefusesTheMessage(t *testing.T) {
	chain := func(names int) string {
		routes := "WORK --> route:audit\n"
		for i := 1; i < names; i++ {
			routes += fmt.Sprintf("n%d --> route:n%d\n", i, i+1)
		}
		return routes
	}
	for name, c := range map[string]struct {
		routes, last, told string
		copies             int
	}{
		"eight names":       {chain(8) + "WORK --> route:n1", "n8", "accepted", 2},
		"nine names":        {chain(9) + "WORK --> route:n1", "n9", "rejected fingerpost:loop", 0},
		"an optional route": {chain(9) + "WORK --> route:n1 ; optional", "n9", "accepted", 1},
		"a circle":          {"WORK --> route:audit\nWORK --> route:a.1\na.* --> route:b.$1\nb.* --> route:a.$1", "", "accepted", 1},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := startFanOut(t, true, c.routes)
			arrived := r.attachAll("audit " + c.last)
			r.send("WORK").mustSend(body("", 1), c.told)
			x := r.table.Snapshot().Explain("WORK", "", nil)
			r.node.Choose(x)
			if got := arrived(); got != c.copies || (x.Next == nil) != (c.copies == 0) {
				t.Errorf("got %d copies, want %d; explained as %+v", got, c.copies, x)
			}
		})
	}
}

func TestACopyThatIsStoppedAtItsFifthPassFailsTheMessage(t *testing.T) {
	simulated(t, func(t *testing.T) {
		far := start(t, dataplane.Options{})
		near := startFanOut(t, true, "n* --> "+far.url+"/n$1x\nn --> route:audit")
		far.edited(far.table.Add("n*", near.url+"/n$1"))
		near.accepting("audit")
		near.send("n").mustSend(body("", 1), "rejected fingerpost:loop")
	})
}

func TestASourcesMessageWaitsAtASecondRouter(t *testing.T) {
	simulated(t, func(t *testing.T) {
		second := startFanOut(t, false, jobsAndAudit)
		letters, audit := second.withDeadLetter(), second.accepting("audit")
		r := startFanOut(t, false, "WORK --> "+second.url)
		b := startQueueBroker(t, body("", 1))
		r.pull(dataplane.Source{URL: b.url, To: "WORK"})
		pass(20 * time.Second)
		if letters.arrived()+audit.arrived()+b.state().accepted != 0 {
			t.Fatal("the message has not waited")
		}
		second.wantMissed(`"jobs" has no receiver`)
		second.accepting("jobs")
		pass(6 * time.Second)
		if audit.arrived() != 1 || b.state().accepted != 1 {
			t.Errorf("%d audited, %+v", audit.arrived(), b.state())
		}
		second.wantMissed("")
	})
}

func TestASourcesMessagesHoldUpNoSenderAtALenientSecondRouter(t *testing.T) {
	simulated(t, func(t *testing.T) {
		second := startFanOut(t, false, jobsAndAudit)
		second.accepting("audit")
		r := startFanOut(t, false, "WORK --> "+second.url+"/WORK")
		b := startQueueBroker(t, body("", 1), body("", 2), body("", 3))
		r.pull(dataplane.Source{URL: b.url, To: "WORK"})
		s := r.send("WORK")
		for range 12 { // This outlasts two waits for a route.
			pass(time.Second)
			s.wantAcceptedAtOnce(s.put(body("WORK", 4), false))
		}
		if b.state().accepted != 0 {
			t.Fatal("the source's messages have not waited")
		}
		second.accepting("jobs")
		r.until("the queue is empty", func() bool { return b.state().accepted == 3 })
	})
}

func TestASourceDetachesWhileARouteIsMissing(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := startFanOut(t, false, jobsAndAudit)
		r.accepting("audit")
		b := startQueueBroker(t, body("", 1))
		r.pull(dataplane.Source{URL: b.url, To: "WORK", DetachWhenIdle: true})
		r.awaitSource("waiting", `"jobs" (detached)`)
		r.accepting("jobs").message(0)
	})
}

func TestASourcesRetryReachesAWorkerThatJoinsTheAuditsMember(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := startCluster(t, 2, dataplane.Options{}, "WORK --> route:audit", "WORK --> route:jobs")
		audit, leaving := c[1].accepting("audit"), c[0].recv("jobs")
		leaving.credit(1)
		c[0].pull(dataplane.Source{URL: startQueueBroker(t, body("", 1)).url, To: "WORK"})
		audit.message(0)
		leaving.close()
		pass(time.Second)
		c[1].accepting("jobs").message(0)
	})
}

func TestAMemberReturnsASharedCopyOnlyIfALegHasNoReceiverLeft(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c, _ := startLatePair(t, 100*time.Millisecond)
		c[1].mergeLines(jobsAndAudit)
		audit, steady, leaving := c[0].accepting("audit"), c[0].accepting("jobs"), c[0].recv("jobs", selecting("n IS NULL"))
		s := c[1].send("")
		pass(time.Second)
		leaving.close()
		s.mustSend(body("WORK", 1), "accepted")
		steady.message(0)
		pass(time.Second)
		steady.close()
		s.mustSend(body("WORK", 1), "released")
		if n := audit.arrived(); n != 1 {
			t.Errorf("%d audited", n)
		}
	})
}

func TestATopicsLastSubscriberMayLeaveAnotherMember(t *testing.T) {
	for more, want := range map[string]string{"": "accepted", "topic:news --> null ; fallback": "modified failed"} {
		runSimulated(t, want, func(t *testing.T) {
			c, _ := startLatePair(t, 100*time.Millisecond)
			c[1].mergeLines("WORK --> topic:news", "WORK --> route:service", more)
			leaving, s := c[0].recv("topic:news"), c[1].send("")
			pass(time.Second)
			leaving.close()
			s.mustSend(body("WORK", 1), want)
		})
	}
}

// wantMissed checks the reason of the only warning about a fan-out. An empty text wants no warning.
func (r *router) wantMissed(text string) {
	r.t.Helper()
	all := append(r.observer().MissedRoutes(), r.observer().AbsentWorkers()...)
	if len(all) != min(len(text), 1) || (text != "" && !strings.Contains(all[0].Text(), text)) {
		r.t.Errorf("got %+v, want %q", all, text)
	}
}

func TestALenientRouterReportsEachSkippedMessage(t *testing.T) {
	simulated(t, func(t *testing.T) {
		var log hopLog
		r := start(t, dataplane.Options{LenientFanOut: true, Log: slog.New(slog.NewTextHandler(&log, nil))}, "WORK --> route:jobs", "WORK --> route:audit")
		r.accepting("audit")
		s := r.send("WORK")
		s.wantAcceptedAtOnce(s.putAll(3)...)
		r.wantMissed(`missed 3 accepted messages, because "jobs" had no receiver: set --optional if the route may miss messages, or remove fanOut: lenient`)
		r.accepting("jobs")
		s.wantAccepted(s.putAll(1)...)
		pass(59 * time.Second)
		r.wantMissed("missed 3")
		pass(3 * time.Second)
		r.wantMissed("")
		if routes := r.node.Stats().Routes; routes[0].Skipped != 3 || routes[1].Skipped != 0 {
			t.Errorf("the counters: %+v", routes)
		}
		if n := log.count("messages skipped a route without a receiver"); n != 1 {
			t.Errorf("%d lines in the log", n)
		}
	})
}

func TestAnAliasBesideOwnReceiversGetsNoWarning(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := startFanOut(t, false, "jobs --> route:queue://jobs")
		worker := r.recv("jobs", asQueue).accepts()
		r.sendFor("jobs", 13*time.Second)
		if all := r.observer().DownRoutes(); len(all) != 0 {
			t.Errorf("got %+v", all)
		}
		r.recv("queue://jobs").accepts()
		worker.close()
		r.sendFor("jobs", time.Second)
		r.wantMissed("")
	})
}

func TestWorkersBesideACopyingRouteGetWarnings(t *testing.T) {
	for route, want := range map[string]string{
		"in.eu --> route:in.audit":                            "no worker got 2 accepted messages",
		"in.* --> route:in.audit":                             "no worker got 2 accepted messages",
		"glob:in.{eu,us} --> route:in.audit":                  "no worker got 2 accepted messages",
		"in.eu --> topic:seen":                                "no worker got 2 accepted messages",
		`in.eu --> null ; when="Property(\"to\", \"in.eu\")"`: "no worker got 2 accepted messages",
		"*.eu --> null\nin.eu --> route:queue://in.eu":        "no worker got 2 accepted messages",
		"in.* --> route:in.audit ; optional":                  "",
		"in.eu --> route:in.audit ; fallback":                 "",
		"in.eu --> route:in.audit ; pick=any":                 "",
	} {
		runSimulated(t, route, func(t *testing.T) {
			r := startFanOut(t, true, route)
			r.recv("in.audit", asQueue).accepts()
			worker := r.recv("in.eu", asQueue).accepts()
			table := r.table.Snapshot()
			edited, _ := table.RowsOf(strings.Fields(route)[0], 2)
			warnings := r.observer().WarnOfAbsentWorkers(edited, table)
			if len(warnings) != min(len(want), 1) || (want != "" && !strings.Contains(warnings[0].What, `read "in.eu", and`)) {
				t.Errorf("the edit warns: %v", warnings)
			}
			if want != "" {
				r.wantMissed("if its competing consumers are away for longer than routeWait, the route")
			} else {
				r.wantMissed("")
			}
			s := r.send("")
			s.mustSend(body("in.eu", 1), "accepted")
			worker.close()
			pass(31 * time.Second) // Until then, the messages wait.
			for _, to := range []string{"in.eu", "in.us", "in.eu"} {
				s.outcome(s.put(body(to, 1), false))
			}
			r.wantMissed(want)
			pass(62 * time.Second)
			s.outcome(s.put(body("in.eu", 1), false))
			r.wantMissed("")
		})
	}
}
