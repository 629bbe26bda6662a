package messenger_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/messenger"
	"github.com/fingerpost/fingerpost/routetable"
)

func startArtemis(t *testing.T) *broker {
	l, err := amqp.ListenWith("127.0.0.1:0", amqp.ListenOptions{})
	must(t, err)
	b := stoppedBroker(t)
	b.topic = "news"
	b.serve(l, engine.Config{ContainerID: "broker", Properties: wire.Map{{Key: wire.Symbol("product"), Value: "apache-activemq-artemis"}}})
	return b
}

func TestABareHostAtArtemisGetsALinkForEachAddress(t *testing.T) {
	t.Parallel()
	b := startArtemis(t)
	m := newMessenger(t, messenger.Options{})
	_, err := m.Routes().Add("*s", "amqp://"+b.addr())
	must(t, err)
	_, err = m.Routes().Add("said", "amqp://"+b.addr(), routetable.WithCapabilities("topic"))
	must(t, err)
	for range 2 { // The first messages are queued before the broker's product is known.
		var trackers []*messenger.Tracker
		for _, name := range []string{"jobs", "news", "jobs", "said"} {
			trackers = append(trackers, put(t, m, &messenger.Message{Address: name}))
		}
		for _, tracker := range trackers {
			_, err := wait(t, tracker)
			must(t, err)
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	var got []string
	for _, target := range b.termini {
		got = append(got, fmt.Sprint(target.Address, target.Capabilities))
	}
	if slices.Sort(got); fmt.Sprint(got) != "[jobs[] news[] said[topic]]" {
		t.Errorf("the links have the targets %v", got)
	}
}

func TestAnAddressAtArtemisIsAQueueUnlessItIsATopic(t *testing.T) {
	t.Parallel()
	b := startArtemis(t)
	m := newMessenger(t, messenger.Options{})
	for name, want := range map[string]string{"jobs": "[queue] [] [queue]", "news": "[queue] [] []", "news::audit": "[] [] []"} {
		address := "amqp://" + b.addr() + "/" + name
		_, err := wait(t, put(t, m, &messenger.Message{Address: address}))
		must(t, err)
		var browser wire.Source
		b.mu.Lock()
		if b.source.Address == name {
			browser = b.source
		}
		b.mu.Unlock()
		_, err = m.Subscribe(t.Context(), address, nil)
		must(t, err)
		b.mu.Lock()
		got := fmt.Sprint(browser.Capabilities, b.termini[len(b.termini)-1].Capabilities, b.source.Capabilities)
		b.mu.Unlock()
		if got != want {
			t.Errorf("%s: the browser, the sender and the receiver have the capabilities %s, want %s", name, got, want)
		}
	}
}
