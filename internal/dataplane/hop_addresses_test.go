package dataplane_test

import (
	"slices"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// opensAt returns how many open frames each broker has had. The check of an address sends none.
func opensAt(brokers ...*broker) (opens []int) {
	pass(0)
	for _, b := range brokers {
		opens = append(opens, len(b.containerIDs()))
	}
	return opens
}

func openAt(brokers ...*broker) (open []int) {
	pass(0)
	for _, b := range brokers {
		b.do(func() { open = append(open, b.open) })
	}
	return open
}

func TestASpreadHopTakesItsAddressesInTurn(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r, a, b := startWithBrokers(t, brokerScript{}, dataplane.Options{}, "q --> $A ; mode=link")
		c := startBroker(t, brokerScript{})
		r.setHop(a.url, dataplane.Hop{Spread: true}, b.url, c.url)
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
		if got := openAt(a, b, c); !slices.Equal(got, []int{1, 3, 3}) {
			t.Errorf("the nodes have %v connections, want 1, 3 and 3", got)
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
				r, a, b := startWithBrokers(t, brokerScript{}, dataplane.Options{}, routes...)
				if len(routes) == 1 {
					r.setHop(a.url, dataplane.Hop{}, b.url)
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
				before := opensAt(a, b)
				r.send("q")
				joined := 0
				if len(routes) == 1 { // A client joins the others at a failover address.
					joined = 1
				}
				if after := opensAt(a, b); after[joined] != before[joined]+1 {
					t.Errorf("the brokers had %v clients and then %v, want one more at broker %d", before, after, joined)
				}
			})
		}
	}
}

func TestAnIdleRouteReturnsToTheFirstAddressOnlyIfItIsAlone(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r, a, b := startWithBrokers(t, brokerScript{}, dataplane.Options{}, "jobs --> $A/q", "q --> $A ; mode=link")
		r.setHop(a.url, dataplane.Hop{}, b.url)
		end := powerLoss.hit(t, a.url)
		passed := r.send("q")
		s := r.send("jobs")
		s.wantAccepted(s.put(text("jobs", "during"), false))
		end()
		pass(2 * time.Minute)
		s.wantAccepted(s.put(text("jobs", "in company"), false))
		passed.close()
		pass(2 * time.Minute)
		s.wantAccepted(s.put(text("jobs", "alone"), false))
		b.wantBodies("during", "in company")
		a.wantBodies("alone")
	})
}

func TestTheOutageOfPassedLinksEndsWhenAMessageRouteReconnects(t *testing.T) {
	simulated(t, func(t *testing.T) {
		routes := append([]string{"in --> $A ; mode=link ; pick=first", "in --> $B ; mode=link ; pick=first"}, firstOfTwo...)
		r, a, _ := startWithBrokers(t, likeRabbitMQ, dataplane.Options{}, routes...)
		r.send("in")
		s := r.send("q")
		s.putFor(2*time.Second, false)
		end := powerLoss.hit(t, a.url)
		s.putFor(10*time.Second, false)
		end()
		s.putFor(15*time.Second, false)
		if h := r.hopAt(a); h.Reason != "" {
			t.Errorf("after its return the hop is %+v, want no problem", h)
		}
	})
}

func TestASpreadHopLeavesANodeThatSettlesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		hop         dataplane.Hop
		first, next brokerScript
		opens       []int
	}{
		"one node is ill":          {dataplane.Hop{Spread: true}, brokerScript{mute: true}, brokerScript{}, []int{1, 1}},
		"one node gives no credit": {dataplane.Hop{Spread: true}, brokerScript{starves: "q"}, brokerScript{}, []int{1, 1}},
		"only once in an alarm":    {dataplane.Hop{Spread: true}, brokerScript{mute: true}, brokerScript{mute: true}, []int{1, 1}},
		"not with an idle timeout": {dataplane.Hop{Spread: true, IdleTimeout: time.Minute}, brokerScript{mute: true}, brokerScript{}, []int{1, 0}},
		"not without spread":       {dataplane.Hop{}, brokerScript{mute: true}, brokerScript{}, []int{1, 0}},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r, a, b := startWithBrokers(t, c.first, dataplane.Options{}, "q --> $A/q")
			b.do(func() { b.script = c.next })
			r.setHop(a.url, c.hop, b.url)
			s := r.send("q")
			s.putFor(29*time.Second, false)
			if got := opensAt(b); got[0] != 0 {
				t.Fatal("the route has left before the delivery timeout")
			}
			s.putFor(3*time.Second, false)
			if hasLeft := len(b.bodies()) > 0; hasLeft != (c.opens[1] == 1) {
				t.Errorf("after the delivery timeout the second node has %q", b.bodies())
			}
			pass(3 * time.Minute)
			if got := opensAt(a, b); !slices.Equal(got, c.opens) {
				t.Errorf("the nodes have had %v connections, want %v", got, c.opens)
			}
		})
	}
}

func TestASpreadHopLeavesAgainAfterAnOutcome(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r, a, b := startWithBrokers(t, brokerScript{}, dataplane.Options{}, "q --> $A/q")
		r.setHop(a.url, dataplane.Hop{Spread: true}, b.url)
		s := r.send("q")
		for _, ill := range []*broker{a, b} {
			ill.do(func() { ill.script.mute = true })
			sent := s.put(text("q", "x"), false)
			pass(32 * time.Second)
			s.wantAcceptedAtOnce(sent)
			ill.do(func() { ill.script.mute = false })
		}
	})
}

// A copy that followed the close would be in doubt, and so could not go to a standby.
func TestNothingIsSentAfterAClose(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{})
		r.accepting("q")
		s := r.send("q")
		s.wantAccepted(s.put(text("q", "before"), false))
		s.conn.Do(func() {
			s.conn.Engine.Close(nil)
			if got := s.link.Send(new(engine.OutDelivery), true, 0, nil, nil); got != engine.Refused {
				t.Errorf("got the result %v, want a refusal", got)
			}
		})
	})
}
