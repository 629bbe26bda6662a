package mesh

import (
	"bytes"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// routeToBroker leads topic:T to an amqp: hop, and returns the receiver that answers for that hop.
func (r *router) routeToBroker() *amqp.Receiver {
	broker := startRouter(r.t, Options{Name: "broker"})
	queue := receiver(r.t, broker.session(), "q")
	address, err := broker.node.Listen("127.0.0.1:0")
	if err == nil {
		_, err = r.table.Add("topic:T", "amqp://"+address.String()+"/q")
	}
	if err != nil {
		r.t.Fatal(err)
	}
	return queue
}

func TestADurableMessageOfAnotherProtocolIsTakenOverAlongTheMesh(t *testing.T) {
	for name, edges := range map[string][][2]int{"line": {{0, 1}, {1, 2}}, "ring": {{0, 1}, {1, 2}, {2, 0}}} {
		t.Run(name, func(t *testing.T) {
			routers := meshOf(t, 3, edges...)
			near, far := routers[0], routers[2]
			queue, subscriber, local := far.routeToBroker(), receiver(t, far.session(), "topic:T"), near.component("local", "T")
			near.awaitRoutes("topic:T", 2)
			far.awaitRoutes("topic:T", 3)

			in := near.node.NewInlet(dataplane.InletOptions{Account: &access.Account{Send: access.GrantsOfSchemes("topic")}})
			payload, _ := amqp.NewMessage([]byte("reading")).MarshalBinary()
			receipt, err := in.SendDurable("topic:T", payload, dataplane.RetryOutages)
			if in.Flush(); receipt == nil {
				t.Fatalf("the message is not durable: %v", err)
			}
			answer := make(chan dataplane.Outcome, 1)
			receipt.Then(func(o dataplane.Outcome) { answer <- o })
			if m := next(t, subscriber); len(m.DeliveryAnnotations) > 0 {
				t.Errorf("the subscriber gets %v", m.DeliveryAnnotations)
			}
			local.awaitPublish()

			// The far router retries, and the sender waits.
			queue.ModifyMessage(within(t), next(t, queue), &amqp.ModifyMessageOptions{DeliveryFailed: true})
			m := next(t, queue)
			if m.Header == nil || !m.Header.Durable || len(answer) > 0 {
				t.Errorf("the header is %+v, and the sender has %d answers", m.Header, len(answer))
			}
			queue.AcceptMessage(within(t), m)
			if o := <-answer; o.Kind.String() != "accepted" {
				t.Errorf("the answer is %v", o.Kind)
			}
			for _, r := range routers {
				r.until("the outbox is empty", func() bool { return r.node.Counters()["outbox"] == 0 })
			}
			if local.wantNoPublish(); subscriber.Prefetched() != nil {
				t.Error("the subscriber has the message twice")
			}
		})
	}
}

func TestALinkHoldsAPublishForAsLongAsTheFarOutboxIsFull(t *testing.T) {
	near := startRouter(t, Options{Name: "near", AckTimeout: 50 * time.Millisecond})
	far := startRouterWith(t, routetable.New(), Options{Name: "far", RequestTimeout: time.Hour},
		dataplane.Options{SoftQueueBytes: 1 << 16, HardQueueBytes: 1 << 16})
	queue := far.routeToBroker()
	near.join(far, "near")
	near.awaitRoutes("topic:T", 1)
	publisher := near.component("publisher")
	for _, size := range []int{1 << 16, 1} {
		data := wire.AppendBytes([]byte{0x81}, bytes.Repeat([]byte{'x'}, size))
		publisher.send(&wire.Frame{Type: wire.Publish, Flags: wire.FlagQoS1, HasID: true, ID: publisher.id(), Name: []byte("T"), Data: data})
	}
	first, link := next(t, queue), far.mesh.findSession("near").currentConn()
	before := link.received.Load()
	far.until("the second publish has outlived its retries", func() bool { return link.received.Load() > before+15 })
	queue.AcceptMessage(within(t), first)
	m := next(t, queue)
	if queue.AcceptMessage(within(t), m); string(m.GetData()) != "x" || !m.Header.Durable {
		t.Errorf("got %+v", m)
	}
}

// slowAdapter handles a scheme of names, and leaves the outcomes of its copies to the test.
type slowAdapter chan *dataplane.Copy

func (a slowAdapter) Outlet(*routetable.Hop, *routetable.Route, string) dataplane.Outlet { return a }
func (a slowAdapter) Present() bool                                                      { return true }
func (a slowAdapter) Busy() int                                                          { return 0 }

func (a slowAdapter) Deliver(copies []*dataplane.Copy) (int, error) {
	for _, c := range copies {
		a <- c
	}
	return len(copies), nil
}

func TestALinkHoldsAPublishUntilTheFarAdapterHasTakenItOver(t *testing.T) {
	near, far := startRouter(t, Options{Name: "near", AckTimeout: 50 * time.Millisecond}), startRouter(t, Options{Name: "far"})
	adapter := make(slowAdapter, 1)
	far.node.Handle("event", adapter)
	if _, err := far.table.Add("topic:T", "event:req/T"); err != nil {
		t.Fatal(err)
	}
	if err := far.node.OpenOutbox(t.TempDir()); err != nil {
		t.Fatal(err)
	}
	near.join(far, "near")
	near.awaitRoutes("topic:T", 1)
	publisher := near.component("publisher")
	publisher.send(&wire.Frame{Type: wire.Publish, Flags: wire.FlagQoS1, HasID: true, ID: publisher.id(), Name: []byte("T"), Data: []byte{0x80}})
	c, link := <-adapter, far.mesh.findSession("near").currentConn()
	defer c.Settle(accepted)
	before := link.received.Load()
	far.until("the publish has outlived its retries", func() bool { return link.received.Load() > before+15 })
	if retry, lost := c.Message().Retry(), near.mesh.count.gaveUp.Load(); retry != dataplane.RetryAll || lost != 0 {
		t.Errorf("the adapter is told retry %d, and %d publishes were given up", retry, lost)
	}
}
