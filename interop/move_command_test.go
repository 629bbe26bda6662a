//go:build heavy

package interop

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
	"github.com/fingerpost/fingerpost/internal/move"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// testdata/jms/Estate.java runs through three members while its addresses move four times.
func TestAnEstateMovesByOneCommand(t *testing.T) {
	needsACore(t)
	const addresses = 47
	java, first, second := compileJMS(t), startArtemis(t), startArtemis(t)
	members := startHomeCluster(t, first.addr, second.addr)
	r, command := members[0], append(java, "Estate", brokers.User, brokers.Password)
	for _, m := range members {
		command = append(command, "amqp://"+m.front)
	}
	app := numbers{startCommand(t, "Estate", command)}
	app.awaitMore(t, 500)

	startMove := func(to *artemis) *moving { return r.startMove(t, "app.*", "amqp://"+to.addr, "--observed", "1s") }
	moveWith := func(name string, from, to *artemis, take func()) {
		old := from.queue(t, "app.q0")
		app.tell(t, "slow")
		eventually(t, "the old broker has a backlog", func() bool { return old.length(t) > 20 })
		began := time.Now()
		take()
		t.Logf("%s: %v", name, time.Since(began).Round(time.Second))
		var report survey.Report
		if err := json.Unmarshal([]byte(r.ctl(t, "survey", "app.*", "-o", "json")), &report); err != nil || len(report.Addresses) != addresses {
			t.Fatalf("%s: %d addresses: %v", name, len(report.Addresses), err)
		}
		for _, a := range report.Addresses {
			for _, e := range slices.Concat(a.Senders, a.Receivers) {
				if e.Links > 0 && e.Hop != "amqp://"+to.addr {
					t.Errorf("%s: %s has links at %s", name, a.Address, e.Hop)
				}
			}
			if n := old.counter(t, "address."+a.Address, "messageCount"); n > 0 {
				t.Errorf("%s: %s has %d messages at the old broker", name, a.Address, n)
			}
		}
		if n := old.counter(t, "queue.DLQ", "messageCount"); n > 0 {
			t.Errorf("%s: %d dead letters", name, n)
		}
		app.awaitMore(t, 200)
	}

	plan := r.ctl(t, "move", "app.*", "amqp://"+second.addr, "--observed", "1s", "--dry-run")
	if !strings.Contains(plan, "2. receivers of app.in, with senders of app.out") {
		t.Fatalf("the plan is:\n%s", plan)
	}
	moveWith("at once", first, second, func() {
		m := startMove(second)
		m.await(t, "app.q0", move.Empty)
		app.tell(t, "fast")
		m.finish(t)
	})
	moveWith("back, with routectl killed in each step", second, first, func() {
		for _, step := range []move.Step{move.Check, move.Senders, move.Empty, move.Receivers} {
			m := startMove(first)
			m.await(t, "app.q0", step)
			m.kill()
			if step == move.Empty {
				app.tell(t, "fast")
			}
		}
		startMove(first).finish(t)
	})
	moveWith("with a frozen member", first, second, func() {
		m, frozen := startMove(second), members[1]
		m.await(t, "app.q0", move.Senders)
		frozen.freeze()
		defer time.AfterFunc(15*time.Second, frozen.thaw).Stop()
		defer frozen.thaw()
		app.tell(t, "fast")
		m.finish(t)
	})
	app.wantEachOnce(t)
}

func TestATopicDoesNotLeaveUnseenClientsOfOtherProtocols(t *testing.T) {
	t.Parallel()
	first, second := startArtemis(t), startArtemis(t)
	r := startFronting(t, first.addr, second.addr)
	r.clients().consume(t, "queue", "jobs")
	r.clients().consume(t, "topic", "news")
	move := func(address string, more ...string) []string {
		return append([]string{"move", address, "amqp://" + second.addr, "--observed", "0s", "--quiet", "1s"}, more...)
	}
	r.move(t, move("jobs"))
	r.wantRefusal(t, move("news", "--accept", "outsiders"), "--accept other-protocols")
	r.move(t, move("news", "--accept", "other-protocols"))
}

// Classic gives no count, and tells JMS clients to write prefixes.
func TestAQueueMovesFromClassicToArtemis(t *testing.T) {
	t.Parallel()
	java, classic, b := compileJMS(t), startEmbedded(t, brokers.Classic), startArtemis(t)
	r := startHomeRouter(t, classic, b.addr)
	app := numbers{startCommand(t, "Numbers", append(java, "Numbers", "amqp://"+r.front, brokers.User, brokers.Password, "orders", "spring"))}
	app.awaitMore(t, 50)
	arguments := []string{"orders", "amqp://" + b.addr, "--observed", "0s", "--quiet", "2s"}
	if out, _, status := r.tryCtl(t, append([]string{"move"}, arguments...)...); status != 1 || !strings.Contains(out, "gives no count") {
		t.Fatalf("status %d:\n%s", status, out)
	}
	app.tell(t, "slow")
	eventually(t, "there is a backlog", func() bool { c := app.tell(t, "count"); return c.Sent > c.Received+100 })
	m := r.startMove(t, append(arguments, "--force")...)
	m.await(t, "orders", move.Empty)
	app.tell(t, "fast")
	m.finish(t)
	if n := b.queue(t, "orders").consumers(t); n != 2 {
		t.Errorf("Artemis has %d consumers", n)
	}
	app.wantEachOnce(t)
}

// The configuration and the command are those of the guide.
func TestManualMoveBetweenVirtualHosts(t *testing.T) {
	t.Parallel()
	const heading = "## RabbitMQ"
	sdk, b, s := buildSDK(t), startRabbit(t), newStage(t)
	if got := startCommand(t, "declare", []string{sdk, "shop", b.addr, brokers.User, brokers.Password}).ask(t, "declare"); got != "declared twice" {
		t.Fatalf("got %v, want declared twice", got)
	}
	s.free["5682"] = portOf(b.addr)
	r := s.frontForMove(strings.ReplaceAll(block(t, movingGuide, heading, "yaml"), "vhost:green", "vhost:t1"))
	app := numbers{startCommand(t, "shop", []string{sdk, "shop", s.elsewhere("127.0.0.1:5672"), brokers.User, brokers.Password})}
	app.tell(t, "start")
	app.awaitMore(t, 50)

	if out, _, status := r.tryCtl(t, "move", "/queues/*", "amqp://green", "--observed", "0s"); status != 1 || !strings.Contains(out, "/exchanges/shop: clients outside") {
		t.Fatalf("status %d:\n%s", status, out)
	}
	old, fresh := &rabbitQueue{b, "/", "orders"}, &rabbitQueue{b, "t1", "orders"}
	app.tell(t, "slow")
	eventually(t, "there is a backlog", func() bool { return old.length(t) > 100 })
	command := strings.Replace(block(t, movingGuide, heading, "sh"), "amqp://127.0.0.1:5692", "amqp://green", 1)
	m := r.startMove(t, append(wordsOfMove(command), "--observed", "0s")...)
	m.await(t, "/queues/orders", move.Empty)
	eventually(t, "the new queue grows", func() bool { return fresh.length(t) > 50 })
	app.tell(t, "fast")
	m.finish(t)
	app.wantEachOnce(t)
	if n := old.length(t); n != 0 {
		t.Errorf("the old queue has %d messages", n)
	}
	eventually(t, "status says where the application's new bindings go", func() bool {
		out, _, _ := r.tryCtl(t, "status")
		return strings.Contains(out, "new bindings go to the wrong broker") && strings.Contains(out, "routectl retire amqp://"+b.addr+" amqp://green")
	})
}

// The guide's first move, after one that the new broker refuses and one that is taken back.
func TestManualMoveBetweenArtemisBrokers(t *testing.T) {
	t.Parallel()
	java, first, second, s := compileJMS(t), startArtemis(t), startArtemis(t), newStage(t)
	s.free["5682"], s.free["5692"] = portOf(first.addr), portOf(second.addr)
	r := s.frontForMove("")
	app := numbers{startCommand(t, "Numbers", append(java, "Numbers", s.elsewhere("amqp://127.0.0.1:5672"), brokers.User, brokers.Password, "app.orders", "plain"))}
	app.awaitMore(t, 50)

	if plan := r.ctl(t, "move", "app.*", "amqp://"+ports.Reserve(t), "--observed", "0s", "--dry-run"); !strings.Contains(plan, "cannot be reached") {
		t.Errorf("the plan for a broker that is down:\n%s", plan)
	}
	before := r.ctl(t, "store", "-")
	out, _, status := r.tryCtl(t, "move", "app.*", second.url("missing.$1"), "--observed", "0s")
	if status != 1 || !strings.Contains(out, "amqp:not-found") || r.ctl(t, "store", "-") != before {
		t.Fatalf("status %d:\n%s", status, out)
	}

	app.tell(t, "slow")
	eventually(t, "there is a backlog", func() bool { return first.queue(t, "app.orders").length(t) > 500 })
	command := append(wordsOfMove(s.elsewhere(moveCommand.FindString(block(t, movingGuide, "## 3. Move", "sh")))), "--observed", "0s")
	out, _, status = r.tryCtl(t, slices.Concat([]string{"move"}, command, []string{"--timeout", "5s"})...)
	_, back, _ := strings.Cut(out, "To go back: ")
	if status != 1 || back == "" {
		t.Fatalf("status %d:\n%s", status, out)
	}
	r.ctl(t, append([]string{"move"}, wordsOfMove(back)...)...)
	app.tell(t, "fast")
	app.awaitMore(t, 50)

	r.startMove(t, command...).finish(t)
	app.wantEachOnce(t)
}

func TestAPlanForTenThousandAddresses(t *testing.T) {
	needsACore(t)
	if ranWithoutRace(t) {
		return
	}
	const addresses = 10_000
	b := startRouter(t, "broker", "* --> null")
	front, control, dir := ports.Reserve(t), ports.Reserve(t), t.TempDir()
	writeTexts(t, dir, map[string]string{"router.yaml": fmt.Sprintf(`listeners: [{url: "amqp://%s", home: MAIN}, {url: "amqp://%s"}]`, front, control)})
	r := startRouterIn(t, dir, control)
	r.ctl(t, "add", "MAIN", b.url(), "--mode", "link")
	_, session, err := dialSession(t.Context(), "amqp://"+front)
	if err != nil {
		t.Fatal(err)
	}
	sender := attachSender(t, session, "")
	for i := range addresses {
		m := messageWithID("m")
		m.Properties.To = new(fmt.Sprint("app.", i))
		wantOutcome(t, sender, m, "accepted")
	}
	command := []string{"move", "app.*", startRouter(t, "new", "* --> null").url(), "--kind", "queue", "--force", "--quiet", "1s"}
	began := time.Now()
	if plan := r.ctl(t, append(command, "--dry-run")...); !strings.HasPrefix(plan, fmt.Sprint(addresses, " queues")) || strings.Count(plan, "\n") > 100 {
		t.Fatalf("the plan has %d lines", strings.Count(plan, "\n"))
	}
	t.Logf("the plan: %v", time.Since(began))
	r.startMove(t, command[1:]...).finish(t)
	t.Logf("the plan and the move: %v", time.Since(began))
	if history := r.ctl(t, "history"); strings.Count(history, "\n") > 20 {
		t.Errorf("the edits are not batched:\n%s", history)
	}
}

// moving is a running routectl move.
type moving struct{ *process }

func (r *router) startMove(t *testing.T, arguments ...string) *moving {
	t.Helper()
	return &moving{start(t, "routectl move", routectlProgram, slices.Concat([]string{"--url", r.url(), "move", "-o", "json"}, arguments)...)}
}

// await reads until an address has reached a step.
func (m *moving) await(t *testing.T, address string, step move.Step) {
	t.Helper()
	steps := []move.Step{move.Check, move.Senders, move.Empty, move.Receivers, move.Done}
	for {
		var s move.Status
		line := m.line()
		if err := json.Unmarshal([]byte(line), &s); err != nil {
			t.Fatalf("%q: %v\n%s", line, err, m.readRest())
		}
		if s.Address == address && slices.Index(steps, s.Step) >= slices.Index(steps, step) {
			return
		}
	}
}

// readRest returns the last lines of the output, when that has ended or has taken too long.
func (m *moving) readRest() string {
	defer time.AfterFunc(3*patience, func() { m.cmd.Process.Kill() }).Stop()
	var lines []string
	for line := range m.lines {
		lines = append(lines, line)
	}
	return strings.Join(lines[max(0, len(lines)-60):], "\n")
}

func (m *moving) finish(t *testing.T) {
	t.Helper()
	rest := m.readRest()
	if status := m.wait(); status != 0 {
		t.Fatalf("routectl move: status %d:\n%s", status, rest)
	}
}

// wantEachOnce stops the senders, and checks that every message has arrived once.
func (p numbers) wantEachOnce(t *testing.T) {
	t.Helper()
	p.awaitMore(t, 50)
	sent := p.tell(t, "stop").Sent
	eventually(t, "every message has arrived", func() bool { return p.tell(t, "count").Received >= sent })
	got := p.tell(t, "count")
	if want := (numberCounts{Sent: sent, Received: sent, FirstMissing: sent, Connections: got.Connections}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	t.Logf("%d messages have arrived once", sent)
}
