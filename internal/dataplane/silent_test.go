package dataplane_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

var firstOfTwoNames = []string{"q --> route:a ; pick=first", "q --> route:b ; pick=first", "a --> $A/q", "b --> $B/q"}

func (r *router) setHop(url string, h dataplane.Hop, failover ...string) {
	for _, address := range failover {
		at, _ := routetable.ParseHop(address)
		h.Failover = append(h.Failover, at)
	}
	r.node.SetHops(dataplane.Hops{By: map[string]*dataplane.Hop{url: &h}})
}

func TestAReplacementTakesOverFromASilentBroker(t *testing.T) {
	for name, c := range map[string]struct {
		routes []string
		then   func(r *router, a, b *broker)
	}{
		"the next of a first group":   {routes: firstOfTwo},
		"another of an any group":     {routes: []string{"q --> $A/q ; pick=any", "q --> $B/q ; pick=any ; order=1"}},
		"anonymous links":             {routes: []string{"q --> $A ; pick=first", "q --> $B ; pick=first"}},
		"behind names":                {routes: firstOfTwoNames},
		"past a standby that is down": {routes: []string{firstOfTwo[0], "q --> amqp://127.0.0.1:1/q ; pick=first", firstOfTwo[1]}},
		"a failover address":          {[]string{"q --> $A/q"}, func(r *router, a, b *broker) { r.setHop(a.url, dataplane.Hop{}, b.url) }},
		"the target of an edit":       {[]string{"q --> $A/q"}, func(r *router, _, b *broker) { r.edited(r.table.Replace("q", b.url+"/q")) }},
		"a standby that is added":     {firstOfTwo[:1], func(r *router, _, b *broker) { r.addPicking("q", b.url+"/q", routetable.PickFirst) }},
	} {
		for _, o := range []outage{powerLoss, freeze} {
			runSimulated(t, name+", "+o.name, func(t *testing.T) {
				r, a, b := startWithBrokers(t, likeRabbitMQ, dataplane.Options{}, c.routes...)
				s := r.send("q")
				s.wantAccepted(s.put(text("q", "before"), false))
				pass(2 * time.Minute) // The standby's queue is retired by then.
				s.wantAccepted(s.put(text("q", "before"), false))
				end := o.hit(t, a.url)
				sent := s.putFor(3*time.Second, false)
				if c.then != nil {
					c.then(r, a, b)
				}
				sent = append(sent, s.putFor(o.limit-3*time.Second, false)...)
				if got := len(b.bodies()); got != len(sent) {
					t.Fatalf("the replacement has %d of %d messages", got, len(sent))
				}
				s.wantAcceptedAtOnce(sent...)
				end()
				pass(time.Minute)
				if got := a.bodies(); len(got) != 2 {
					t.Errorf("after its return the first broker has %q, want only the two from before", got)
				}
			})
		}
	}
}

func TestPreSettledMessagesAvoidASilentHop(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r, a, b := startWithBrokers(t, likeRabbitMQ, dataplane.Options{}, firstOfTwo...)
		s := r.send("q")
		s.wantAccepted(s.put(text("q", "before"), false))
		powerLoss.hit(t, a.url)
		pass(powerLoss.limit)
		s.putFor(5*time.Second, true)
		if got := b.bodies(); len(got) != 5 {
			t.Errorf("the standby has %q, want all 5", got)
		}
	})
}

func TestASilenceWithoutAReplacementCostsNothing(t *testing.T) {
	for name, c := range map[string]struct {
		outage
		lasts  time.Duration
		routes []string
	}{
		"a lone broker pauses":         {freeze, 50 * time.Second, firstOfTwo[:1]},
		"the standby is down":          {freeze, 50 * time.Second, []string{firstOfTwo[0], "q --> amqp://127.0.0.1:1/q ; pick=first"}},
		"the standby itself pauses":    {freeze, 50 * time.Second, []string{"q --> amqp://127.0.0.1:1/q ; pick=first", firstOfTwo[0]}},
		"both brokers pause":           {freeze, 40 * time.Second, firstOfTwo},
		"two connected brokers pause":  {freeze, 30 * time.Second, []string{"q --> $A/q ; pick=any", "q --> $B/q ; pick=any"}},
		"a blip cuts both brokers off": {powerLoss, 15 * time.Second, firstOfTwo},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r, a, b := startWithBrokers(t, likeRabbitMQ, dataplane.Options{}, c.routes...)
			s := r.send("q")
			sent := s.putFor(4*time.Second, false)
			ends := []func(){c.hit(t, a.url), c.hit(t, b.url)}
			sent = append(sent, s.putFor(c.lasts, false)...)
			if h := r.hopAt(a); h.Silent < c.lasts-time.Second || !strings.Contains(h.Reason, "silent for") {
				t.Errorf("the hop is %+v, want it silent for %v", h, c.lasts)
			}
			for _, end := range ends {
				end()
			}
			pass(2 * time.Second)
			s.wantAcceptedAtOnce(sent...)
			if got := len(a.bodies()) + len(b.bodies()); got != len(sent) || len(a.ids) != 1 || r.hopAt(a).Silent != 0 {
				t.Errorf("%d of %d messages arrived, by %d connections; the hop is %+v", got, len(sent), len(a.ids), r.hopAt(a))
			}
		})
	}
}

func TestAHopThatMayNotBeClosedEarlyIsOnlyAvoided(t *testing.T) {
	for name, c := range map[string]struct {
		outage
		hop dataplane.Hop
	}{
		"a mute application":          {freeze, dataplane.Hop{}},
		"a hop with its own patience": {powerLoss, dataplane.Hop{IdleTimeout: time.Minute}},
	} {
		runSimulated(t, name, func(t *testing.T) {
			const credit = 3
			r, a, b := startWithBrokers(t, brokerScript{}, dataplane.Options{LinkCredit: credit}, firstOfTwo...)
			r.setHop(a.url, c.hop)
			s := r.send("q")
			s.wantAccepted(s.put(text("q", "before"), false))
			end := c.hit(t, a.url)
			sent := s.putFor(50*time.Second, false)
			if got := len(b.bodies()); got < 25 || got != len(sent)-credit {
				t.Errorf("the standby has %d of %d messages, want all but the %d in flight", got, len(sent), credit)
			}
			end()
			pass(time.Second)
			s.wantAcceptedAtOnce(append(sent, s.put(text("q", "after"), false))...)
			if got := a.bodies(); !slices.Equal(got, []string{"before", "0", "1", "2", "after"}) || len(a.ids) != 1 {
				t.Errorf("the first hop has %q, by %d connections", got, len(a.ids))
			}
		})
	}
}

func TestADeadConsumerIsClosedOnlyIfACompetitorAnswers(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{})
		dead := r.recv("q", asQueue)
		dead.credit(100)
		s := r.send("q")
		pass(time.Second)
		powerLoss.hit(t, dead.conn.LocalAddr().String())
		sent := s.put(text("q", "stranded"), false)
		pass(15 * time.Second)
		if !slices.ContainsFunc(r.node.Links(), func(l dataplane.Link) bool { return l.Silent >= 14*time.Second }) {
			t.Fatalf("no link is silent: %+v", r.node.Links())
		}
		began := time.Now()
		r.quick("q", asQueue)
		if got := s.outcome(sent); got != "modified failed" || time.Since(began) > 3*time.Second {
			t.Errorf("the message is %s after %v, want modified within 3s", got, time.Since(began))
		}
		s.wantAcceptedAtOnce(s.put(text("q", "next"), false))
	})
}

func TestPreSettledMessagesAvoidADeadConsumer(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{})
		dead := r.recv("q", asQueue)
		dead.credit(100)
		competitor := r.recv("q", asQueue)
		competitor.credit(100)
		s := r.send("q")
		pass(time.Second)
		powerLoss.hit(t, dead.conn.LocalAddr().String())
		s.putFor(powerLoss.limit, true)
		before := competitor.arrived()
		s.putFor(10*time.Second, true)
		if got := competitor.arrived() - before; got != 10 {
			t.Errorf("the competitor got %d of 10 messages", got)
		}
	})
}
