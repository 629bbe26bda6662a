package mesh

import (
	"bytes"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// hubWithoutLeaf returns a router that has just lost the router of the only subscriber of topic:news/**.
func hubWithoutLeaf(t *testing.T, o dataplane.Options) *router {
	hub := startRouterWith(t, routetable.New(), Options{Name: "hub"}, o)
	leaf := startRouter(t, Options{Name: "leaf"})
	leaf.join(hub, "leaf")
	awaitConnected([]*router{hub, leaf}, [][2]int{{1, 0}})
	leaf.component("sub", "news/**")
	hub.awaitRoutes("topic:news/**", 1)
	hub.addRoute("orders", "topic:news/orders")
	leaf.stopOnce()
	hub.awaitRoutes("topic:news/**", 0)
	return hub
}

func messageTo(to string, body []byte) *amqp.Message {
	return &amqp.Message{Properties: &amqp.MessageProperties{To: &to}, Data: [][]byte{body}}
}

func TestAMessageWaitsForTheSubscriberOfALostRouter(t *testing.T) {
	hub := hubWithoutLeaf(t, dataplane.Options{})
	snd := sender(t, hub.session(), "")
	var receipts []amqp.SendReceipt
	for n, to := range []string{"topic:news/orders", "orders", "topic:news/orders"} {
		size := []int{1, 1, 2 << 20}[n]
		receipt, err := snd.SendWithReceipt(within(t), messageTo(to, bytes.Repeat([]byte{byte(n)}, size)), nil)
		if err != nil {
			t.Fatal(err)
		}
		receipts = append(receipts, receipt)
	}
	if err := snd.Send(within(t), messageTo("topic:other", nil), nil); err != nil {
		t.Fatalf("a topic that nobody had subscribed to: %v", err)
	}

	leaf := startRouter(t, Options{Name: "leaf"})
	leaf.join(hub, "leaf")
	awaitConnected([]*router{hub, leaf}, [][2]int{{1, 0}})
	rcv := receiver(t, leaf.session(), "topic:news/orders")
	for n, receipt := range receipts {
		m := next(t, rcv)
		rcv.AcceptMessage(within(t), m)
		state, err := receipt.Wait(within(t))
		if _, ok := state.(*amqp.StateAccepted); !ok || m.GetData()[0] != byte(n) {
			t.Fatalf("message %d arrives as %d, with the outcome %v, %v", n, m.GetData()[0], state, err)
		}
	}
}

func TestTheWaitForALostRouterEndsWithAccepted(t *testing.T) {
	const short = 50 * time.Millisecond
	for name, tc := range map[string]struct{ node, route time.Duration }{
		"the node's timeout": {node: short}, "the route's timeout": {route: short},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			hub := hubWithoutLeaf(t, dataplane.Options{DeliveryTimeout: tc.node})
			if _, err := hub.table.Add("quick", "topic:news/quick", routetable.WithTimeout(tc.route)); err != nil {
				t.Fatal(err)
			}
			snd := sender(t, hub.session(), "quick")
			began := time.Now()
			receipt, err := snd.SendWithReceipt(within(t), amqp.NewMessage(nil), nil)
			if err != nil {
				t.Fatal(err)
			}
			state, err := receipt.Wait(within(t))
			if _, ok := state.(*amqp.StateAccepted); !ok || time.Since(began) < short {
				t.Errorf("the outcome is %v, %v after %v", state, err, time.Since(began))
			}
			if wait := hub.mesh.SubscriberWait("topic:news/quick"); wait <= 0 || wait > 30*time.Second {
				t.Errorf("the subscriber is expected for another %v", wait)
			}
		})
	}
}

func TestWaitingMessagesNeverUseUpTheCreditOfOtherAddresses(t *testing.T) {
	hub := hubWithoutLeaf(t, dataplane.Options{LinkCredit: 2})
	snd := sender(t, hub.session(), "")
	for range 50 {
		if _, err := snd.SendWithReceipt(within(t), messageTo("orders", nil), nil); err != nil {
			t.Fatal(err)
		}
	}
	if err := snd.Send(within(t), messageTo("topic:other", nil), nil); err != nil {
		t.Fatal(err)
	}
}
