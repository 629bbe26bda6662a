//go:build heavy

package dataplane_test

import (
	"slices"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestNoMessageWaitsForAHopThatStaysSilent(t *testing.T) {
	for name, routes := range map[string][]string{"in a group": firstOfTwo, "behind names": firstOfTwoNames} {
		for _, o := range []outage{powerLoss, freeze} {
			runSimulated(t, name+", "+o.name, func(t *testing.T) {
				r, a, b := startWithBrokers(t, likeRabbitMQ, dataplane.Options{}, routes...)
				s := r.send("q")
				s.wantAccepted(s.put(text("q", "before"), false))
				end := o.hit(t, a.url)
				s.putFor(o.limit, false)
				for second := range 200 {
					before := len(b.bodies())
					s.putFor(time.Second, false)
					if len(b.bodies()) != before+1 {
						t.Fatalf("%d s after the failover, a message has waited for a second", second)
					}
				}
				if h := r.hopAt(a); h.Reason == "" {
					t.Errorf("the hop is %+v, want it down", h)
				}
				end()
				pass(15 * time.Second)
				s.wantAcceptedAtOnce(s.put(text("q", "after"), false))
				if got := a.bodies(); !slices.Equal(got, []string{"before", "after"}) {
					t.Errorf("after its return the first broker has %q", got)
				}
			})
		}
	}
}

func TestPassedClientsLeaveASilentBrokerOnlyForAReplacement(t *testing.T) {
	for name, replace := range map[string]func(r *router, a, b *broker){
		"a standby":          func(r *router, _, b *broker) { r.mergeLines("q --> " + b.url + " ; mode=link ; pick=first") },
		"a failover address": func(r *router, a, b *broker) { r.setHop(a.url, dataplane.Hop{}, b.url) },
		"an edit":            func(r *router, _, b *broker) { r.load("q --> " + b.url + " ; mode=link") },
	} {
		for _, o := range []outage{powerLoss, freeze} {
			runSimulated(t, name+", "+o.name, func(t *testing.T) {
				r, a, b := startWithBrokers(t, brokerScript{}, dataplane.Options{}, "q --> $A ; mode=link ; pick=first")
				var clients []*manualClient
				for range 50 { // Only some of so many ask for heartbeats.
					clients = append(clients, r.send("q"))
				}
				pass(time.Second)
				o.hit(t, a.url)
				for _, s := range clients {
					s.put(text("q", "stranded"), false)
				}
				pass(o.limit)
				if h := r.hopAt(a); h.Silent == 0 || h.PassedConnections != len(clients) {
					t.Fatalf("the hop is %+v, want it silent with all its connections", h)
				}
				replace(r, a, b)
				pass(3 * time.Second)
				if left := r.node.Connections(); len(left) != 0 {
					t.Fatalf("%d clients are still connected", len(left))
				}
				began := time.Now()
				s := r.send("q")
				s.wantAccepted(s.put(text("q", "again"), false))
				if got := b.bodies(); len(got) != 1 || time.Since(began) > 0 {
					t.Errorf("the replacement has %q after %v, want one message at once", got, time.Since(began))
				}
			})
		}
	}
}
