package dataplane_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/memnet"
)

func requestFrom(caller string, size int) *wire.Message {
	m := body("SVC", size)
	m.Properties.ReplyTo = caller
	m.Properties.HasReplyTo = true
	m.Properties.CorrelationID = "call"
	return m
}

// brokerSites are the places of a caller. Each returns its router, the one that dials the broker, and one where a
// service may attach.
var brokerSites = map[string]func(t *testing.T, o dataplane.Options) (callers, hub, services *router){
	"one router": func(t *testing.T, o dataplane.Options) (_, _, _ *router) {
		r := start(t, o)
		return r, r, r
	},
	"two routers before the hub": func(t *testing.T, o dataplane.Options) (_, _, _ *router) {
		hub := start(t, o)
		return start(t, o, "SVC --> "+start(t, o, "SVC --> "+hub.hop).hop), hub, hub
	},
	"three members": func(t *testing.T, o dataplane.Options) (_, _, _ *router) {
		c := startCluster(t, 3, o)
		pass(time.Second)
		return c[0], c[0], c[2]
	},
	"a site before three members": func(t *testing.T, o dataplane.Options) (_, _, _ *router) {
		c := startCluster(t, 3, o)
		pass(time.Second)
		return start(t, o, "SVC --> "+c[0].hop), c[0], c[2]
	},
}

// throughABroker runs a test for each place of a caller, with SVC led to the queue svc of a broker.
func throughABroker(t *testing.T, o dataplane.Options, test func(t *testing.T, b *replyBroker, callers, services *router)) {
	for name, build := range brokerSites {
		runSimulated(t, name, func(t *testing.T) {
			b := startReplyBroker(t, replyBrokerScript{})
			callers, hub, services := build(t, o)
			hub.addRoute("SVC", b.url+"/svc")
			test(t, b, callers, services)
		})
	}
}

// brokerServices are the ways in which a service reads the queue svc, and replies. Each returns the function
// that takes one request, and answers with withNumber.
var brokerServices = map[string]func(b *replyBroker, r *router) func(n int) *wire.Message{
	"at the broker": func(b *replyBroker, _ *router) func(int) *wire.Message {
		return func(n int) *wire.Message {
			request := b.consume("svc")[0]
			b.put(request.Properties.ReplyTo, withNumber(request.Properties.ReplyTo, n))
			return request
		}
	},
	"reads at the broker, and replies at a router": func(b *replyBroker, r *router) func(int) *wire.Message {
		r.addRoute("0000*", "route:nobody") // A wildcard must not take the reply.
		return func(n int) *wire.Message {
			request := b.consume("svc")[0]
			to := request.Properties.ReplyTo
			r.send([]string{"", to}[n%2]).mustSend(withNumber(to, n), "accepted")
			return request
		}
	},
	"behind a source": func(b *replyBroker, r *router) func(int) *wire.Message {
		worker := r.accepting("work")
		r.pull(dataplane.Source{URL: b.url + "/svc", To: "work"})
		return func(n int) *wire.Message {
			b.do(func() {})
			request := &worker.message(n).message
			r.send("").mustSend(withNumber(request.Properties.ReplyTo, n), "accepted")
			return request
		}
	},
}

func TestAReplyReturnsThroughABroker(t *testing.T) {
	for kind, open := range dynamicAddresses {
		for way, serve := range brokerServices {
			t.Run(kind+"/"+way, func(t *testing.T) {
				throughABroker(t, dataplane.Options{}, func(t *testing.T, b *replyBroker, callers, services *router) {
					answer := serve(b, services)
					address, receive := open(callers)
					s := callers.send("")
					for i, size := range []int{10, 300, 100_000, mib + 100_000} {
						sent := requestFrom(address, size)
						s.mustSend(sent, "accepted")
						got := answer(i)
						hasWayBack := services == callers || len(rowsOf(services, "$reply/"+callers.node.ID()+"/*")) > 0
						if way != "behind a source" || !hasWayBack {
							got.Properties.ReplyTo = address
						}
						if !reflect.DeepEqual(got.Properties, sent.Properties) || sum(got) != sum(sent) {
							t.Fatalf("the request has changed: %+v", got.Properties)
						}
					}
					receive().accepts().wantReplies(4)
					if _, asked := b.temporaries(); asked != 1 {
						t.Errorf("the router has asked for %d queues", asked)
					}
				})
			})
		}
	}
}

func TestAServiceMayReplyAtEachRouterThatItsRequestHasPassed(t *testing.T) {
	simulated(t, func(t *testing.T) {
		b := startReplyBroker(t, replyBrokerScript{})
		hub := start(t, dataplane.Options{}, "SVC --> "+b.url+"/svc")
		region := start(t, dataplane.Options{}, "SVC --> "+hub.hop, "0000* --> null")
		site := startCluster(t, 2, dataplane.Options{})
		pass(time.Second)
		site[0].addRoute("SVC", region.hop)
		caller := site[0].recv("", asDynamic).accepts()
		s := site[0].send("")
		s.wantAcceptedAtOnce(s.put(requestFrom(caller.source.Address, 1), false))
		queue := b.consume("svc")[0].Properties.ReplyTo
		for i, r := range []*router{site[0], site[1], region, hub} {
			r.send("").mustSend(withNumber(queue, i), "accepted")
		}
		caller.wantReplies(4)
	})
}

func TestARequestAwaitsItsCallersRouterAlsoAfterASlowBroker(t *testing.T) {
	simulated(t, func(t *testing.T) {
		b := startReplyBroker(t, replyBrokerScript{isSlow: true})
		hub := start(t, dataplane.Options{}, "SVC --> "+b.url+"/svc")
		site := start(t, dataplane.Options{}, "SVC --> "+hub.hop)
		s := site.send("")
		sent := s.put(requestFrom(site.recv("", asDynamic).source.Address, 1), false)
		pass(3 * time.Second)
		resume := networkOf(t).(*memnet.Network).Freeze(strings.TrimPrefix(hub.url, "amqp://"))
		b.grantAll()
		pass(time.Second)
		if len(b.consume("svc")) > 0 {
			t.Error("the request has gone before the site knew the queue's name")
		}
		resume()
		s.wantAccepted(sent)
	})
}

func TestAReplyQueueLastsAsLongAsItsCaller(t *testing.T) {
	throughABroker(t, dataplane.Options{}, func(t *testing.T, b *replyBroker, callers, services *router) {
		stays, leaves, s := callers.recv("", asDynamic), callers.recv("", asDynamic), callers.send("")
		s.mustSend(requestFrom(stays.source.Address, 1), "accepted")
		s.mustSend(requestFrom(leaves.source.Address, 1), "accepted")
		requests := b.consume("svc")
		leaves.close()
		pass(2 * time.Second)
		if present, _ := b.temporaries(); present != 1 {
			t.Fatalf("the broker has %d temporary queues for one caller", present)
		}
		began := time.Now()
		services.send(requests[1].Properties.ReplyTo).mustSend(text("", "late"), "rejected amqp:not-found")
		if time.Since(began) > 0 {
			t.Errorf("a reply to the caller that has left was refused after %v", time.Since(began))
		}
		pass(6 * time.Minute) // An idle connection would be closed by now.
		b.put(requests[0].Properties.ReplyTo, withNumber("", 0))
		stays.accepts().wantReplies(1)
		stays.close()
		pass(2 * time.Second)
		if present, _ := b.temporaries(); present != 0 {
			t.Errorf("the broker has %d temporary queues left", present)
		}
	})
}

func TestRepliesBeyondACallersLimitWaitAtTheBroker(t *testing.T) {
	const replies = 30
	throughABroker(t, dataplane.Options{LinkCredit: 4, SoftQueue: 4, HardQueue: 8}, func(t *testing.T, b *replyBroker, callers, _ *router) {
		caller := callers.recv("", asDynamic)
		callers.send("").mustSend(requestFrom(caller.source.Address, 1), "accepted")
		queue := b.consume("svc")[0].Properties.ReplyTo
		for i := range replies {
			b.put(queue, withNumber("", i))
		}
		pass(2 * time.Minute)
		caller.accepts()
		pass(5 * time.Second)
		caller.wantEachOnce(replies)
	})
}

func TestTheQueuesOfWaitingRequestsAreAskedForAtOnce(t *testing.T) {
	simulated(t, func(t *testing.T) {
		const callers = 20
		b := startReplyBroker(t, replyBrokerScript{isSlow: true, config: engine.Config{HandleMax: 3}})
		r := start(t, dataplane.Options{}, "SVC --> "+b.url+"/svc")
		s := r.send("")
		s.mustSend(text("SVC", "opens the connection"), "accepted")
		var sent []*dispatch
		for range callers {
			sent = append(sent, s.put(requestFrom(r.recv("", asDynamic).source.Address, 1), false))
		}
		b.grantAll() // The first request has come alone.
		b.grantAll()
		s.wantAcceptedAtOnce(sent...)
		if present, _ := b.temporaries(); present != callers {
			t.Errorf("got %d queues, want %d", present, callers)
		}
	})
}

func TestARequestGoesUnchangedIfItCanHaveNoReplyQueue(t *testing.T) {
	rabbitMQ3 := engine.Config{Properties: wire.Map{{Key: wire.Symbol("product"), Value: "RabbitMQ"}}}
	for name, c := range map[string]struct {
		script   replyBrokerScript
		table    string
		replyTo  string
		asked    int
		warnedOf string
	}{
		"the hop is a program":               {script: replyBrokerScript{isApp: true}},
		"a known broker offers no relay":     {script: replyBrokerScript{config: rabbitMQ3, isApp: true}, warnedOf: "no temporary queue"},
		"the route is optional":              {table: "SVC --> %s/svc ; optional\nSVC --> null"},
		"it is a dead letter":                {table: "SVC --> amqp://127.0.0.1:1/q ; timeout=1s ; dead-letter=DLQ\nDLQ --> %s/svc"},
		"its reply-to is a name":             {replyTo: "answers"},
		"its caller is unknown":              {replyTo: "$reply/0123456789abcdef/0123"},
		"the broker refuses":                 {script: replyBrokerScript{refuses: true}, asked: 1, warnedOf: "no temporary queues"},
		"the broker does not answer":         {script: replyBrokerScript{isSlow: true}, asked: 1, warnedOf: "not answered"},
		"the broker names a route's pattern": {script: replyBrokerScript{name: "SVC"}, asked: 1, warnedOf: "in use"},
	} {
		runSimulated(t, name, func(t *testing.T) {
			b := startReplyBroker(t, c.script)
			if c.table == "" {
				c.table = "SVC --> %s/svc"
			}
			r := startWithTable(t, dataplane.Options{}, strings.Split(fmt.Sprintf(c.table, b.url), "\n")...)
			if c.replyTo == "" {
				c.replyTo = r.recv("", asDynamic).source.Address
			}
			s := r.send("")
			sent := []*dispatch{s.put(requestFrom(c.replyTo, 1), false), s.put(requestFrom(c.replyTo, 1), false)}
			pass(25 * time.Second)
			s.wantAccepted(sent...)
			got := b.consume("svc")
			if _, asked := b.temporaries(); len(got) != 2 || got[1].Properties.ReplyTo != c.replyTo || asked != c.asked {
				t.Errorf("the broker has %d requests, and was asked for %d queues", len(got), asked)
			}
			for _, h := range r.node.Hops() {
				if h.Hop == b.url && (!strings.Contains(h.Reason, c.warnedOf) || (h.Reason == "") != (c.warnedOf == "")) {
					t.Errorf("the hop's reason is %q", h.Reason)
				}
			}
		})
	}
}

func TestASourceKeepsAReplyToThatAProgramHasChanged(t *testing.T) {
	simulated(t, func(t *testing.T) {
		b := startReplyBroker(t, replyBrokerScript{})
		r := start(t, dataplane.Options{}, "SVC --> "+b.url+"/svc")
		r.send("").mustSend(requestFrom(r.recv("", asDynamic).source.Address, 1), "accepted")
		request := b.consume("svc")[0]
		request.Properties.ReplyTo = "second.step"
		worker := r.accepting("work")
		r.pull(dataplane.Source{URL: b.url + "/next", To: "work"})
		b.put("next", request)
		if got := worker.message(0).message.Properties.ReplyTo; got != "second.step" {
			t.Errorf("got the reply-to %q", got)
		}
	})
}

func TestAServiceNeedsNoRightToTheNameOfAReplyQueue(t *testing.T) {
	simulated(t, func(t *testing.T) {
		b := startReplyBroker(t, replyBrokerScript{})
		hops := dataplane.Hops{By: map[string]*dataplane.Hop{b.url: {Send: []string{"nothing"}, Receive: []string{"nothing"}}}}
		r := start(t, dataplane.Options{Hops: hops}, "SVC --> "+b.url+"/svc")
		caller := r.recv("", asDynamic)
		r.send("").mustSend(requestFrom(caller.source.Address, 1), "accepted")
		queue := b.consume("svc")[0].Properties.ReplyTo
		var link *engine.Link
		b.do(func() {
			link, _ = b.asked[0].Session().Attach(engine.AttachOptions{
				Name: "replies", Role: engine.RoleSender, SenderMode: engine.SenderMixed,
				Source: &wire.Source{}, Target: &wire.Target{Address: queue, HasAddress: true},
			})
		})
		b.do(func() { link.Send(&engine.OutDelivery{}, false, 0, nil, encoded(t, withNumber("", 0))) })
		caller.accepts().wantReplies(1)
	})
}
