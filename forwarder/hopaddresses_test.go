package forwarder_test

import (
	"slices"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
)

func openAt(brokers ...*broker) (open []int) {
	pass(0)
	for _, b := range brokers {
		b.do(func() { open = append(open, b.open) })
	}
	return open
}

func TestASpreadHopGivesAClientTheAddressWithTheFewestConnections(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r, a, b := startWithBrokers(t, brokerScript{}, forwarder.Options{}, "q --> $A ; mode=link")
		c := startBroker(t, brokerScript{})
		r.setHop(a.url, forwarder.Hop{Spread: true}, b.url, c.url)
		var clients []*manualClient
		for range 8 {
			clients = append(clients, r.send("q"))
		}
		if got := openAt(a, b, c); !slices.Equal(got, []int{3, 3, 2}) {
			t.Fatalf("the nodes have %v connections, want 3, 3 and 2", got)
		}
		clients[0].close()
		clients[3].close()
		r.send("q")
		if got := openAt(a, b, c); !slices.Equal(got, []int{2, 3, 2}) {
			t.Errorf("the nodes have %v connections, want 2, 3 and 2", got)
		}
	})
}

func TestOnlyTheFirstClientWaitsForAnAddressThatIsDown(t *testing.T) {
	for name, routes := range map[string][]string{
		"a failover address": {"q --> $A ; mode=link"},
		"a group":            {"q --> $A ; mode=link ; pick=first", "q --> $B ; mode=link ; pick=first"},
	} {
		for _, o := range []outage{powerLoss, freeze} {
			runSimulated(t, name+", "+o.name, func(t *testing.T) {
				r, a, b := startWithBrokers(t, brokerScript{}, forwarder.Options{}, routes...)
				if len(routes) == 1 {
					r.setHop(a.url, forwarder.Hop{}, b.url)
				}
				end := o.hit(t, a.url)
				r.send("q")
				r.addRoute("unrelated", "null")
				pass(time.Minute)
				began := time.Now()
				r.send("q")
				if waited := time.Since(began); waited > 0 {
					t.Errorf("a later client waited %v", waited)
				}
				end()
				pass(15 * time.Second)
				if h := r.hopAt(a); h.Reason != "" {
					t.Errorf("after its return the hop is %+v, want no problem", h)
				}
				r.send("q")
				if got := openAt(a, b); !slices.Equal(got, []int{1, 2}) {
					t.Errorf("the brokers have %v connections, want 1 and 2", got)
				}
			})
		}
	}
}
