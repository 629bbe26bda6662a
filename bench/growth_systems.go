package main

import (
	"bufio"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/messenger/component"
)

// otherSystems are the operations of the clients of Rembus, EDRI, Thuum and KubeFox.
var otherSystems = []operation{
	{"Rembus: n named components join, are listed by `peers`, and leave", 150, func(x *site, n int) {
		mesh := x.startMesh()
		x.measure(func() {
			components := numbered(n, func(i int) *client { return x.joinMesh(mesh, shop(i)) })
			x.ctl("peers")
			x.closeAll(components)
		})
	}},
	{"Rembus: 30 of `subscribe`, each flooded to n components", 100, func(x *site, n int) {
		mesh := x.startMesh()
		components := numbered(n, func(i int) *client { return x.joinMesh(mesh, shop(i)) })
		x.measure(func() {
			for i, c := range components[:30] {
				subscribeRembus(c, shop(i), 0)
			}
		})
	}},
	{"Rembus: n anonymous components subscribe to a topic each, get a publish, and leave", 300, publishRembus("shop/#/sales")},
	{"Rembus: the same with wildcards", 300, publishRembus("shop/#/*", "*/#/sales", "shop/#/**")},
	{"Rembus: one component subscribes to n wildcards, and gets a publish by each", 500, func(x *site, n int) {
		mesh := x.startMesh()
		c := x.joinMesh(mesh, "subscriber")
		x.measure(func() {
			for _, i := range x.random.Perm(n) {
				subscribeRembus(c, fill([]string{"shop/#/*", "*/#/sales", "shop/#/**"}[i%3], i), 0)
			}
			beReactive(c, 0)
			publisher := x.joinMesh(mesh, "")
			for i := range n {
				publisher.send(rembus(rembusPublish, fill("shop/#/sales", i), []int{i}), 1)
				awaitRembus(c, rembusPublish)
			}
		})
	}},
	{"Rembus: n components expose a method each, and are called", 300, func(x *site, n int) {
		mesh := x.startMesh()
		x.measure(func() {
			exposers := numbered(n, func(i int) *client {
				c := x.joinMesh(mesh, "")
				rembusCall(c, rembusAdmin, shop(i), map[string]any{"cmd": "expose"})
				return c
			})
			caller := x.joinMesh(mesh, "")
			for _, i := range x.random.Perm(n) {
				caller.send(rembus(rembusRequest, fmt.Appendf(nil, "%08d", i), shop(i), nil, []int{1}), 1)
				request := awaitRembus(exposers[i], rembusRequest)
				exposers[i].send(rembus(rembusResponse, request[3:idEnd], 0, []int{1}), 1)
				awaitRembus(caller, rembusResponse)
			}
		})
	}},
	{"Rembus: n components return for a replay, past 100 n publishes of other topics", 150, func(x *site, n int) {
		mesh := x.startMesh()
		for i := range n {
			c := x.joinMesh(mesh, shop(i))
			subscribeRembus(c, fill([]string{"shop/#/sales", "shop/#/*"}[i%2], i), time.Hour)
			c.Close()
		}
		publisher := x.joinMesh(mesh, "publisher")
		for _, i := range x.random.Perm(n) {
			publisher.send(rembus(rembusPublish, fill("other/#", i%50), []int{i}), 100)
			publisher.send(rembus(rembusPublish, fill("shop/#/sales", i), []int{i}), 1)
		}
		beReactive(publisher, 0) // The router has read all publishes when it answers.
		x.measure(func() {
			for i := range n {
				c := x.joinMesh(mesh, shop(i))
				beReactive(c, time.Hour)
				awaitRembus(c, rembusPublish)
			}
		})
	}},

	{"EDRI: n components join, subscribe to a type each, get an event, and leave", 300, func(x *site, n int) {
		x.start("")
		x.measure(func() {
			components := numbered(n, func(i int) *client { return x.subscribeEvents(i, `"now"`) })
			x.sendEvents(n, "T", n)
			for _, c := range components {
				c.await(eventPrefix)
			}
			x.closeAll(components)
		})
	}},
	{"EDRI: n components subscribe to one type, get 10 events, and leave", 300, func(x *site, n int) {
		x.start("")
		x.measure(func() {
			components := subscribeEvents(x.web, "subscriber", n)
			x.keep(joinEvents(x.web, "sender")).send(orderEvent, 10)
			for _, c := range components {
				for range 10 {
					c.await(eventPrefix)
				}
			}
			x.closeAll(components)
		})
	}},
	{"EDRI: n components get a replay, past 100 n events of other types", 300, func(x *site, n int) {
		x.start("")
		x.sendEvents(100*n, "Other", 50)
		x.sendEvents(n, "T", n)
		x.measure(func() {
			for i := range n {
				x.subscribeEvents(i, "null").await(eventPrefix)
			}
		})
	}},
	{"EDRI: 100 n events of n types without a subscriber", 300, func(x *site, n int) {
		x.start("")
		x.repeat(func() { x.sendEvents(100*n, "T", n) })
	}},

	{"Thuum: n servers of a topic each join, get a request, and leave", 300, serveRelay("t-#")},
	{"Thuum: n servers of one topic join, and leave", 300, serveRelay("t")},

	{"KubeFox: `component put` and `release` of n rules, and n requests", 200, func(x *site, n int) {
		grpcAt, webAt := x.startComponents(1)
		x.connectComponent(grpcAt, 0)
		x.write("next.yaml", "deployments:\n  next:\n    app: shop\n    components:\n      c0:\n        hash: aaaaaaa\n        routes:\n"+
			x.lines(n, "        - {id: #, rule: 'Path(`/page-#/{item}`)'}"))
		x.measure(func() {
			x.ctlEach("component put -f next.yaml", "component release prod shop=next", "component list")
			for _, i := range x.random.Perm(n) {
				get(webAt, fill("/page-#/tea", i), 1, 1)
			}
		})
	}},
	{"KubeFox: n components join, get a request, and leave", 50, func(x *site, n int) {
		grpcAt, webAt := x.startComponents(n)
		x.measure(func() {
			components := numbered(n, func(i int) *component.Component { return x.connectComponent(grpcAt, i) })
			for _, i := range x.random.Perm(n) {
				get(webAt, fill("/c#", i), 1, 1)
			}
			for _, c := range components {
				c.Close()
			}
		})
	}},
}

// keep closes a client when the site ends.
func (x *site) keep(c *client) *client {
	x.closers = append(x.closers, func() { c.Close() })
	return c
}

// dial is like dialWebSocket for one of thousands of clients.
func (x *site) dial(p *part, path string) *client {
	c := x.keep(dialWebSocket(p, path))
	c.in = bufio.NewReader(c)
	return c
}

// closeAll closes clients in a random order.
func (x *site) closeAll(clients []*client) {
	for _, i := range x.random.Perm(len(clients)) {
		check(clients[i].Close())
	}
}

// startMesh starts a router with a state directory, and returns its Rembus listener.
func (x *site) startMesh() *part {
	x.start("", "--state", x.path("state"), "--listen", "amqp://127.0.0.1:0", "--listen", "rembus+ws://127.0.0.1:0")
	return &part{addr: x.routers[0].ready("ready rembus+ws://")}
}

// joinMesh connects a component, which is anonymous if the name is empty.
func (x *site) joinMesh(mesh *part, name string) *client {
	c := x.dial(mesh, "/")
	c.binary = true
	if name != "" {
		rembusCall(c, rembusIdentity, name)
	}
	return c
}

func subscribeRembus(c *client, topic string, lookBack time.Duration) {
	rembusCall(c, rembusAdmin, topic, map[string]any{"cmd": "subscribe", "msg_from": float64(lookBack)})
}

func beReactive(c *client, lookBack time.Duration) {
	rembusCall(c, rembusAdmin, "__config__", map[string]any{"cmd": "reactive", "status": true, "msg_from": float64(lookBack)})
}

// awaitRembus skips messages until one has the type, and returns that one.
func awaitRembus(c *client, kind byte) []byte {
	for {
		if m := must(c.next()); len(m) > 1 && m[1] == kind {
			return m
		}
	}
}

// publishRembus returns a run in which each component subscribes to one of the patterns.
func publishRembus(patterns ...string) func(*site, int) {
	return func(x *site, n int) {
		mesh := x.startMesh()
		x.measure(func() {
			components := numbered(n, func(i int) *client {
				c := x.joinMesh(mesh, "")
				subscribeRembus(c, fill(patterns[x.random.IntN(len(patterns))], i), 0)
				beReactive(c, 0)
				return c
			})
			publisher := x.joinMesh(mesh, "")
			for _, i := range x.random.Perm(n) {
				publisher.send(rembus(rembusPublish, fill("shop/#/sales", i), []int{i}), 1)
				awaitRembus(components[i], rembusPublish)
			}
			x.closeAll(components)
		})
	}
}

// subscribeEvents connects a component that subscribes to the type with its number. from is JSON.
func (x *site) subscribeEvents(i int, from string) *client {
	c := x.keep(joinEvents(x.web, shop(i)))
	c.send(fmt.Appendf(nil, `{"op":"subscribe","ref":1,"type":"T%d","direction":"request","from_time":%s}`, i, from), 1)
	c.await(`{"op":"subscribed"`)
	return c
}

// sendEvents sends n events whose types take turns, and waits until the router has read them.
func (x *site) sendEvents(n int, prefix string, types int) {
	c := x.keep(joinEvents(x.web, fmt.Sprint("sender-", x.random.Int())))
	for i := range n {
		c.queuef(`{"op":"event","id":"%d","type":"%s%d","data":{}}`, i, prefix, i%types)
	}
	retain(c, 0)
}

// serveRelay returns a run in which n servers serve the topics that fill makes of a text.
func serveRelay(topic string) func(*site, int) {
	return func(x *site, n int) {
		x.start("", "--relay-keys", x.write("keys.json", relayKeys))
		x.measure(func() {
			caller := x.dial(x.web, relayPath)
			servers := numbered(n, func(i int) *client {
				c := x.dial(x.web, relayPath)
				c.send([]byte(fill(`[{"op":"serve","topic":"`+topic+`","ref":"s"}]`, i)), 1)
				if strings.Contains(string(c.await(`[{"op":"serve:ok"`)), "active") {
					caller.send([]byte(fill(`[{"op":"head","topic":"`+topic+`","id":"r#","done":true}]`, i)), 1)
					c.await(`[{"op":"head"`)
				}
				return c
			})
			x.closeAll(servers)
		})
	}
}

// startComponents starts a router whose released deployment has n components, each with one rule.
func (x *site) startComponents(n int) (grpcAt, webAt string) {
	file := x.write("components.yaml", `platform: lab
environments: {prod: {vars: {}}}
virtualEnvironments: {prod: {environment: prod, release: {shop: {appDeployment: main}}}}
components:
`+x.lines(n, "  - {app: shop, name: c#, hash: aaaaaaa, token: t}")+`deployments:
  main:
    app: shop
    components:
`+x.lines(n, "      c#: {hash: aaaaaaa, routes: [{id: 0, rule: 'Path(`/c#`)'}]}"))
	x.start(fmt.Sprintf("components: {file: %q, grpc: '127.0.0.1:0', genesis: '127.0.0.1:0'}\nnats: off\n", file))
	return x.routers[0].ready("ready grpc://"), x.routers[0].ready("ready genesis+http://")
}

func (x *site) connectComponent(broker string, i int) *component.Component {
	hello := func(context.Context, *component.Component, *component.Request) (*component.Response, error) {
		return &component.Response{ContentType: "text/plain", Content: []byte("hello")}, nil
	}
	o := component.Options{Broker: broker, Platform: "lab", App: "shop", Name: fill("c#", i), Hash: "aaaaaaa", Token: "t", Handle: hello}
	c := must(component.Connect(context.Background(), o))
	x.closers = append(x.closers, func() { c.Close() })
	return c
}
