package dataplane_test

import (
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestSendOfGoAMQPFailsWhenNobodyTakesTheMessage(t *testing.T) {
	r := start(t, dataplane.Options{})
	r.recv("NAME", asQueue, selecting("n = 1"))
	err := r.listening(dataplane.ListenOptions{}).sender("NAME").Send(within(t), message("", "x"), nil)
	if condition(err) != "fingerpost:released" || !strings.Contains(err.Error(), "send it again") {
		t.Errorf("got %v, want fingerpost:released with advice", err)
	}
}

func TestASenderIsToldOnlyOutcomesThatItReads(t *testing.T) {
	r := start(t, dataplane.Options{})
	r.recv("NAME", asQueue, selecting("n = 1"))
	shovel := &amqp.ConnOptions{Properties: map[string]any{"product": "AMQP 1.0 client"}}
	for _, c := range []struct {
		name     string
		listener dataplane.ListenOptions
		client   *amqp.ConnOptions
		want     string
	}{
		{"a plain client", dataplane.ListenOptions{}, nil, "Rejected fingerpost:released"},
		{"a shovel", dataplane.ListenOptions{}, shovel, "Released"},
		{"routectl", dataplane.ListenOptions{}, &amqp.ConnOptions{ContainerID: "routectl-1-a"}, "Released"},
		{"a plain client with PassFailures", dataplane.ListenOptions{PassFailures: true}, nil, "Released"},
		{"a shovel with RejectFailures", dataplane.ListenOptions{RejectFailures: true}, shovel, "Rejected fingerpost:released"},
	} {
		conn, err := r.listening(c.listener).dial(within(t), c.client)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		session, err := conn.NewSession(within(t), nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := r.verdict(mustSender(t, session, "NAME"), message("", "x")); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}

	listing := r.listening(dataplane.ListenOptions{}).send("NAME")
	if got := listing.outcome(listing.put(text("NAME", "x"), false)); got != "released" {
		t.Errorf("a client that lists the outcomes: got %s, want released", got)
	}
	if _, err := r.node.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0", RejectFailures: true, PassFailures: true}); err == nil {
		t.Error("a listener has both RejectFailures and PassFailures")
	}
}
