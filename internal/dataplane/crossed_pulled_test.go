package dataplane_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// Between two routers, it does not matter who has dialled. Each of these tests expects one fate of a site that the hub
// dials, and of a site that pulls from the hub.

var guidesSource = &dataplane.Source{DetachWhenIdle: true, Capabilities: []string{"queue"}}

var dialledOrPulled = []networkShape{
	{name: "dialled", tables: hubWith([]string{toWest + "/" + jobAddress}, upToHub)},
	{name: "pulled", tables: hubWith(nil, upToHub), pulls: guidesSource},
	{name: "pulled-plainly", tables: hubWith(nil, upToHub), pulls: &dataplane.Source{}},
	{name: "pulled-beside-audit", tables: hubWith([]string{toAudit}, upToHub), pulls: guidesSource},
	{name: "pulled-from-cluster", tables: hubWith(nil, upToHub), pulls: guidesSource, isCluster: true},
}

// eachWayToWest runs a test in each of those shapes, with senders at the hub and at east.
func eachWayToWest(t *testing.T, name string, kinds []*senderKind, test func(*network)) {
	for _, shape := range dialledOrPulled {
		for _, entry := range []string{"hub", "east"} {
			eachSender(t, name+"/"+shape.name, kinds, shape, entry, func(n *network) {
				n.routers["hub"].accepting("audit")
				n.far = n.routers["west"]
				test(n)
				for _, s := range n.far.node.Sources() {
					if s.State == "paused" || s.SetAside > 0 {
						n.t.Errorf("the source is %s, and has set %d jobs aside", s.State, s.SetAside)
					}
				}
			})
		}
	}
}

var applications = []*senderKind{targetedSender, sameToSender, anonymousSender, messengerSender}

func TestAFailedJobReachesItsSenderWhoeverHasDialled(t *testing.T) {
	for name, c := range map[string]struct {
		answer *wire.State
		told   []string // beside an audit, the outcome is the last of these
	}{
		"rejected": {isRejected, []string{"rejected"}},
		"failed":   {isModified, []string{"modified"}},
		"released": {isReleased, []string{"released", "modified"}},
	} {
		eachWayToWest(t, name, applications, func(n *network) {
			n.startTroubledWorker("west", func(job int) *wire.State {
				if job == failedJob {
					return c.answer
				}
				return isAccepted
			})
			pass(5 * time.Second)
			n.send(sixJobs...)
			want := allAccepted(len(sixJobs), map[string][]int{"west": sixJobs})
			want.drop("west", failedJob)
			want.told[failedJob] = c.told[0]
			if n.shape.name == "pulled-beside-audit" {
				want.told[failedJob] = c.told[len(c.told)-1]
			}
			n.wantFate(want, soon)
		})
	}
}

// The site takes only a few jobs without a worker, so the others are queued at the hub when the source detaches.
func TestAnAnonymousSendersJobsOutlastTheDetachOfASite(t *testing.T) {
	for _, shape := range []networkShape{dialledOrPulled[1], dialledOrPulled[3]} {
		eachSender(t, shape.name, []*senderKind{anonymousSender}, shape, "hub", func(n *network) {
			n.near.accepting("audit")
			worker := n.workAt("west")
			pass(5 * time.Second)
			worker.close()
			n.sendFor(time.Second)
			pass(3 * time.Second)
			n.workAt("west")
			want := allAccepted(len(n.sent), nil)
			for job := range n.sent {
				want.done["west"] = append(want.done["west"], job)
			}
			want.orderKey = noOrder
			n.wantFate(want, 5*time.Second)
		})
	}
}

func TestADeclinedMessageIsAcceptedWhoeverHasDialled(t *testing.T) {
	eachWayToWest(t, "subscriber", applications, func(n *network) {
		n.far.recv(jobAddress, selecting("n = 2")).accepts()
		pass(5 * time.Second)
		n.send(sixJobs...)
		n.wantFate(allAccepted(len(sixJobs), nil), soon)
	})
}

func TestAResetOfTheLineFailsNoJob(t *testing.T) {
	eachWayToWest(t, "thrice", waitingSenders, func(n *network) { n.resetUnderWork(3) })
	eachWayToWest(t, "often", []*senderKind{targetedSender}, func(n *network) { n.resetUnderWork(8) })
	eachWayToWest(t, "anonymous", []*senderKind{anonymousSender}, func(n *network) { n.resetUnderWork(1) })
}

func (n *network) resetLine() {
	n.lines["hub"].reset(n.routers["west"].hop)
	n.lines["west"].reset(strings.TrimPrefix(n.urls.Replace("@hub"), "amqp://"))
}

// resetUnderWork breaks the line between the hub and west while a slow worker has jobs.
func (n *network) resetUnderWork(resets int) {
	n.attachWorker("west", ampleCredit, func(h *manualClient, a *arrival) {
		time.AfterFunc(2*time.Second, func() { h.conn.Do(func() { n.finish("west", a, isAccepted) }) })
	})
	pass(5 * time.Second)
	n.send(sixJobs...)
	for range resets {
		pass(1500 * time.Millisecond)
		n.resetLine()
	}
	pass(20 * time.Second)
	got := n.fate()
	done := slices.Compact(slices.Sorted(slices.Values(got.done["west"])))
	if !slices.Equal(got.told, allAccepted(len(sixJobs), nil).told) || !slices.Equal(done, sixJobs) {
		n.t.Errorf("the sender was told %v, and the worker did %v", got.told, got.done["west"])
	}
}

func TestARouteWithoutRetriesSendsNoJobAgainAfterAReset(t *testing.T) {
	simulated(t, func(t *testing.T) {
		shape := networkShape{tables: hubWith([]string{"once --> route:" + jobAddress + " ; retry=0"}, upToHub), pulls: guidesSource}
		n := startNetwork(t, shape, 0, dataplane.Options{})
		worker := n.routers["west"].recv(jobAddress, asQueue)
		worker.credit(10)
		pass(5 * time.Second)
		sender := n.routers["hub"].send("once")
		sent := sender.putNumbers(1, false)
		pass(time.Second)
		n.resetLine()
		pass(5 * time.Second)
		sender.wantOutcomes(sent, "modified failed:1")
		if worker.arrived() != 1 {
			t.Errorf("the worker has %d copies", worker.arrived())
		}
	})
}

func TestAJobThatIsUndeliverableAtOneSiteThatPullsGoesToAnother(t *testing.T) {
	eachSender(t, "two-sites", applications, dialledOrPulled[1], "hub", func(n *network) {
		source := *guidesSource
		source.URL = n.near.url + "/" + jobAddress
		source.To = jobAddress
		n.routers["east"].pull(source)
		n.routers["west"].answering(jobAddress, isUndeliverable)
		n.workAt("east")
		pass(5 * time.Second)
		n.send(sixJobs...)
		want := allAccepted(len(sixJobs), map[string][]int{"east": sixJobs})
		want.orderKey = noOrder
		n.wantFate(want, soon)
	})
}

// The hub's own source holds a job that it has pulled, and a link route passes the site's link to the broker.
func TestASitesRejectionNeverReachesABroker(t *testing.T) {
	for _, isPassed := range []bool{false, true} {
		runSimulated(t, fmt.Sprint("passed=", isPassed), func(t *testing.T) {
			n := startNetwork(t, dialledOrPulled[1], 0, dataplane.Options{})
			n.routers["west"].answering(jobAddress, isRejected)
			pass(5 * time.Second)
			b := startQueueBroker(t, jobMessage(jobAddress, 0))
			holder := n.routers["hub"]
			if isPassed {
				n.loadAt("hub", jobAddress+" --> "+b.url+" ; mode=link")
				holder = n.routers["west"]
			} else {
				holder.pull(dataplane.Source{URL: b.url})
			}
			pass(5 * time.Second)
			if state := b.state(); holder.source().State != "paused" || state.accepted > 0 || len(state.others) > 0 {
				t.Errorf("the source is %s, and the broker has heard %+v", holder.source().State, state)
			}
		})
	}
}
