//go:build heavy && linux

package interop

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
)

// awaitStatus waits until routectl status prints all the texts.
func (r *router) awaitStatus(t *testing.T, texts ...string) {
	t.Helper()
	for _, text := range texts {
		eventually(t, "status says "+text, func() bool {
			out, _, _ := r.tryCtl(t, "status")
			return strings.Contains(out, text)
		})
	}
}

func TestAfterABlipClientsMeetOrStatusWarns(t *testing.T) {
	blip := func(addr string, staysTogether bool, route func(x *lanTrial, active, standby lanPeer)) func(*testing.T, *lan) {
		return amqpCase(func(x *lanTrial) {
			active, standby := x.addBroker(), x.addBroker()
			route(x, active, standby)
			old := x.send(addr, "q", 100)
			x.awaitWork(active)
			active.cut()
			x.wantWithin(hostLosesPower.limit, "the standby has work", standby.hasWork)
			consumer := x.receive(x.connect(addr), "jobs")
			active.restore()
			x.wantWithin(15*time.Second, "the metrics count the standby", func() bool {
				return strings.Contains(httpGet(x.t, "http://"+trialHTTP+"/metrics"), "fingerpost_standbys_in_use 1")
			})
			x.router.awaitStatus(x.t, "stranded", active.ip, standby.ip)
			meets := lanPeer{lanHost: standby.lanHost, lanInbox: consumer}
			if !staysTogether {
				meets = lanPeer{lanHost: active.lanHost, lanInbox: x.receive(x.connect(active.addr(5672)), "jobs")}
			}
			fresh := x.send(addr, "jobs", 100)
			x.awaitWork(meets)
			tally, _ := x.finish(fresh, meets)
			x.wantOnly(tally)
			tally, _ = x.finish(old, active, standby)
			x.wantOnly(tally, outcomeUnknown)
		})
	}
	onLANs(t, lanCases{
		"a failover address": blip(trialHomeAddr, true, func(x *lanTrial, active, standby lanPeer) {
			x.route(failoverConfig(active, standby), groupOf("MAIN", "mode=link", active.url()))
		}),
		"homes": blip(trialHomeAddr, false, func(x *lanTrial, active, standby lanPeer) {
			x.route("", groupOf("MAIN", "mode=link ; pick=first", active.url(), standby.url()))
		}),
		"link routes": blip(trialAddr, false, func(x *lanTrial, active, standby lanPeer) {
			x.route("", groupOf("%", "mode=link ; pick=first", active.url(), standby.url()))
		}),
	})
}

// routesWithoutNotes returns the sorted lines of the table, without the notes of retirements.
func (r *router) routesWithoutNotes(t *testing.T) []string {
	t.Helper()
	text := regexp.MustCompile(`, note: "retired [^"]*"`).ReplaceAllString(r.ctl(t, "store", "-"), "")
	return slices.Sorted(strings.Lines(text))
}

func TestManualWayBackAtArtemis(t *testing.T) {
	t.Parallel()
	first, standby := startArtemis(t), startArtemis(t)
	a, b := "amqp://"+first.addr, "amqp://"+standby.addr
	for _, name := range []string{"links", "homes"} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			s.free["5682"], s.free["5692"] = portOf(first.addr), portOf(standby.addr)
			r := s.frontForMove("")
			for _, group := range []string{"MAIN", map[string]string{"homes": "MAIN", "links": "links.*"}[name]} {
				r.ctl(t, "delete-pattern", group)
				r.ctl(t, "add", group, a, "--mode", "link", "--pick", "first")
				r.ctl(t, "add", group, b, "--mode", "link", "--pick", "first")
			}
			before := r.routesWithoutNotes(t)
			clients := clientsOf(s.elsewhere("127.0.0.1:5672"), "")

			first.kill()
			queue, topic := startWorkload(t, clients, name+".in"), newWorkload(t)
			options := &amqp.ReceiverOptions{Name: "audit", Credit: 200, SourceCapabilities: []string{"topic"}}
			if name == "homes" { // Its subscription stays at the standby, so this case comes last.
				options.SourceDurability = amqp.DurabilityUnsettledState
				options.SourceExpiryPolicy = amqp.ExpiryPolicyNever
			}
			subscriber, err := clients.session(t).NewReceiver(within(t), name+".news", options)
			if err != nil {
				t.Fatal(err)
			}
			topic.read(t, subscriber)
			topic.feed(t, clients, "topic", name+".news")
			newWorkload(t).feed(t, clients, "topic", name+".unread")
			clients.send(t, "queue", name+".stored", numberedMessages(50)...)
			first.run(t)
			r.awaitStatus(t, "stay at the standby "+b+" although "+a)
			queue.feed(t, clients, "queue", name+".in")
			eventually(t, "messages are stranded", func() bool { _, missing := queue.count(t); return missing > 20 })

			steps := shellBlocks(t, "failing-back.md", "")
			if name == "links" {
				steps = []string{steps[0], steps[1], steps[4], steps[3]}
			} else {
				steps = steps[:4]
			}
			adapt := strings.NewReplacer("app.", name+".",
				"routectl move", "routectl move --observed 0s --quiet 1s", "routectl retire", "routectl retire --observed 0s --quiet 1s")
			r.follow(adapt.Replace(strings.Join(steps, "")))

			r.wantReceiversAt(t, name+".in", a)
			queue.wantAll(t)
			topic.wantAll(t)
			acceptNumbered(t, clients.consume(t, "queue", name+".stored"), 50)
			r.wantCarriers(t)
			r.awaitStatus(t, "no problems")
			if links := r.ctl(t, "links"); strings.Contains(links, "moving") {
				t.Errorf("links are still moving:\n%s", links)
			}
			if after := r.routesWithoutNotes(t); !slices.Equal(after, before) {
				t.Errorf("the table was %q, and is %q", before, after)
			}

			first.kill()
			again := startWorkload(t, clientsOf(s.elsewhere("127.0.0.1:5672"), ""), name+".in")
			r.wantReceiversAt(t, name+".in", b)
			again.wantAll(t)
			first.run(t)
		})
	}
}

func TestSendersLeaveAPartedRabbitMQNode(t *testing.T) {
	t.Parallel()
	nodes, s := startRabbitCluster(t, 3), newStage(t)
	for i, node := range nodes {
		s.free[fmt.Sprint(5682+i)] = portOf(node.addr)
	}
	queue, parted := nodes[1].queue(t, "quorum"), nodes[0]
	r, front := s.front(), s.elsewhere("127.0.0.1:5672")
	r.follow(block(t, frontingGuide, "## A cluster", "sh"))
	r.prepareMove("")
	r.ctl(t, "add", "jobs", queue.via(parted.addr))
	session, err := openSession(t.Context(), s.elsewhere("127.0.0.1:5673"))
	if err != nil {
		t.Fatal(err)
	}
	byRoute := attachSender(t, session, "jobs")
	wantOutcome(t, byRoute, messageWithID("before"), "accepted")
	w := newWorkload(t)
	routed := w.startReturning(t, front, queue.address(), 6)
	balanced := w.startReturning(t, balanceNodes(t, nodes), queue.address(), 6)

	// With a wrong cookie the node cannot meet the others again, and still takes clients.
	parted.ctl(t, "eval", "[{erlang:set_cookie(N, parted), erlang:disconnect_node(N)} || N <- nodes()].")
	outcomes := sendAll(t, byRoute, messageWithID("during"))
	ours, theirs := routed.awaitEach(t), balanced.awaitEach(t)
	t.Logf("the longest pause is %v, and %v behind HAProxy", ours, theirs)
	if ours > theirs+reconnectAfter*3/2 { // Either may give a client the parted node once more.
		t.Error("clients pause longer than behind HAProxy")
	}
	r.awaitStatus(t, "its address "+parted.addr)
	wantAllOutcomes(t, "by the message route", inWords(outcomes()), "accepted")
	w.wantAll(t)
}
