package dataplane_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/access/users"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// callerAtBroker returns the name that Artemis might give a caller's temporary queue.
func callerAtBroker(n int) string { return fmt.Sprintf("11111111-0000-4000-8000-%012d", n) }

// call puts a request into the queue q.
func (b *replyBroker) call(replyTo string) {
	request := text("", "request")
	request.Properties = &wire.Properties{ReplyTo: replyTo}
	b.put("q", request)
	pass(time.Second)
}

func (b *replyBroker) wantReplies(name string, n int) {
	b.t.Helper()
	if got := b.consume(name); len(got) != n {
		b.t.Errorf("%s has %d messages, want %d", name, len(got), n)
	}
}

// startService starts members, of which the first pulls from a broker for a service at the last.
func startService(t *testing.T, members int, rows ...string) (_ *replyBroker, _ cluster, service *manualClient) {
	b := startReplyBroker(t, replyBrokerScript{})
	c := startCluster(t, members, dataplane.Options{})
	for _, r := range c {
		r.mergeLines(rows...)
	}
	service = c[members-1].recv("WORK", asQueue).accepts()
	c[0].pull(dataplane.Source{URL: b.url + "/q", To: "WORK"})
	pass(time.Second)
	return b, c, service
}

// countReturnRoutes counts the routes that lead to a broker.
func (r *router) countReturnRoutes(b *replyBroker) (n int) {
	for route := range r.table.Snapshot().Routes() {
		if strings.HasPrefix(route.Address, b.url) {
			n++
		}
	}
	return n
}

func TestAServiceBehindASourceAnswersACallerAtTheBroker(t *testing.T) {
	for _, members := range []int{1, 3} {
		for _, way := range []string{"to", "target", "both"} {
			runSimulated(t, fmt.Sprintf("%d members, by %s", members, way), func(t *testing.T) {
				b, c, _ := startService(t, members, "* --> "+deadHop+" ; fallback")
				at := c[members-1]
				for _, caller := range []string{
					callerAtBroker(1), "/queues/amq.gen-a%2Fb", "temp-queue://ID:host-1:1:1", "/queues/" + callerAtBroker(2), "/queues/spring.gen-a",
				} {
					b.call(caller)
					target, to := caller, caller
					switch way {
					case "to":
						target = ""
					case "target":
						to = ""
					}
					at.send(target).mustSend(text(to, "reply"), "accepted")
					b.wantReplies(caller, 1)
				}
			})
		}
	}
}

func TestNoQuickReplyOvertakesItsRouteToABroker(t *testing.T) {
	b := startReplyBroker(t, replyBrokerScript{})
	c := startCluster(t, 2, dataplane.Options{})
	const callers = 200
	for i := range callers {
		request := text("", "request")
		request.Properties = &wire.Properties{ReplyTo: callerAtBroker(i)}
		b.queue("q").messages = append(b.queue("q").messages, encoded(t, request))
	}
	service, replies := c[1].receiver("WORK", nil), c[1].sender("")
	c[0].pull(dataplane.Source{URL: b.url + "/q", To: "WORK"})
	for range callers {
		caller := *c[1].take(service).Properties.ReplyTo
		if got := c[1].verdict(replies, message(caller, "reply")); got != "Accepted" {
			t.Fatalf("the reply to %s is %s", caller, got)
		}
	}
}

// The first member reaches the second at once, and the second gets the first one's announcements late.
func TestAReplyFindsItsRouteToABrokerAtAMemberThatHasJustStarted(t *testing.T) {
	simulated(t, func(t *testing.T) {
		const delay = 80 * time.Millisecond
		b := startReplyBroker(t, replyBrokerScript{})
		late := &lateNetwork{Network: networkOf(t)}
		late.delay.Store(int64(delay))
		c := cluster{start(t, dataplane.Options{}), start(t, dataplane.Options{Network: late})}
		c.introduce()
		service, replies := c[1].accepting("WORK"), c[1].send("")
		request := text("", "request")
		request.Properties = &wire.Properties{ReplyTo: callerAtBroker(1)}
		b.put("q", request)
		c[0].pull(dataplane.Source{URL: b.url + "/q", To: "WORK"})
		service.message(0)
		replies.mustSend(text(callerAtBroker(1), "reply"), "accepted")
		b.wantReplies(callerAtBroker(1), 1)
		late.delay.Store(0)
		pass(delay)
	})
}

func TestOnlyANameThatABrokerGeneratesGetsAReturnRoute(t *testing.T) {
	simulated(t, func(t *testing.T) {
		b, c, service := startService(t, 1)
		names := []string{
			"replies", "WORK2", "$management", "$reply/00000000000000ab/x", "/exchanges/secret/$reply/x",
			"temp-queue://a,queue://secret", "temp-queue://a::secret", "/queues/amq.gen-\n", "/queues/amq.gen-" + strings.Repeat("x", 5000),
		}
		for _, name := range names {
			b.call(name)
		}
		if got := c[0].countReturnRoutes(b); got != 0 || service.arrived() != len(names) {
			t.Errorf("got %d return routes and %d of %d requests", got, service.arrived(), len(names))
		}
	})
}

func TestARouteOfItsOwnOutranksTheReturnToABroker(t *testing.T) {
	for _, members := range []int{1, 2} {
		runSimulated(t, fmt.Sprint(members, " members"), func(t *testing.T) {
			b, c, _ := startService(t, members, "/queues/amq.gen-* --> route:elsewhere")
			at := c[members-1]
			elsewhere := c[0].accepting("elsewhere")
			b.call("/queues/amq.gen-a")
			at.send("").mustSend(text("/queues/amq.gen-a", "reply"), "accepted")
			elsewhere.wantEachOnce(1)

			b.call(callerAtBroker(1))
			later := c[0].accepting(callerAtBroker(1))
			at.send("").mustSend(text(callerAtBroker(1), "reply"), "accepted")
			later.wantEachOnce(1)
		})
	}
}

func TestALimitedServiceMayAnswerAtABrokerAndDoNothingElseThere(t *testing.T) {
	for _, members := range []int{1, 2} {
		runSimulated(t, fmt.Sprint(members, " members"), func(t *testing.T) {
			b, c, _ := startService(t, members)
			at := c[members-1]
			at.node.SetAccess(accessOf(t, users.User{Name: "service", Send: []string{"other"}}))
			session := sessionOf(t, at.loginAs("service"))
			const caller = "/queues/amq.gen-a"
			b.call(caller)
			anonymous, targeted := mustSender(t, session, ""), mustSender(t, session, caller)
			withKeys := message(caller, "reply")
			withKeys.Annotations = amqp.Annotations{"x-cc": []any{"secret"}}
			got := []string{
				at.verdict(anonymous, message(caller, "reply")),
				at.verdict(targeted, message(caller, "reply")),
				at.verdict(targeted, amqp.NewMessage([]byte("reply"))),
				at.verdict(anonymous, withKeys),
				at.verdict(targeted, withKeys),
				at.verdict(targeted, message("secret", "reply")),
				at.verdict(anonymous, message("/queues/amq.gen-b", "reply")),
			}
			want := slices.Concat(slices.Repeat([]string{"Accepted"}, 3), slices.Repeat([]string{"Rejected " + forbidden}, 4))
			if !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
			b.wantReplies(caller, 3)
		})
	}
}

func TestReturnRoutesToABrokerAreBoundedAndEnd(t *testing.T) {
	simulated(t, func(t *testing.T) {
		const bound = 1000
		b, c, _ := startService(t, 2)
		replies := c[1].send("")
		for i := range bound + 10 {
			for _, caller := range []int{0, i} { // The first keeps calling.
				request := text("", "request")
				request.Properties = &wire.Properties{ReplyTo: callerAtBroker(caller)}
				b.put("q", request)
			}
			pass(time.Millisecond)
		}
		pass(time.Second)
		if got := c[0].countReturnRoutes(b); got != bound {
			t.Errorf("got %d return routes, want %d", got, bound)
		}
		replies.mustSend(text(callerAtBroker(0), "reply"), "accepted")
		replies.mustSend(text(callerAtBroker(1), "reply"), "rejected amqp:not-found")

		pass(20 * time.Minute)
		b.call(callerAtBroker(bound))
		pass(15 * time.Minute)
		if got := c[0].countReturnRoutes(b); got != 1 {
			t.Errorf("after 35 minutes, got %d return routes, want 1", got)
		}
		replies.mustSend(text(callerAtBroker(bound), "reply"), "accepted")
		replies.mustSend(text(callerAtBroker(0), "reply"), "rejected amqp:not-found")
	})
}

func TestACallerAtABrokerIsAnsweredAfterItsSourceHasMoved(t *testing.T) {
	for _, end := range []string{"stops", "forgets the caller"} {
		runSimulated(t, "the first member "+end, func(t *testing.T) {
			b, c, _ := startService(t, 3)
			caller := callerAtBroker(1)
			c[1].pull(dataplane.Source{URL: b.url + "/q", To: "WORK"})
			b.call(caller)
			if end == "stops" {
				stopAtOnce(c[0].node)
			} else if err := c[0].node.SetSources(nil); err != nil {
				t.Fatal(err)
			}
			pass(20 * time.Minute)
			b.call(caller)
			pass(15 * time.Minute)
			for _, r := range c[1:] {
				r.send("").mustSend(text(caller, "reply"), "accepted")
			}
			b.wantReplies(caller, 2)
		})
	}
}

func TestAReplyDoesNotWaitForACallerThatHasLeftItsBroker(t *testing.T) {
	simulated(t, func(t *testing.T) {
		b := startReplyBroker(t, replyBrokerScript{missing: callerAtBroker(1)})
		r := start(t, dataplane.Options{})
		r.recv("WORK").accepts()
		r.pull(dataplane.Source{URL: b.url + "/q", To: "WORK"})
		b.call(callerAtBroker(1))
		s := r.send("")
		sent := s.put(text(callerAtBroker(1), "late"), false)
		pass(500 * time.Millisecond)
		s.wantOutcomes([]*dispatch{sent}, "rejected amqp:not-found:1")
	})
}

func TestNoReplyGoesToTheBrokerWhileItsReceiverAtTheRouterRestarts(t *testing.T) {
	simulated(t, func(t *testing.T) {
		b, c, _ := startService(t, 1)
		name := callerAtBroker(1)
		c[0].recv(name).close()
		b.call(name)
		service := c[0].send(name)
		reply := service.put(text("", "reply"), false)
		pass(time.Second)
		receiver := c[0].accepting(name)
		service.wantAccepted(reply)
		if receiver.arrived() != 1 || c[0].countReturnRoutes(b) > 0 {
			t.Errorf("the receiver has %d replies, and %d routes lead to the broker", receiver.arrived(), c[0].countReturnRoutes(b))
		}
	})
}

func TestCallersThatHaveTheirRepliesDoNotPushOutOneThatWaits(t *testing.T) {
	simulated(t, func(t *testing.T) {
		b, c, worker := startService(t, 1)
		worker.credit(2000)
		service := c[0].send("")
		for n := range 1100 {
			request := text("", "request")
			request.Properties = &wire.Properties{ReplyTo: callerAtBroker(n)}
			b.put("q", request)
			worker.message(n)
			pass(0)
			if n > 0 {
				service.mustSend(text(callerAtBroker(n), "quick"), "accepted")
			}
		}
		service.mustSend(text(callerAtBroker(0), "slow"), "accepted")
	})
}
