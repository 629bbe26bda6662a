package dataplane_test

import (
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/access/users"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// routingBy returns the router as seen through a new listener with that RouteBy.
func (r *router) routingBy(value string) *router {
	r.t.Helper()
	addr, err := r.node.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0", RouteBy: value})
	if err != nil {
		r.t.Fatal(err)
	}
	return &router{t: r.t, node: r.node, table: r.table, url: "amqp://" + addr.String(), hop: addr.String()}
}

// wantArrivals checks how many messages the receivers of in and out have got.
func wantArrivals(t *testing.T, in, out *manualClient, atIn, atOut int) {
	t.Helper()
	if in.arrived() != atIn || out.arrived() != atOut {
		t.Errorf("in has %d messages, and out %d; want %d and %d", in.arrived(), out.arrived(), atIn, atOut)
	}
}

// sendAs attaches a sender with a product in its open, and a link name.
func (r *router) sendAs(product, link, target string) *manualClient {
	r.t.Helper()
	o := engine.AttachOptions{
		Name: link, Role: engine.RoleSender, Source: wire.SendersSource(target, target != ""),
		Target: &wire.Target{Address: target, HasAddress: target != ""},
	}
	return r.connect(o, engine.Config{Properties: wire.Map{{Key: wire.Symbol("product"), Value: product}}})
}

func TestWhichAddressDecides(t *testing.T) {
	as := func(product, link string) func(*router, string) *manualClient {
		return func(r *router, target string) *manualClient { return r.sendAs(product, link, target) }
	}
	senders := map[string]struct {
		attach   func(*router, string) *manualClient
		hasTable bool
	}{
		"a client":                            {func(r *router, target string) *manualClient { return r.send(target) }, false},
		"a client whose source is its target": {as("qpid-cpp", "link"), false},
		"a shovel":                            {as("AMQP 1.0 client", "link"), false},
		"Artemis's broker connection":         {as("apache-activemq-artemis", "link"), false},
		"a router":                            {(*router).sendAsRouter, true},
		"a Messenger":                         {as("fingerpost messenger", "link"), true},
		"Proton's Messenger":                  {as("", "sender-xxx"), true},
	}
	const waits = "" // until the target has a route, which then leads to out
	for name, c := range map[string]struct {
		routeBy, target, to        string
		ofApplication, ofTableUser string
	}{
		"a target with a receiver":         {"", "out", "in", "out", "out"},
		"a target with a wildcard":         {"", "any.x", "in", "out", "out"},
		"a target with a condition":        {"", "picky", "in", "out", "out"},
		"a target that leads to that name": {"", "alias", "in", "in", "in"},
		"an address that is a URL":         {"", "out", "amqp://host/in", "out", "out"},
		"an address without a route":       {"", "out", "nowhere", "out", "out"},
		"the same address":                 {"", "out", "out", "out", "out"},
		"an anonymous link":                {"", "", "in", "in", "in"},
		"a target without a route":         {"", "nowhere", "in", waits, "in"},
		"a target with an optional route":  {"", "tapped", "in", waits, "in"},
		"a target with a fallback":         {"", "rest.x", "in", "out", "in"},
		"a fallback with a condition":      {"", "last.x", "in", "out", "in"},
		"the target's fallback comes last": {"", "rest.x", "nowhere", "out", "out"},
		"to":                               {"to", "out", "in", "in", "in"},
		"to, beside a dummy target":        {"to", "nowhere", "in", "in", "in"},
		"to, without a route":              {"to", "out", "nowhere", "out", "out"},
		"target":                           {"target", "out", "in", "out", "out"},
		"target, by a fallback":            {"target", "rest.x", "in", "out", "out"},
		"target, without a route":          {"target", "nowhere", "in", waits, "in"},
		"target, on an anonymous link":     {"target", "", "in", "in", "in"},
	} {
		for kind, sender := range senders {
			runSimulated(t, name+", from "+kind, func(t *testing.T) {
				r := start(t, dataplane.Options{}, "alias --> route:in", "any.* --> route:out")
				r.mergeLines("tapped --> null ; optional", "rest.* --> route:out ; fallback",
					`picky --> route:out ; selector="JMSDestination = 'in'"`, `last.* --> route:out ; fallback ; selector="JMSDestination = 'in'"`)
				receivers := map[string]*manualClient{"in": r.accepting("in"), "out": r.accepting("out")}
				want := c.ofApplication
				if sender.hasTable {
					want = c.ofTableUser
				}
				s := sender.attach(r.routingBy(c.routeBy), c.target)
				sent := s.put(body(c.to, 1), false)
				if want == waits {
					pass(2 * time.Second)
					wantArrivals(t, receivers["in"], receivers["out"], 0, 0)
					r.edited(r.table.Add(c.target, "route:out"))
					want = "out"
				}
				s.wantAccepted(sent)
				if got := receivers[want].message(0).message.Properties.To; got != c.to || receivers["in"].arrived()+receivers["out"].arrived() != 1 {
					t.Errorf("the message has the address %q, or has arrived twice", got)
				}
			})
		}
	}
}

func TestARoutersTargetDecidesWhileItHasARoute(t *testing.T) {
	runSimulated(t, "a route comes and goes", func(t *testing.T) {
		r := start(t, dataplane.Options{})
		in, out := r.accepting("in"), r.accepting("out")
		s := r.sendAsRouter("next")
		s.mustSend(body("in", 1), "accepted")
		wantArrivals(t, in, out, 1, 0)
		r.edited(r.table.Add("next", "route:out"))
		s.mustSend(body("in", 1), "accepted")
		wantArrivals(t, in, out, 1, 1)
		r.edited(r.table.Delete("next", "route:out"))
		s.mustSend(body("in", 1), "accepted")
		wantArrivals(t, in, out, 2, 1)
	})
}

func TestAWorkersMessageWaitsForAConsumerThatHasNeverAttached(t *testing.T) {
	for name, isLetter := range map[string]bool{"a job": false, "a dead letter that it sends on": true} {
		for _, route := range []string{"", "* --> LAST", "out --> LAST/out"} {
			runSimulated(t, name+", by the route "+route, func(t *testing.T) {
				last := start(t, dataplane.Options{})
				first := last
				if route != "" {
					first = start(t, dataplane.Options{}, strings.Replace(route, "LAST", last.url, 1))
				}
				in := last.accepting("in")
				m := body("in", 1)
				if isLetter {
					m.MessageAnnotations = wire.Map{{Key: wire.Symbol("x-opt-dead-letter-reason"), Value: "rejected"}}
				}
				s := first.send("out")
				waiting := s.put(m, false)
				pass(2 * time.Second)
				out := last.accepting("out")
				s.wantAccepted(waiting)
				wantArrivals(t, in, out, 0, 1)
			})
		}
	}
}

func TestNothingReturnsToItsOldAddressWhileNobodyReads(t *testing.T) {
	for name, c := range map[string]struct{ isNewLink, isTapped bool }{
		"a consumer restarts":                {},
		"a sender attaches meanwhile":        {isNewLink: true},
		"a tap stays on the consumer's name": {isTapped: true},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := start(t, dataplane.Options{})
			in, out := r.accepting("in"), r.accepting("out")
			if c.isTapped {
				r.recv("out", withCapability("fingerpost:tap")).accepts()
			}
			s := r.sendAsRouter("out")
			s.mustSend(body("in", 1), "accepted")
			out.close()
			pass(time.Second)
			if c.isNewLink {
				s = r.sendAsRouter("out")
			}
			waiting := s.put(body("in", 1), false)
			pass(2 * time.Second)
			out = r.accepting("out")
			s.wantAccepted(waiting)
			wantArrivals(t, in, out, 0, 1)
		})
	}
	runSimulated(t, "a topic has no subscriber, and a selector declines", func(t *testing.T) {
		r := start(t, dataplane.Options{})
		in, out := r.accepting("in"), r.recv("out", selecting("n = 1")).accepts()
		r.sendAsRouter("topic:news").mustSend(body("in", 1), "accepted")
		r.sendAsRouter("out").mustSend(body("in", 1), "accepted")
		wantArrivals(t, in, out, 0, 0)
	})
}

func TestTheRuleHoldsAtTheNextRouter(t *testing.T) {
	for name, c := range map[string]struct {
		firstRouteBy, lastRouteBy string
		route                     string // at the first router; LAST is the other's URL
		target                    string
		atIn, atOut               int
	}{
		"a route's name decides":                  {"", "", "in --> LAST/out", "in", 0, 1},
		"unless the listener says to":             {"", "to", "in --> LAST/out", "in", 1, 0},
		"a name without a route leaves to":        {"", "", "in --> LAST/nowhere", "in", 1, 0},
		"a bare host looks to up again":           {"", "", "in --> LAST", "", 1, 0},
		"a bare host keeps a worker's target":     {"", "", "* --> LAST", "out", 0, 1},
		"whatever the next listener says":         {"", "to", "* --> LAST", "out", 0, 1},
		"a worker's target replaces the old name": {"", "", "out --> LAST/nowhere", "out", 0, 1},
		"routeBy to keeps the old name":           {"to", "", "* --> LAST", "out", 1, 0},
	} {
		runSimulated(t, name, func(t *testing.T) {
			last := start(t, dataplane.Options{}).routingBy(c.lastRouteBy)
			in, out := last.accepting("in"), last.accepting("out")
			first := start(t, dataplane.Options{}, strings.Replace(c.route, "LAST", last.url, 1)).routingBy(c.firstRouteBy)
			first.send(c.target).mustSend(body("in", 1), "accepted")
			wantArrivals(t, in, out, c.atIn, c.atOut)
		})
	}
}

func TestAnOldToNeedsAGrantOnlyWhereAHopCouldReadIt(t *testing.T) {
	t.Parallel()
	next := start(t, patient, "* --> null")
	access := accessOf(t, users.User{Name: "bob", Send: []string{"out", "far", "bare", "open"}})
	r := start(t, dataplane.Options{Access: access}, "far --> "+next.url+"/far", "bare --> "+next.url, "secret --> null")
	session := sessionOf(t, r.loginAs("bob"))
	receiver, err := session.NewReceiver(within(t), "out", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.sendAndTake(mustSender(t, session, "out"), message("secret", "x"), receiver)
	for _, target := range []string{"far", "bare"} {
		s := mustSender(t, session, target)
		// The plan that has allowed one message must not allow the next.
		for _, c := range [][2]string{{"open", ""}, {"secret", forbidden}, {"amqp://host/secret", forbidden}, {"open", ""}} {
			if got := condition(s.Send(within(t), message(c[0], "x"), nil)); got != c[1] {
				t.Errorf("on a link to %s, with to %s: got %q, want %q", target, c[0], got, c[1])
			}
		}
	}
}

func TestATraceSaysWhichAddressDecided(t *testing.T) {
	runSimulated(t, "two links", func(t *testing.T) {
		r := start(t, dataplane.Options{}, "in --> null", "out --> null")
		trace := r.trace("in")
		for _, c := range []struct{ target, address, shownTarget string }{{"out", "out", "out"}, {"nowhere", "in", "nowhere"}, {"in", "in", ""}} {
			r.sendAsRouter(c.target).mustSend(body("in", 1), "accepted")
			if m := trace.expect("hand | " + c.address + " | [{" + c.address + " null}] | accepted"); m.Target != c.shownTarget {
				t.Errorf("on a link to %s: the record has the target %q", c.target, m.Target)
			}
		}
	})
}

func TestAMessageThatHasExpiredGetsTheDeadLetterOfItsTarget(t *testing.T) {
	runSimulated(t, "on arrival", func(t *testing.T) {
		r := start(t, dataplane.Options{})
		r.mergeLines("a --> null ; dead-letter=in", "b --> null ; dead-letter=out")
		in, out := r.accepting("in"), r.accepting("out")
		m := body("a", 1)
		m.Properties.AbsoluteExpiryTime, m.Properties.HasAbsoluteExpiryTime = 1000, true
		r.send("b").mustSend(m, "accepted")
		wantArrivals(t, in, out, 0, 1)
	})
}

func TestAListenerRefusesAnUnknownRouteBy(t *testing.T) {
	_, err := start(t, dataplane.Options{}).node.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0", RouteBy: "link"})
	if err == nil || !strings.Contains(err.Error(), `"target"`) {
		t.Errorf(`listen with RouteBy "link": got %v, want an error that offers "target"`, err)
	}
}
