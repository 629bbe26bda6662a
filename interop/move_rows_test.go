//go:build heavy

package interop

import (
	"fmt"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
	"github.com/fingerpost/fingerpost/internal/move"
)

// hardMoves is the brokers and the JMS program that the cases share. Each case has its own router and
// addresses.
type hardMoves struct {
	first, second      *artemis
	old, next, classic carrierEnd
	jms                jmsParties
}

func TestHardMovesAtArtemisAndClassic(t *testing.T) {
	needsACore(t)
	h := hardMoves{first: startArtemis(t), second: startArtemis(t), classic: clientsOf(startEmbedded(t, brokers.Classic), "")}
	h.old = clientsOf(h.first.addr, "")
	h.next = clientsOf(h.second.addr, "")
	h.jms.process = startCommand(t, "Parties", append(compileJMS(t), "Parties", brokers.User, brokers.Password))
	t.Run("the move ends", h.testEnding)
	t.Run("nothing stays", h.testLeftovers)
	t.Run("senders reach their receivers", h.testRelations)
	t.Run("ways back and on", h.testWays)
	t.Run("faults", h.testFaults)
	t.Run("refusals", h.testRefusals)
	t.Run("thousands of queues", h.testThousands) // last, since every later plan would list them
}

// front starts a router whose home is the first Artemis.
func (h hardMoves) front(t *testing.T) homeRouter {
	return startFronting(t, h.old.addr, h.next.addr, h.classic.addr)
}

func (h hardMoves) testEnding(t *testing.T) {
	t.Run("a message that no selector takes", func(t *testing.T) {
		r, w := h.front(t), newWorkload(t)
		h.old.send(t, "queue", "selected", numberedMessages(1)...)
		receiver, err := r.clients().session(t).NewReceiver(within(t), "selected", wantedOnly(10))
		if err != nil {
			t.Fatal(err)
		}
		w.read(t, receiver)
		w.feed(t, r.clients(), "queue", "selected")
		w.awaitMore(t)
		r.move(t, moveOf("selected", h.next.url()), "with 1 carrier.")
		r.wantReceiversAt(t, "selected", h.next.url())
		w.wantAll(t)
		acceptNumbered(t, h.next.consume(t, "queue", "selected"), 1)
	})
	t.Run("a stale reply on a shared queue", func(t *testing.T) {
		r, w := h.front(t), newWorkload(t)
		h.old.send(t, "queue", "replies", numberedMessages(1)...)
		w.poll(t, r.clients(), "replies")
		w.feed(t, r.clients(), "queue", "replies")
		w.awaitMore(t)
		r.move(t, moveOf("replies", h.next.url(), "--accept", "outsiders")) // The two counts of consumers agree only by chance.
		w.wantAll(t)
		acceptNumbered(t, h.next.consume(t, "queue", "replies"), 1)
	})
	t.Run("scheduled messages", func(t *testing.T) {
		r, later := h.front(t), numberedMessages(2)
		later[0].Annotations = amqp.Annotations{"x-opt-delivery-delay": int64(24 * 3600 * 1000)}
		later[1].Annotations = amqp.Annotations{"x-opt-delivery-delay": int64(8000)}
		w := startWorkload(t, r.clients(), "scheduled")
		r.clients().send(t, "queue", "scheduled", later...)
		w.note(w.accepted, "1")
		r.move(t, moveOf("scheduled", h.next.url()))
		r.wantReceiversAt(t, "scheduled", h.next.url())
		w.wantAll(t)
		old := h.first.queue(t, "scheduled")
		eventually(t, "only tomorrow's message waits", func() bool { return old.length(t) == 1 })
	})
	t.Run("a queue that a monitor browses", func(t *testing.T) {
		r := h.front(t)
		jms := h.jms.on(t)
		jms.do(t, "send", r.clients().url(), "queue", "parking")
		jms.do(t, "browse", r.clients().url(), "queue", "parking")
		r.move(t, moveOf("parking", h.next.url()))
		jms.do(t, "listen", h.next.url(), "queue", "parking")
		jms.wantAll(t)
	})
	t.Run("a consumer that acknowledges each 50th message", func(t *testing.T) {
		r := h.front(t)
		jms := h.jms.on(t)
		jms.do(t, "batch", "failover:("+r.clients().url()+")", "queue", "batches")
		jms.do(t, "send", r.clients().url(), "queue", "batches")
		jms.wantAll(t)
		m := r.startMove(t, moveOf("batches", h.next.url())[1:]...)
		var command string
		eventually(t, "move prints a command", func() (isPrinted bool) {
			_, command, isPrinted = strings.Cut(m.log.String(), "close its connection: routectl ")
			return isPrinted && strings.Contains(command, "\n")
		})
		command, _, _ = strings.Cut(command, "\n")
		r.ctl(t, strings.Fields(command)...)
		m.finish(t)
		jms.do(t, "send", r.clients().url(), "queue", "batches")
		jms.wantAll(t)
		r.wantReceiversAt(t, "batches", h.next.url())
	})
	t.Run("a subscriber that left before the router started", func(t *testing.T) {
		h.jms.do(t, "durable", h.old.url(), "topic", "audited")
		h.jms.do(t, "leave")
		r, w := h.front(t), newWorkload(t)
		w.read(t, r.clients().consume(t, "topic", "audited"))
		w.feed(t, r.clients(), "topic", "audited")
		w.awaitMore(t)
		r.wantRefusal(t, moveOf("audited", h.next.url()), "--accept absent-subscriber", `"audit.all"`)
		r.move(t, moveOf("audited", h.next.url(), "--accept", "absent-subscriber"))
		r.wantReceiversAt(t, "audited", h.next.url())
		w.wantAll(t)
	})
}

func (h hardMoves) testLeftovers(t *testing.T) {
	t.Run("queues that no client has used", func(t *testing.T) {
		h.old.send(t, "queue", "app.monthly", numberedMessages(50)...)
		h.old.send(t, "queue", "app.DLQ", numberedMessages(20)...)
		h.old.consume(t, "queue", "app.direct")
		r := h.front(t)
		w := startWorkload(t, r.clients(), "app.in")
		r.move(t, moveOf("app.*", h.next.url()), "unseen", "left out: app.direct", "with 3 carriers.")
		w.wantAll(t)
		acceptNumbered(t, h.next.consume(t, "queue", "app.monthly"), 50)
		acceptNumbered(t, h.next.consume(t, "queue", "app.DLQ"), 20)
	})
	t.Run("a queue of Classic whose consumer is away", func(t *testing.T) {
		r := startFronting(t, h.classic.addr, h.next.addr)
		jms := h.jms.on(t)
		jms.do(t, "send", r.clients().url(), "queue", "away")
		r.move(t, moveOf("away", h.next.url()), "cannot list its queues")
		jms.do(t, "listen", h.next.url(), "queue", "away")
		jms.wantAll(t)
	})
	t.Run("a queue of Classic that no client has used", func(t *testing.T) {
		h.classic.send(t, "queue", "queue://yearly", numberedMessages(20)...)
		startFronting(t, h.classic.addr, h.next.addr).move(t, moveOf("queue://yearly", h.next.url()))
		acceptNumbered(t, h.next.consume(t, "queue", "yearly"), 20)
	})
	t.Run("the count goes to another node", func(t *testing.T) {
		balancer := layCable(t, h.old.addr)
		r := startFronting(t, balancer.addr, h.classic.addr)
		h.next.create(t, "queue", "balanced")
		w := startWorkload(t, r.clients(), "balanced")
		balancer.lead(h.next.addr)
		r.wantRefusal(t, moveOf("balanced", h.classic.url()), "--accept outsiders", "its count is of another queue")
		w.wantAll(t)
	})
	t.Run("a consumer bypasses the router", func(t *testing.T) {
		r := h.front(t)
		w := startWorkload(t, r.clients(), "bypassed")
		w.read(t, h.old.consume(t, "queue", "bypassed"))
		r.wantRefusal(t, moveOf("bypassed", h.next.url()), "--accept outsiders", "bypass the router")
		w.wantAll(t)
	})
	t.Run("a sender bypasses the router", func(t *testing.T) {
		r := h.front(t)
		w := startWorkload(t, r.clients(), "filled")
		w.feed(t, h.old, "queue", "filled")
		r.move(t, moveOf("filled", h.next.url()))
		r.wantReceiversAt(t, "filled", h.next.url())
		w.wantAll(t)
	})
}

func (h hardMoves) testRelations(t *testing.T) {
	t.Run("a subscriber with a wildcard", func(t *testing.T) {
		r, w := h.front(t), newWorkload(t)
		w.read(t, r.clients().consume(t, "topic", "n.#"))
		w.feed(t, r.clients(), "topic", "n.eu")
		w.awaitMore(t)
		r.wantRefusal(t, moveOf("n.eu", h.next.url()), "--accept outsiders", `"n.#"`)
		r.wantRefusal(t, moveOf("n.#", h.next.url()), "--accept outsiders", `"n.eu"`)
		r.wantRefusal(t, moveOf("n.*", h.classic.url()), "--accept lacks", "wildcard")
		r.move(t, moveOf("n.*", h.next.url()))
		r.wantReceiversAt(t, "n.#", h.next.url())
		w.wantAll(t)
	})
	for _, c := range []struct {
		name, topic, pattern string
		isPrepared           bool
	}{
		{"a queue of a topic", "ev", "ev", true},
		{"a queue of a topic that the new broker makes on first use", "made", "made*", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			queue := c.topic + "::" + c.topic + "-billing"
			h.old.create(t, "topic", queue)
			if c.isPrepared {
				h.next.create(t, "topic", queue)
			}
			r := h.front(t)
			jms := h.jms.on(t)
			jms.do(t, "listen", r.clients().url(), "queue", queue)
			jms.do(t, "feed", r.clients().url(), "topic", c.topic)
			jms.awaitMore(t)
			r.move(t, moveOf(c.pattern, h.next.url()))
			r.wantReceiversAt(t, queue, h.next.url())
			jms.awaitMore(t)
			jms.wantAll(t)
		})
	}
	t.Run("a queue of another address", func(t *testing.T) {
		h.old.create(t, "queue", "a::q")
		r, w := h.front(t), newWorkload(t)
		w.read(t, r.clients().consume(t, "queue", "q"))
		w.feed(t, r.clients(), "queue", "a")
		w.awaitMore(t)
		r.move(t, moveOf("a", "q", h.next.url()), "stays: a", h.next.url()+"/a::q")
		r.wantReceiversAt(t, "q", h.next.url())
		w.awaitMore(t)
		w.feed(t, h.next, "queue", "a")
		r.move(t, moveOf("a", "q", h.old.url()))
		r.wantReceiversAt(t, "q", h.old.url())
		w.wantAll(t)
	})
	t.Run("several queues of one address", func(t *testing.T) {
		for _, queue := range []string{"jobs::jobs-1", "jobs::jobs-2", "jobs::jobs-unused"} {
			h.old.create(t, "queue", queue)
		}
		r, w := h.front(t), newWorkload(t)
		w.read(t, r.clients().consume(t, "queue", "jobs::jobs-1"))
		w.read(t, r.clients().consume(t, "queue", "jobs::jobs-2"))
		w.feed(t, r.clients(), "queue", "jobs")
		w.awaitMore(t)
		r.move(t, moveOf("jobs", h.next.url()))
		r.wantReceiversAt(t, "jobs::jobs-1", h.next.url())
		w.read(t, h.next.consume(t, "queue", "jobs::jobs-unused"))
		w.wantAll(t)
	})
	t.Run("a virtual topic", func(t *testing.T) {
		const queue = "Consumer.A.VirtualTopic.v"
		r := startFronting(t, h.classic.addr, h.next.addr)
		jms := h.jms.on(t)
		jms.do(t, "listen", r.clients().url(), "queue", queue)
		jms.do(t, "feed", r.clients().url(), "topic", "VirtualTopic.v")
		jms.awaitMore(t)
		r.wantRefusal(t, moveOf("*VirtualTopic.v", h.next.url(), "--no-carry"), "--accept bindings")
		r.move(t, moveOf("*VirtualTopic.v", h.next.url()), "stays: VirtualTopic.v")
		r.wantReceiversAt(t, queue, h.next.url())
		jms.awaitMore(t)
		jms.wantAll(t)
	})
	t.Run("a virtual topic that also has a subscriber", func(t *testing.T) {
		const queue = "Consumer.A.VirtualTopic.both"
		r, w := startFronting(t, h.classic.addr, h.next.addr), newWorkload(t)
		w.read(t, r.clients().consume(t, "queue", "queue://"+queue))
		r.clients().consume(t, "topic", "topic://VirtualTopic.both")
		w.feed(t, r.clients(), "topic", "topic://VirtualTopic.both")
		w.awaitMore(t)
		for range 2 { // The second finds the queue at the new broker.
			r.move(t, moveOf("*VirtualTopic.both", h.next.url(), "--accept", "no-count"), "stays: VirtualTopic.both")
		}
		r.wantReceiversAt(t, queue, h.next.url())
		w.wantAll(t)
	})
	t.Run("a shared subscription to Classic", func(t *testing.T) {
		r := h.front(t)
		jms := h.jms.on(t)
		jms.do(t, "shared", r.clients().url(), "topic", "work")
		jms.do(t, "shared", r.clients().url(), "topic", "work")
		jms.do(t, "feed", r.clients().url(), "topic", "work")
		r.wantRefusal(t, moveOf("work", h.classic.url()), "--accept lacks", "shared-subscriptions")
		r.move(t, moveOf("work", h.next.url()))
		r.wantReceiversAt(t, "work", h.next.url())
		jms.awaitMore(t)
		jms.wantAll(t)
	})
	t.Run("a delay of Classic to Artemis", func(t *testing.T) {
		r, m := startFronting(t, h.classic.addr, h.next.addr), messageWithID("later")
		m.ApplicationProperties = map[string]any{"AMQ_SCHEDULED_DELAY": int64(60_000)}
		r.clients().send(t, "queue", "queue://delayed", m)
		r.wantRefusal(t, moveOf("delayed", h.next.url()), "--accept lacks", "amq-scheduled-delays")
	})
}

func (h hardMoves) testWays(t *testing.T) {
	t.Run("a move back deletes the carriers", func(t *testing.T) {
		r := h.front(t)
		w := startWorkload(t, r.clients(), "returning")
		r.move(t, moveOf("returning", h.next.url()))
		r.wantCarriers(t, h.old.url())
		r.move(t, moveOf("returning", h.old.url()))
		r.wantCarriers(t, h.next.url())
		r.wantReceiversAt(t, "returning", h.old.url())
		w.feed(t, h.next, "queue", "returning")
		w.wantAll(t)
	})
	t.Run("back from an unfinished move", func(t *testing.T) {
		r := h.front(t)
		w := startWorkload(t, r.clients(), "undecided")
		w.fallBehind(t)
		m := r.startMove(t, moveOf("undecided", h.next.url())[1:]...)
		m.await(t, "undecided", move.Empty)
		w.fallBehind(t)
		m.stop()
		_, back, _ := strings.Cut(m.log.String(), "To go back: ")
		back, _, _ = strings.Cut(back, "\n")
		if back == "" || strings.Contains(back, "--force") {
			t.Fatalf("move has said:\n%s", m.log)
		}
		r.move(t, append([]string{"move"}, wordsOfMove(back)...))
		r.wantReceiversAt(t, "undecided", h.old.url())
		w.wantAll(t)
	})
	t.Run("on to a third broker", func(t *testing.T) {
		r := h.front(t)
		w := startWorkload(t, r.clients(), "onward")
		w.feed(t, h.old, "queue", "onward")
		r.move(t, moveOf("onward", h.next.url()))
		r.move(t, moveOf("onward", h.classic.url()))
		r.wantCarriers(t, h.old.url(), h.next.url())
		r.wantReceiversAt(t, "onward", h.classic.url())
		w.wantAll(t)
		if history := r.ctl(t, "history"); !strings.Contains(history, "move onward "+h.classic.url()) {
			t.Errorf("the history is:\n%s", history)
		}
	})
}

func (h hardMoves) testFaults(t *testing.T) {
	t.Run("the router restarts", func(t *testing.T) {
		r, restart := startRestartable(t, countedHop(t, h.old.addr), countedHop(t, h.next.addr))
		r.ctl(t, "add", "MAIN", h.old.url(), "--mode", "link")
		w := startWorkload(t, r.clients(), "restarted")
		w.fallBehind(t)
		m := r.startMove(t, moveOf("restarted", h.next.url())[1:]...)
		m.await(t, "restarted", move.Empty)
		w.isStopped.Store(true)
		w.senders.Wait()
		r.kill()
		restart()
		w.isStopped.Store(false)
		w.isPaused.Store(false)
		w.read(t, r.clients().consume(t, "queue", "restarted"))
		w.feed(t, r.clients(), "queue", "restarted")
		m.finish(t)
		w.wantAll(t)
		r.wantReceiversAt(t, "restarted", h.next.url())
	})
	t.Run("a member is killed", func(t *testing.T) {
		members := startHomeCluster(t, h.old.addr, h.next.addr)
		r, victim := members[0], members[2]
		early := startWorkload(t, r.clients(), "early")
		victim.move(t, moveOf("early", h.next.url()))

		w := newWorkload(t)
		for i := range 3 {
			w.read(t, members[1].clients().consume(t, "queue", fmt.Sprint("late.", i)))
			w.feed(t, r.clients(), "queue", fmt.Sprint("late.", i))
		}
		w.fallBehind(t)
		m := r.startMove(t, moveOf("late.*", h.next.url())[1:]...)
		m.await(t, "late.0", move.Empty)
		victim.kill()
		w.isPaused.Store(false)
		m.finish(t)
		r.wantReceiversAt(t, "late.0", h.next.url())
		w.wantAll(t)

		early.feed(t, h.old, "queue", "early")
		eventually(t, "status names the member of the carrier", func() bool {
			status, _, _ := r.tryCtl(t, "status")
			return strings.Contains(status, "the member m2 is down")
		})
		r.move(t, moveOf("early", h.next.url()))
		early.wantAll(t)
		r.wantCarriers(t, h.old.url(), h.old.url(), h.old.url(), h.old.url())
	})
	t.Run("the old broker does not answer", func(t *testing.T) {
		r := h.front(t)
		r.clients().send(t, "queue", "frozen", numberedMessages(5)...)
		h.first.freeze()
		defer h.first.thaw()
		r.wantRefusal(t, moveOf("frozen", h.next.url(), "--timeout", "2s"), "--timeout 2s has passed")
		r.wantRefusal(t, moveOf("frozen", h.next.url(), "--no-carry"), "--accept no-count", "try again")
	})
}

func (h hardMoves) testRefusals(t *testing.T) {
	t.Run("a transacted responder that was changed", func(t *testing.T) {
		r := h.front(t)
		jms := h.jms.on(t)
		jms.do(t, "send", r.clients().url(), "queue", "requests")
		jms.do(t, "respond", r.clients().url(), "queue", "requests")
		jms.do(t, "leave")
		jms.do(t, "listen", r.clients().url(), "queue", "requests")
		r.wantRefusal(t, moveOf("requests", h.next.url()), "survey --forget")
		r.ctl(t, "survey", "--forget", "requests")
		r.move(t, moveOf("requests", h.next.url()))
		jms.do(t, "send", r.clients().url(), "queue", "requests")
		jms.wantAll(t)
		r.wantReceiversAt(t, "requests", h.next.url())
	})
	t.Run("a pattern that matches nothing", func(t *testing.T) {
		h.front(t).wantRefusal(t, moveOf("orders", "nothing.*", h.next.url()), `nothing matches "nothing.*"`, "drop it")
	})
	t.Run("a name of 905 characters", func(t *testing.T) {
		r := h.front(t)
		w := startWorkload(t, r.clients(), "long."+strings.Repeat("x", 900))
		r.wantRefusal(t, moveOf("long.*", h.next.url(), "--force"), "the first 500 bytes")
		w.wantAll(t)
	})
}

func (h hardMoves) testThousands(t *testing.T) {
	const queues = 2100 // on three pages of the broker's list
	session := h.old.session(t)
	for i := range queues {
		if _, err := session.NewSender(within(t), fmt.Sprint("many.", i), &amqp.SenderOptions{TargetCapabilities: []string{"queue"}}); err != nil {
			t.Fatal(err)
		}
	}
	h.old.send(t, "queue", "many.999", numberedMessages(1)...)
	r := h.front(t)
	plan := r.ctl(t, moveOf("many.*", h.next.url(), "--dry-run", "-o", "json")...)
	if listed, carried := strings.Count(plan, `"unseen": true`), strings.Count(plan, `"carrier": true`); listed != queues || carried != move.MaxSources {
		t.Errorf("the plan has %d queues and %d carriers:\n%s", listed, carried, plan[max(0, len(plan)-3000):])
	}
	_, errs, status := r.tryCtl(t, moveOf("many.*", h.next.url()+"/missing.$1", "-o", "json")...)
	if status != 1 || !strings.Contains(errs, "amqp:not-found") || strings.Count(errs, "\n") > 20 {
		t.Errorf("a move to missing queues has the status %d, want 1 and amqp:not-found in at most 20 lines:\n%.3000s", status, errs)
	}
	if list := r.ctl(t, "list"); strings.Contains(list, "many") {
		t.Errorf("after the failed move, want no route for many in:\n%.3000s", list)
	}
}
