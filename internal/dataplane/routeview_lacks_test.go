package dataplane_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// eachChoiceOfSites runs a test at a hub that picks west or east, of which only east has the receiver. healthy and
// lacking are the roles of the hub's routes if west has the receiver, and if it has not.
func eachChoiceOfSites(t *testing.T, test func(t *testing.T, n *network, healthy, lacking string)) {
	for _, group := range []struct{ name, options, healthy, lacking string }{
		{"split", " ; pick=any ; balance=weighted", "50%, 50%", "down:no receiver, 100%"},
		{"failover", inOrder, "active, standby", "down:no receiver, active"},
		{"failover with targets", "/" + jobAddress + inOrder, "active, standby", "down:no receiver, active"},
	} {
		for _, kind := range []*senderKind{targetedSender, sameToSender, anonymousSender} {
			runSimulated(t, group.name+"/"+kind.name, func(t *testing.T) {
				hub := []string{toWest + group.options, jobAddress + " --> @east" + group.options, "outer --> route:west", "west --> @west/" + jobAddress}
				n := startNetwork(t, networkShape{tables: hubWith(hub)}, 0, dataplane.Options{})
				n.enterAt("hub", kind)
				n.subscribeAt("east")
				test(t, n, group.healthy, group.lacking)
			})
		}
	}
}

func TestARouteToARouterWithoutTheReceiverIsDownUntilThatAttaches(t *testing.T) {
	eachChoiceOfSites(t, func(t *testing.T, n *network, healthy, lacking string) {
		n.sendFor(time.Second)
		pass(20 * time.Second)
		n.near.wantRoles(jobAddress, lacking)
		n.near.wantRoles("outer", "down:no receiver")
		warnings := n.near.node.TestWarnOfDrain(n.routers["east"].url)
		wantText(t, strings.Join(warnings, "\n"), "the drain leaves "+jobAddress+" to "+n.routers["west"].url)
		if warnings := n.near.node.TestWarnOfDrain(n.routers["west"].url); strings.Contains(strings.Join(warnings, "\n"), "last answer") {
			t.Errorf("a drain of the side without the receiver has the warnings %q", warnings)
		}

		for range 4 { // The messages are too rare for any of them to show a wait.
			n.send(len(n.sent), len(n.sent)+1)
			pass(8 * time.Second)
		}
		if down := n.near.observer().DownRoutes(); len(down) != 1 || !strings.HasPrefix(down[0].Reason, "no receiver; ") {
			t.Errorf("the problems are %+v", down)
		}

		n.subscribeAt("west")
		n.sendFor(2 * time.Second)
		n.near.wantRoles(jobAddress, healthy)
		n.near.wantRoles("outer", "copy")
		if down := n.near.observer().DownRoutes(); len(down) > 0 {
			t.Errorf("the problems are %+v, although the receiver has attached", down)
		}
	})
}

func TestARestartAtAnotherRouterIsNoProblemIfNoLaterMessageAsks(t *testing.T) {
	eachChoiceOfSites(t, func(t *testing.T, n *network, healthy, _ string) {
		n.sendFor(3 * time.Second)
		pass(time.Second)
		n.subscribeAt("west")
		for range 62 {
			pass(time.Second)
			if down := n.near.observer().DownRoutes(); len(down) > 0 {
				t.Fatalf("the problems are %+v", down)
			}
		}
		n.near.wantRoles(jobAddress, healthy)
	})
}

func TestMessagesThatWaitForAnotherRoutersReceiverAreNotReportedTwice(t *testing.T) {
	simulated(t, func(t *testing.T) {
		n := startNetwork(t, networkShape{tables: hubWith([]string{toWest})}, 0, dataplane.Options{})
		n.enterAt("hub", anonymousSender)
		n.sendFor(15 * time.Second)
		n.near.wantRoles(jobAddress, "down:no receiver")
		wantText(t, fmt.Sprint(n.near.node.Unrouted()), "(at west)")
		if down := n.near.observer().DownRoutes(); len(down) > 0 {
			t.Errorf("the problems %+v would hide the later router's reason", down)
		}
	})
}
