package dataplane_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// In these cases the broker $B has stopped, and each of the names WORK, b and jobs has a worker.
func TestWarningsOfADrain(t *testing.T) {
	const stranded = " without a route that can take its place: those messages wait, and "
	const lost = "; pre-settled ones are lost"
	for _, c := range []struct{ name, routes, drain, want string }{
		{"a standby is down", "q --> $A ; pick=first\nq --> $B ; pick=first", "$A", "the drain leaves q" + stranded + "fail after 30s" + lost},
		{"the other share is down", "q --> $A ; pick=any\nq --> $B ; pick=any", "$A", "the drain leaves q" + stranded + "fail after 30s" + lost},
		{"a standby works", "q --> $A ; pick=first\nq --> route:b ; pick=first", "$A", ""},
		{"a share has no receiver", "q --> route:WORK ; pick=any\nq --> route:green ; pick=any", "route:WORK", "the drain leaves WORK, q" + stranded + "fail after 30s" + lost},
		{"a primary has no receiver", "q --> route:ghost ; pick=first\nq --> route:b ; pick=first", "route:b", "the drain leaves b, q" + stranded + "fail after 30s" + lost},
		{
			"a share has a receiver", "q --> route:WORK ; pick=any\nq --> route:b ; pick=any", "route:WORK",
			"the drain leaves WORK" + stranded + "fail after 30s" + lost + "\nthe messages of q do not wait: the share of route:WORK goes to route:b",
		},
		{"a bare host", "solo --> $A", "$A/solo", "the drain leaves solo" + stranded + "fail after 30s" + lost},
		{"a default route", "* --> $A ; fallback", "$A/solo", "the drain leaves solo" + stranded + "fail after 30s" + lost},
		{"workers alone", "", "route:jobs", "the drain leaves jobs" + stranded + "fail after 30s" + lost},
		{"a route's timeout", "q --> $A/q ; timeout=1h", "$A", "the drain leaves q" + stranded + "fail after 1h0m0s" + lost},
		{"a dead letter", "q --> $A/q ; dead-letter=b", "$A", "the drain leaves q" + stranded + "become dead letters for b after 30s"},
		{"a wildcard", "q/* --> $A/$1", "$A", "the drain leaves q/*" + stranded + "fail after 30s" + lost},
		{"a selector", "q --> $A/q ; selector=n=1", "$A", "the drain leaves q" + stranded + "fail after 30s" + lost},
		{"an optional route", "q --> $A/q ; optional\nq --> route:b", "$A", ""},
		{"a typo", "q --> $A/q", "$A/r", "no route leads to $A/r: compare it with the addresses in routectl list"},
	} {
		runSimulated(t, c.name, func(t *testing.T) {
			r, a, b := startWithBrokers(t, brokerScript{}, dataplane.Options{}, c.routes, "probe --> $B/probe")
			for _, name := range []string{"WORK", "b", "jobs"} {
				r.recv(name, asQueue)
			}
			b.stop()
			r.send("probe").put(text("", "m"), false)
			pass(time.Second)
			got := strings.Join(r.node.TestWarnOfDrain(strings.ReplaceAll(c.drain, "$A", a.url)), "\n")
			if got = strings.ReplaceAll(got, a.url, "$A"); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}

func TestADrainExaminesOnlySomeOfManyNamesBeforeALargePool(t *testing.T) {
	simulated(t, func(t *testing.T) {
		var routes []string
		for i := range 400 {
			routes = append(routes, fmt.Sprintf("name%d --> route:pool", i), fmt.Sprintf("pool --> $A/q%d ; pick=any", i))
		}
		r, a, _ := startWithBrokers(t, brokerScript{}, dataplane.Options{}, routes...)
		got := r.node.TestWarnOfDrain(a.url)
		// Each plan has 401 targets, so 129 of the 401 names use up 50,000 and twice the table's size.
		if len(got) != 2 || !strings.HasPrefix(got[0], "the drain leaves name0") || !strings.HasPrefix(got[1], "272 more names were not examined") {
			t.Errorf("got %q", got)
		}
	})
}

// In these cases the broker $B has stopped, and q has had a message.
func TestPreviewsOfAnEdit(t *testing.T) {
	const failover = "q --> $A ; pick=first\nq --> $B ; pick=first"
	for _, c := range []struct {
		name, routes, verb, address string
		warnings, afterwards        string
	}{
		{
			"only a route that is down is left", failover, "delete", "$A",
			"[after this edit, messages to q wait, and fail after 30s: $B is down (no connection)]", "[$B (no connection)]",
		},
		{"a route that is down is deleted", failover, "delete", "$B", "[]", "[$A]"},
		{
			"a wildcard is left with a route that is down", "q* --> $A ; pick=first\nq* --> $B ; pick=first", "delete", "$A",
			"[after this edit, messages to q* wait, and fail after 30s: $B is down (no connection)]", "[$B (no connection)]",
		},
		{"a wildcard keeps a route that is up", "q* --> $A ; pick=first\nq* --> $B ; pick=first", "delete", "$B", "[]", "[$A]"},
		{"the last route is deleted", "q --> $A", "delete", "$A", "[]", "[]"},
		{
			"a new wildcard holds up a name", "q --> $A", "add q*", "$B",
			"[after this edit, messages to q wait, and fail after 30s: $B is down (no connection)]", "[$A $B (no connection)]",
		},
		{"a new wildcard is for other names", "q --> $A", "add x*", "$B", "[]", ""},
		{
			"a fan-out gets a name without a receiver", "q --> $A", "add q", "route:audit",
			"[after this edit, messages to q wait, and fail after 30s: route:audit is down (no receiver)]", "",
		},
	} {
		runSimulated(t, c.name, func(t *testing.T) {
			r, a, b := startWithBrokers(t, brokerScript{}, dataplane.Options{}, c.routes, "probe --> $B")
			b.stop()
			r.send("probe").put(text("", "m"), false)
			r.send("q").mustSend(text("", "m"), "accepted")
			pass(time.Second)
			address := strings.NewReplacer("$A", a.url, "$B", b.url).Replace(c.address)
			var edit admin.Command = admin.Add{Route: routetable.NewRoute(strings.TrimPrefix(c.verb, "add "), address)}
			if c.verb == "delete" {
				edit = admin.Delete{Pattern: strings.Fields(c.routes)[0], Address: address}
			}
			body, err := admin.DryRun(r.node.TestCore(), admin.Caller{Role: access.RoleOperator}, edit)
			if err != nil {
				t.Fatal(err)
			}
			shown := func(v any) string { return strings.NewReplacer(a.url, "$A", b.url, "$B").Replace(fmt.Sprint(v)) }
			isOther := func(w any) bool { return !strings.HasPrefix(w.(string), "after this edit") }
			if got := shown(slices.DeleteFunc(body["warnings"].([]any), isOther)); got != c.warnings {
				t.Errorf("got the warnings %s, want %s", got, c.warnings)
			}
			afterwards := ""
			for _, row := range body["rerouted"].([]any) {
				afterwards += shown(row.(map[string]any)["after"])
			}
			if afterwards != c.afterwards {
				t.Errorf("q would go to %q, want %q", afterwards, c.afterwards)
			}
		})
	}
}

// The host dead is drained, and so is the target solo at the host a.
func TestRolesOfRoutesToNames(t *testing.T) {
	for routes, want := range map[string]string{
		"q --> route:none ; pick=first\nq --> route:x ; pick=first\nq --> route:y ; pick=first\nx --> dead\ny --> a": "down no receiver, down drained, active",
		"q --> topic:t ; pick=first\nq --> a ; pick=first":                                                           "down no receiver, active",

		"q --> topic:t":                                 "copy",
		"q --> route:x\nx --> a ; selector=x=1":         "copy",
		"q --> route:x\nx --> dead\nx --> a":            "copy",
		"q --> route:x\nx --> route:y\ny --> a":         "copy",
		"q --> route:x\nx --> null":                     "copy",
		"q --> route:x\nx --> a ; optional":             "down no receiver",
		"q --> route:x ; optional\nx --> a":             "optional",
		"q --> route:x\nx --> dead\n* --> a ; fallback": "down drained",
		"solo --> a": "down drained",
	} {
		runSimulated(t, routes, func(t *testing.T) {
			r := startWithTable(t, dataplane.Options{}, routes)
			r.setDrain("amqp://dead", true)
			r.setDrain("amqp://a/solo", true)
			var got []string
			for _, s := range r.standings(strings.Fields(routes)[0]) {
				got = append(got, strings.TrimSpace(s.Role+" "+s.DownReason))
			}
			if strings.Join(got, ", ") != want {
				t.Errorf("got %q, want %s", got, want)
			}
		})
	}
}

func TestAPredictionSaysThatAnAnonymousSenderDoesNotWaitForAReceiver(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := startWithTable(t, dataplane.Options{}, "absent --> route:none\ndrained --> amqp://dead")
		r.setDrain("amqp://dead", true)
		for name, needsTarget := range map[string]bool{"absent": true, "drained": false} {
			said, _ := r.node.TestPredict(r.table.Snapshot(), name, nil)
			s := r.send("")
			sent := s.put(text(name, "m"), false)
			pass(time.Second)
			failsAtOnce := s.hasOutcome(sent)
			if failsAtOnce != needsTarget || strings.Contains(said.String(), "on an anonymous link") != needsTarget {
				t.Errorf("a message to %s %s; it has failed at once: %v", name, said, failsAtOnce)
			}
		}
	})
}

func TestAPredictionChangesNothing(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r, a, b := startWithBrokers(t, brokerScript{}, dataplane.Options{}, "q --> $A/q ; pick=any ; balance=round-robin", "q --> $B/q ; pick=any")
		for range 3 {
			if got := r.node.Choose(r.table.Snapshot().Explain("q", "", nil)).String(); got != "goes to "+a.url+"/q" {
				t.Errorf("the next message %s", got)
			}
		}
		if n := r.node.SendQueues(); n != 0 || len(r.node.Hops()) != 0 {
			t.Errorf("there are %d send queues, and the hops %v", n, r.node.Hops())
		}
		r.send("q").mustSend(text("", "m"), "accepted")
		if len(a.bodies()) != 1 || len(b.bodies()) != 0 {
			t.Errorf("the brokers have %q and %q", a.bodies(), b.bodies())
		}
	})
}

func TestTheLastFailureOfAWildcardBelongsToOneAddress(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r, a, _ := startWithBrokers(t, brokerScript{}, dataplane.Options{DeliveryTimeout: time.Second}, "* --> $A")
		a.stop()
		for _, c := range []struct{ target, address string }{{"", "COLOSSUS"}, {"", "GUARDIAN"}, {"COLOSSUS", "COLOSSUS"}} {
			s := r.send(c.target)
			s.outcome(s.put(text(c.address, "m"), false))
			pass(time.Second)
			view := r.observer().Observe(r.table.Snapshot())
			for _, asked := range []string{"COLOSSUS", "GUARDIAN"} {
				if got := view.IsLastFailureOf(r.find("*", a.url), asked); got != (asked == c.address) {
					t.Errorf("after a failure of %+v, that of %s is the last: %v", c, asked, got)
				}
			}
		}
	})
}

// largeTable starts a router with some routes, of which a tenth lead to the host old by way of a name.
func largeTable(b *testing.B, routes int) *router {
	r := start(b, dataplane.Options{})
	var lines []string
	for i := range routes / 2 {
		host := "other"
		if i%5 == 0 {
			host = "old"
		}
		lines = append(lines, fmt.Sprintf("q%d --> route:r%[1]d\nr%[1]d --> amqp://%s/q%[1]d", i, host))
	}
	r.mergeLines(lines...)
	return r
}

func BenchmarkPrediction(b *testing.B) {
	for _, routes := range []int{1000, 10_000, 100_000} {
		r := largeTable(b, routes)
		table := r.table.Snapshot()
		b.Run(fmt.Sprint("explain/", routes), func(b *testing.B) {
			for b.Loop() {
				r.node.Choose(table.Explain("q0", "", nil))
			}
		})
		b.Run(fmt.Sprint("drain/", routes), func(b *testing.B) {
			for b.Loop() {
				r.node.TestWarnOfDrain("amqp://old")
			}
		})
		b.Run(fmt.Sprint("roles/", routes), func(b *testing.B) {
			for b.Loop() {
				roles := r.observer().Observe(table).Roles()
				for route := range table.Routes() {
					roles.Of(route)
				}
			}
		})
	}
}
