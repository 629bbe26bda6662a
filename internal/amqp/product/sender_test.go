package product

import (
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

func TestWhoReadsFailures(t *testing.T) {
	listing := func(outcomes ...wire.Symbol) *wire.Source { return &wire.Source{Outcomes: outcomes} }
	for _, c := range []struct {
		name, product, container string
		source                   *wire.Source
		want                     bool
	}{
		{name: "a client that lists nothing", source: listing()},
		{name: "a link without a source"},
		{name: "a client that lists only one failure", source: listing(wire.OutcomeAccepted, wire.OutcomeRejected, wire.OutcomeReleased)},
		{name: "a client that lists all", product: "QpidJMS", source: wire.SendersSource("", false), want: true},
		{name: "RabbitMQ's Java client", product: "RabbitMQ"},
		{name: "a shovel of RabbitMQ 4", product: "AMQP 1.0 client", want: true},
		{name: "a shovel of RabbitMQ 3", product: "AMQP 1.0 client from the RabbitMQ Project", want: true},
		{name: "a client whose name only contains the shovel's", product: "Acme AMQP 1.0 client"},
		{name: "a broker connection", product: "apache-activemq-artemis", want: true},
		{name: "Dispatch", product: "qpid-dispatch-router", want: true},
		{name: "Skupper", product: "skupper-router", want: true},
		{name: "rsyslog", container: "rsyslogd-omamqp1", want: true},
		{name: "routectl", container: "routectl-12-3f", want: true},
		{name: "a Messenger", product: "fingerpost messenger", want: true},
	} {
		open := &wire.Open{ContainerID: c.container}
		if c.product != "" {
			open.Properties = wire.Map{{Key: wire.Symbol("product"), Value: c.product}}
		}
		if got := ReadsFailures(open, c.source); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
