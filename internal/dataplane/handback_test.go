package dataplane_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// oneWait is the timeout and the route wait of each router in these tests.
const oneWait = 6 * time.Second

// eachHub runs a test at a hub with two sites, with and without delays, and with both kinds of link to the hub.
func eachHub(t *testing.T, hub []string, test func(*testing.T, *network)) {
	for _, kind := range []*senderKind{targetedSender, sameToSender} {
		for _, delay := range []time.Duration{0, 300 * time.Millisecond} {
			runSimulated(t, fmt.Sprint(kind.name, "/", delay), func(t *testing.T) {
				n := startNetwork(t, networkShape{tables: hubWith(hub, upToHub)}, delay, dataplane.Options{DeliveryTimeout: oneWait, RouteWait: oneWait})
				n.enterAt("east", kind)
				test(t, n)
			})
		}
	}
}

func (n *network) fail() *amqp.Error { return n.failAt("east") }

// failAt sends one job at a router as go-amqp would, and returns its rejection, which must come within one wait.
func (n *network) failAt(entry string) *amqp.Error {
	n.t.Helper()
	address, err := n.routers[entry].node.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0"})
	if err != nil {
		n.t.Fatal(err)
	}
	s := (&router{t: n.t, hop: address.String(), url: "amqp://" + address.String()}).sender(jobAddress)
	began := time.Now()
	m := message("", "x")
	if n.kind == sameToSender {
		m = message(jobAddress, "x")
	}
	err = s.Send(n.t.Context(), m, nil)
	e, ok := errors.AsType[*amqp.Error](err)
	if !ok {
		n.t.Fatalf("got %v, want a rejection", err)
	}
	dialsAndWays := 500*time.Millisecond + 18*n.delay
	if took := time.Since(began); took < oneWait || took > oneWait+dialsAndWays {
		n.t.Errorf("the failure took %v", took)
	}
	return e
}

func wantText(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("got %q, want %q in it", got, want)
	}
}

func TestWaitingMessagesFollowTheEditsOfEachRouterOnTheirWay(t *testing.T) {
	for _, editor := range []string{"hub", "east"} {
		t.Run(editor, func(t *testing.T) {
			eachHub(t, []string{toWest}, func(t *testing.T, n *network) {
				moved := n.routers[editor].recv("moved")
				moved.conn.Do(func() {
					moved.auto = func(a *arrival) { n.finish("moved", a, isAccepted) }
					moved.link.Grant(ampleCredit)
				})
				n.sendFor(5 * time.Second)
				n.loadAt(editor, jobAddress+" --> route:moved")
				n.sendFor(time.Second)
				n.wantAllAt(3*time.Second, "moved")
			})
		})
	}
}

func TestAFailureComesAfterOneWaitAndNamesItsRouter(t *testing.T) {
	t.Run("a circle without a receiver", func(t *testing.T) {
		eachHub(t, []string{toWest}, func(t *testing.T, n *network) {
			e := n.fail()
			wantText(t, string(e.Condition), "amqp:not-found")
			wantText(t, e.Description, `the address "`+jobAddress+`" has no receiver, and the route * --> amqp://`)
			wantText(t, e.Description, "only leads back (at west, by way of hub)")
		})
	})
	t.Run("a mistyped name", func(t *testing.T) {
		eachHub(t, nil, func(t *testing.T, n *network) {
			wantText(t, n.fail().Description, `no route matches the address "`+jobAddress+`" (at hub)`)
		})
	})
	t.Run("a hop behind the hub is down", func(t *testing.T) {
		eachHub(t, []string{jobAddress + " --> " + deadHop}, func(t *testing.T, n *network) {
			e := n.fail()
			wantText(t, string(e.Condition), "fingerpost:released")
			wantText(t, e.Description, deadHop+" did not take the message within 6s: connection refused (at hub)")
		})
	})
	t.Run("the receiver has left", func(t *testing.T) {
		eachHub(t, []string{toWest}, func(t *testing.T, n *network) {
			west := n.subscribeAt("west")
			n.send(0)
			pass(10 * time.Second)
			west.close()
			e := n.fail()
			wantText(t, string(e.Condition), "fingerpost:released")
			wantText(t, e.Description, `the receiver of "`+jobAddress+`" has left (at west, by way of hub)`)
		})
	})
	t.Run("a circle beside a route that works", func(t *testing.T) {
		eachHub(t, []string{toWest, jobAddress + " --> route:audit"}, func(t *testing.T, n *network) {
			audit := n.routers["hub"].accepting("audit")
			wantText(t, n.fail().Description, "(at west, by way of hub)")
			if audit.arrived() != 1 {
				t.Errorf("the audit has %d copies", audit.arrived())
			}
		})
	})
}

func TestABacklogFailsAtOnceAndIsListedUnderItsName(t *testing.T) {
	eachHub(t, []string{toWest}, func(t *testing.T, n *network) {
		for job := range 90 {
			n.send(job)
		}
		pass(oneWait + time.Second + 20*n.delay)
		if told := n.fate().told; slices.ContainsFunc(told, func(outcome string) bool { return outcome != "rejected" }) {
			t.Errorf("the sender was told %v", told)
		}
		wantText(t, fmt.Sprint(n.near.node.Unrouted()), "(at west, by way of hub)")
		if hop := n.near.node.Hops()[0]; hop.Failing || n.near.traffic("*", n.routers["hub"].url).Failing {
			t.Errorf("the hub is blamed: %+v", hop)
		}
	})
}

func TestASiteWithoutItsReceiverHoldsUpNoOtherBehindASelector(t *testing.T) {
	eachHub(t, []string{toWest + ` ; selector="n = 0"`, jobAddress + ` --> route:here ; selector="n > 0"`}, func(t *testing.T, n *network) {
		here := n.routers["hub"].accepting("here")
		n.sendFor(5 * time.Second)
		pass(time.Second)
		if here.arrived() != len(n.sent)-1 {
			t.Errorf("%d of %d jobs have arrived", here.arrived(), len(n.sent)-1)
		}
	})
}

func TestAMessageThatASitesSubscriberDeclinesIsAccepted(t *testing.T) {
	eachHub(t, []string{toWest}, func(t *testing.T, n *network) {
		west := n.routers["west"].recv(jobAddress, selecting("n = 2")).accepts()
		n.send(0, 1, 2)
		n.wantFate(allAccepted(3, nil), time.Second+20*n.delay)
		if west.arrived() != 1 {
			t.Errorf("got %d messages, want 1", west.arrived())
		}
	})
}

func TestAStreamedMessageWaitsAtTheSiteThatLacksItsReceiver(t *testing.T) {
	simulated(t, func(t *testing.T) {
		n := startNetwork(t, networkShape{tables: hubWith([]string{toWest}, upToHub)}, 0, dataplane.Options{})
		s := n.routers["east"].sender(jobAddress)
		failure := make(chan error)
		go func() { failure <- s.Send(t.Context(), amqp.NewMessage(make([]byte, 17*mib)), nil) }()
		pass(3 * time.Second)
		west := n.routers["west"].accepting(jobAddress)
		if err := <-failure; err != nil || west.arrived() != 1 {
			t.Errorf("got %v, and %d messages", err, west.arrived())
		}
	})
}

func TestAPreSettledCopyThatWouldEchoIsNoLoss(t *testing.T) {
	for name, c := range map[string]struct {
		tables map[string][]string
		atWest int
	}{
		"a fan-out":             {hubWith([]string{toEast, toWest}, toHubByName), 20},
		"a plain default route": {hubWith([]string{toEast}, "* --> @hub"), 0},
	} {
		runSimulated(t, name, func(t *testing.T) {
			n := startNetwork(t, networkShape{tables: c.tables}, 0, dataplane.Options{})
			east, west := n.routers["east"].accepting(jobAddress), n.routers["west"].accepting(jobAddress)
			sender := n.routers["east"].send(jobAddress)
			for range 2 { // The second time, the hub knows the sites' ids.
				sender.putNumbers(10, true)
				pass(5 * time.Second)
			}
			wantArrivals(t, east, west, 20, c.atWest)
			for name, r := range n.routers {
				for counter, count := range r.node.Counters() {
					if isLoss := strings.HasPrefix(counter, "dropped") || strings.Contains(counter, "Lost"); isLoss && count > 0 {
						t.Errorf("%s has counted %d as %s", name, count, counter)
					}
				}
			}
		})
	}
}

// West's own receiver takes each job, and so must the receiver of a second name, which restarts.
func TestAReceiverDoesNotStandInForThatOfAnotherName(t *testing.T) {
	for _, kind := range []*senderKind{targetedSender, sameToSender, storeSender, messengerSender, namedSource} {
		runSimulated(t, kind.name, func(t *testing.T) {
			tables := hubWith([]string{"* --> @west"}, jobAddress+" --> route:bills", upToHub)
			n := startNetwork(t, networkShape{tables: tables}, 0, dataplane.Options{})
			own := n.routers["west"].accepting(jobAddress)
			n.enterAt("west", kind)
			n.sendFor(time.Second)
			bills := n.routers["west"].accepting("bills")
			pass(10 * time.Second)
			wantArrivals(t, own, bills, 20, 20)
		})
	}
}

// The name's receiver has one of its two spellings, so the fallback of the other one only leads back.
func TestAReceiverStandsInForItsOtherSpelling(t *testing.T) {
	simulated(t, func(t *testing.T) {
		n := startNetwork(t, networkShape{tables: hubWith([]string{"* --> @west"}, "/jobs --> route:jobs", upToHub)}, 0, dataplane.Options{})
		n.routers["west"].accepting("/jobs")
		n.routers["west"].send("/jobs").mustSend(text("", "x"), "accepted")
	})
}

// Both sites pull a name from the hub, and have a default route to it. The service moves from west to east.
func TestANameThatEachSitePullsFollowsItsService(t *testing.T) {
	for _, route := range []string{upToHub, "* --> @hub", "* --> @hub/$1 ; fallback"} {
		for _, detaches := range []bool{true, false} {
			runSimulated(t, fmt.Sprint(route, "/", detaches), func(t *testing.T) {
				n := startNetwork(t, networkShape{tables: hubWith(nil, route)}, 0, dataplane.Options{})
				hub := n.routers["hub"]
				for _, site := range bothSites {
					n.routers[site].pull(dataplane.Source{
						URL: hub.url + "/" + jobAddress, To: jobAddress, DetachWhenIdle: detaches, Capabilities: []string{"queue"},
					})
				}
				sender := hub.send(jobAddress)
				for _, site := range []string{"west", "east"} {
					service := n.routers[site].accepting(jobAddress)
					pass(5 * time.Second)
					if detaches && len(rowsOf(hub, jobAddress)) != 1 {
						t.Errorf("with the service at %s, the hub has the routes %v", site, rowsOf(hub, jobAddress))
					}
					sent := sender.putNumbers(20, false)
					pass(5 * time.Second)
					if service.arrived() != 20 {
						t.Fatalf("%d messages have arrived at %s", service.arrived(), site)
					}
					sender.wantAcceptedAtOnce(sent...)
					service.close()
				}
			})
		}
	}
}

// A worker that takes two jobs leaves west with those that its source has taken ahead.
func TestJobsThatASiteHasNotBegunGoToAnother(t *testing.T) {
	for name, leave := range map[string]func(*router, *manualClient){
		"the worker leaves":     func(_ *router, worker *manualClient) { worker.close() },
		"the source is deleted": func(west *router, _ *manualClient) { west.node.SetSources(nil) },
		"the router stops":      func(west *router, _ *manualClient) { west.stop(time.Second) },
	} {
		runSimulated(t, name, func(t *testing.T) {
			n := startNetwork(t, networkShape{tables: hubWith(nil, upToHub)}, 0, dataplane.Options{})
			hub, west := n.routers["hub"], n.routers["west"]
			source := dataplane.Source{URL: hub.url + "/" + jobAddress, To: jobAddress, DetachWhenIdle: true, Capabilities: []string{"queue"}}
			for _, site := range bothSites {
				n.routers[site].pull(source)
			}
			first := west.recv(jobAddress, asQueue)
			first.answerWith(isAccepted)
			first.credit(2)
			pass(5 * time.Second)
			sender := hub.send(jobAddress)
			sent := sender.putNumbers(20, false)
			pass(time.Second)
			second := n.routers["east"].recv(jobAddress, asQueue).accepts()
			pass(time.Second)
			leave(west, first)
			pass(5 * time.Second)
			if first.arrived() != 2 || second.arrived() != 18 {
				t.Fatalf("west's worker has %d jobs and east's %d, want 2 and 18", first.arrived(), second.arrived())
			}
			sender.wantAcceptedAtOnce(sent...)
		})
	}
}

func TestJobsThatASiteHasNotBegunWaitForItsOnlyWorker(t *testing.T) {
	simulated(t, func(t *testing.T) {
		n := startNetwork(t, networkShape{tables: hubWith(nil, upToHub)}, 0, dataplane.Options{})
		hub, west := n.routers["hub"], n.routers["west"]
		west.pull(dataplane.Source{URL: hub.url + "/" + jobAddress, To: jobAddress, DetachWhenIdle: true, Capabilities: []string{"queue"}})
		first := west.recv(jobAddress, asQueue)
		first.answerWith(isAccepted)
		first.credit(2)
		pass(5 * time.Second)
		sender := hub.send(jobAddress)
		sent := sender.putNumbers(20, false)
		pass(time.Second)
		first.close()
		pass(20 * time.Second)
		west.recv(jobAddress, asQueue).accepts()
		pass(5 * time.Second)
		sender.wantAcceptedAtOnce(sent...)
	})
}

func TestASiteThatRenamesItsJobsTakesNoneWithoutAWorker(t *testing.T) {
	simulated(t, func(t *testing.T) {
		n := startNetwork(t, networkShape{tables: hubWith(nil, upToHub)}, 0, dataplane.Options{})
		hub := n.routers["hub"]
		n.routers["west"].pull(dataplane.Source{URL: hub.url + "/" + jobAddress, To: "local", DetachWhenIdle: true, Capabilities: []string{"queue"}})
		worker := hub.recv(jobAddress, asQueue).accepts()
		pass(5 * time.Second)
		sender := hub.send(jobAddress)
		sent := sender.putNumbers(20, false)
		pass(time.Second)
		worker.wantEachOnce(20)
		sender.wantAcceptedAtOnce(sent...)
	})
}

// West pulls from one member of the hub, and its default route fails over to the other.
func TestASourceTakesNoStandbyOfTheRouteToItsQueue(t *testing.T) {
	simulated(t, func(t *testing.T) {
		hub := startCluster(t, 2, dataplane.Options{})
		west := start(t, dataplane.Options{})
		west.load("* --> "+hub[0].url+" ; pick=first ; fallback", "* --> "+hub[1].url+" ; pick=first ; fallback")
		west.pull(dataplane.Source{URL: hub[0].url + "/" + jobAddress, To: jobAddress, DetachWhenIdle: true, Capabilities: []string{"queue"}})
		worker := hub[0].recv(jobAddress, asQueue).accepts()
		pass(5 * time.Second)
		sender := hub[0].send(jobAddress)
		sent := sender.putNumbers(20, false)
		pass(5 * time.Second)
		worker.wantEachOnce(20)
		sender.wantAcceptedAtOnce(sent...)
		if rows := rowsOf(hub[0], jobAddress); len(rows) != 1 {
			t.Errorf("the hub has the routes %v, want only its worker's", rows)
		}
	})
}

func TestAJobThatIsUndeliverableAtOneSiteGoesToTheStandby(t *testing.T) {
	simulated(t, func(t *testing.T) {
		n := startNetwork(t, networkShape{tables: hubWith([]string{toWest + " ; pick=first", toEast + " ; pick=first"})}, 0, dataplane.Options{})
		unwilling := n.routers["west"].answering(jobAddress, isUndeliverable)
		willing := n.routers["east"].accepting(jobAddress)
		queue := startQueueBroker(t, numberedTexts("", 10)...)
		n.routers["hub"].pull(dataplane.Source{URL: queue.url, To: jobAddress})
		pass(5 * time.Second)
		unwilling.wantEachOnce(10)
		willing.wantEachOnce(10)
	})
}

func TestEachOfManyNamesWaitsByItself(t *testing.T) {
	simulated(t, func(t *testing.T) {
		n := startNetwork(t, networkShape{tables: hubWith([]string{"* --> @west"}, upToHub)}, 0, dataplane.Options{})
		const names = 300
		var senders []*manualClient
		var sent []*dispatch
		for i := range names {
			name := fmt.Sprint("name", i)
			senders = append(senders, n.routers["east"].send(name))
			sent = append(sent, senders[i].put(body(name, 1), false))
			pass(time.Millisecond)
		}
		for i := names - 1; i >= 0; i -= 7 {
			n.routers["west"].accepting(fmt.Sprint("name", i))
		}
		pass(3 * time.Second)
		for i := names - 1; i >= 0; i -= 7 {
			senders[i].wantAcceptedAtOnce(sent[i])
		}
	})
}

func TestAMessageFailsInTimeBehindOneThatWaitsForEver(t *testing.T) {
	for _, entry := range []string{"east", "hub"} {
		t.Run("a store at "+entry, func(t *testing.T) {
			eachHub(t, []string{toWest}, func(t *testing.T, n *network) {
				n.routers[entry].shovel(jobAddress).putNumbers(3, false)
				pass(time.Second)
				wantText(t, n.fail().Description, "(at west, by way of hub)")
			})
		})
	}
}

func TestAStopGivesNoOutcomeToWhatWasHandedBack(t *testing.T) {
	eachHub(t, []string{toWest}, func(t *testing.T, n *network) {
		letters := n.near.withDeadLetter()
		n.send(0, 1, 2)
		pass(time.Second + 18*n.delay)
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		n.near.node.Stop(ctx)
		took := time.Since(began)
		pass(tick)
		isAnswered := func(told string) bool {
			return told == "accepted" || told == "rejected" || told == "released" || told == "modified"
		}
		if told := n.fate().told; took > 3*time.Second || slices.ContainsFunc(told, isAnswered) || letters.arrived() > 0 {
			t.Errorf("after %v, the sender was told %v, and there are %d dead letters", took, told, letters.arrived())
		}
	})
}

func TestABacklogBeyondTheHubsCreditHasOneTimeoutForAHopThatIsDown(t *testing.T) {
	simulated(t, func(t *testing.T) {
		shape := networkShape{tables: hubWith([]string{jobAddress + " --> " + deadHop}, upToHub)}
		n := startNetwork(t, shape, 0, dataplane.Options{DeliveryTimeout: oneWait, LinkCredit: 4})
		var senders []*manualClient
		for range 10 {
			senders = append(senders, n.routers["east"].send(jobAddress))
		}
		sent := map[*manualClient][]*dispatch{}
		for _, s := range senders {
			sent[s] = s.putNumbers(4, false)
		}
		pass(2*oneWait + time.Second) // The copies that get the first credit back wait once more.
		for _, s := range senders {
			s.wantOutcomes(sent[s], "released:4")
		}
	})
}

func TestADeadLetterIsMadeOnceWhereItsMessageHasWaited(t *testing.T) {
	eachHub(t, []string{toWest}, func(t *testing.T, n *network) {
		letters := map[string]*manualClient{}
		for name, r := range n.routers {
			letters[name] = r.withDeadLetter()
		}
		n.send(0)
		pass(2 * oneWait)
		wantArrivals(t, letters["hub"], letters["west"], 0, 0)
		wantText(t, fmt.Sprint(letters["east"].message(0).message.MessageAnnotations), "no-route} {x-opt-dead-letter-address")
		wantText(t, fmt.Sprint(letters["east"].message(0).message.MessageAnnotations), "at west, by way of hub")
		n.wantFate(allAccepted(1, nil), time.Second)
	})
}

func TestAFailoverPassesOverASiteWithoutTheReceiver(t *testing.T) {
	failover := []string{toWest + inOrder, jobAddress + " --> @east" + inOrder}
	t.Run("the second site has it", func(t *testing.T) {
		eachHub(t, failover, func(t *testing.T, n *network) {
			n.enterAt("hub", n.kind)
			n.subscribeAt("east")
			n.sendFor(5 * time.Second)
			n.wantAllAt(3*time.Second, "east")
		})
	})
	t.Run("the sender has an anonymous link", func(t *testing.T) {
		eachHub(t, failover, func(t *testing.T, n *network) {
			n.enterAt("hub", anonymousSender)
			n.subscribeAt("east")
			n.send(0)
			n.wantAllAt(10*time.Second, "east")
		})
	})
	for _, site := range bothSites {
		t.Run("it comes late to "+site, func(t *testing.T) {
			eachHub(t, failover, func(t *testing.T, n *network) {
				n.enterAt("hub", n.kind)
				n.send(0, 1, 2)
				pass(4500 * time.Millisecond)
				n.subscribeAt(site)
				n.wantAllAt(5*time.Second, site)
			})
		})
	}
}

func TestOtherNamesFlowWhileOneWaitsAndEachRouterShowsIt(t *testing.T) {
	simulated(t, func(t *testing.T) {
		n := startNetwork(t, networkShape{tables: hubWith([]string{"* --> @west"}, upToHub)}, 0, dataplane.Options{})
		n.enterAt("east", sameToSender)
		n.routers["west"].accepting("other")
		n.send(0)
		pass(15 * time.Second)
		other := n.near.send("other")
		other.wantAcceptedAtOnce(other.put(body("other", 1), false))
		for name, lack := range map[string]string{"east": "(at west, by way of hub)", "hub": "(at west)", "west": ""} {
			if !slices.ContainsFunc(n.routers[name].node.Links(), func(l dataplane.Link) bool {
				return l.AwaitsRoute > 0 && l.Address == jobAddress && strings.HasSuffix(l.Lack, lack)
			}) {
				t.Errorf("%s has the links %+v", name, n.routers[name].node.Links())
			}
			if loops := n.routers[name].counter("loops"); loops > 0 {
				t.Errorf("%s has counted %d loops", name, loops)
			}
		}
		if hop := n.near.node.Hops()[0]; hop.Failing || hop.LastError != "" {
			t.Errorf("the hub is blamed: %+v", hop)
		}
		hop := n.near.node.Core().Provider("hop").List()[0]
		if waits := fmt.Sprint(hop["waits"]); hop["router"] != "hub" || !strings.Contains(waits, "name:"+jobAddress) || !strings.Contains(waits, "at west") {
			t.Errorf("east shows the router %q with the waits %s", hop["router"], waits)
		}
	})
}

func TestEachRouterOnTheWayShowsAHopThatIsDown(t *testing.T) {
	simulated(t, func(t *testing.T) {
		tables := map[string][]string{"east": {upToHub}, "hub": {toWest}, "west": {jobAddress + " --> " + deadHop}}
		n := startNetwork(t, networkShape{tables: tables}, 0, dataplane.Options{})
		lackAt := func(name string) string {
			for _, l := range n.routers[name].node.Links() {
				if l.AwaitsRoute > 0 && l.Address == jobAddress {
					return l.Lack
				}
			}
			return ""
		}
		n.enterAt("east", sameToSender)
		n.send(0)
		pass(8 * time.Second)
		if lack := lackAt("east"); lack != "" {
			t.Errorf("east shows %q during what may be a restart", lack)
		}
		pass(5 * time.Second)
		wantText(t, lackAt("hub"), deadHop+" is down (at west)")
		wantText(t, lackAt("east"), deadHop+" is down (at west, by way of hub)")
		n.subscribeAt("west")
		n.loadAt("west")
		n.wantAllAt(5*time.Second, "west")
		if lack := lackAt("east") + lackAt("hub"); lack != "" {
			t.Errorf("%q is shown after the message has arrived", lack)
		}
	})
}

func TestAMessageMayReturnToTheHubUnderAnotherName(t *testing.T) {
	eachHub(t, []string{toWest}, func(t *testing.T, n *network) {
		n.loadAt("west", jobAddress+" --> @hub/renamed")
		renamed := n.routers["hub"].accepting("renamed")
		n.send(0)
		n.wantFate(allAccepted(1, nil), 10*time.Second)
		if renamed.arrived() != 1 {
			t.Errorf("got %d copies", renamed.arrived())
		}
	})
}

func TestAnAnonymousSendersMessageWaitsBeforeARouteWithAName(t *testing.T) {
	eachHub(t, []string{toWest + "/" + jobAddress}, func(t *testing.T, n *network) {
		n.enterAt("hub", anonymousSender)
		n.sendFor(3 * time.Second)
		n.subscribeAt("west")
		n.wantAllAt(5*time.Second, "west")
	})
}

func TestACircleOfTwoNamesEnds(t *testing.T) {
	eachHub(t, []string{jobAddress + " --> @west/b", "b --> @west/b"}, func(t *testing.T, n *network) {
		n.loadAt("west", "b --> @hub/b")
		wantText(t, n.fail().Description, "(at hub, by way of hub --> west)")
	})
}

func TestALaterFanOutRepeatsNothingOfASenderThatOutlastsOutages(t *testing.T) {
	for outage, missingHop := range map[string]string{"no receiver": "@west", "a hop is down": deadHop} {
		for _, sender := range []*senderKind{storeSender, namedSource} {
			runSimulated(t, outage+"/"+sender.name, func(t *testing.T) {
				tables := hubWith([]string{jobAddress + " --> @north", jobAddress + " --> " + missingHop}, upToHub)
				tables["north"] = nil
				n := startNetwork(t, networkShape{tables: tables}, 0, dataplane.Options{DeliveryTimeout: oneWait, RouteWait: oneWait})
				n.enterAt("east", sender)
				n.subscribeAt("north")
				n.send(0, 1, 2)
				pass(15 * oneWait)
				n.subscribeAt("west")
				n.loadAt("hub", jobAddress+" --> @north", toWest)
				n.wantAllAt(5*time.Second, "north", "west")
			})
		}
	}
}

func TestAMessageThatATapHasSeenWaitsOnce(t *testing.T) {
	eachHub(t, []string{toWest}, func(t *testing.T, n *network) {
		n.loadAt("west", jobAddress+" --> route:mirror ; optional")
		mirror := n.routers["west"].accepting("mirror")
		west := n.routers["west"].recv(jobAddress) // It gives no credit.
		n.send(0)
		pass(time.Second + 18*n.delay)
		west.close()
		n.wantFate(fate{told: []string{"released"}}, oneWait+time.Second+2*n.delay)
		if mirror.arrived() != 1 {
			t.Errorf("the mirror has %d copies", mirror.arrived())
		}
	})
}

func TestTheSendersOfARingDoNotWaitForEachOthersCredit(t *testing.T) {
	for _, name := range []string{"", "/" + jobAddress} {
		for _, to := range []string{"", jobAddress} {
			runSimulated(t, fmt.Sprintf("name %q, to %q", name, to), func(t *testing.T) {
				ring := map[string][]string{"east": {toHubByName + name}, "hub": {toWest + name}, "west": {toEast}}
				n := startNetwork(t, networkShape{tables: ring}, 40*time.Millisecond, dataplane.Options{LinkCredit: 4})
				sent := map[*manualClient][]*dispatch{}
				for _, r := range n.routers {
					r.accepting(jobAddress)
					for range 3 {
						sent[r.send(jobAddress)] = nil
					}
				}
				for range 2 {
					for s := range sent {
						for range 4 {
							sent[s] = append(sent[s], s.put(body(to, 1), false))
						}
					}
					pass(10 * time.Second)
				}
				for s, messages := range sent {
					s.wantOutcomes(messages, "accepted:8")
				}
			})
		}
	}
}
