package dataplane_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// These tests cross a site's default route with what else the hub has for a name.

// waitingSenders are the kinds of sender whose messages wait for a receiver.
var waitingSenders = []*senderKind{targetedSender, sameToSender, staleToSender, storeSender, messengerSender, namedSource}

// eachSender runs a test for some kinds of sender, on a near and on a distant line.
func eachSender(t *testing.T, name string, kinds []*senderKind, shape networkShape, entry string, test func(*network)) {
	for i, kind := range kinds {
		for j, delay := range []time.Duration{0, 40 * time.Millisecond} {
			runCrossed(t, fmt.Sprintf("%s/%s@%s/%v", name, kind.name, entry, delay), len(name)+i+j, func(t *testing.T) {
				n := startNetwork(t, shape, delay, dataplane.Options{})
				n.enterAt(entry, kind)
				test(n)
			})
		}
	}
}

// workAt attaches a competing consumer, whose jobs count for a pool with the router's name.
func (n *network) workAt(name string) *manualClient {
	n.far = n.routers[name]
	return n.startWorker(name)
}

func TestASitesOwnJobsWaitForItsWorkerWhateverElseTheHubHas(t *testing.T) {
	for name, hub := range map[string][]string{
		"audit":      {toWest, toAudit},
		"named":      {toWest + "/" + jobAddress, toAudit},
		"mirror":     {toWest, toAudit + " ; optional"},
		"null":       {toWest, jobAddress + " --> null"},
		"other-site": {toWest, toEast},
		"split":      {toWest, jobAddress + " --> route:audit" + inTurn, jobAddress + " --> null" + inTurn},
	} {
		for _, isDialled := range []bool{false, true} {
			shape := networkShape{tables: hubWith(hub, upToHub)}
			eachSender(t, fmt.Sprint(name, "/dialled=", isDialled), waitingSenders, shape, "west", func(n *network) {
				audit := n.routers["hub"].accepting("audit")
				n.routers["east"].accepting(jobAddress)
				tap := n.routers["west"].recv(jobAddress, withCapability("fingerpost:tap")).accepts()
				worker := n.workAt("west")
				if isDialled { // The hub learns west's node id.
					n.routers["hub"].send(jobAddress).mustSend(text("", "first"), "accepted")
					n.done = map[string][]int{}
				}
				n.sendFor(time.Second)
				pass(time.Millisecond)
				worker.close()
				n.sendFor(3 * time.Second)
				n.workAt("west")
				n.sendFor(2 * time.Second)
				n.wantAllAt(20*time.Second, "west")
				most := len(n.sent) + 1
				if audit.arrived() > most || tap.arrived() > most {
					n.t.Errorf("the audit has %d and the tap %d copies of %d jobs", audit.arrived(), tap.arrived(), most)
				}
			})
		}
	}
}

func TestAMessageThatReturnsTakesNoFallbackAgain(t *testing.T) {
	site := []string{upToHub, "* --> route:archive ; fallback"}
	eachSender(t, "archive", waitingSenders, networkShape{tables: hubWith([]string{toWest, toAudit}, site...)}, "west", func(n *network) {
		n.routers["hub"].accepting("audit")
		archive := n.routers["west"].accepting("archive")
		n.send(0, 1)
		pass(3 * time.Second)
		n.workAt("west")
		n.wantAllAt(5*time.Second, "west")
		if archive.arrived() != 2 {
			n.t.Errorf("the archive has %d copies of 2 jobs", archive.arrived())
		}
	})
}

// West has no receiver, so the hub's other route must get its messages, also those that cannot be handed back.
func TestASiteWithoutAReceiverReachesTheHubsOtherSite(t *testing.T) {
	for name, hub := range map[string][]string{
		"failover": {toWest + inOrder, toEast + inOrder},
		"split":    {toWest + inTurn, toEast + inTurn},
		"fallback": {toWest + inOrder + " ; fallback", toEast + inOrder + " ; fallback"},
	} {
		for site, route := range map[string]string{"by-fallback": upToHub, "by-plain-default": "* --> @hub"} {
			shape := networkShape{tables: map[string][]string{"hub": hub, "east": {upToHub}, "west": {route}}}
			eachSender(t, name+"/"+site, append([]*senderKind{anonymousSender}, waitingSenders...), shape, "west", func(n *network) {
				east := n.subscribeAt("east")
				n.send(sixJobs...)
				want := allAccepted(len(sixJobs), map[string][]int{"east": sixJobs})
				want.orderKey = noOrder
				n.wantFate(want, 10*time.Second)

				pass(10 * time.Second)
				n.near.send(jobAddress).putNumbers(6, true)
				pass(time.Second)
				if east.arrived() != 12 {
					n.t.Errorf("east has %d of 6 pre-settled messages", east.arrived()-6)
				}
			})
		}
	}
}

func TestAnOptionalRouteDoesNotLeadBackToASiteWithoutASubscriber(t *testing.T) {
	shape := networkShape{tables: hubWith([]string{toWest + " ; optional", toEast}, upToHub)}
	eachSender(t, "mirror", waitingSenders, shape, "west", func(n *network) {
		n.subscribeAt("east")
		n.send(0)
		pass(5 * time.Second) // The hub learns west's node id.
		unrouted := n.near.counter("unrouted")
		n.send(1, 2, 3)
		n.wantAllAt(soon, "east")
		if more := n.near.counter("unrouted") - unrouted; more > 0 {
			n.t.Errorf("%d messages have come back", more)
		}
	})
}

func TestASitesSubscriberMayDeclineItsOwnSitesMessages(t *testing.T) {
	for _, site := range []string{upToHub, "* --> @hub"} {
		shape := networkShape{tables: hubWith([]string{toWest + "/" + jobAddress}, site)}
		eachSender(t, site, []*senderKind{targetedSender, sameToSender, anonymousSender, storeSender, messengerSender}, shape, "west", func(n *network) {
			west := n.near.recv(jobAddress, selecting("n = 2")).accepts()
			n.send(sixJobs...)
			n.wantFate(allAccepted(len(sixJobs), nil), 2*time.Second)
			if west.arrived() != 1 {
				n.t.Errorf("got %d messages, want 1", west.arrived())
			}
		})
	}
}

func TestASitesSubscriberDoesNotStandInForTheHubsWorker(t *testing.T) {
	shape := networkShape{tables: hubWith([]string{toWest}, "* --> @hub")}
	eachSender(t, "restart", append([]*senderKind{anonymousSender}, waitingSenders...), shape, "west", func(n *network) {
		n.subscribeAt("west")
		worker := n.workAt("hub")
		n.sendFor(time.Second)
		pass(time.Second)
		worker.close()
		n.sendFor(3 * time.Second)
		n.workAt("hub")
		n.sendFor(time.Second)
		n.wantAllAt(5*time.Second, "hub", "west")
	})
	eachSender(t, "gone", []*senderKind{targetedSender, anonymousSender}, shape, "west", func(n *network) {
		n.subscribeAt("west")
		n.workAt("hub").close()
		n.send(sixJobs...)
		n.wantAllAt(35*time.Second, "west")
	})
}

func TestAStandbyHubDoublesNothing(t *testing.T) {
	toAll := []string{toEast, toWest, jobAddress + " --> @north"}
	shape := networkShape{tables: map[string][]string{"hub": toAll, "standby": toAll, "east": toEitherHub, "west": toEitherHub, "north": toEitherHub}}
	eachSender(t, "three-sites", append([]*senderKind{anonymousSender}, waitingSenders...), shape, "east", func(n *network) {
		for _, site := range []string{"east", "west", "north"} {
			n.subscribeAt(site)
		}
		n.sendFor(time.Second)
		n.wantAllAt(5*time.Second, "east", "west", "north")
	})
}

// Each router has the other as the standby of its own broker.
func TestAStandbyThatLeadsBackLeavesTheFirstRouteAlone(t *testing.T) {
	shape := networkShape{tables: map[string][]string{"east": {jobAddress + " --> " + deadHop + inOrder, toWest + inOrder}, "west": nil}}
	eachSender(t, "brokers", waitingSenders, shape, "east", func(n *network) {
		n.loadAt("west", jobAddress+" --> "+n.startBroker("b", brokerScript{}).url+"/b"+inOrder, toEast+inOrder)
		n.subscribeAt("west")
		n.send(sixJobs...)
		n.wantAllAt(5*time.Second, "west", "b")
	})
}

func TestWaitingJobsReturnToAHopThatWasLongAway(t *testing.T) {
	const away = 68 * time.Second
	shape := networkShape{tables: map[string][]string{"hub": nil, "east": nil, "west": nil}}
	toPrimary := jobAddress + " --> amqp://" + closedPort + "/" + jobAddress + inOrder
	for name, takeAway := range map[string]func(n *network, isAway bool){
		"drained": func(n *network, isAway bool) { n.near.setDrain("amqp://"+closedPort, isAway) },
		"down": func(n *network, isAway bool) {
			n.network.behindClosedPort.Store(&n.routers["west"].hop)
			if isAway {
				n.network.behindClosedPort.Store(nil)
				n.lines["hub"].reset(closedPort)
			}
		},
	} {
		eachSender(t, name, []*senderKind{targetedSender, sameToSender, storeSender}, shape, "hub", func(n *network) {
			n.lines["hub"].Network = n.network
			n.network.behindClosedPort.Store(&n.routers["west"].hop)
			n.loadAt("hub", toPrimary, toEast+"/"+jobAddress+inOrder)
			n.subscribeAt("west")
			n.send(0)
			pass(time.Second)
			takeAway(n, true)
			for range away / time.Second {
				n.send(len(n.sent))
				pass(time.Second)
			}
			takeAway(n, false)
			pass(redialled)
			got := n.fate()
			for job := len(n.sent) - 15; job < len(n.sent); job++ {
				if got.told[job] != "accepted" || !slices.Contains(got.done["west"], job) {
					n.t.Fatalf("job %d was told %s, and west did %v", job, got.told[job], got.done["west"])
				}
			}
		})
	}
}
