package dataplane_test

import (
	"testing"

	"github.com/fingerpost/fingerpost/internal/access/users"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// sendAsRouter attaches a sender whose connection says that it is a router.
func (r *router) sendAsRouter(target string) *manualClient {
	o := engine.AttachOptions{Role: engine.RoleSender, Source: &wire.Source{}, Target: &wire.Target{Address: target, HasAddress: target != ""}}
	return r.connect(o, engine.Config{Properties: wire.Map{{Key: wire.Symbol("fingerpost-node-id"), Value: "0123456789abcdef"}}})
}

// givenName returns a message to one address that a router has given another name.
func givenName(name, to string) *wire.Message {
	m := text(to, "x")
	m.DeliveryAnnotations = wire.Map{{Key: wire.Symbol("x-opt-fingerpost-route-by"), Value: name}}
	return m
}

func TestAGivenNameOutranksToAtEveryRouter(t *testing.T) {
	t.Parallel()
	last := start(t, patient, "OWN --> null")
	middle := start(t, patient, "OWN --> null", "NAME --> "+last.url+"/other")
	first := start(t, patient, "OWN --> null", "NAME --> "+middle.url)
	named := last.accepting("NAME")
	for i, target := range []string{"", "NAME", "UNKNOWN"} {
		s := first.sendAsRouter(target)
		if got := s.outcome(s.put(givenName("NAME", "OWN"), false)); got != "accepted" {
			t.Fatalf("target %q: got %s", target, got)
		}
		if m := named.message(i).message; m.Properties.To != "OWN" || len(m.DeliveryAnnotations)+len(m.MessageAnnotations) != 0 {
			t.Errorf("target %q: got to %q, with %v and %v", target, m.Properties.To, m.DeliveryAnnotations, m.MessageAnnotations)
		}
	}
	s := first.sendAsRouter("")
	if got := s.outcome(s.put(givenName("UNKNOWN", "OWN"), false)); got != "rejected amqp:not-found" {
		t.Errorf("a name without a route: got %s", got)
	}
}

func TestABrokerGetsAGivenNameAsTheTarget(t *testing.T) {
	t.Parallel()
	b := startBroker(t, brokerScript{})
	s := start(t, patient, "NAME --> "+b.url).sendAsRouter("")
	s.outcome(s.put(givenName("NAME", "OWN"), false))
	b.do(func() {
		if got := b.stored[0]; got.target != "NAME" || len(got.message.DeliveryAnnotations) != 0 {
			t.Errorf("got target %q, with %v", got.target, got.message.DeliveryAnnotations)
		}
	})
}

func TestAClientCannotGiveAName(t *testing.T) {
	t.Parallel()
	next := start(t, patient, "NAME --> null")
	first := start(t, patient, "NAME --> null", "OWN --> "+next.url)
	near, far := first.accepting("OWN"), next.accepting("OWN")
	s := first.send("")
	s.outcome(s.put(givenName("NAME", "OWN"), false))
	for _, h := range []*manualClient{near, far} {
		if got := h.message(0).message.DeliveryAnnotations; len(got) != 0 {
			t.Errorf("got %v", got)
		}
	}
}

func TestAGivenNameNeedsTheConnectionsGrant(t *testing.T) {
	t.Parallel()
	last := start(t, patient, "* --> null")
	access := accessOf(t, users.User{Name: "bob", Send: []string{"UNROUTED", "FAR", "OWN", "OPEN"}})
	next := start(t, dataplane.Options{Access: access}, "OPEN --> null", "SECRET --> null", "FAR --> "+last.url)
	login := dataplane.Hops{By: map[string]*dataplane.Hop{next.url: {User: "bob", Password: "s3cret", HasPassword: true}}}
	for _, c := range []struct{ what, target, name, to, want string }{
		{"a name that is not on the list", "UNROUTED", "SECRET", "OWN", "rejected " + forbidden},
		{"an old to that no hop reads", "UNROUTED", "OPEN", "SECRET", "accepted"},
		{"an old to behind a name", "UNROUTED", "FAR", "SECRET", "rejected " + forbidden},
		{"an old to behind a name that is the target", "FAR", "FAR", "SECRET", "rejected " + forbidden},
		{"a name behind the target", "FAR", "SECRET", "OWN", "rejected " + forbidden},
		{"all three on the list", "FAR", "OPEN", "OWN", "accepted"},
	} {
		s := start(t, dataplane.Options{Hops: login}, "* --> "+next.url+"/"+c.target).sendAsRouter("")
		if got := s.outcome(s.put(givenName(c.name, c.to), false)); got != c.want {
			t.Errorf("%s: got %s, want %s", c.what, got, c.want)
		}
	}
}

func TestAGivenNameThatOnlyLeadsBackFails(t *testing.T) {
	t.Parallel()
	a := start(t, hasty, "OWN --> null")
	b := start(t, patient, "OWN --> null", "NAME --> "+a.url)
	a.rows(row{"NAME", b.url, nil})
	s := a.sendAsRouter("")
	if got := s.outcome(s.put(givenName("NAME", "OWN"), false)); got != "rejected amqp:not-found" {
		t.Errorf("got %s, want rejected amqp:not-found", got)
	}
}
