package dataplane_test

import (
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestASourceRefusesAStream(t *testing.T) {
	stream := []wire.Symbol{"AMQP_FILTEX_PROP_V1_0", "AMQP_FILTEX_SQL_V1_0"}
	begin := func(t *testing.T, offered []wire.Symbol, capabilities ...string) (*queueBroker, *router, *manualClient) {
		m := text("", "x")
		m.MessageAnnotations = wire.Map{{Key: wire.Symbol("x-stream-offset"), Value: int64(0)}}
		b, r := startQueueBroker(t, m), start(t, patient)
		b.change(func() { b.product, b.offered = "RabbitMQ", offered })
		h := r.accepting("NAME")
		r.pull(dataplane.Source{URL: b.url, To: "NAME", Capabilities: capabilities})
		return b, r, h
	}
	runSimulated(t, "by its attach", func(t *testing.T) {
		b, r, h := begin(t, stream)
		dead := r.withDeadLetter()
		r.awaitSource("paused", `"q" is a stream`)
		r.addRoute("UNRELATED", "null")
		pass(time.Minute)
		r.awaitSource("paused", `"q" is a stream`)
		if n := h.arrived() + dead.arrived() + b.state().accepted; n != 0 {
			t.Error("the message was routed")
		}
	})
	runSimulated(t, "also after an edit, if it has had no message", func(t *testing.T) {
		b, r := startQueueBroker(t), start(t, patient)
		b.change(func() { b.product, b.offered = "RabbitMQ", stream })
		r.accepting("NAME")
		r.pull(dataplane.Source{URL: b.url, To: "NAME"})
		r.awaitSource("paused", `"q" is a stream`)
		r.addRoute("UNRELATED", "null")
		pass(time.Minute)
		r.awaitSource("paused", `"q" is a stream`)
	})
	runSimulated(t, "unless it may miss messages", func(t *testing.T) {
		b, r, _ := begin(t, stream, "topic")
		r.awaitAccepted(b, 1)
		if got := r.source().Warning; !strings.Contains(got, "keeps no position") {
			t.Errorf("got the warning %q", got)
		}
	})
	runSimulated(t, "but not a queue whose message was in a stream before", func(t *testing.T) {
		b, r, _ := begin(t, nil)
		r.awaitAccepted(b, 1)
	})
}
