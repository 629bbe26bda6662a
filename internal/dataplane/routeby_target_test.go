package dataplane_test

import (
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/access/users"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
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

func TestWhichAddressDecides(t *testing.T) {
	senders := map[string]func(*router, string) *manualClient{
		"a client": func(r *router, target string) *manualClient { return r.send(target) },
		"a router": (*router).sendAsRouter,
		"a Messenger": func(r *router, target string) *manualClient {
			return r.send(target, func(o *engine.AttachOptions) { o.Source.Address, o.Source.HasAddress = target, true })
		},
	}
	for name, c := range map[string]struct {
		routeBy, target, to string
		want                string
		warns               bool
	}{
		"a target with a receiver":         {"", "out", "in", "out", false},
		"a target with a wildcard":         {"", "any.x", "in", "out", false},
		"a target with a condition":        {"", "picky", "in", "out", false},
		"a target that leads to that name": {"", "alias", "in", "in", false},
		"an address that is a URL":         {"", "out", "amqp://host/in", "out", false},
		"an address without a route":       {"", "out", "nowhere", "out", false},
		"the same address":                 {"", "out", "out", "out", false},
		"an anonymous link":                {"", "", "in", "in", false},
		"a target without a route":         {"", "nowhere", "in", "in", true},
		"a target with an optional route":  {"", "tapped", "in", "in", true},
		"a target with a fallback":         {"", "rest.x", "in", "in", true},
		"a fallback with a condition":      {"", "last.x", "in", "in", true},
		"the target's fallback comes last": {"", "rest.x", "nowhere", "out", false},
		"to":                               {"to", "out", "in", "in", false},
		"to, without a route":              {"to", "out", "nowhere", "out", false},
		"target":                           {"target", "out", "in", "out", false},
		"target, by a fallback":            {"target", "rest.x", "in", "out", false},
		"target, without a route":          {"target", "nowhere", "in", "in", false},
		"target, on an anonymous link":     {"target", "", "in", "in", false},
	} {
		for kind, attach := range senders {
			runSimulated(t, name+", from "+kind, func(t *testing.T) {
				r := start(t, dataplane.Options{}, "alias --> route:in", "any.* --> route:out")
				r.mergeLines("tapped --> null ; optional", "rest.* --> route:out ; fallback",
					`picky --> route:out ; selector="JMSDestination = 'in'"`, `last.* --> route:out ; fallback ; selector="JMSDestination = 'in'"`)
				receivers := map[string]*manualClient{"in": r.accepting("in"), "out": r.accepting("out")}
				attach(r.routingBy(c.routeBy), c.target).mustSend(body(c.to, 1), "accepted")
				if got := receivers[c.want].message(0).message.Properties.To; got != c.to || receivers["in"].arrived()+receivers["out"].arrived() != 1 {
					t.Errorf("the message has the address %q, or has arrived twice", got)
				}

				all := r.observer().Detours()
				if (len(all) == 1) != (c.warns && kind != "a Messenger") {
					t.Fatalf("got the warnings %+v", all)
				}
				for _, p := range all {
					for _, part := range []string{`"` + c.target + `"`, `"` + c.to + `"`, "127.0.0.1:", "routeBy: to"} {
						if text := p.Statement() + ": " + p.Advice; !strings.Contains(text, part) {
							t.Errorf("%q lacks %s", text, part)
						}
					}
				}
				pass(61 * time.Second)
				if all := r.observer().Detours(); len(all) != 0 {
					t.Errorf("a minute later there is still %+v", all)
				}
			})
		}
	}
}

func TestTheTargetDecidesWhileItHasARoute(t *testing.T) {
	runSimulated(t, "a route comes and goes", func(t *testing.T) {
		r := start(t, dataplane.Options{})
		in, out := r.accepting("in"), r.accepting("out")
		s := r.send("next")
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

func TestNothingReturnsToItsOldAddressWhileNobodyReads(t *testing.T) {
	for name, c := range map[string]struct{ isNewLink, isTapped bool }{
		"a consumer restarts":                {},
		"a worker attaches meanwhile":        {isNewLink: true},
		"a tap stays on the consumer's name": {isTapped: true},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := start(t, dataplane.Options{})
			in, out := r.accepting("in"), r.accepting("out")
			if c.isTapped {
				r.recv("out", withCapability("fingerpost:tap")).accepts()
			}
			s := r.send("out")
			s.mustSend(body("in", 1), "accepted")
			out.close()
			pass(time.Second)
			if c.isNewLink {
				s = r.send("out")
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
		r.send("topic:news").mustSend(body("in", 1), "accepted")
		r.send("out").mustSend(body("in", 1), "accepted")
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
		"a route's name decides":               {"", "", "in --> LAST/out", "in", 0, 1},
		"unless the listener says to":          {"", "to", "in --> LAST/out", "in", 1, 0},
		"a name without a route leaves to":     {"", "", "in --> LAST/nowhere", "in", 1, 0},
		"a bare host looks to up again":        {"", "", "in --> LAST", "nowhere", 1, 0},
		"a bare host keeps a worker's target":  {"", "", "* --> LAST", "out", 0, 1},
		"a bare host still has both names":     {"", "", "* --> LAST", "nowhere", 1, 0},
		"routeBy target replaces the old name": {"target", "", "out --> LAST/nowhere", "out", 0, 1},
	} {
		runSimulated(t, name, func(t *testing.T) {
			last := start(t, dataplane.Options{}).routingBy(c.lastRouteBy)
			in, out := last.accepting("in"), last.accepting("out")
			first := start(t, dataplane.Options{}, strings.Replace(c.route, "LAST", last.url, 1)).routingBy(c.firstRouteBy)
			first.send(c.target).mustSend(body("in", 1), "accepted")
			wantArrivals(t, in, out, c.atIn, c.atOut)
			if all, warns := last.observer().Detours(), strings.Contains(c.route, "nowhere"); warns && len(all) != 1 {
				t.Errorf("got the warnings %+v", all)
			}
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
			r.send(c.target).mustSend(body("in", 1), "accepted")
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
