package messenger_test

import (
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/messenger"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestForwardGoesByAMessengersTargetIfItHasARoute(t *testing.T) {
	node, url, _ := startNode(t, messenger.Options{})
	receiver := newMessenger(t, messenger.Options{})
	last := listen(t, receiver)
	add(t, node, "orders", last+"/by-to")
	add(t, node, "named", last+"/by-target")
	add(t, node, "bare", last)
	_, err := node.Routes().Add("tapped", "null", routetable.WithOptional(true))
	must(t, err)
	_, err = node.Routes().Add("*", "null", routetable.WithFallback(true))
	must(t, err)
	for target, want := range map[string]string{"named": "by-target", "bare": "bare", "tapped": "by-to", "unknown": "by-to"} {
		sender := newMessenger(t, messenger.Options{})
		add(t, sender, "*", url+"/"+target)
		_, err := sender.Put(within(t), &messenger.Message{Address: "orders"})
		must(t, err)
		d, err := receiver.Get(within(t))
		must(t, err)
		if d.LinkTarget() != want || d.Message.Address != "orders" {
			t.Errorf("on a link to %s: the message to %q has arrived at %q, want %q", target, d.Message.Address, d.LinkTarget(), want)
		}
		d.Accept()
	}
}

func TestForwardAlwaysGoesByAnApplicationsTarget(t *testing.T) {
	node, url, _ := startNode(t, messenger.Options{})
	add(t, node, "orders", "null")
	conn, err := amqp.Dial(within(t), url, nil)
	must(t, err)
	defer conn.Close()
	session, err := conn.NewSession(within(t), nil)
	must(t, err)
	sender, err := session.NewSender(within(t), "unknown", nil)
	must(t, err)
	err = sender.Send(within(t), &amqp.Message{Properties: &amqp.MessageProperties{To: new("orders")}, Value: "x"}, nil)
	if err == nil || !strings.Contains(err.Error(), `no route matches "unknown"`) {
		t.Errorf("got %v, want a rejection for the link's target", err)
	}
}
