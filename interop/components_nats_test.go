package interop

import (
	"sync"
	"testing"
)

// A request comes in at one router, its frontend is at another, and the backend of that at a third; kits of both dialects.
func TestComponentsAtThreeRouters(t *testing.T) {
	web := startBroker(t, "web", "D3 D4", brokerKeys("20s")+"nats: {listen: \"127.0.0.1:0\"}")
	one := startBroker(t, "one", "D3 D4", brokerKeys("20s")+"nats: nats://"+web.nats)
	two := startBroker(t, "two", "D3 D4", brokerKeys("20s")+"nats: nats://"+web.nats)
	var handled sync.Map
	frontend, backend := helloKits("D3", "D4", &handled)
	connectKit(t, one.grpc, frontend)
	connectKit(t, two.grpc, backend)
	web.until("/hello/a", "200 3 a Universe")
	two.until("/hello/b", "200 3 b Universe")
	one.until("/hello/c", "200 3 c Universe")
}

// eachSubjects runs a test with the keys of a broker for each kind of subjects. Its requests live longer than a test waits.
func eachSubjects(t *testing.T, test func(t *testing.T, keys string)) {
	for _, subjects := range []string{"jetstream", "current"} {
		t.Run(subjects, func(t *testing.T) { test(t, brokerKeys("1h, subjects: "+subjects)) })
	}
}

// loseTheOnlyRouter kills the router that alone has the frontend: a request that it had is told so, and one that comes after.
func loseTheOnlyRouter(t *testing.T, web, only *brokerRouter) {
	connectKit(t, only.grpc, kitOptions{app: "hello", name: "frontend", hash: "aaaaaaaaaaaa", token: "frontend-token", handle: func(k *kit, e, _ object) {
		if k.value(e, "params", "x") == "last" {
			only.cmd.Process.Kill()
			return
		}
		k.respond(e, 200, "ok")
	}})
	web.until("/hello/first", "200 ok")
	for _, path := range []string{"/hello/last", "/hello/after"} {
		if status, text, err := web.get(path); status != 502 {
			t.Errorf("%s: got %d %s %v, want 502", path, status, text, err)
		}
	}
	only.kill()
}

func TestTheOnlyRouterOfAGroupIsKilled(t *testing.T) {
	t.Parallel()
	eachSubjects(t, func(t *testing.T, keys string) {
		server := startBroker(t, "server", "D4 D4", keys+"nats: {listen: \"127.0.0.1:0\"}")
		web := startBroker(t, "web", "D4 D4", keys+"nats: nats://"+server.nats)
		loseTheOnlyRouter(t, server, startBroker(t, "only", "D4 D4", keys+"nats: nats://"+server.nats))
		loseTheOnlyRouter(t, web, server) // and NATS with it
	})
}

// The router that alone has the frontend hangs, and goes on.
func TestTheOnlyRouterOfAGroupHangs(t *testing.T) {
	eachSubjects(t, func(t *testing.T, keys string) {
		t.Parallel()
		server := startBroker(t, "server", "D4 D4", keys+"nats: {listen: \"127.0.0.1:0\"}")
		only := startBroker(t, "only", "D4 D4", keys+"nats: nats://"+server.nats)
		connectKit(t, only.grpc, kitOptions{app: "hello", name: "frontend", hash: "aaaaaaaaaaaa", token: "frontend-token", handle: func(k *kit, e, _ object) {
			k.respond(e, 200, "ok")
		}})
		server.until("/hello/first", "200 ok")
		only.freeze()
		server.until("/hello/meanwhile", "502 component gone")
		only.thaw()
		server.until("/hello/after", "200 ok")
	})
}
