package linkroute_test

import (
	"bytes"
	"io"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestAnAttachPassesBothWaysWithTheTranslatedAddress(t *testing.T) {
	scene(t, func(w *world) {
		w.add("orders", w.old.url+"/queues/orders", asLink)
		client := w.dial(w.plain, &wire.Open{ContainerID: "app", ChannelMax: 9, DesiredCapabilities: []wire.Symbol{"SHARED-SUBS"}, Properties: wire.Map{{Key: wire.Symbol("team"), Value: "a"}}}).begin()
		a := receiver("r", "orders")
		a.RcvSettleMode, a.MaxMessageSize, a.DesiredCapabilities, a.Properties = wire.ReceiverSecond, 999, []wire.Symbol{"x"}, wire.Map{{Key: wire.Symbol("priority"), Value: int32(3)}}
		a.Source.Filter = wire.Map{{Key: wire.Symbol("f"), Value: wire.Described{Descriptor: uint64(7), Value: "v"}}}
		a.Source.Durable, a.Source.ExpiryPolicy, a.Source.Capabilities = 1, wire.ExpireLinkDetach, []wire.Symbol{"queue"}
		near := client.attach(7, a)

		old := w.old.accept()
		w.wantEqual("the container id", old.theirs.ContainerID, "app")
		w.wantEqual("the capabilities", old.theirs.DesiredCapabilities, []wire.Symbol{"SHARED-SUBS"})
		w.wantEqual("the property", old.theirs.Properties[0], wire.KV{Key: wire.Symbol("team"), Value: "a"})
		w.wantEqual("the state", w.link("r").State, "attaching")
		far := old.accept(3, func(a *wire.Attach) { a.InitialDeliveryCount, a.OfferedCapabilities = 500, []wire.Symbol{"y"} })
		want := *a.Source
		want.Address, want.HasAddress = "queues/orders", true
		w.wantEqual("the source at the broker", *far.asked.Source, want)
		w.wantEqual("the rest", []any{far.asked.Name, far.asked.RcvSettleMode, far.asked.MaxMessageSize, far.asked.DesiredCapabilities, far.asked.Properties},
			[]any{a.Name, a.RcvSettleMode, a.MaxMessageSize, a.DesiredCapabilities, a.Properties})

		want.Address = "orders"
		w.wantEqual("the source at the client", *near.attached().asked.Source, want)
		w.wantEqual("the offer", near.asked.OfferedCapabilities, []wire.Symbol{"y"})
		old.wantSilence() // It has no credit yet.
		far.count = 500
		passCredit(near, far, 2)
		w.wantEqual("the routes", w.table.Snapshot().Len(), 1)
		l := w.link("r")
		w.wantEqual("the link", []string{l.Class, l.Address, l.State, l.Hop, l.Remote}, []string{"passed-receiver", "orders", "attached", w.old.url, "queues/orders"})
	})
}

func TestADeliveryPassesUnchangedAndIsSettledOnlyByItsEnds(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		near, far := passed(client, old, 0, sender("s", "q"))
		passCredit(far, near, 5)
		near.nextID = 40
		id := near.transfer(wire.Transfer{Tag: []byte("0123456789abcdef"), MessageFormat: 0x80013700, Batchable: true}, []byte("not a message"))
		got, payload := far.receive()
		w.wantEqual("the delivery", []any{string(got.Tag), got.MessageFormat, got.Batchable, got.Settled, string(payload)}, []any{"0123456789abcdef", uint32(0x80013700), true, false, "not a message"})
		pass(20 * time.Second)
		client.wantSilence()

		state := (&wire.State{Kind: wire.Rejected, Error: &wire.Error{Condition: "com.example:no", Description: "never", Info: wire.Map{{Key: wire.Symbol("k"), Value: "v"}}}}).Append(nil)
		old.send(&wire.Disposition{Role: wire.RoleReceiver, First: got.DeliveryID, Last: got.DeliveryID, State: state})
		w.wantEqual("the outcome", *expect[*wire.Disposition](client), wire.Disposition{Role: wire.RoleReceiver, First: id, Last: id, State: state})
		old.wantSilence()
		client.send(&wire.Disposition{Role: wire.RoleSender, First: id, Last: id, Settled: true})
		w.wantEqual("the settlement", *expect[*wire.Disposition](old), wire.Disposition{Role: wire.RoleSender, First: got.DeliveryID, Last: got.DeliveryID, Settled: true})

		near.transfer(wire.Transfer{Settled: true}, message("", "early"))
		w.wantEqual("pre-settled", far.awaitMessage("early").Settled, true)
		carry(near, far, "plain")
		count := w.node.RowCounters(w.table.Lookup("MAIN")[0].Matches[0].Route)
		w.wantEqual("the counters", []uint64{count.Matched, count.Copied, count.Delivered, count.Dropped}, []uint64{3, 3, 2, 1})
		w.wantEqual("in flight", w.link("s").InFlight, 0)
	})
}

func TestFramesAreCutToTheReceiversSizeAndWindow(t *testing.T) {
	scene(t, func(w *world) {
		w.add("q", w.old.url, asLink) // A home's frame size would be the client's too.
		near := w.dial(w.plain).begin().attach(0, sender("s", "q"))
		old := w.old.accept(&wire.Open{ContainerID: "b", MaxFrameSize: 512, ChannelMax: 1})
		old.window = 3
		far := old.accept(0)
		passCredit(far, near.attached(), 2)
		body := bytes.Repeat([]byte("0123456789"), 600)
		near.transfer(wire.Transfer{More: true, Tag: make([]byte, 32)}, body[:5000])
		near.goOn(wire.Transfer{}, body[5000:])
		near.transfer(wire.Transfer{More: true}, body[:10])
		near.goOn(wire.Transfer{Aborted: true}, nil)
		var got []byte
		for more := true; more; {
			t, f := expectFrame[*wire.Transfer](old)
			got, more = append(got, f.payload...), t.More
			if f.size > 512 {
				w.Fatalf("a frame of %d bytes", f.size)
			}
			if old.nextIn%3 == 0 {
				old.wantSilence()
				old.send(&wire.Flow{NextIncomingID: old.nextIn, HasNextIncomingID: true, IncomingWindow: 3})
			}
		}
		w.wantEqual("the message", got, body)
		old.send(&wire.Flow{NextIncomingID: old.nextIn, HasNextIncomingID: true, IncomingWindow: 9})
		expect[*wire.Transfer](old)
		w.wantEqual("aborted", expect[*wire.Transfer](old).Aborted, true)
		w.wantEqual("in flight", w.link("s").InFlight, 1)
	})
}

func TestDrainEchoAndFlowPropertiesPass(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		near, far := passed(client, old, 0, receiver("r", "q"))
		for range 2 {
			near.flow(wire.Flow{LinkCredit: 5, Drain: true})
			w.wantEqual("drain", far.hasCredit(5).Drain, true)
			client.wantSilence()
			far.say("one")
			far.count += 4
			far.flow(wire.Flow{Drain: true})
			near.awaitMessage("one")
			f := expect[*wire.Flow](client)
			near.count += 4
			w.wantEqual("the end of the drain", []any{f.Drain, f.LinkCredit, f.DeliveryCount}, []any{true, uint32(0), near.count})
			for pass(0); len(old.frames) > 0; {
				far.hasCredit(0)
			}
		}
		passCredit(near, far, 3)
		near.flow(wire.Flow{Echo: true})
		w.wantEqual("echo", far.hasCredit(0).Echo, true)
		far.say("crossed")
		active := wire.Map{{Key: wire.Symbol("rabbitmq:active"), Value: true}}
		far.flow(wire.Flow{Available: 9, HasAvailable: true, Properties: active})
		near.awaitMessage("crossed")
		f := expect[*wire.Flow](client)
		w.wantEqual("the answer", []any{f.Available, f.Properties, f.LinkCredit}, []any{uint32(9), active, uint32(0)})
	})
}

func TestADetachIsAnsweredByTheBroker(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		near, far := passed(client, old, 0, receiver("r", "topic"))
		client.send(&wire.Detach{Handle: near.handle})
		w.wantEqual("closed", expect[*wire.Detach](old).Closed, false)
		client.wantSilence()
		why := &wire.Error{Condition: wire.CondResourceLocked, Description: "in use"}
		old.send(&wire.Detach{Handle: far.handle, Error: why})
		w.wantEqual("the answer", *expect[*wire.Detach](client), wire.Detach{Error: why})
		w.wantEqual("the links", len(w.node.Links()), 0)

		near = client.attach(0, sender("s", "missing"))
		why = &wire.Error{Condition: wire.CondNotFound, Description: string(bytes.Repeat([]byte("no such queue "), 50))}
		old.refuse(0, why)
		w.wantEqual("the refusal", near.awaitRefusal(), why)
		w.wantEqual("its target", near.asked.Target, (*wire.Target)(nil))
		expect[*wire.Detach](old)

		near = client.attach(0, sender("s", "moved"))
		old.refuse(0, &wire.Error{Condition: wire.CondLinkRedirect, Info: wire.Map{
			{Key: wire.Symbol("network-host"), Value: "b2"}, {Key: wire.Symbol("port"), Value: uint16(1)}, {Key: wire.Symbol("address"), Value: "x"},
		}})
		w.wantEqual("the redirect", near.awaitRefusal().Info, wire.Map{{Key: wire.Symbol("address"), Value: "x"}})
	})
}

func TestTheEndOfASessionOrAConnectionPassesBehindItsMessages(t *testing.T) {
	for name, last := range map[string]performative{"end": &wire.End{}, "close": &wire.Close{}, "detach": &wire.Detach{Closed: true}} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				client, old := w.atHome()
				old.window = 0
				near, far := passed(client, old, 0, sender("s", "q"))
				passCredit(far, near, 1)
				near.transfer(wire.Transfer{Settled: true}, message("", "last"))
				client.send(last)
				w.stall(10 * time.Minute)
				old.wantSilence()
				old.window = 10
				far.grant(1)
				far.awaitMessage("last")
				f, _ := old.next(0)
				w.wantEqual("what follows", f.body, last)
				w.stall(time.Minute)
				client.wantSilence()
				old.send(last)
				f, _ = client.next(0)
				w.wantEqual("the answer", f.body, last)
			})
		})
	}
}

func TestTheMessagesOfALostClientWaitAndItsReceiversDoNot(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		old.window = 0
		near, far := passed(client, old, 0, sender("s", "q"))
		_, source := passed(client, old, 1, receiver("r", "q"))
		passCredit(far, near, 1)
		near.transfer(wire.Transfer{Settled: true}, message("", "last"))
		pass(0)
		client.nc.Close()
		w.wantEqual("closed", source.detached().Closed, false)
		w.stall(time.Minute)
		old.window = 10
		far.grant(1)
		far.awaitMessage("last")
		expect[error](old)
	})
}

func TestAShutdownDoesNotWaitForABrokerThatTakesNothing(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		old.window = 0
		near, far := passed(client, old, 0, sender("s", "q"))
		passCredit(far, near, 1)
		near.transfer(wire.Transfer{Settled: true}, message("", "last"))
		pass(0)
		client.nc.Close()
		w.stall(time.Minute)
		began := time.Now()
		w.node.Stop(w.Context())
		w.wantEqual("it was prompt", time.Since(began) < 10*time.Second, true)
	})
}

func TestALostBrokersLastFramesComeBeforeTheHangUp(t *testing.T) {
	scene(t, func(w *world) {
		w.add("MAIN", w.old.url, asLink)
		w.add("moved", w.new.url, asLink)
		client := w.dial(w.home)
		client.window = 0
		old := w.old.accept()
		client.begin()
		near := client.attach(0, receiver("r", "moved"))
		lost := w.new.accept()
		far := lost.accept(0)
		passCredit(near.attached(), far, 1)
		far.transfer(wire.Transfer{Settled: true}, message("", "last"))
		pass(0)
		lost.nc.Close()
		pass(time.Second)
		client.wantSilence()

		client.window = 10
		near.grant(1)
		near.awaitMessage("last")
		w.wantEqual("the end", expect[error](client), io.EOF)
		w.wantEqual("the error of the home's close", old.closed(), (*wire.Error)(nil))
	})
}

func TestFailuresLookAsTheyWouldDirectly(t *testing.T) {
	why := &wire.Error{Condition: "com.example:odd", Description: "text"}
	for name, test := range map[string]func(w *world, client, old *peer){
		"the broker is lost": func(w *world, client, old *peer) {
			old.nc.Close()
			w.wantEqual("the end", expect[error](client), io.EOF)
		},
		"the broker closes without an error": func(w *world, client, old *peer) {
			old.send(&wire.Close{})
			w.wantEqual("the condition", client.closed().Condition, wire.Symbol(wire.CondConnectionForced))
		},
		"the broker closes": func(w *world, client, old *peer) {
			old.send(&wire.Close{Error: why})
			w.wantEqual("the error", client.closed(), why)
		},
		"the broker ends the session": func(w *world, client, old *peer) {
			old.send(&wire.End{Error: why})
			w.wantEqual("the error", expect[*wire.End](client).Error, why)
			client.wantSilence()
		},
		"the client is lost": func(w *world, client, old *peer) {
			client.nc.Close()
			w.wantEqual("the end", expect[error](old), io.EOF)
		},
		"the client closes with an error": func(w *world, client, old *peer) {
			client.send(&wire.Close{Error: why})
			w.wantEqual("the error", old.closed(), why)
		},
	} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				client, old := w.atHome()
				near, far := passed(client, old, 0, receiver("r", "q"))
				passCredit(near, far, 1)
				far.say("unsettled")
				near.awaitMessage("unsettled")
				test(w, client, old)
			})
		})
	}
}

func TestAConnectionThatIsNotHomeEndsWithItsLastLink(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		w.add("orders", w.new.url, asLink)
		near := client.attach(0, sender("s", "orders"))
		fresh := w.new.accept()
		far := fresh.accept(0)
		w.wantEqual("the address", far.asked.Target.Address, "orders")
		near.attached().send(&wire.Detach{Closed: true})
		far.detached()
		expect[*wire.Detach](client)
		w.wantEqual("the error", fresh.closed(), (*wire.Error)(nil))
		pass(time.Minute)
		client.wantSilence()
		old.wantSilence()
	})
}

func TestAStandbyIsChosenWhileTheFirstIsDown(t *testing.T) {
	scene(t, func(w *world) {
		w.add("q", w.old.url, asLink, first)
		w.add("q", w.new.url, asLink, first)
		w.old.port.Close()
		client := w.dial(w.plain).begin()
		near := client.attach(0, sender("s", "q"))
		w.new.accept().accept(0)
		near.attached()
		w.add("other", routetable.NullAddress)
		w.wantEqual("the link", []string{w.link("s").State, w.link("s").Hop}, []string{"attached", w.new.url})

		w.add("down", w.old.url, asLink)
		client.attach(1, sender("d", "down"))
		w.wantEqual("the link without a standby", w.link("d").State, "attaching")
		w.wantEqual("the hop", w.node.Hops()[0].State, "failed")
	})
}

func TestALoopOfLinkRoutesIsRefused(t *testing.T) {
	scene(t, func(w *world) {
		w.add("q", "amqp://"+w.plain+"/q", asLink)
		w.wantEqual("the condition", w.dial(w.plain).begin().attach(0, sender("s", "q")).awaitRefusal().Condition, wire.Symbol("fingerpost:loop"))

		w.add("MAIN", "amqp://"+w.home, asLink)
		w.wantEqual("the condition", w.dial(w.home).begin().closed().Condition, wire.Symbol("fingerpost:loop"))
	})
}

func TestAStalledPeerHoldsBoundedMemory(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		client.window = 0
		near, far := passed(client, old, 0, receiver("r", "q"))
		passCredit(near, far, 1000)
		const messages = 600
		done := make(chan struct{})
		go func() { // This broker takes no notice of the router's window.
			defer close(done)
			for range messages {
				far.transfer(wire.Transfer{Settled: true}, make([]byte, 60_000))
			}
		}()
		pass(5 * time.Second)
		if used := w.node.Budget().Used(); used < 1<<20 || used > 9<<20 {
			w.Fatalf("%d bytes are held", used)
		}
		old.wantSilence()
		if !old.theirWindowClosed {
			w.Fatal("the broker's window is open")
		}
		client.window = 1 << 20
		near.grant(1000)
		for range messages {
			near.receive()
		}
		<-done
	}, func(_ *world, o *dataplane.Options, _ *dataplane.ListenOptions) { o.Memory = 16 << 20 })
}

func TestWhatARouteClaimsAtAHomeListener(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		w.add("*", routetable.NullAddress)
		w.add("glob:**", routetable.NullAddress, routetable.WithFallback(true))
		for i, a := range []*wire.Attach{receiver("r", "q"), sender("cbs", "$cbs"), sender("m1", "$management"), sender("m2", "/management"), sender("anonymous", "")} {
			passed(client, old, uint32(i), a)
		}
		near := client.attach(9, sender("s", "q")).attached()
		expect[*wire.Flow](client)
		w.wantEqual("the outcome", client.outcome(near.say("discarded")).Kind, wire.Accepted)
		old.wantSilence()
	})
}

func TestAnAnonymousSenderIsRoutedMessageByMessage(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		w.add("orders", w.new.url+"/moved", asSenders)
		w.add("missing", w.new.url, asLink)
		w.add("bin", routetable.NullAddress)
		near, far := passed(client, old, 0, sender("s", ""))
		passCredit(far, near, 10)

		moved := message("orders", "second")
		near.transfer(wire.Transfer{}, message("other", "first"))
		id := near.transfer(wire.Transfer{More: true}, moved[:7]) // The address is cut.
		near.goOn(wire.Transfer{}, moved[7:])
		near.transfer(wire.Transfer{}, message("other", "third"))
		far.awaitMessage("first")
		fresh := w.new.accept()
		side := fresh.accept(0)
		w.wantEqual("the target", side.asked.Target.Address, "moved")
		old.wantSilence()
		side.grant(5)
		got, payload := side.receive()
		w.wantEqual("the message", payload, moved)
		far.awaitMessage("third")
		fresh.settle(got.DeliveryID, accepted)
		w.wantEqual("the outcome", client.outcome(id).Kind, wire.Accepted)

		id = near.transfer(wire.Transfer{}, message("missing", "refused"))
		why := &wire.Error{Condition: wire.CondNotFound, Description: "no such queue"}
		fresh.refuse(1, why)
		w.wantEqual("the outcome", client.outcome(id).Error, why)
		expect[*wire.Detach](fresh)

		id = near.transfer(wire.Transfer{}, message("bin", "discarded"))
		w.wantEqual("the outcome", client.outcome(id).Kind, wire.Accepted)
		w.wantEqual("the connections", len(w.node.Connections()), 1)

		pass(time.Minute)
		side.detached()
		fresh.closed()
	})
}

func TestUnknownValuesOfATerminusPassBothWays(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		a := receiver("r", "orders")
		a.Source = &wire.Source{Address: "orders", HasAddress: true, ExpiryPolicy: "LINK_DETACH", Durable: 7, DistributionMode: "MOVE"}
		a.Target = &wire.Target{ExpiryPolicy: "SESSION_END", Durable: 3}
		client.attach(0, a)
		far := old.accept(0)
		for _, got := range []*wire.Attach{far.asked, expect[*wire.Attach](client)} {
			w.wantEqual("the source", got.Source, a.Source)
			w.wantEqual("the target", got.Target, a.Target)
		}
	})
}

func TestAHopCountsWhatItHasSentApart(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		near, far := passed(client, old, 0, sender("s", "orders"))
		passCredit(far, near, 10)
		carry(near, far, "there")
		near, far = passed(client, old, 1, receiver("r", "orders"))
		passCredit(near, far, 10)
		carry(far, near, "back")
		carry(far, near, "back again")
		h := w.node.Hops()[0]
		w.wantEqual("copies, received and accepted", []uint64{h.Copies, h.Received, h.Outcomes.Accepted}, []uint64{3, 2, 1})
	})
}

// Azure's Python SDKs do this.
func TestAMessageThatIsSentBeforeTheBrokersFirstFlowWaitsForIt(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		near, far := passed(client, old, 0, sender("s", "orders"))
		id := near.say("early")
		old.wantSilence()
		far.grant(10)
		far.settle(far.awaitMessage("early").DeliveryID, accepted)
		near.hasCredit(9)
		w.wantEqual("the outcome", near.outcome(id).Kind, wire.Accepted)
	})
}
