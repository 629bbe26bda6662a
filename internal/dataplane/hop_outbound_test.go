package dataplane_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestAPartlySentMessageIsTakenBackFromABrokerByADetach(t *testing.T) {
	t.Parallel()
	b := startBroker(t, brokerScript{mute: true})
	r := startStreaming(t, patient, "JOBS --> "+b.url+"/q")
	s, dying := r.send("JOBS"), r.send("JOBS")
	before := s.put(text("", "before"), false)
	r.until("the first is stored", func() bool { return len(b.bodies()) == 1 })
	dying.begin(large("", 3*mib), false, 2*mib)
	r.awaitPart(b)
	behind := s.put(text("", "behind"), false)
	b.do(func() { b.script.mute = false })
	dying.cut()
	for _, x := range []*dispatch{before, behind} {
		if got := s.outcome(x); got != "accepted" {
			t.Errorf("got %s, want accepted", got)
		}
	}
	if got := slices.Compact(b.bodies()); !slices.Equal(got, []string{"before", "behind"}) {
		t.Errorf("stored: %q", got)
	}
}

func TestAHopGetsItsVirtualHostAndTheTerminusOfItsRoute(t *testing.T) {
	t.Parallel()
	b := startBroker(t, brokerScript{})
	r := start(t, b.settings(dataplane.Hop{VirtualHost: "vhost:t1"}))
	columns := []routetable.Column{routetable.WithCapabilities("queue", "shared"), routetable.WithDurability(routetable.DurabilityUnsettledState)}
	r.rows(row{"JOBS", b.url + "/q", columns}, row{"J*", b.url + "/q", nil}, row{"ANY", b.url, columns})
	s := r.send("")
	for _, to := range []string{"JOBS", "JUNK", "ANY"} {
		if got := s.outcome(s.put(text(to, to), false)); got != "accepted" {
			t.Fatalf("%s: got %s", to, got)
		}
	}
	if got := b.bodies(); len(got) != 3 {
		t.Errorf("stored: %q", got)
	}
	b.do(func() {
		got := fmt.Sprint(b.hosts)
		for _, target := range b.targets {
			got += fmt.Sprintf(" %q %v %d", target.Address, target.Capabilities, target.Durable)
		}
		if want := `[vhost:t1] "q" [queue shared] 2 "q" [] 0 "" [queue shared] 2`; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestAStandbyTakesOverFromAHopThatFallsSilent(t *testing.T) {
	if rerunSimulated(t, TestAStandbyTakesOverFromAHopThatFallsSilent) {
		return
	}
	first, standby := startBroker(t, brokerScript{}), startBroker(t, brokerScript{})
	r := start(t, first.settings(dataplane.Hop{IdleTimeout: time.Second}))
	r.rows(row{"JOBS", first.url + "/q", pick(routetable.PickFirst)}, row{"JOBS", standby.url + "/q", pick(routetable.PickFirst)})
	s := r.send("JOBS")
	s.outcome(s.put(text("", "one"), false))
	first.whileFrozen(func() {
		if got := s.outcome(s.put(text("", "two"), false)); got != "accepted" {
			t.Errorf("got %s, want accepted", got)
		}
	})
	if got := standby.bodies(); !slices.Equal(got, []string{"two"}) {
		t.Errorf("the standby has %q", got)
	}
}

func refusesAnonymous(target *wire.Target) *engine.LinkError {
	if target.HasAddress {
		return nil
	}
	return &engine.LinkError{Condition: wire.CondNotImplemented, Text: "a target\nneeds an address"}
}

func TestAHopWithoutAnAnonymousTerminusGetsALinkForEachAddress(t *testing.T) {
	t.Parallel()
	b := startBroker(t, brokerScript{refuses: refusesAnonymous})
	s := start(t, patient, "* --> "+b.url).send("")
	var sent []*dispatch
	for i := range 40 {
		sent = append(sent, s.put(text(fmt.Sprint("q", i%2), fmt.Sprintf("%02d", i)), false))
		if i == 20 {
			s.outcome(sent[0])
		}
	}
	for _, x := range sent {
		if got := s.outcome(x); got != "accepted" {
			t.Fatalf("got %s, want accepted", got)
		}
	}
	b.do(func() {
		byTarget := map[string][]string{}
		for _, x := range b.stored {
			if byTarget[x.target] = append(byTarget[x.target], string(x.message.Data[0])); x.target != x.message.Properties.To {
				t.Errorf("a message to %s came by the link to %s", x.message.Properties.To, x.target)
			}
		}
		for _, target := range []string{"q0", "q1"} {
			if got := byTarget[target]; len(got) != 20 || !slices.IsSorted(got) {
				t.Errorf("%s has %q", target, got)
			}
		}
	})
}

func TestARefusedLinkShowsWithItsConditionAndText(t *testing.T) {
	if rerunSimulated(t, TestARefusedLinkShowsWithItsConditionAndText) {
		return
	}
	b := startBroker(t, brokerScript{refuses: refusesAnonymous, config: engine.Config{OfferedCapabilities: []wire.Symbol{"ANONYMOUS-RELAY"}}})
	r := start(t, patient, "* --> "+b.url)
	s := r.send("")
	x := s.put(text("q", "x"), false)
	r.until("the hop is refused", func() bool { h := r.node.Hops(); return len(h) == 1 && h[0].State == "refused" })
	if h := r.node.Hops()[0]; h.Condition != "amqp:not-implemented" || !strings.HasSuffix(h.Reason, "amqp:not-implemented: a target\nneeds an address") {
		t.Errorf("got %+v", h)
	}
	b.do(func() { b.script.refuses = nil })
	if got, h := s.outcome(x), r.node.Hops()[0]; got != "accepted" || h.State != "connected" || h.Reason != "" {
		t.Errorf("afterwards: %s, %+v", got, h)
	}
}

func TestARefusedLoginShowsWithACondition(t *testing.T) {
	if rerunSimulated(t, TestARefusedLoginShowsWithACondition) {
		return
	}
	last := start(t, dataplane.Options{Access: accessOf(t)})
	r := start(t, dataplane.Options{Hops: dataplane.Hops{By: map[string]*dataplane.Hop{
		last.url: {User: "nobody", Password: "wrong", HasPassword: true, SASL: []string{"PLAIN"}},
	}}}, "* --> "+last.url)
	r.send("").put(text("q", "x"), false)
	r.until("the hop says why it is away", func() bool {
		h := r.node.Hops()
		return len(h) == 1 && h[0].Condition == "amqp:unauthorized-access" && strings.Contains(h[0].Reason, "credentials were refused")
	})
}
