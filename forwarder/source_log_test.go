package forwarder_test

import (
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

func TestASourceRefusesAStream(t *testing.T) {
	begin := func(t *testing.T, capabilities ...string) (*queueBroker, *router, *manualClient) {
		m := text("", "x")
		m.MessageAnnotations = wire.Map{{Key: wire.Symbol("x-stream-offset"), Value: int64(0)}}
		b, r := startQueueBroker(t, m), start(t, patient)
		b.change(func() { b.product = "RabbitMQ" })
		h := r.accepting("NAME")
		r.pull(forwarder.Source{URL: b.url, To: "NAME", Capabilities: capabilities})
		return b, r, h
	}
	runSimulated(t, "by its oldest message", func(t *testing.T) {
		b, r, h := begin(t)
		dead := r.withDeadLetter()
		r.awaitSource("paused", `"q" is a stream`)
		r.addRoute("UNRELATED", "null")
		pass(time.Minute)
		r.awaitSource("paused", `"q" is a stream`)
		offset, _ := b.state().terminus.Filter.Get("rabbitmq:stream-offset-spec")
		if described, _ := offset.(wire.Described); described.Value != "first" {
			t.Errorf("the offset is %v, want first", offset)
		}
		if n := h.arrived() + dead.arrived() + b.state().accepted; n != 0 {
			t.Error("the message was routed")
		}
	})
	runSimulated(t, "unless it may miss messages", func(t *testing.T) {
		b, r, _ := begin(t, "topic")
		r.awaitAccepted(b, 1)
		if filter := b.state().terminus.Filter; len(filter) != 0 || !strings.Contains(r.source().Warning, "keeps no position") {
			t.Errorf("got the filter %v and the warning %q", filter, r.source().Warning)
		}
	})
}
