package backlog_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/memnet"
	"github.com/fingerpost/fingerpost/internal/move/backlog"
)

// broker serves one connection. It answers requests in batches, the latest first.
type broker struct {
	amqp.IdleOwner
	product string
	answer  func(request *wire.Message) *wire.Message // nil: no reply
	batch   int                                       // requests that it waits for; 0 is 1
	refusal *wire.Error                               // of each request

	targets []string // of the links that were attached to it
	replies *engine.Link
	waiting [][]byte
}

func (b *broker) Attached(l *engine.Link) {
	a := l.Remote()
	if l.IsSender() {
		b.replies = l
		l.Accept(&wire.Source{Address: "replies"}, a.Target, 0, engine.AttachOptions{})
		return
	}
	b.targets = append(b.targets, a.Target.Address)
	l.Accept(a.Source, a.Target, 8, engine.AttachOptions{})
}

func (b *broker) Transfer(d *engine.InDelivery, payload []byte, _ bool) {
	d.Link().Grant(8)
	if b.refusal != nil {
		d.Settle(&wire.State{Kind: wire.Rejected, Error: b.refusal})
		return
	}
	if !d.Settled {
		d.SettleAs(wire.Accepted)
	}
	var request wire.Message
	request.Parse(payload)
	if reply := b.answer(&request); reply != nil {
		reply.Properties.CorrelationID, reply.HasValue = request.Properties.MessageID, true
		encoded, _ := reply.Append(nil)
		b.waiting = append(b.waiting, encoded)
	}
	if len(b.waiting) >= b.batch {
		for _, reply := range slices.Backward(b.waiting) {
			b.replies.Send(&engine.OutDelivery{}, true, 0, nil, reply)
		}
		b.waiting = nil
	}
}

// serve runs a test that reaches the broker behind an address that is down.
func (b *broker) serve(t *testing.T, test func(*testing.T, []amqp.DialOptions)) {
	synctest.Test(t, func(t *testing.T) {
		var network memnet.Network
		port, _ := network.Listen("127.0.0.1:0")
		defer port.Close()
		var served sync.WaitGroup
		served.Go(func() {
			nc, _ := port.Accept()
			config := engine.Config{Properties: wire.Map{{Key: wire.Symbol("product"), Value: b.product}}}
			amqp.NewConn(nc, config, nil, func(*amqp.Conn) amqp.Owner { return b }).Serve()
		})
		test(t, []amqp.DialOptions{{Connect: network.Dial, Address: "127.0.0.1:1"}, {Connect: network.Dial, Address: port.Addr().String()}})
		served.Wait()
	})
}

// ask returns each count or error as text.
func (b *broker) ask(t *testing.T, addresses ...string) (texts []string, took time.Duration) {
	b.serve(t, func(t *testing.T, ways []amqp.DialOptions) {
		began := time.Now()
		for _, c := range backlog.Ask(t.Context(), ways, addresses) {
			text := fmt.Sprintf("%d, %d scheduled", c.Messages, c.Scheduled)
			if c.Err != nil {
				text = c.Err.Error()
			}
			texts = append(texts, text)
		}
		took = time.Since(began)
	})
	return texts, took
}

// artemis returns a broker with values for "RESOURCE ATTRIBUTE". It does not answer for "silent".
func artemis(values map[string]string) *broker {
	return &broker{product: "apache-activemq-artemis", answer: func(request *wire.Message) *wire.Message {
		resource, _ := request.ApplicationProperties.Get("_AMQ_ResourceName")
		attribute, _ := request.ApplicationProperties.Get("_AMQ_Attribute")
		if resource == "address.silent" {
			return nil
		}
		value, ok := values[fmt.Sprint(resource, " ", attribute)]
		if !ok {
			value = `"Cannot find resource"`
		}
		return &wire.Message{Properties: &wire.Properties{}, Value: "[" + value + "]"}
	}}
}

func rabbitMQ(count func(path string) (n uint64, exists bool)) *broker {
	return &broker{product: "RabbitMQ", answer: func(request *wire.Message) *wire.Message {
		n, exists := count(request.Properties.To)
		if !exists {
			return &wire.Message{Properties: &wire.Properties{Subject: "404"}, Value: "not found"}
		}
		return &wire.Message{Properties: &wire.Properties{Subject: "200"}, Value: wire.Map{{Key: "message_count", Value: n}}}
	}}
}

func wantParts(t *testing.T, got []string, parts ...string) {
	t.Helper()
	if !slices.EqualFunc(got, parts, strings.Contains) {
		t.Errorf("got %q, want %q", got, parts)
	}
}

func TestArtemisCountsAnAddressAndTheScheduledMessagesOfItsQueues(t *testing.T) {
	b := artemis(map[string]string{
		"address.empty messageCount": "0", "address.odd messageCount": "null",
		"address.news messageCount": "7", "address.news queueNames": `["a", "b"]`,
		"queue.a messageCount": "4", "queue.a scheduledCount": "1", "queue.b scheduledCount": "2",
	})
	got, _ := b.ask(t, "empty", "news", "news::a", "missing", "odd")
	wantParts(t, got, "0, 0 scheduled", "7, 3 scheduled", "4, 1 scheduled", "Cannot find resource", "may not exist: null")
	wantParts(t, b.targets, "activemq.management")
}

func TestRabbitMQIsAskedForQueuesInEitherSyntax(t *testing.T) {
	b := rabbitMQ(func(path string) (uint64, bool) { return 3, path == "/queues/a%20b" })
	got, _ := b.ask(t, "/queues/a%20b", "a b", "/amq/queue/a b", "/queues/other", "/exchanges/shop", "/queues/%", "..")
	wantParts(t, got, "3, ", "3, ", "3, ", "404 not found", "names none", "names none", "names none")
}

func TestRequestsDoNotWaitForReplies(t *testing.T) {
	var addresses, want []string
	for i := range 1000 {
		addresses, want = append(addresses, strings.Repeat("q", i+1)), append(want, fmt.Sprint(i+1, ", "))
	}
	b := rabbitMQ(func(path string) (uint64, bool) { return uint64(len(path) - len("/queues/")), true })
	b.batch = len(addresses)
	got, _ := b.ask(t, addresses...)
	wantParts(t, got, want...)
}

func TestWhatIsAnsweredInTimeIsKept(t *testing.T) {
	got, took := artemis(map[string]string{"address.a messageCount": "0"}).ask(t, "silent", "a")
	wantParts(t, got, "not answered in time", "0, ")
	if took != backlog.Timeout {
		t.Errorf("it took %v", took)
	}
}

func TestARefusalIsTheReason(t *testing.T) {
	b := artemis(nil)
	b.refusal = &wire.Error{Condition: wire.CondUnauthorizedAccess, Description: "no permission MANAGE"}
	got, took := b.ask(t, "a")
	wantParts(t, got, "no permission MANAGE")
	if took != 0 {
		t.Errorf("it took %v", took)
	}
}

func TestAnotherProductGetsNoLink(t *testing.T) {
	b := &broker{product: "ActiveMQ"}
	got, _ := b.ask(t, "a")
	wantParts(t, got, `product is "ActiveMQ"`)
	wantParts(t, b.targets)
}

func TestAnAddressThatDropsPacketsCostsASecond(t *testing.T) {
	drop := func(ctx context.Context, _ string) (net.Conn, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	rabbitMQ(func(string) (uint64, bool) { return 3, true }).serve(t, func(t *testing.T, ways []amqp.DialOptions) {
		ways[0].Connect = drop
		began := time.Now()
		if got := backlog.Ask(t.Context(), ways, []string{"a"})[0]; got.Messages != 3 || time.Since(began) != time.Second {
			t.Errorf("got %+v after %v", got, time.Since(began))
		}
	})
}

func TestAQueueIsUndescribedUnlessItIsAbsentOrForbidden(t *testing.T) {
	b := &broker{product: "RabbitMQ", answer: func(request *wire.Message) *wire.Message {
		status := strings.TrimPrefix(request.Properties.To, "/queues/")
		if status == "silent" {
			return nil
		}
		return &wire.Message{Properties: &wire.Properties{Subject: status}, Value: "no"}
	}}
	b.serve(t, func(t *testing.T, ways []amqp.DialOptions) {
		brokers := backlog.Brokers{Context: t.Context(), Dial: func(string) ([]amqp.DialOptions, error) { return ways, nil }}
		wantParts(t, brokers.List("hop", []string{"400", "403", "404", "silent"}).Undescribed, "400", "silent")
	})
}
