package main

import (
	"fmt"
	"slices"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/amqp/deadletter"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// messageWays are the operations in which many messages wait, fail or return at once.
var messageWays = []operation{
	{"2 n waiting messages follow an edit", 900, func(x *site, n int) {
		x.start("", "--table", x.write("t.routes", x.lines(n, "shop-# --> route:old")))
		connect(x.routers[0], acceptAll).attach(workerAt("old", 0), workerAt("new", 1000))
		sender := x.sendBacklogs(n)
		x.write("next.routes", x.lines(n, "shop-# --> route:new"))
		x.measure(func() {
			x.ctl("load next.routes")
			sender.accepted.await(2 * n)
		})
	}},
	{"2 n messages that a second router has handed back get their n receivers", 300, func(x *site, n int) {
		x.startChain()
		sender := x.sendBacklogs(n)
		x.awaitQuiet()
		x.measureDuring(func() { // The cost of the wait ends here, so measure must not subtract it.
			connect(x.routers[1], acceptAll).attach(numbered(n, func(i int) engine.AttachOptions { return workerAt(shop(i), 100) })...)
			sender.accepted.await(2 * n)
		})
	}},
	{"n callers join, get a reply through a broker, and leave", 900, func(x *site, n int) {
		x.start("", "--table", x.write("t.routes", "service --> "+x.startBroker(newService())))
		x.measure(func() {
			callers := connect(x.routers[0], acceptAll)
			requests := callers.attach(senderTo("service"))[0]
			for _, address := range attachCallers(callers, n, 1) {
				callers.send(requests, encoded(1, amqp.Message{Properties: &amqp.MessageProperties{ReplyTo: &address}})...)
			}
			callers.received.await(n)
			callers.conn.Close(nil)
		})
	}},
	{"A source's n jobs fail three times each in an outage, which then ends", 900, func(x *site, n int) {
		broker := x.startSource(encoded(n, amqp.Message{}))
		var begun []*engine.InDelivery
		worker := connect(x.routers[0], func(d *engine.InDelivery, _ []byte) { begun = append(begun, d) })
		worker.attach(workerAt("jobs", uint32(n)))
		worker.received.await(n) // During the outage, the source would take few more.
		x.measure(func() {
			failure := wire.State{Kind: wire.Modified, DeliveryFailed: true}
			worker.conn.Do(func() {
				worker.receive = answerAll(failure)
				for _, d := range begun {
					answer(d, failure)
				}
			})
			worker.received.await(3 * n)
			worker.conn.Do(func() { worker.receive = acceptAll })
			broker.accepted.await(n)
		})
	}},
	{"A source sets n jobs aside, and `source resume`", 900, func(x *site, n int) {
		broker := x.startSource(encoded(n, amqp.Message{Annotations: amqp.Annotations{deadletter.ReasonKey: "rejected"}}))
		worker := connect(x.routers[0], answerAll(wire.State{Kind: wire.Rejected}))
		x.measure(func() {
			worker.attach(workerAt("jobs", 10))
			worker.received.await(n)
			x.awaitQuiet() // The router has read the last rejection by then.
			worker.conn.Do(func() { worker.receive = acceptAll })
			x.ctl("source resume in")
			broker.accepted.await(n)
		})
	}},
	{"`source add --once` of n jobs", 2000, func(x *site, n int) {
		broker := newQuickPeer(nil)
		broker.jobs = encoded(n, amqp.Message{})
		x.start("")
		connect(x.routers[0], acceptAll).attach(workerAt("jobs", 100))
		x.measure(func() { x.ctl("source add again %s --to jobs --once", x.startBroker(broker)) })
		broker.accepted.await(n)
	}},
}

// addRouter starts a further router, which is not a member of a cluster. It returns its URL.
func (x *site) addRouter() string {
	r := startAMQPRouter(x.settings, "limits: {linkCredit: 10000}\n")
	x.idleMemory += r.rss()
	x.routers = append(x.routers, r)
	return "amqp://" + r.address
}

// startChain starts a router that sends all messages to a second one.
func (x *site) startChain() {
	x.start("")
	x.ctl("add * %s", x.addRouter())
}

// sendBacklogs sends a message to each of n names, and n more to the first. Each name has a link of its
// own. So both the number of the backlogs and the length of one grow with n.
func (x *site) sendBacklogs(n int) *quickPeer {
	p := connect(x.routers[0], nil)
	links := p.attach(numbered(n, func(i int) engine.AttachOptions { return senderTo(shop(i)) })...)
	messages := encoded(n, amqp.Message{})
	for i, l := range links {
		p.send(l, messages[i])
	}
	p.send(links[0], messages...)
	return p
}

// attachCallers attaches n receivers with dynamic addresses, and returns those.
func attachCallers(p *quickPeer, n int, credit uint32) (addresses []string) {
	caller := engine.AttachOptions{Role: engine.RoleReceiver, Source: &wire.Source{Dynamic: true}, Target: &wire.Target{}, Credit: credit}
	p.attach(slices.Repeat([]engine.AttachOptions{caller}, n)...)
	p.conn.Do(func() { addresses = p.dynamic })
	return addresses
}

// newService returns a broker that answers each request in the temporary queue that it names.
func newService() (p *quickPeer) {
	reply := encoded(1, amqp.Message{})
	return newQuickPeer(func(d *engine.InDelivery, payload []byte) {
		var request amqp.Message
		check(request.UnmarshalBinary(payload))
		queue := p.temporary[*request.Properties.ReplyTo]
		if queue == nil {
			check(fmt.Errorf("the reply-to %q is no temporary queue", *request.Properties.ReplyTo))
		}
		p.enqueue(queue, reply...)
		acceptAll(d, payload)
	})
}

// startSource starts a router whose source "in" pulls some messages to the name jobs. It returns the broker.
func (x *site) startSource(jobs [][]byte) *quickPeer {
	broker := newQuickPeer(nil)
	broker.jobs = jobs
	x.start(fmt.Sprintf("sources: [{name: in, url: %q, to: jobs}]\n", x.startBroker(broker)))
	return broker
}
