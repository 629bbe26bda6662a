package forwarder_test

import (
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

// routingBy returns the router as seen through a new listener with that RouteBy.
func (r *router) routingBy(value string) *router {
	r.t.Helper()
	addr, err := r.node.ListenWith(forwarder.ListenOptions{Address: "127.0.0.1:0", RouteBy: value})
	if err != nil {
		r.t.Fatal(err)
	}
	return &router{t: r.t, node: r.node, table: r.table, url: "amqp://" + addr.String(), hop: addr.String()}
}

func TestRouteByDecidesBetweenToAndTheTarget(t *testing.T) {
	asMessenger := func(o *engine.AttachOptions) {
		o.Source.Address = o.Target.Address
		o.Source.HasAddress = true
	}
	asClient := func(*engine.AttachOptions) {}
	for name, c := range map[string]struct {
		routeBy, target, to string
		adjust              func(*engine.AttachOptions)
		want                string
		warns               bool
	}{
		"by default":                       {"", "out", "in", asClient, "in", true},
		"by a name that leads back":        {"", "out", "alias", asClient, "in", true},
		"by a name that leads to the link": {"", "in", "alias", asClient, "in", false},
		"a target that leads to that name": {"", "alias", "in", asClient, "in", false},
		"a target with only a wildcard":    {"", "any.x", "in", asClient, "in", false},
		"a target with only a tap":         {"", "tapped", "in", asClient, "in", false},
		"an address without a route":       {"", "out", "nowhere", asClient, "out", false},
		"the same address":                 {"", "out", "out", asClient, "out", false},
		"a Messenger":                      {"", "out", "in", asMessenger, "in", false},
		"to":                               {"to", "out", "in", asClient, "in", false},
		"target":                           {"target", "out", "in", asClient, "out", false},
		"target, by a wildcard":            {"target", "any.x", "in", asClient, "out", false},
		"target, without a route":          {"target", "nowhere", "in", asClient, "in", false},
		"target, on an anonymous link":     {"target", "", "in", asClient, "in", false},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := start(t, forwarder.Options{}, "alias --> route:in", "any.* --> route:out")
			r.mergeLines("tapped --> null ; optional")
			receivers := map[string]*manualClient{"in": r.accepting("in"), "out": r.accepting("out")}
			r.routingBy(c.routeBy).send(c.target, c.adjust).mustSend(body(c.to, 1), "accepted")
			if got := receivers[c.want].message(0).message.Properties.To; got != c.to || receivers["in"].arrived()+receivers["out"].arrived() != 1 {
				t.Errorf("the message has the address %q, or has arrived twice", got)
			}

			all := r.observer().Detours()
			if (len(all) == 1) != c.warns {
				t.Fatalf("got the warnings %+v", all)
			}
			for _, p := range all {
				for _, part := range []string{`"out"`, `"` + c.to + `"`, "127.0.0.1:", "routeBy: target"} {
					if !strings.Contains(p.Text(), part) {
						t.Errorf("%q lacks %s", p.Text(), part)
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

func TestRouteByTargetFollowsTheTable(t *testing.T) {
	runSimulated(t, "a receiver comes", func(t *testing.T) {
		r := start(t, forwarder.Options{})
		in := r.accepting("in")
		s := r.routingBy("target").send("out")
		s.mustSend(body("in", 1), "accepted")
		out := r.accepting("out")
		s.mustSend(body("in", 1), "accepted")
		if in.arrived() != 1 || out.arrived() != 1 {
			t.Errorf("in has %d messages, and out %d", in.arrived(), out.arrived())
		}
	})
}

func TestRouteByTargetSendsNothingBackWhileNobodyReads(t *testing.T) {
	runSimulated(t, "a consumer restarts", func(t *testing.T) {
		r := start(t, forwarder.Options{}).routingBy("target")
		in, out := r.accepting("in"), r.accepting("out")
		r.send("topic:news").mustSend(body("in", 1), "accepted")
		s := r.send("out")
		s.mustSend(body("in", 1), "accepted")
		out.close()
		pass(time.Second)
		waiting := s.put(body("in", 1), false)
		pass(2 * time.Second)
		out = r.accepting("out")
		if got := s.outcome(waiting); got != "accepted" || in.arrived() != 0 || out.arrived() != 1 {
			t.Errorf("the message is %s; in has %d, and out %d", got, in.arrived(), out.arrived())
		}
	})
}

func TestRouteByTargetHoldsAtTheNextRouterAndNotForIt(t *testing.T) {
	runSimulated(t, "two routers", func(t *testing.T) {
		last := start(t, forwarder.Options{}).routingBy("target")
		in, out := last.accepting("in"), last.accepting("out")
		first := start(t, forwarder.Options{}, "out --> "+last.url, "in --> "+last.url+"/out").routingBy("target")
		first.send("out").mustSend(body("in", 1), "accepted")
		if in.arrived() != 0 || out.arrived() != 1 {
			t.Errorf("the worker's message: in has %d, and out %d", in.arrived(), out.arrived())
		}
		first.send("in").mustSend(body("in", 1), "accepted")
		if in.arrived() != 1 || len(last.observer().Detours()) != 0 {
			t.Errorf("the router's message was not looked up again, or has a warning")
		}
	})
}

func TestAListenerRefusesAnUnknownRouteBy(t *testing.T) {
	_, err := start(t, forwarder.Options{}).node.ListenWith(forwarder.ListenOptions{Address: "127.0.0.1:0", RouteBy: "link"})
	if err == nil || !strings.Contains(err.Error(), `"target"`) {
		t.Errorf(`listen with RouteBy "link": got %v, want an error that offers "target"`, err)
	}
}
