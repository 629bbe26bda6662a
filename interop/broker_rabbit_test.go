//go:build heavy

package interop

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
)

// TestRabbitMQ4 runs the router in front of one real broker. Each subtest has its own router and
// queues, so it can be run alone.
func TestRabbitMQ4(t *testing.T) {
	t.Parallel()
	b := startRabbit(t)
	run := func(name string, test func(*testing.T, *rabbit)) {
		t.Run(name, func(t *testing.T) { test(t, b) })
	}
	runOnQueues := func(name string, test func(*testing.T, *rabbit, *rabbitQueue)) {
		for _, kind := range []string{"classic", "quorum"} {
			t.Run(name+"/"+kind, func(t *testing.T) { test(t, b, b.queue(t, kind)) })
		}
	}
	runOnQueues("plain/messages of every client arrive", rabbitTakesFromAll)
	run("plain/outcomes come back", rabbitOutcomes)
	runOnQueues("plain/dead letters", rabbitKeepsDeadLetters)
	run("plain/publishes and events into a full queue", rabbitTakesAcknowledgedMessages)

	runOnQueues("poison/one among 21", rabbitPoisonAmongGood)
	runOnQueues("poison/one among 21 large ones", rabbitLargePoisonAmongGood)
	runOnQueues("poison/two in a row", rabbitTwoPoisons)
	runOnQueues("poison/alone", rabbitLonePoison)
	runOnQueues("poison/released before the detach", rabbitReleasedPoison)
	runOnQueues("poison/another user's id", rabbitForeignUserID)
	run("poison/a malformed target", rabbitMalformedTarget)

	runOnQueues("outage/the socket is cut", rabbitSocketCut)
	runOnQueues("outage/the connection is forced closed", rabbitForcedClose)
	runOnQueues("outage/the queue is deleted", rabbitQueueDeleted)
	run("outage/a disk alarm", rabbitDiskAlarm)

	runOnQueues("truncation/too large", rabbitTooLarge)
	runOnQueues("truncation/inside a data section", rabbitCutInsideSection)
	runOnQueues("truncation/between data sections", rabbitCutBetweenSections)
	runOnQueues("truncation/streaming off", rabbitWithoutStreaming)

	run("return/by the shovel", rabbitShovelReturns)
	run("return/a loop by the shovel", rabbitShovelLoops)
	run("return/a shovel reads a topic", rabbitShovelReadsATopic)
	run("return/loops by a worker", rabbitWorkerLoops)

	runOnQueues("source/delivers in order", rabbitSourceDelivers)
	runOnQueues("source/the router is killed", rabbitSourceSurvivesAKill)
	runOnQueues("source/a rejection pauses it", rabbitSourcePauses)
	runOnQueues("source/a loop pauses it", rabbitSourceLoops)
	runOnQueues("source/a delay queue", rabbitDelaysRetries)
	runOnQueues("source/a selector", rabbitSourceSelector)
	runOnQueues("source/a message is too large", rabbitSourceTooLarge)
	run("source/an outage of the receivers", rabbitSourceShortOutage)
	run("source/heals by itself", rabbitSourceHeals)
	run("pull/restarts lose nothing", rabbitSourceRestarts)
	run("pull/a high delivery count", rabbitSourceWarnsOfRedeliveries)
	run("pull/priorities", rabbitSourceKeepsPriorities)
	runOnQueues("pull/the source is deleted", rabbitSourceIsDeleted)
	runOnQueues("pull/into a full queue", rabbitSourceMeetsAFullQueue)
	run("pull/a consumer answers modified", rabbitSourceMeetsModified)
	run("pull/a single active consumer", rabbitSourceStandsByForAnotherConsumer)
	runOnQueues("pull/a job that nobody takes stays", rabbitKeepsUntakenJobs)
	run("pull/a stream", rabbitSourceOnAStream)
	run("pull/there and back again", rabbitQueueMovesBackAndForth)

	run("settings/virtualHost", rabbitVirtualHost)
	run("settings/idleTimeout finds a silent hop", rabbitSilentHop)
	run("settings/idleTimeout keeps a quiet hop", rabbitQuietHop)
	run("settings/capabilities and durability", rabbitTargetColumns)
	run("settings/encode", rabbitEncodedKeys)
	run("settings/a hop without a name", rabbitAnonymousLink)

	run("refusals", rabbitRefusals)

	run("outage/the broker restarts and crashes", rabbitRestarts)
}

func rabbitTakesFromAll(t *testing.T, b *rabbit, q *rabbitQueue) {
	r := b.router(t, "JOBS", q.url())
	var want, have []got
	for _, kind := range allClients {
		batch := batchOf{address: "JOBS", to: "JOBS", id: kind, count: 10, sizes: []int{0, 10, 5_000, 200_000, 2 << 20}}
		wantAllOutcomes(t, kind, sendBy(t, kind, r.url(), batch), "accepted")
		want = append(want, batch.want()...)
	}
	for _, m := range q.drain(t) {
		have = append(have, gotOf(m))
	}
	sameMessages(t, "the queue", have, want)
}

// A full queue rejects. A message for a link that the broker refuses is released when its time is
// over, and other messages pass in the meantime.
func rabbitOutcomes(t *testing.T, b *rabbit) {
	jobs, small := b.queue(t, "classic"), b.newName("/")
	small.declare(t, map[string]any{"x-max-length": 1, "x-overflow": "reject-publish"})
	r := b.router(t, "JOBS", jobs.url(), "SMALL", small.url(), "NO-SUCH", b.newName("/").url()+" ; timeout=3s")

	toSmall := senderTo(t, r, "SMALL")
	wantOutcome(t, toSmall, messageWithID("fits"), "accepted")
	wantOutcome(t, toSmall, messageWithID("does not fit"), "rejected amqp:resource-limit-exceeded")

	lost := sendAll(t, senderTo(t, r, "NO-SUCH"), messageWithID("lost"))
	others := startSteady(t, r, "JOBS")
	wantAllOutcomes(t, "to a missing queue", inWords(lost()), "released")
	others.wantAllStored(t, jobs, 1)
}

func rabbitVirtualHost(t *testing.T, b *rabbit) {
	q := b.newName("t1")
	q.declare(t, map[string]any{"x-queue-type": "quorum"})
	r := startBrokerRouter(t, rows("JOBS", q.url()), rabbitHop(b.addr, "tenant", `virtualHost: "vhost:t1"`))
	wantOutcome(t, senderTo(t, r, "JOBS"), messageWithID("job"), "accepted")
	q.wantHeld(t, "job")
}

// startWithStandby runs a router that prefers the queue first, through a cable, to the queue standby.
func startWithStandby(t *testing.T, b *rabbit) (r *router, c *cable, first, standby *rabbitQueue) {
	t.Helper()
	c, first, standby = layCable(t, b.addr), b.queue(t, "classic"), b.queue(t, "classic")
	r = startBrokerRouter(t, rows("JOBS", first.via(c.addr)+" ; pick=first", "JOBS", standby.url()+" ; pick=first"),
		rabbitHop(c.addr, "carrot", "idleTimeout: 2s"), rabbitHop(b.addr, "carrot"))
	return r, c, first, standby
}

// Without idleTimeout the message would wait for 20 s, until the hop counts as mute.
func rabbitSilentHop(t *testing.T, b *rabbit) {
	r, c, first, standby := startWithStandby(t, b)
	sender := senderTo(t, r, "JOBS")
	wantOutcome(t, sender, messageWithID("before"), "accepted")

	c.lead(listenSilently(t))
	c.mu.Lock()
	for s := range c.strands {
		s.swallow(patience)
	}
	c.mu.Unlock()
	began := time.Now()
	wantOutcome(t, sender, messageWithID("in flight"), "accepted")
	t.Logf("the standby took over after %v", time.Since(began))
	wantOutcome(t, sender, messageWithID("after"), "accepted")
	first.wantHeld(t, "before")
	standby.wantHeld(t, "in flight", "after")
}

func rabbitQuietHop(t *testing.T, b *rabbit) {
	r, c, first, standby := startWithStandby(t, b)
	sender := senderTo(t, r, "JOBS")
	wantOutcome(t, sender, messageWithID("before"), "accepted")
	time.Sleep(7 * time.Second) // more than three idle time-outs, with heartbeats only
	wantOutcome(t, sender, messageWithID("after"), "accepted")
	c.mu.Lock()
	_, kept := c.strands[c.first]
	c.mu.Unlock()
	if !kept {
		t.Error("the first connection to the hop was closed")
	}
	first.wantHeld(t, "before", "after")
	standby.wantHeld(t)
}

// For an address of the older form /queue/NAME, RabbitMQ declares the queue, and makes it durable
// if the target is. It ignores capabilities, so the test reads them from the wire.
func rabbitTargetColumns(t *testing.T, b *rabbit) {
	c, q := layCable(t, b.addr), b.newName("/")
	address := "/queue/" + q.name
	r := startBrokerRouter(t, rows("JOBS", "amqp://"+c.addr+"/"+address+" ; capabilities=queue ; durability=unsettled-state"),
		rabbitHop(c.addr, "carrot"))
	wantOutcome(t, senderTo(t, r, "JOBS"), messageWithID("job"), "accepted")
	if declared := q.manage(t, "GET", amqp.Null{}); declared["durable"] != true {
		t.Errorf("the queue is not durable: %v", declared)
	}
	q.wantHeld(t, "job")

	sent := targetSent(t, c, address)
	if durable := sent.number(1); durable != 2 {
		t.Errorf("the target's durable field is %d, want 2 (unsettled-state)", durable)
	}
	if capabilities := fmt.Sprintf("%s", sent.at(6)); !strings.HasSuffix(capabilities, "queue") {
		t.Errorf("the target's capabilities are %q, want queue", capabilities)
	}
}

// targetSent returns the fields of the target that the cable's first connection attached to.
func targetSent(t *testing.T, c *cable, address string) *frame {
	t.Helper()
	c.mu.Lock()
	said := bytes.NewReader(bytes.Clone(c.said))
	c.mu.Unlock()
	for {
		f, err := readWhole(said, make([]byte, 8))
		if err != nil {
			t.Fatalf("no link was attached to %s: %v", address, err)
		}
		if codeOf(f[8:]) != attach {
			continue
		}
		performative, _, err := decode(f[8:])
		if err != nil {
			t.Fatal(err)
		}
		terminus := (&frame{fields: performative.(tagged).value.([]any)}).at(6)
		if have, _ := addressOf(terminus); have == address {
			return &frame{fields: terminus.(tagged).value.([]any)}
		}
	}
}

// RabbitMQ offers ANONYMOUS-RELAY and routes by each message's to.
func rabbitAnonymousLink(t *testing.T, b *rabbit) {
	classic, quorum := b.queue(t, "classic"), b.queue(t, "quorum")
	sender := senderTo(t, b.router(t, "*", "amqp://"+b.addr), "")
	for _, send := range []struct{ to, want string }{
		{classic.address(), "accepted"},
		{"JOBS", "rejected amqp:precondition-failed"},
		{quorum.address(), "accepted"},
	} {
		m := messageWithID(send.to)
		m.Properties.To = &send.to
		wantOutcome(t, sender, m, send.want)
	}
	classic.wantHeld(t, classic.address())
	quorum.wantHeld(t, quorum.address())
}

func rabbitRefusals(t *testing.T, b *rabbit) {
	q, missing := b.queue(t, "classic"), b.newName("/")
	wrongPassword := strings.Replace(rabbitHop(b.addr, "carrot"), ": password", ": wrong-password", 1)
	for _, c := range []struct {
		name, address, hop string
		want               []string
	}{
		{"a missing queue", missing.url(), rabbitHop(b.addr, "carrot"), []string{"amqp:not-found", "no queue '" + missing.name + "'"}},
		{"no permission", q.url(), rabbitHop(b.addr, "reader"), []string{"amqp:unauthorized-access", "refused for user 'reader'"}},
		// A SASL outcome has only a code, so the router supplies the condition and the text.
		{"a wrong password", q.url(), wrongPassword, []string{"amqp:unauthorized-access", "authentication failed"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := startBrokerRouter(t, rows("JOBS", c.address+" ; timeout=8s"), c.hop)
			waiting := sendAll(t, senderTo(t, r, "JOBS"), messageWithID("job"))
			shows := func(text string) bool {
				for _, want := range c.want {
					if !strings.Contains(text, want) {
						return false
					}
				}
				return true
			}
			var text, asJSON string
			defer func() { t.Logf("routectl hops:\n%s%s", text, asJSON) }()
			eventually(t, fmt.Sprintf("routectl hops shows %q", c.want), func() bool {
				text, asJSON = r.ctl(t, "hops"), r.ctl(t, "hops", "-o", "json")
				return shows(text) && shows(asJSON)
			})
			var hops []struct{ State string }
			if err := json.Unmarshal([]byte(asJSON), &hops); err != nil || len(hops) != 1 || hops[0].State == "connected" {
				t.Errorf("want one hop whose state is not connected, got %v, %v", hops, err)
			}
			wantAllOutcomes(t, "to a hop that refuses", inWords(waiting()), "released")
		})
	}
}

// listenSilently returns an address where connections succeed and nothing ever answers.
func listenSilently(t *testing.T) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	return ln.Addr().String()
}
