package dataplane_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/access/users"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// leadingTo starts a router whose routes have the address of next in place of NEXT.
func leadingTo(t *testing.T, next *router, o dataplane.Options, routes string) *router {
	return startWithTable(t, o, strings.Split(strings.ReplaceAll(routes, "NEXT", next.url), "\n")...)
}

func TestTheNameUnderWhichABareHostGetsACopy(t *testing.T) {
	senders := map[string]func(r *router, to string){
		"by to":           func(r *router, to string) { r.send("").mustSend(text(to, "m"), "accepted") },
		"by target":       func(r *router, to string) { r.send(to).mustSend(text("", "m"), "accepted") },
		"with an old to":  func(r *router, to string) { r.send(to).mustSend(text("old", "m"), "accepted") },
		"from an adapter": sendByInlet,
	}
	for _, c := range []struct{ name, routes, to, want string }{
		{"a name stands for a site", "COLOSSUS --> route:west\nwest --> NEXT", "COLOSSUS", "COLOSSUS"},
		{"a wildcard", "billing.* --> route:invoices.$1\n* --> NEXT ; fallback", "billing.eu", "invoices.eu"},
		{"a wildcard behind a site", "COLOSSUS --> route:west\nwest --> route:far.west\nfar.* --> NEXT", "COLOSSUS", "far.west"},
		{"a wildcard that matches twice", "A --> route:B\n* --> NEXT", "A", "A"},
		{"from a topic", "topic:alerts --> route:GUARDIAN\nGUARDIAN --> NEXT", "topic:alerts", "GUARDIAN"},
		{"from a topic to a site", "topic:alerts --> route:COLOSSUS\nCOLOSSUS --> route:west\nwest --> NEXT", "topic:alerts", "COLOSSUS"},
		{"to a topic", "A --> topic:t\ntopic:t --> NEXT", "A", "topic:t"},
	} {
		for how, send := range senders {
			runSimulated(t, c.name+", "+how, func(t *testing.T) {
				last := start(t, dataplane.Options{})
				receivers := map[string]*manualClient{}
				for _, name := range []string{c.to, c.want, "old", "west", "B"} {
					if receivers[name] == nil {
						receivers[name] = last.accepting(name)
					}
				}
				// The name must also pass a router that has only default routes.
				hub := leadingTo(t, last, dataplane.Options{}, "* --> NEXT ; fallback\ntopic:* --> NEXT ; fallback")
				first := leadingTo(t, hub, dataplane.Options{}, c.routes)
				send(first, c.to)
				pass(time.Second)
				var got []string
				for name, r := range receivers {
					got = append(got, slices.Repeat([]string{name}, r.arrived())...)
				}
				if !slices.Equal(got, []string{c.want}) {
					t.Errorf("it arrives as %q, want %s", got, c.want)
				}
				if said := first.table.Snapshot().Explain(c.to, "", nil).Arrivals; len(said) != 1 || said[0].Name != c.want {
					t.Errorf("the explanation has %+v, want %s", said, c.want)
				}
			})
		}
	}
}

func sendByInlet(r *router, to string) {
	in := r.node.NewInlet(dataplane.InletOptions{Account: &access.Account{Send: access.GrantsOfPubSub()}})
	if err := in.Send(encoded(r.t, text(to, "m")), func(dataplane.Outcome) {}); err != nil {
		r.t.Fatal(err)
	}
	in.Flush()
}

func TestEachRenamedAddressArrivesUnderItsOwnName(t *testing.T) {
	simulated(t, func(t *testing.T) {
		hub := start(t, dataplane.Options{})
		eu, us := hub.accepting("invoices.eu"), hub.accepting("invoices.us")
		site := leadingTo(t, hub, dataplane.Options{}, "billing.* --> route:invoices.$1\n* --> NEXT ; fallback")
		s := site.send("")
		for _, to := range []string{"billing.eu", "billing.us", "billing.us"} {
			s.mustSend(text(to, "m"), "accepted")
		}
		if eu.arrived() != 1 || us.arrived() != 2 {
			t.Errorf("got %d and %d messages, want 1 and 2", eu.arrived(), us.arrived())
		}

		site.setDrain(hub.url, true)
		s.put(text("billing.eu", "m"), false)
		if pass(time.Second); eu.arrived() != 1 {
			t.Error("a drain of the host lets a renamed copy pass")
		}
	})
}

func TestAGivenNameNeedsThePermissionOfACapturedTarget(t *testing.T) {
	hub := start(t, dataplane.Options{})
	o := dataplane.Options{Access: accessOf(t, users.User{Name: "ann", Send: []string{"at/*"}})}
	site := leadingTo(t, hub, o, "at/* --> route:$1\ntopic:* --> NEXT")
	s := mustSender(t, sessionOf(t, site.loginAs("ann")), "")
	if got := site.verdict(s, message("at/topic:t", "m")); !strings.Contains(got, "unauthorized") {
		t.Errorf("got %s, want it to be unauthorized", got)
	}
}
