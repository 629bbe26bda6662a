package messenger_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/fingerpost/fingerpost/messenger"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestTheTargetHasTheColumnsOfItsRoute(t *testing.T) {
	t.Parallel()
	b := newBroker(t, "", "")
	m := newMessenger(t, messenger.Options{})
	hop := "amqp://" + b.addr()
	route := func(pattern, address string, columns ...routetable.Column) {
		_, err := m.Routes().Add(pattern, address, columns...)
		must(t, err)
	}
	route("plain", hop+"/q")
	route("queue", hop+"/q", routetable.WithCapabilities("queue"), routetable.WithDurability(routetable.DurabilityUnsettledState))
	route("topic", hop+"/q", routetable.WithCapabilities("topic", "shared"))
	route("anonymous", hop, routetable.WithDurability(routetable.DurabilityConfiguration))
	route("alias", "route:queue", routetable.WithCapabilities("ignored"))
	for _, address := range []string{"plain", "alias", "queue", "topic", "anonymous", "plain"} {
		_, err := wait(t, put(t, m, &messenger.Message{Address: address}))
		must(t, err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	var got []string
	for _, target := range b.termini {
		got = append(got, fmt.Sprintf("%q %v %d", target.Address, target.Capabilities, target.Durable))
	}
	if want := []string{`"q" [] 0`, `"q" [queue] 2`, `"q" [topic shared] 0`, `"" [] 1`}; !slices.Equal(got, want) {
		t.Errorf("the links have the targets %q, want %q", got, want)
	}
}

func TestTheTargetHasEncodedCaptures(t *testing.T) {
	t.Parallel()
	b := newBroker(t, "", "")
	m := newMessenger(t, messenger.Options{})
	_, err := m.Routes().Add("o/*", "amqp://"+b.addr()+"//exchanges/ex/$1", routetable.WithEncode(routetable.EncodePercent))
	must(t, err)
	_, err = wait(t, put(t, m, &messenger.Message{Address: "o/a b/ä"}))
	must(t, err)
	b.mu.Lock()
	defer b.mu.Unlock()
	if got, want := b.termini[0].Address, "/exchanges/ex/a%20b%2F%C3%A4"; got != want {
		t.Errorf("the link has the target %q, want %q", got, want)
	}
}
