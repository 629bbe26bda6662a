package messenger_test

import (
	"testing"

	"github.com/fingerpost/fingerpost/messenger"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestForwardGoesByTheLinksTargetIfItHasARoute(t *testing.T) {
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
