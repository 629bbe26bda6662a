package mesh

import (
	"bytes"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

func TestTwoRoutersMayTranslateInOppositeDirections(t *testing.T) {
	routers := meshOf(t, 2, [2]int{0, 1})
	for _, scheme := range []string{"topic:", "rpc:"} {
		routers[0].addRoute(scheme+"b", scheme+"a")
		routers[1].addRoute(scheme+"a", scheme+"b")
	}
	near := routers[0].component("near", "a")
	far := routers[1].component("far", "b")
	for _, r := range routers {
		for pattern, n := range map[string]int{"topic:a": 2, "topic:b": 2, "rpc:a": 1, "rpc:b": 1} {
			r.awaitRoutes(pattern, n)
		}
	}
	pub := routers[0].component("pub")
	snd := sender(t, routers[0].session(), "topic:a")
	for n := range byte(3) {
		pub.publishNumber("a", 2*n)
		near.wantPublishes(2 * n)
		far.wantPublishes(2 * n)
		told := sent(t, snd, amqp.NewMessage([]byte{2*n + 1}))
		near.wantPublishes(2*n + 1)
		far.wantPublishes(2*n + 1)
		if err := <-told; err != nil {
			t.Fatal(err)
		}
	}
	if f := pub.ask(&wire.Frame{Type: wire.Request, Name: []byte("a"), Data: wire.NoArguments}); f.Status != wire.StatusMethodUnavailable {
		t.Errorf("a call gets status %d", f.Status)
	}
}

func TestALargeMessageThatAllRoutersTranslateArrivesOnce(t *testing.T) {
	routers := meshOf(t, 2, [2]int{0, 1})
	rcv := receiver(t, routers[1].session(), "topic:new")
	for _, r := range routers {
		r.addRoute("topic:old", "topic:new")
	}
	routers[0].awaitRoutes("topic:old", 2)
	routers[0].awaitRoutes("topic:new", 1)
	snd := sender(t, routers[0].session(), "topic:old")
	for n := range byte(3) {
		told := sent(t, snd, amqp.NewMessage(bytes.Repeat([]byte{n}, 2<<20)))
		m := next(t, rcv)
		rcv.AcceptMessage(within(t), m)
		if err := <-told; err != nil || m.GetData()[0] != n {
			t.Fatalf("message %d arrives as %d, with the outcome %v", n, m.GetData()[0], err)
		}
	}
}

func TestACallIsLedToAComponentByARouteOrByItsTarget(t *testing.T) {
	r := startRouter(t, Options{})
	r.component("other").admin("y", "expose")
	a := r.component("a")
	r.addRoute("rpc:x", "node:a")
	caller := r.dial("caller", "json")
	for method, text := range map[string]string{"x": `{"id":1,"method":"x","params":[]}`, "y": `{"id":2,"method":"y","target":"a","params":[]}`} {
		caller.raw([]byte(text), true)
		if f := a.request(); string(f.Name) != method {
			t.Errorf("%s calls %q", text, f.Name)
		}
	}
}

func TestTheClearedRoutesOfALiveLinkReturn(t *testing.T) {
	routers := meshOf(t, 2, [2]int{0, 1})
	routers[1].component("sub", "T")
	routers[0].awaitRoutes("topic:T", 1)
	routers[0].mesh.apply("", admin.Withdraw{Origin: "peer:r0/"})
	routers[0].awaitRoutes("topic:T", 1)
}

func TestTwoRoutersRenameATopicWithinItsPatternOnce(t *testing.T) {
	routers := meshOf(t, 2, [2]int{0, 1})
	for _, r := range routers {
		r.addRoute("topic:orders/**", "topic:orders/v2/$1")
	}
	sub := routers[1].component("sub", "orders/v2/**")
	for _, r := range routers {
		r.awaitRoutes("topic:orders/**", 2)
		r.awaitRoutes("topic:orders/v2/**", 1)
	}
	pub := routers[0].component("pub")
	for n, topic := range []string{"orders/uk", "orders/v2/uk", "orders/uk"} {
		pub.publishNumber(topic, byte(2*n))
		sub.wantPublishes(byte(2 * n))
		if err := <-sent(t, sender(t, routers[0].session(), "topic:"+topic), amqp.NewMessage([]byte{byte(2*n + 1)})); err != nil {
			t.Fatal(err)
		}
		sub.wantPublishes(byte(2*n + 1))
	}
	sub.wantNoPublish()
}
