package messenger_test

import (
	"fmt"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/messenger"
)

func TestAnAddressAtArtemisIsAQueueUnlessItIsATopic(t *testing.T) {
	t.Parallel()
	l, err := amqp.Listen("127.0.0.1:0")
	must(t, err)
	b := stoppedBroker(t)
	b.topic = "news"
	b.serve(l, engine.Config{ContainerID: "broker", Properties: wire.Map{{Key: wire.Symbol("product"), Value: "apache-activemq-artemis"}}})
	m := newMessenger(t, messenger.Options{})
	for name, want := range map[string]string{"jobs": "[queue] [queue]", "news": "[] []", "news::audit": "[] []"} {
		address := "amqp://" + b.addr() + "/" + name
		_, err := wait(t, put(t, m, &messenger.Message{Address: address}))
		must(t, err)
		_, err = m.Subscribe(t.Context(), address, nil)
		must(t, err)
		b.mu.Lock()
		got := fmt.Sprint(b.termini[len(b.termini)-1].Capabilities, b.source.Capabilities)
		b.mu.Unlock()
		if got != want {
			t.Errorf("%s: the sender and the receiver have the capabilities %s, want %s", name, got, want)
		}
	}
}
