//go:build heavy

package interop

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
)

// TestColossusAtJoinedSites runs the COLOSSUS example at a hub and three sites, with default timeouts.
// The hub dials nobody, and its table does not say where any service is.
//
//	east:  senders of go-amqp and Spring
//	west:  a subscriber of COLOSSUS, and Artemis with a queue for COLOSSUS
//	north: an embedded node, with a subscriber of COLOSSUS and senders
//
// The worker of GUARDIAN and the subscriber of SKYNET change their sites.
func TestColossusAtJoinedSites(t *testing.T) {
	needsACore(t)
	const (
		queue         = "the queue"
		colossusWest  = "COLOSSUS at west"
		colossusNorth = "COLOSSUS at north"
	)
	names := []string{"COLOSSUS", "GUARDIAN", "HAL9000", "SKYNET"}
	broker := sharedArtemis(t, 0)
	n := newJoinNetwork(t, names...)
	hub := n.hub
	east := n.newSite("east")
	west := n.newSite("west", "west.ledger")
	north := n.newSite("north")
	west.hops = append(west.hops,
		fmt.Sprintf(`{url: "amqp://%s", user: %s, password: {env: INTEROP_PASSWORD}}`, broker.addr, brokers.User))
	hub.run(routerProgram)
	east.join()
	west.join()
	north.embed()

	// The shared broker keeps its queues if the test is run again.
	ledger := "joined.ledger." + portOf(hub.addr)
	west.do("add", "west.ledger", broker.url(ledger))
	west.do("source", "add", "ledger", hub.url()+"/west.ledger", "--to", "west.ledger")
	hub.do("add", "COLOSSUS", "route:west.ledger")
	hub.do("add", "HAL9000", "null")

	x := newJoinTraffic(t, map[string][]string{
		"COLOSSUS": {colossusWest, colossusNorth, queue}, "GUARDIAN": {"GUARDIAN"}, "SKYNET": {"SKYNET"},
	})
	x.addGoSender(east, names...)
	x.addSpringSender(east, names...)
	x.addGoSender(north, names...)
	dialBroker := func(ctx context.Context) (*amqp.Conn, error) {
		return amqp.Dial(ctx, "amqp://"+broker.addr, &amqp.ConnOptions{SASLType: amqp.SASLTypePlain(brokers.User, broker.password)})
	}
	x.startGoService(queue, dialBroker, ledger, "queue")
	x.startGoService(colossusWest, west.dial, "COLOSSUS")
	x.startGoService(colossusNorth, north.dial, "COLOSSUS")
	stopSkynet := x.startGoService("SKYNET", east.dial, "SKYNET")
	stopGuardian := x.startSpringWorker(west, "GUARDIAN")
	n.awaitAtHub("COLOSSUS", west)
	n.awaitAtHub("COLOSSUS", north)
	n.awaitAtHub("GUARDIAN", west)
	n.awaitAtHub("SKYNET", east)

	x.step("nothing happens", joinAllowance{}, func() {})

	// A receiver that stops fails the messages that it has prefetched, as at one router.
	for _, site := range []*joinRouter{west, east, west} {
		x.step("GUARDIAN starts again at "+site.name, joinAllowance{failures: true}, func() {
			stopGuardian()
			stopGuardian = x.startSpringWorker(site, "GUARDIAN")
		})
	}
	for _, site := range []*joinRouter{east, west, north} {
		x.step("SKYNET starts again at "+site.name, joinAllowance{failures: true}, func() {
			stopSkynet()
			stopSkynet = x.startGoService("SKYNET", site.dial, "SKYNET")
		})
	}

	x.step("the hub stores its table, and loads it again", joinAllowance{}, func() {
		hub.do("store", hub.path("hub.routes"))
		if stored := readText(t, hub.path("hub.routes")); strings.Count(stored, "-->") != 2 {
			t.Errorf("want only the two configured routes in:\n%s", stored)
		}
		hub.do("load", hub.path("hub.routes"))
	})

	// A copy that was on a broken line may fail, or be sent again.
	x.step("the hub restarts", joinAllowance{failures: true, repeats: true}, func() {
		hub.stop()
		hub.run(routerProgram)
	})

	withoutWest := joinAllowance{
		failures: true, repeats: true, closed: []string{colossusWest},
		mayMiss: func(destination string, _ joinStream) bool { return destination == colossusWest },
	}
	x.step("west is killed", withoutWest, func() {
		west.kill()
		west.join()
		n.awaitAtHub("COLOSSUS", west)
	})
	x.step("west loses power", withoutWest, func() {
		west.freeze() // Unlike a kill, this closes no connection.
		eventually(t, "the hub gives west up", func() bool { return !hub.lists("COLOSSUS", "site west") })
		west.kill()
		west.join()
		n.awaitAtHub("COLOSSUS", west)
	})

	// North has a subscriber of COLOSSUS, so it accepts its own messages alone. The queue cannot be told.
	isLostToQueue := func(destination string, s joinStream) bool { return destination == queue && s.sender == "go@north" }
	x.step("the hub crashes, and stays away", joinAllowance{failures: true, repeats: true, gaps: true, mayMiss: isLostToQueue}, func() {
		hub.kill()
		own := joinStream{"COLOSSUS", "go@north"}
		before := x.acceptedCounts()[own]
		eventually(t, "north serves its own subscriber", func() bool { return x.acceptedCounts()[own] > before+2*joinProgress })
		hub.run(routerProgram)
		n.awaitAtHub("COLOSSUS", north)
		n.awaitAtHub("COLOSSUS", west)
	})

	x.step("all is quiet again", joinAllowance{}, func() {})
}

// TestANetworkOfRoutesIsUpgradedToAJoinUnderLoad follows the steps of the guide "Joining a hub". It
// begins with the network of the guide "Several sites", on the last release without a join.
func TestANetworkOfRoutesIsUpgradedToAJoinUnderLoad(t *testing.T) {
	needsACore(t)
	const (
		newsEast = "NEWS at east"
		newsWest = "NEWS at west"
	)
	released := buildReleasedRouter(t, "0.13.0")
	n := newJoinNetwork(t, "COLOSSUS", "GUARDIAN", "NEWS", "SKYNET")
	hub := n.hub
	east := n.newSite("east")
	west := n.newSite("west")
	north := n.newSite("north")
	for _, site := range []*joinRouter{east, west} {
		site.userAdd(t, sitePassword, hub.name)
		hub.logInAt(site)
	}
	hub.run(released)
	for _, site := range []*joinRouter{east, west} {
		site.run(released)
		site.do("add", "*", hub.url(), "--fallback")
		site.do("add", "NEWS", hub.url())
		hub.do("add", "NEWS", site.url())
	}
	hub.do("add", "COLOSSUS", west.url()+"/COLOSSUS")
	west.do("source", "add", "guardian", hub.url()+"/GUARDIAN", "--to", "GUARDIAN", "--detach-when-idle", "--capabilities", "queue")

	x := newJoinTraffic(t, map[string][]string{
		"COLOSSUS": {"COLOSSUS"}, "GUARDIAN": {"GUARDIAN"}, "NEWS": {newsEast, newsWest}, "SKYNET": {"SKYNET"},
	})
	x.startGoService("COLOSSUS", west.dial, "COLOSSUS")
	x.startGoService("GUARDIAN", west.dial, "GUARDIAN", "queue")
	x.startGoService(newsEast, east.dial, "NEWS")
	x.startGoService(newsWest, west.dial, "NEWS")
	x.addGoSender(east, "COLOSSUS", "GUARDIAN", "NEWS")
	x.addGoSender(west, "COLOSSUS", "GUARDIAN", "NEWS")
	x.step("all routers are old", joinAllowance{}, func() {})

	north.join()
	x.startGoService("SKYNET", north.dial, "SKYNET")
	x.addGoSender(north, n.names...)
	x.step("a new site has an old hub", joinAllowance{}, func() {
		eventually(t, "north reports that its hub takes no sites", func() bool {
			return strings.Contains(north.status(), "the hub takes no sites")
		})
	})

	x.step("the hub is upgraded", joinAllowance{failures: true, repeats: true}, func() {
		hub.stop()
		hub.run(routerProgram)
		n.awaitAtHub("SKYNET", north)
	})
	x.addGoSender(east, "SKYNET")
	x.step("old sites reach the new one", joinAllowance{}, func() {})

	// The subscriber of NEWS misses what is accepted while it is disconnected.
	whileStopped := func(news string, others ...string) joinAllowance {
		return joinAllowance{
			failures: true, repeats: true, closed: append(others, news),
			mayMiss: func(destination string, _ joinStream) bool { return destination == news },
		}
	}
	joinAndDeleteRoutes := func(site *joinRouter) {
		site.join()
		site.do("delete", "NEWS", hub.url())
		site.do("delete", "*", hub.url())
		n.awaitAtHub("NEWS", site)
	}
	x.step("west joins", whileStopped(newsWest, "COLOSSUS", "GUARDIAN"), func() {
		west.do("source", "delete", "guardian")
		west.stop()
		hub.do("delete", "COLOSSUS", west.url()+"/COLOSSUS")
		hub.do("delete", "NEWS", west.url())
		joinAndDeleteRoutes(west)
	})
	x.step("only east is old", joinAllowance{}, func() {})

	x.step("east joins", whileStopped(newsEast), func() {
		east.stop()
		hub.do("delete", "NEWS", east.url())
		joinAndDeleteRoutes(east)
	})
	x.step("all sites have joined", joinAllowance{}, func() {})
	if routes := hub.do("list"); strings.Contains(routes, "operator") {
		t.Errorf("the hub still has configured routes:\n%s", routes)
	}
}
