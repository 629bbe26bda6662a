package dataplane_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// atEachDistance runs a simulated test with the service at the caller's router, behind a second router,
// and at another of three members.
func atEachDistance(t *testing.T, o dataplane.Options, test func(t *testing.T, callers, services *router)) {
	runSimulated(t, "one router", func(t *testing.T) {
		r := start(t, o)
		test(t, r, r)
	})
	runSimulated(t, "a second router", func(t *testing.T) {
		second := start(t, o)
		first := start(t, o, "NAME --> "+second.hop, "PING --> "+second.hop)
		second.accepting("PING")
		first.send("").mustSend(text("PING", "opens the connection"), "accepted")
		pass(tick)
		test(t, first, second)
	})
	runSimulated(t, "three members", func(t *testing.T) {
		c := startCluster(t, 3, o)
		pass(time.Second)
		test(t, c[0], c[2])
	})
}

// dynamicAddresses are the kinds of address that a reply goes to. Each function makes one, and returns
// it with the function that begins to receive there, without credit.
var dynamicAddresses = map[string]func(*router) (string, func() *manualClient){
	"a dynamic source": func(r *router) (string, func() *manualClient) {
		caller := r.recv("", asDynamic)
		return caller.source.Address, func() *manualClient { return caller }
	},
	"a temporary queue": dynamicTarget("temporary-queue"),
	"a temporary topic": dynamicTarget("temporary-topic"),
	"a dynamic target":  dynamicTarget("other"),
}

func dynamicTarget(capability string) func(*router) (string, func() *manualClient) {
	return func(r *router) (string, func() *manualClient) {
		address := r.temporary(capability).Address()
		return address, func() *manualClient { return r.recv(address) }
	}
}

// wantReplies checks that a receiver has had the messages of withNumber from 0 to n-1, once and in order.
func (h *manualClient) wantReplies(n int) {
	h.t.Helper()
	pass(time.Second)
	if got := h.arrived(); got != n {
		h.t.Fatalf("got %d messages, want %d", got, n)
	}
	for i := range n {
		if got := string(h.message(i).message.Data[0]); got != fmt.Sprint(i) {
			h.t.Fatalf("message %d is %s", i, got)
		}
	}
}

func (r *router) wantRepliesLost(want uint64) {
	r.t.Helper()
	pass(time.Second)
	if got, preSettled := r.counter("repliesLost"), r.counter("preSettledLost"); got != want || preSettled != 0 {
		r.t.Errorf("%d replies and %d pre-settled messages count as lost, want %d and 0", got, preSettled, want)
	}
}

func TestACallerSendsAndThenReceivesWhileItsServiceRepliesAndThenAccepts(t *testing.T) {
	atEachDistance(t, dataplane.Options{}, func(t *testing.T, callers, services *router) {
		requests, replies := services.receiver("NAME", nil), services.sender("")
		pass(time.Second)
		ctx := within(t)
		go func() {
			if m, err := requests.Receive(ctx, nil); err == nil {
				reply := amqp.NewMessage(m.GetData())
				reply.Properties = &amqp.MessageProperties{CorrelationID: m.Properties.MessageID, To: m.Properties.ReplyTo}
				replies.Send(ctx, reply, nil)
				requests.AcceptMessage(ctx, m)
			}
		}()
		began := time.Now()
		if newRequester(callers).ask("request"); time.Since(began) > 0 {
			t.Errorf("the call took %v", time.Since(began))
		}
	})
}

func TestAnAcceptedReplyWaitsForALateCaller(t *testing.T) {
	for kind, open := range dynamicAddresses {
		t.Run(kind, func(t *testing.T) {
			atEachDistance(t, dataplane.Options{}, func(t *testing.T, callers, services *router) {
				address, receive := open(callers)
				const replies = 10
				for i := range replies { // As Spring does, the service has a new link for each reply.
					s := services.send([]string{"", address}[i%2])
					s.wantAcceptedAtOnce(s.put(withNumber(address, i), false))
					s.close()
				}
				pass(longWait)
				receive().accepts().wantReplies(replies)
				callers.wantRepliesLost(0)
			})
		})
	}
}

func TestALinkToADynamicAddressWithoutAReceiverKeepsItsCredit(t *testing.T) {
	for kind, open := range dynamicAddresses {
		runSimulated(t, kind, func(t *testing.T) {
			r := start(t, dataplane.Options{})
			address, receive := open(r)
			s := r.send(address)
			const replies = 150 // more than a link's first credit
			for i := range replies {
				s.wantAcceptedAtOnce(s.put(withNumber("", i), false))
			}
			receive().accepts().wantReplies(replies)
		})
	}
}

func TestAnAcceptedReplyThatIsLostIsCounted(t *testing.T) {
	for name, lose := range map[string]func(r *router, send func(address string)){
		"its caller leaves": func(r *router, send func(string)) {
			caller := r.recv("", asDynamic)
			send(caller.source.Address)
			caller.cut()
		},
		"its caller rejects it": func(r *router, send func(string)) {
			caller := r.recv("", asDynamic)
			send(caller.source.Address)
			caller.credit(1)
			caller.answer(caller.message(0), isRejected)
		},
		"its caller finds it undeliverable": func(r *router, send func(string)) {
			caller := r.recv("", asDynamic)
			send(caller.source.Address)
			caller.credit(1)
			caller.answer(caller.message(0), &wire.State{Kind: wire.Modified, UndeliverableHere: true})
		},
		"its queue is deleted": func(r *router, send func(string)) {
			queue := r.temporary("temporary-queue")
			send(queue.Address())
			queue.Close(within(r.t))
		},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := start(t, dataplane.Options{})
			lose(r, func(address string) {
				r.send("").mustSend(text(address, "reply"), "accepted")
				r.wantRepliesLost(0)
			})
			r.wantRepliesLost(1)
			if got := r.counter("accepted"); got != 1 {
				t.Errorf("got %d accepted outcomes, want 1", got)
			}
		})
	}
}

func TestAnAcceptedReplyStillExpires(t *testing.T) {
	for kind, open := range dynamicAddresses {
		runSimulated(t, kind, func(t *testing.T) {
			r := start(t, dataplane.Options{})
			address, receive := open(r)
			r.send("").mustSend(withTTL(address, 60_000), "accepted")
			pass(time.Minute + tick)
			receive().accepts().wantReplies(0)
			r.wantRepliesLost(0)
		})
	}
}

func TestAReplyToAnAddressThatHasEndedIsRejected(t *testing.T) {
	atEachDistance(t, dataplane.Options{}, func(t *testing.T, callers, services *router) {
		caller, queue := callers.recv("", asDynamic), callers.temporary("temporary-queue")
		caller.close()
		queue.Close(within(t))
		pass(0)
		for _, address := range []string{caller.source.Address, queue.Address()} {
			services.send("").mustSend(text(address, "reply"), "rejected amqp:not-found")
		}
		callers.wantRepliesLost(0)
	})
}

func TestAJobThatARouteLeadsToADynamicReceiverKeepsItsOutcome(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{})
		worker := r.recv("", asDynamic)
		r.edited(r.table.Add("JOBS", strings.Fields(rowsOf(r, "$reply/")[0])[2]))
		s := r.send("")
		job := s.put(text("JOBS", "job"), false)
		worker.credit(1)
		worker.answer(worker.message(0), isRejected)
		if got := s.outcome(job); got != "rejected x:no" {
			t.Errorf("got %s, want the worker's rejection", got)
		}
	})
}

func TestASourcesReplyStaysAtItsBrokerUntilItsCallerHasIt(t *testing.T) {
	simulated(t, func(t *testing.T) {
		store, r := start(t, dataplane.Options{}), start(t, dataplane.Options{})
		caller := r.recv("", asDynamic)
		caller.credit(1)
		r.pull(dataplane.Source{URL: store.url + "/REPLIES"})
		s := store.send("REPLIES")
		pass(time.Second)
		reply := s.put(text(caller.source.Address, "reply"), false)
		got := caller.message(0)
		pass(time.Second)
		if got.settled || r.counter("accepted") > 0 {
			t.Fatal("the reply was accepted before its caller had answered")
		}
		caller.accept(got)
		s.wantAccepted(reply)
	})
}

func TestAnAcceptedReplyReturnsToItsTemporaryQueue(t *testing.T) {
	for name, giveBack := range map[string]func(consumer *manualClient){
		"its consumer leaves before it has credit": func(*manualClient) {},
		"its consumer leaves with it":              func(h *manualClient) { h.credit(1); h.message(0) },
		"its consumer releases it":                 func(h *manualClient) { h.credit(1); h.answer(h.message(0), isReleased) },
		"its consumer answers modified":            func(h *manualClient) { h.credit(1); h.answer(h.message(0), isModified) },
	} {
		for _, taps := range []int{0, 1} {
			runSimulated(t, fmt.Sprintf("%s, with %d taps", name, taps), func(t *testing.T) {
				r := start(t, dataplane.Options{})
				address := r.temporary("temporary-queue").Address()
				for range taps {
					r.recv(address, withCapability("fingerpost:tap")).accepts()
				}
				first, s := r.recv(address), r.send("")
				s.mustSend(withNumber(address, 0), "accepted")
				s.close()
				giveBack(first)
				pass(time.Minute)
				first.close()
				pass(time.Minute)
				r.recv(address).accepts().wantReplies(1)
				r.wantRepliesLost(0)
			})
		}
	}
}

func TestALargeReplyIsAcceptedWithItsLastFrame(t *testing.T) {
	// It is streamed, and its rest is more than a stream's window.
	const size = 22 * mib
	for _, kind := range []string{"a dynamic source", "a temporary queue"} {
		t.Run(kind, func(t *testing.T) {
			atEachDistance(t, dataplane.Options{}, func(t *testing.T, callers, services *router) {
				address, receive := dynamicAddresses[kind](callers)
				reply, s := large(address, size), services.send("")
				x := s.begin(reply, false, size-mib)
				pass(time.Second)
				if s.hasOutcome(x.dispatch) {
					t.Fatal("a part of the reply has an outcome")
				}
				x.rest()
				s.wantAccepted(x.dispatch)
				s.close()
				pass(2 * time.Minute)
				if sum(&receive().accepts().message(0).message) != sum(reply) {
					t.Error("other bytes came")
				}
				callers.wantRepliesLost(0)
			})
		})
	}
}

func TestALargeReplyThatFailsBeforeItsLastFrameIsNotAccepted(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := startStreaming(t, dataplane.Options{})
		caller, s := r.recv("", asDynamic), r.send("")
		aborted := s.begin(large(caller.source.Address, 3*mib), false, 2*mib)
		pass(tick)
		aborted.abort()
		x := s.begin(large(caller.source.Address, 3*mib), false, 2*mib)
		pass(tick)
		caller.cut()
		pass(tick)
		x.rest()
		if got := s.outcome(x.dispatch); got == "accepted" {
			t.Error("the reply was accepted after its caller had left")
		}
		r.wantRepliesLost(0)
	})
}

func TestAServiceThatSettlesSecondKeepsItsWindow(t *testing.T) {
	simulated(t, func(t *testing.T) {
		const window = 4
		r := start(t, dataplane.Options{LinkCredit: window})
		caller, s := r.recv("", asDynamic), r.send("", modeSecond)
		for i := range 3 * window {
			reply := s.put(withNumber(caller.source.Address, i), false)
			s.wantAcceptedAtOnce(reply)
			s.conn.Do(reply.out.Settle)
		}
		caller.accepts().wantReplies(3 * window)
		if got := s.credits(); got != window {
			t.Errorf("got a credit of %d, want %d", got, window)
		}
	})
}

func TestAnAcceptedReplyIsSentUnsettled(t *testing.T) {
	for kind, open := range dynamicAddresses {
		runSimulated(t, kind, func(t *testing.T) {
			r := start(t, dataplane.Options{})
			address, receive := open(r)
			caller, s := receive(), r.send("")
			caller.credit(2)
			s.mustSend(text(address, "accepted on arrival"), "accepted")
			s.put(text(address, "pre-settled"), true)
			if caller.message(0).settled || !caller.message(1).settled {
				t.Error("only the reply that its sender has settled should come settled")
			}
			caller.close() // It has read the reply, which is therefore not lost.
			r.wantRepliesLost(0)
		})
	}
}

func TestAnEchoToACallerThatHasLeftDoesNotReturnToItsService(t *testing.T) {
	atEachDistance(t, dataplane.Options{}, func(t *testing.T, callers, services *router) {
		service, caller := services.accepting("NAME"), callers.recv("", asDynamic)
		caller.close()
		pass(time.Second)
		services.send(caller.source.Address).mustSend(text("NAME", "reply"), "rejected amqp:not-found")
		service.wantReplies(0)
	})
}

func TestAReplyThatAlwaysFailsIsOfferedAboutOnceASecond(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{})
		address := r.temporary("temporary-queue").Address()
		consumer := r.answering(address, isModified)
		r.send("").mustSend(text(address, "reply"), "accepted")
		pass(time.Minute)
		if got := consumer.arrived(); got < 30 || got > 70 {
			t.Fatalf("the reply came %d times in a minute", got)
		}
		if got := consumer.message(2).message.Header.DeliveryCount; got != 2 {
			t.Errorf("the third delivery has the count %d, want 2", got)
		}
	})
}

func TestALargeReplyReturnsToItsTemporaryQueue(t *testing.T) {
	atEachDistance(t, dataplane.Options{}, func(t *testing.T, callers, services *router) {
		address := callers.temporary("temporary-queue").Address()
		for _, target := range []string{"", address} {
			first, reply := callers.recv(address), large(address, 3*mib)
			first.credit(1)
			services.send(target).mustSend(reply, "accepted")
			first.message(0)
			first.close()
			next := callers.recv(address).accepts()
			if sum(&next.message(0).message) != sum(reply) {
				t.Error("other bytes came")
			}
			pass(tick)
			next.close()
		}
		callers.wantRepliesLost(0)
	})
}

func TestATemporaryTopicKeepsNothingOfASubscriberThatHasLeft(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{})
		address := r.temporary("temporary-topic").Address()
		first, s := r.recv(address), r.send("")
		first.credit(1)
		s.mustSend(text(address, "prefetched"), "accepted")
		s.mustSend(text(address, "waiting"), "accepted")
		first.message(0)
		first.close()
		r.recv(address).accepts().wantReplies(0)
	})
}

func TestACallerThatReadsLateIsNotStalled(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{})
		address, s := r.recv("", asDynamic).source.Address, r.send("")
		isStalled := func() bool {
			return slices.ContainsFunc(r.node.Links(), func(l dataplane.Link) bool { return l.Stalled+l.Paused+l.Unanswered > 0 })
		}
		prefetching := r.recv("", asDynamic)
		prefetching.credit(1)
		s.mustSend(text(prefetching.source.Address, "reply"), "accepted")
		s.mustSend(text(address, "reply"), "accepted")
		pass(2 * time.Minute)
		if isStalled() {
			t.Error("the caller counts as stalled, although its reply can wait")
		}
		s.put(text(address, "pre-settled"), true)
		pass(10 * time.Second)
		if !isStalled() {
			t.Error("the caller does not count as stalled, although a message will time out")
		}
	})
}

func (h *manualClient) hasOutcome(x *dispatch) (has bool) {
	h.conn.Do(func() { has = x.answers > 0 })
	return has
}
