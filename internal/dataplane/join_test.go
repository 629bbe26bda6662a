package dataplane_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/fingerpost/fingerpost/internal/access/users"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// farAway is the delay of the longest line that the join is meant for.
const farAway = 300 * time.Millisecond

func TestASubscriberGetsWhatIsSentAnywhereAfterItsAttachWasAnswered(t *testing.T) {
	for _, name := range []string{"NEWS", "topic:news"} {
		runSimulated(t, name, func(t *testing.T) {
			hub := start(t, dataplane.Options{})
			routers := []*router{hub.addSite("west", farAway).router, hub.addSite("east", farAway).router, hub}
			var subscribers []*manualClient
			for _, r := range routers {
				subscribers = append(subscribers, r.accepting(name))
				for _, from := range routers {
					from.send(name).mustSend(text("", "x"), "accepted")
				}
			}
			for i, s := range subscribers {
				if got, want := s.arrived(), 3*(3-i); got != want {
					t.Errorf("subscriber %d got %d messages, want %d", i, got, want)
				}
			}
		})
	}
}

func TestASitesOwnMessagesSkipTheHubOnlyIfItHasNothingElse(t *testing.T) {
	tap := withCapability("fingerpost:tap")
	for name, c := range map[string]struct {
		atSite []attachOption
		change func(hub *router)
		want   string
	}{
		"nothing":           {nil, func(*router) {}, "none"},
		"a fallback":        {nil, func(hub *router) { hub.load("* --> null ; fallback") }, "none"},
		"another name":      {nil, func(hub *router) { hub.accepting("OTHER") }, "none"},
		"a subscriber":      {nil, func(hub *router) { hub.recv("N", selecting("n = 1")) }, "all"},
		"a tap":             {nil, func(hub *router) { hub.recv("N", tap) }, "all"},
		"a pattern":         {nil, func(hub *router) { hub.recv("N*", withCapability("fingerpost:pattern")) }, "all"},
		"a route":           {nil, func(hub *router) { hub.load("* --> null ; optional") }, "all"},
		"a drain":           {nil, func(hub *router) { hub.setDrain("route:N", true) }, "all"},
		"a dead letter":     {nil, func(hub *router) { hub.setDeadLetter("dlq") }, "all"},
		"workers":           {nil, func(hub *router) { hub.recv("N", asQueue) }, "all"},
		"awaited workers":   {nil, func(hub *router) { hub.recv("N", asQueue).close() }, "all"},
		"workers here too":  {[]attachOption{asQueue}, func(hub *router) { hub.recv("N", asQueue) }, "any"},
		"a subscriber left": {nil, func(hub *router) { hub.recv("N").close() }, "none"},
		"workers stay away": {nil, func(hub *router) { hub.recv("N", asQueue).close(); pass(time.Minute) }, "none"},
	} {
		runSimulated(t, name, func(t *testing.T) {
			hub := start(t, dataplane.Options{})
			west := hub.addSite("west", 0)
			west.recv("N", c.atSite...)
			west.wantWay("N", "none")
			c.change(hub)
			pass(tick)
			west.wantWay("N", c.want)
		})
	}
}

func TestOnlyListedNamesCross(t *testing.T) {
	withHub(t, func(t *testing.T, hub *router) {
		west := hub.addSite("west", 0, "orders/*")
		west.load("* --> route:rest ; fallback")
		rest := west.accepting("rest")
		own := west.accepting("jobs")
		wide := west.recv("o*", withCapability("fingerpost:pattern")).accepts()
		tap := west.recv("*", withCapability("fingerpost:pattern"), withCapability("fingerpost:tap")).accepts()
		covered := west.recv("orders/eu*", withCapability("fingerpost:pattern")).accepts()
		atHub := hub.accepting("orders/us")

		hub.send("").mustSend(text("jobs", "no"), "rejected amqp:not-found")
		hub.send("").mustSend(text("orders/eu", "from the hub"), "accepted")
		for _, to := range []string{"jobs", "other", "orders/eu", "orders/us", "else"} {
			west.send("").mustSend(text(to, to), "accepted")
		}
		west.send("").mustSend(text("orders/none", "no"), "rejected amqp:not-found")
		pass(tick)
		own.wantTexts("jobs")
		wide.wantTexts("other")
		rest.wantTexts("else")
		covered.wantTexts("from the hub", "orders/eu")
		atHub.wantTexts("orders/us")
		tap.wantTexts("jobs", "other", "orders/eu", "orders/us", "else", "no")
	})
}

func TestASitesRequiredRouteComesBeforeTheHub(t *testing.T) {
	withHub(t, func(t *testing.T, hub *router) {
		west := hub.addSite("west", 0, "N")
		west.load("N --> route:ledger")
		ledger, own, atHub := west.accepting("ledger"), west.accepting("N"), hub.accepting("N")
		west.send("N").mustSend(text("", "stays"), "accepted")
		hub.send("N").mustSend(text("", "from the hub"), "accepted")
		west.load("N --> route:ledger", "N --> amqp://"+west.hubPort)
		west.send("N").mustSend(text("", "both"), "accepted")
		ledger.wantTexts("stays", "both")
		own.wantTexts("stays", "from the hub", "both")
		atHub.wantTexts("from the hub", "both")
	})
}

func TestAReceiverThatMovesGetsEachMessageOnceAndInOrder(t *testing.T) {
	places := []string{"hub", "west", "east"}
	for _, delay := range []time.Duration{0, 20 * time.Millisecond, farAway} {
		for _, kind := range []string{"topic", "queue"} {
			for _, sender := range places[:2] {
				runSimulated(t, fmt.Sprint(delay, " ", kind, " from ", sender), func(t *testing.T) {
					hub := start(t, dataplane.Options{})
					at := map[string]*router{"hub": hub, "west": hub.addSite("west", delay).router, "east": hub.addSite("east", delay).router}
					s := at[sender].send("N")
					var sent []*dispatch
					sendFor := func(d time.Duration) {
						for end := time.Now().Add(d); time.Now().Before(end); pass(time.Millisecond) {
							pass(49 * time.Millisecond)
							if x := s.try(text("", fmt.Sprint(len(sent))), false); x != nil {
								sent = append(sent, x)
							}
						}
					}
					var got []string
					for _, place := range []string{"east", "west", "west", "hub", "west", "east", "east"} {
						r := at[place].recv("N", withCapability(wire.Symbol(kind))).accepts()
						sendFor(3 * time.Second)
						r.close()
						got = append(got, r.texts()...)
						sendFor(time.Second)
					}
					last := hub.recv("N", withCapability(wire.Symbol(kind))).accepts()
					s.wantAccepted(sent...)
					if got = append(got, last.texts()...); fmt.Sprint(got) != fmt.Sprint(counting(len(sent))) {
						t.Errorf("the receivers got %v", got)
					}
				})
			}
		}
	}
}

func TestASitesOwnMessagesKeepTheirOrderWhenTheirWayChanges(t *testing.T) {
	for _, isSettled := range []bool{false, true} {
		runSimulated(t, fmt.Sprint("pre-settled ", isSettled), func(t *testing.T) {
			hub := start(t, dataplane.Options{})
			west := hub.addSite("west", farAway)
			own := west.accepting("N")
			s := west.send("N")
			var other *manualClient
			for i := range 300 {
				switch i % 100 {
				case 10:
					other = hub.accepting("N")
				case 50:
					other.close()
				}
				s.put(text("", fmt.Sprint(i)), isSettled)
				pass(50 * time.Millisecond)
			}
			pass(3 * time.Second)
			own.wantTexts(counting(300)...)
		})
	}
}

func TestABacklogAtASlowReceiverKeepsItsOrderWhenTheWayChanges(t *testing.T) {
	for _, toHub := range []bool{false, true} {
		runSimulated(t, fmt.Sprint("to the hub ", toHub), func(t *testing.T) {
			hub := start(t, dataplane.Options{DeliveryTimeout: time.Hour})
			west := hub.addSite("west", 0)
			slow := west.recv("N")
			var tap *manualClient
			if !toHub {
				tap = hub.recv("N", withCapability("fingerpost:tap")).accepts()
			}
			s := west.send("N")
			const count = 3000
			sent := 0
			for i := range count {
				for sent < count && s.try(text("", fmt.Sprint(sent)), false) != nil {
					sent++
				}
				if i == 10 && toHub {
					hub.recv("N", withCapability("fingerpost:tap")).accepts()
				} else if i == 10 {
					tap.close()
				}
				slow.credit(1)
				pass(20 * time.Millisecond)
				slow.accept(slow.message(i))
			}
			slow.wantTexts(counting(count)...)
		})
	}
}

func TestASubscriberThatLeavesASiteFailsNoMessage(t *testing.T) {
	withHub(t, func(t *testing.T, hub *router) {
		west := hub.addSite("west", farAway)
		leaves, stays := west.accepting("N"), hub.accepting("N")
		s := hub.send("N")
		leaves.close()
		s.wantAccepted(s.putNumbers(5, false)...)
		stays.wantTexts(counting(5)...)
	})
}

func TestOneOfASitesSubscribersMayReleaseAMessage(t *testing.T) {
	withHub(t, func(t *testing.T, hub *router) {
		west := hub.addSite("west", 0)
		accepts, releases := west.accepting("N"), west.recv("N")
		releases.credit(10)
		s := hub.send("N")
		sent := s.put(text("", "x"), false)
		releases.answer(releases.message(0), isReleased)
		releases.accept(releases.message(1))
		s.wantAccepted(sent)
		accepts.wantTexts("x")
	})
}

func TestOtherSitesDoTheJobsOfWorkersThatTakeNone(t *testing.T) {
	for name, stop := range map[string]func(west *router) *manualClient{
		"hung": func(west *router) *manualClient { return west.recv("N", asQueue) },
		"drained": func(west *router) *manualClient {
			west.setDrain("route:N", true)
			return west.recv("N", asQueue).accepts()
		},
	} {
		for _, from := range []string{"hub", "west"} {
			for _, isLate := range []bool{false, true} {
				runSimulated(t, fmt.Sprint(name, " from ", from, ", late ", isLate), func(t *testing.T) {
					hub := start(t, dataplane.Options{})
					west, east := hub.addSite("west", 0), hub.addSite("east", 0)
					s := map[string]*router{"hub": hub, "west": west.router}[from].send("N")
					idle := stop(west.router)
					var sent []*dispatch
					if isLate {
						sent = s.putNumbers(20, false)
						pass(time.Second)
					}
					worker := east.recv("N", asQueue).accepts()
					if !isLate {
						sent = s.putNumbers(20, false)
					}
					pass(5 * time.Second)
					s.wantAcceptedAtOnce(sent...)
					worker.wantEachOnce(20)
					idle.wantTexts()
				})
			}
		}
	}
}

func TestANewWorkerGetsTheJobsThatItsSitesOtherWorkersLeave(t *testing.T) {
	withHub(t, func(t *testing.T, hub *router) {
		west := hub.addSite("west", 0)
		west.recv("N", asQueue)
		hub.recv("N", asQueue)
		s := hub.send("N")
		sent := s.putNumbers(4, false)
		pass(3 * time.Second)
		worker := west.recv("N", asQueue).accepts()
		pass(5 * time.Second)
		s.wantAcceptedAtOnce(sent...)
		worker.wantEachOnce(4)
	})
}

func TestAJobThatNoSelectorTakesIsReleasedAtOnce(t *testing.T) {
	withHub(t, func(t *testing.T, hub *router) {
		hub.recv("N", asQueue, selecting("n = 1"))
		s := hub.addSite("west", 0).send("N")
		began := time.Now()
		s.mustSend(text("", "x"), "released")
		if waited := time.Since(began); waited > time.Second {
			t.Errorf("the sender has waited %v", waited)
		}
	})
}

func TestAnAliasAtASiteSendsTheListedName(t *testing.T) {
	withHub(t, func(t *testing.T, hub *router) {
		west := hub.addSite("west", 0, "A")
		west.load("private --> route:A")
		wanted, other := hub.accepting("A"), hub.accepting("private")
		west.send("").mustSend(text("private", "first"), "accepted")
		own := west.accepting("A")
		west.send("private").mustSend(text("private", "second"), "accepted")
		wanted.wantTexts("first", "second")
		own.wantTexts("second")
		other.wantTexts()
	})
}

func TestASiteThatStopsServesItsSubscribersToTheEnd(t *testing.T) {
	withHub(t, func(t *testing.T, hub *router) {
		west := hub.addSite("west", 0)
		own, slow := west.accepting("N"), west.recv("slow")
		hub.accepting("N")
		slow.credit(1)
		west.send("slow").put(text("", "in flight"), false)
		slow.message(0)
		go west.node.Stop(within(t))
		pass(time.Second)
		s := hub.send("N")
		sent := s.putNumbers(3, false)
		pass(tick)
		s.wantAcceptedAtOnce(sent...)
		own.wantTexts(counting(3)...)
		slow.accept(slow.message(0))
		pass(time.Second)
	})
}

func TestASubscriberThatAttachesWhileTheLineIsSilentIsToldOfItsGap(t *testing.T) {
	withHub(t, func(t *testing.T, hub *router) {
		west := hub.addSite("west", 0)
		hub.accepting("N")
		restore := west.cutLine()
		shared, sole := west.accepting("N"), west.accepting("OWN")
		hub.send("N").mustSend(text("", "missed"), "accepted")
		restore()
		pass(3 * time.Second)
		if !strings.Contains(shared.ending(), "fingerpost:gap") {
			t.Errorf("the subscriber got %v, and its end is %q", shared.texts(), shared.ending())
		}
		sole.wantTexts()
	})
}

func TestASubscriberThatTheHubHearsOfLateIsToldWhatAnotherSiteHasServed(t *testing.T) {
	for _, c := range []struct{ sends, leaves bool }{{false, false}, {true, false}, {true, true}} {
		runSimulated(t, fmt.Sprintf("%+v", c), func(t *testing.T) {
			hub := start(t, dataplane.Options{})
			west, east := hub.addSite("west", 0), hub.addSite("east", 0)
			other := east.accepting("N")
			restore := west.breakLine()
			late := west.accepting("N")
			if c.sends {
				east.send("N").mustSend(text("", "missed"), "accepted")
			}
			if c.leaves {
				other.close()
			}
			restore()
			pass(5 * time.Second)
			if isTold := strings.Contains(late.ending(), "fingerpost:gap"); isTold != c.sends {
				t.Errorf("the subscriber's end is %q", late.ending())
			}
		})
	}
}

func TestAFreeWorkerAtTheSiteComesFirst(t *testing.T) {
	withHub(t, func(t *testing.T, hub *router) {
		west := hub.addSite("west", 0)
		own, far := west.recv("N", asQueue), hub.recv("N", asQueue).accepts()
		own.credit(3)
		s := west.send("N")
		pass(tick)
		for i := range 5 {
			s.put(text("", fmt.Sprint(i)), false)
			pass(time.Millisecond)
		}
		own.wantTexts("0", "1", "2")
		far.wantTexts("3", "4")
	})
}

func TestASitesSubscriberAcceptsNoJobOfAWorkerThatRestartsElsewhere(t *testing.T) {
	withHub(t, func(t *testing.T, hub *router) {
		west, east := hub.addSite("west", 0), hub.addSite("east", 0)
		subscriber := west.accepting("N")
		west.recv("N", asQueue).close()
		s := west.send("N")
		first := s.putNumbers(1, false)
		pass(time.Second)
		east.recv("N", asQueue).accepts().wantTextsSoon("0")
		s.wantAccepted(first...)
		subscriber.wantTexts("0")
	})
}

func (h *manualClient) wantTextsSoon(want ...string) {
	h.t.Helper()
	pass(2 * time.Second)
	h.wantTexts(want...)
}

func TestADrainAtTheHubHoldsTheBacklogAtASite(t *testing.T) {
	withHub(t, func(t *testing.T, hub *router) {
		west := hub.addSite("west", 0)
		worker := west.recv("N", asQueue)
		worker.credit(1)
		s := hub.send("N")
		sent := s.putNumbers(10, false)
		worker.accept(worker.message(0))
		hub.setDrain("route:N", true)
		pass(time.Second)
		sent = append(sent, s.put(text("", "10"), false))
		worker.accepts().wantTextsSoon("0")
		hub.setDrain("route:N", false)
		worker.wantTextsSoon(counting(11)...)
		s.wantAccepted(sent...)
	})
}

func TestASourceAtTheHubTakesOnlyWhatASitesWorkersAskFor(t *testing.T) {
	withHub(t, func(t *testing.T, hub *router) {
		west := hub.addSite("west", 0)
		worker := west.recv("N", asQueue)
		worker.credit(2)
		b := startQueueBroker(t, numberedTexts("", 200)...)
		hub.pull(dataplane.Source{URL: b.url, To: "N"})
		worker.wantTextsSoon("0", "1")
		if taken := hub.source().Received; taken > 10 {
			t.Errorf("the source has taken %d jobs for a worker with a credit of 2", taken)
		}
	})
}

func TestRepliesReturnBetweenAllPlaces(t *testing.T) {
	withHub(t, func(t *testing.T, hub *router) {
		routers := []*router{hub, hub.addSite("west", 0, "S*").router, hub.addSite("east", 0, "S*").router}
		for i, at := range routers {
			name := fmt.Sprint("S", i)
			service, answers := at.receiver(name, nil), at.sender("")
			for j, from := range routers {
				replies := from.receiver("", &amqp.ReceiverOptions{DynamicAddress: true})
				request := message(name, "request")
				request.Properties.ReplyTo = new(replies.Address())
				if _, err := from.sender("").SendWithReceipt(within(t), request, nil); err != nil {
					t.Fatal(err)
				}
				if got := at.verdict(answers, message(*at.take(service).Properties.ReplyTo, "reply")); got != "Accepted" {
					t.Fatalf("the reply from router %d to router %d is %s", i, j, got)
				}
				from.take(replies)
			}
		}
	})
}

func TestTheHubsLoginsDecide(t *testing.T) {
	simulated(t, func(t *testing.T) {
		login := users.User{Name: "west", Send: []string{"both"}, Receive: []string{"both", "reads", "$reply/*"}}
		hub := start(t, dataplane.Options{Access: accessOf(t, login)})
		hops := dataplane.Hops{By: map[string]*dataplane.Hop{dataplane.HopKey(hopOf(t, hub.url)): {User: "west", Password: "s3cret"}}}
		west := start(t, dataplane.Options{Hops: hops})
		west.join(hub, "*")
		if got := west.recv("secret").refusal(); !strings.Contains(got, "amqp:unauthorized-access") {
			t.Errorf("a receiver of a name that is not on the list: %s", got)
		}
		reads, both := west.accepting("reads"), west.accepting("both")
		hub.accepting("reads")
		hub.accepting("both")
		west.wantWay("reads", "none")
		west.wantWay("both", "all")

		login.Receive = []string{"reads", "$reply/*"}
		login.Send = []string{"reads"}
		hub.node.SetAccess(accessOf(t, login))
		if got := both.refusal(); !strings.Contains(got, "amqp:unauthorized-access") {
			t.Errorf("a receiver of a name that has left the list: %s", got)
		}
		pass(tick)
		west.wantWay("reads", "all")
		reads.wantTexts()
	})
}

func TestAJoinIsRefusedByName(t *testing.T) {
	for name, c := range map[string]struct {
		join func(t *testing.T, hub, site *router)
		want string
	}{
		"a site as the hub": {func(t *testing.T, hub, site *router) {
			hub.join(start(t, dataplane.Options{}), "N")
			site.beginJoin(hub.url, "N")
		}, "is itself a site"},
		"a hub that becomes a site": {func(t *testing.T, hub, site *router) {
			site.join(hub, "N")
			hub.join(start(t, dataplane.Options{}), "N")
		}, "is itself a site"},
		"itself": {func(_ *testing.T, _, site *router) { site.beginJoin(site.url, "N") }, "this router itself"},
		"a broker": {func(t *testing.T, _, site *router) {
			site.beginJoin(startBroker(t, brokerScript{}).url, "N")
		}, "no Fingerpost router"},
		"a standby": {func(t *testing.T, hub, site *router) {
			hop := &dataplane.Hop{Failover: []*routetable.Hop{hopOf(t, hub.url)}}
			site.node.SetHops(dataplane.Hops{By: map[string]*dataplane.Hop{dataplane.HopKey(hopOf(t, "amqp://"+closedPort)): hop}})
			site.beginJoin("amqp://"+closedPort, "N")
		}, "no member of a cluster"},
	} {
		runSimulated(t, name, func(t *testing.T) {
			hub, site := start(t, dataplane.Options{}), start(t, dataplane.Options{})
			c.join(t, hub, site)
			pass(2 * time.Second)
			if state := site.hubState(); !strings.Contains(state.Refusal, c.want) || !state.IsAlone {
				t.Fatalf("the site's state is %+v", state)
			}
			own := site.accepting("N")
			site.send("N").mustSend(text("", "x"), "accepted")
			own.wantTexts("x")
		})
	}
}

func TestAReceiverIsRefusedByName(t *testing.T) {
	noLocal := func(o *engine.AttachOptions) {
		o.Source.Filter = wire.Map{{Key: wire.Symbol("no-local"), Value: wire.Described{Descriptor: wire.Symbol("apache.org:no-local-filter:list"), Value: wire.List{}}}}
	}
	for name, c := range map[string]struct {
		attach func(hub *router, west *joinedSite) *manualClient
		want   string
	}{
		"no-local": {func(_ *router, west *joinedSite) *manualClient { return west.recv("N", noLocal) }, "no-local cannot work"},
		"a link route": {func(hub *router, west *joinedSite) *manualClient {
			hub.load("N --> " + deadHop + " ; mode=link")
			return west.recv("N")
		}, "passes the receivers"},
		"a later link route": {func(hub *router, west *joinedSite) *manualClient {
			defer hub.load("N --> " + deadHop + " ; mode=link")
			return west.recv("N")
		}, "passes the receivers"},
		"a route to the site": {func(hub *router, west *joinedSite) *manualClient {
			hub.load("N --> route:west", "west --> "+west.url, "probe --> "+west.url)
			defer hub.send("probe").put(text("", "x"), true)
			return west.recv("N")
		}, "each message twice"},
		"a later route to the site": {func(hub *router, west *joinedSite) *manualClient {
			hub.load("probe --> " + west.url)
			hub.send("probe").put(text("", "x"), true)
			defer hub.load("N --> " + west.url + "/N")
			return west.recv("N")
		}, "each message twice"},
	} {
		runSimulated(t, name, func(t *testing.T) {
			hub := start(t, dataplane.Options{})
			west := hub.addSite("west", 0, "N")
			if got := c.attach(hub, west).refusal(); !strings.Contains(got, c.want) {
				t.Errorf("the receiver's end: %s", got)
			}
			pass(tick)
			if state := west.hubState(); len(state.Refused) != 1 || !state.IsJoined {
				t.Errorf("the site's state is %+v", state)
			}
			hub.load()
			own := west.accepting("N")
			hub.send("N").mustSend(text("", "x"), "accepted")
			own.wantTexts("x")
		})
	}
}

func TestASitesLinksCountAgainstTheHubsLimit(t *testing.T) {
	simulated(t, func(t *testing.T) {
		hub := start(t, dataplane.Options{Access: dataplane.Access{Limits: dataplane.Limits{Links: 4}}})
		west := hub.addSite("west", 0)
		west.accepting("a").wantTexts()
		west.accepting("b").wantTexts()
		if got := west.recv("c").refusal(); !strings.Contains(got, "limits.links") {
			t.Errorf("the third receiver's end: %s", got)
		}
	})
}

func TestReceiversFromBeforeTheJoinAreAnnounced(t *testing.T) {
	withHub(t, func(t *testing.T, hub *router) {
		west := start(t, dataplane.Options{})
		own := west.accepting("N")
		west.join(hub, "N")
		hub.send("N").mustSend(text("", "x"), "accepted")
		own.wantTexts("x")
		if err := west.node.Join(hub.url, "M"); err == nil {
			t.Error("the node has joined twice")
		}
	})
}

func TestALargeMessageCrossesTheHub(t *testing.T) {
	withHub(t, func(t *testing.T, hub *router) {
		west, east := hub.addSite("west", 0), hub.addSite("east", 0)
		receivers := []*amqp.Receiver{west.receiver("N", nil), east.receiver("N", nil)}
		body := make([]byte, 20<<20)
		sent := make(chan error, 1)
		s := west.sender("N")
		go func() { sent <- s.Send(within(t), amqp.NewMessage(body), nil) }()
		for _, r := range receivers {
			if got := len(west.take(r).GetData()); got != len(body) {
				t.Errorf("a receiver got %d bytes", got)
			}
		}
		if err := <-sent; err != nil {
			t.Error(err)
		}
	})
}
