package dataplane_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// senderDifference is a way in which some kinds of sender must differ from an application whose link
// has a target. docs/reference/delivery.md has the same table. A fault does not belong here.
type senderDifference struct {
	who, how, why string
	senders       []*senderKind

	// replace reports whether the row applies to a case. If so, it has changed the fate that the table
	// gives without trouble, and takes the place of trouble.expect.
	replace func(crossedCase, *fate) bool
}

var senderDifferences = []senderDifference{
	{
		who:     "an anonymous link",
		how:     "A message without a receiver fails at once, and does not [wait for a route](#no-route), unless a route names its target at a second router.",
		why:     "It would hold up the link's other addresses.",
		senders: []*senderKind{anonymousSender},
		replace: func(c crossedCase, f *fate) bool {
			if c.trouble != restart || c.table.standby != "" || c.table.isCopied || c.place == secondRouter {
				return false
			}
			for _, job := range missedJobs {
				if slices.Contains(c.table.jobs["a"], job) {
					f.told[job] = "rejected"
					for pool := range f.done {
						f.drop(pool, job)
					}
				}
			}
			return true
		},
	},
	{
		who:     "the [outbox](publishes.md#to-a-broker)",
		how:     "It keeps only the copies that may go to a dialled hop. Any other is pre-settled, so its receiver can miss it.",
		why:     "A publish does not wait for its subscribers.",
		senders: []*senderKind{outboxSender},
		replace: func(c crossedCase, f *fate) bool {
			if c.passesDialledRouter() || c.table.broker != "" {
				return false
			}
			var missed []int
			switch {
			case c.trouble == restart && c.table.standby == "":
				missed = missedJobs
			case c.trouble == slowWorker && c.table.isSplit && c.table.standby != "" && c.place == sameRouter:
				return false // At its timeout, the copy finds the idle side.
			case c.trouble == slowWorker:
				missed = c.table.jobs["a"][slowPrefetch:]
			case c.trouble == editFromHungWorker:
				missed = waitingJobs
			case c.trouble != workerFails && c.trouble != auditFails:
				return false
			}
			for _, job := range missed {
				f.drop("a", job)
			}
			return true
		},
	},
	{
		who:     "a [source](sources.md), the outbox",
		how:     "The router sends a failed job again, to the hops that have not accepted it. Other senders are told `modified`.",
		why:     "A broker discards a job that fails too often, and a publisher does not send again.",
		senders: []*senderKind{sourceSender, outboxSender},
		replace: func(c crossedCase, f *fate) bool {
			if c.trouble != workerFails && c.trouble != auditFails {
				return false
			}
			f.orderKey = noOrder
			return true
		},
	},
	{
		who:     "a source",
		how:     "While a job waits for a receiver, later jobs that take other routes pass it.",
		why:     "One missing pool would stop the whole queue.",
		senders: []*senderKind{sourceSender},
		replace: func(c crossedCase, f *fate) bool {
			if c.trouble != restart || !c.table.isSplit || c.table.standby != "" {
				return false
			}
			f.orderKey = noOrder
			return true
		},
	},
	{
		who:     "a [sender with a store](#senders-with-a-store), a source, the outbox",
		how:     "The message outlasts an outage of any length. Other senders are told after the timeout.",
		why:     "They would discard it, or send it again at once.",
		senders: outlastOutages,
		replace: func(crossedCase, *fate) bool { return false }, // No trouble lasts that long.
	},
}

// passesDialledRouter reports whether the sender's router gives the jobs to a router that it has dialled.
func (c crossedCase) passesDialledRouter() bool {
	skipsHub := c.table.isDirect && len(c.table.routes) == 1 && c.trouble != editFromHungWorker && c.trouble != restart
	return c.place == secondRouter || c.place == fromSite || c.place == betweenSites || (c.place == withinSite && !skipsHub)
}

var outlastOutages = []*senderKind{storeSender, sourceSender, outboxSender}

func TestWhoOutlastsALongOutage(t *testing.T) {
	for _, sender := range senderKinds {
		runCrossed(t, sender.name, 0, func(t *testing.T) {
			s := newScene(t, sameRouter, sender, dataplane.Options{DeliveryTimeout: crossedTimeout})
			comeUp := s.startBehindClosedPort("a")
			s.load("orders.eu --> @a")
			s.send(0)
			pass(3 * crossedTimeout)
			comeUp()
			want := fate{told: []string{"released"}}
			if slices.Contains(outlastOutages, sender) {
				want = allAccepted(1, map[string][]int{"a": {0}})
			}
			s.wantFate(want, redialled)
		})
	}
}

func TestTheManualHasTheDifferencesBetweenSenders(t *testing.T) {
	table := "| sender | what differs | why |\n|---|---|---|\n"
	for _, d := range senderDifferences {
		table += fmt.Sprintf("| %s | %s | %s |\n", d.who, d.how, d.why)
	}
	page, err := os.ReadFile("../../docs/reference/delivery.md")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(page)+"\n", "\n"+table+"\n") {
		t.Errorf("docs/reference/delivery.md must have this table, with no further row:\n%s", table)
	}
	if len(senderDifferences) >= 10 {
		t.Errorf("the table has %d rows: remove a difference from the product instead", len(senderDifferences))
	}
}
