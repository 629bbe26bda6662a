//go:build heavy

package interop

import (
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// Each test takes an estate from its first route to a stopped old broker, under traffic.

// wantNoneLost stops the senders after a while, and waits until all their messages have arrived.
func (p numbers) wantNoneLost(t *testing.T) {
	t.Helper()
	p.tell(t, "fast")
	p.awaitMore(t, 50)
	sent := p.tell(t, "stop").Sent
	eventually(t, "every message has arrived", func() bool { return p.tell(t, "count").FirstMissing >= sent })
	t.Logf("%d messages have arrived", sent)
}

func (p numbers) fallBehind(t *testing.T) {
	t.Helper()
	p.awaitMore(t, 30)
	p.tell(t, "slow")
	eventually(t, "there is a backlog", func() bool { c := p.tell(t, "count"); return c.Sent > c.FirstMissing+80 })
}

func TestAnArtemisIsRetired(t *testing.T) {
	t.Parallel()
	java, first, second := compileJMS(t), startArtemis(t), startArtemis(t)
	old, next := carrierEnd{session: first.session}, carrierEnd{session: second.session}
	old.send(t, "queue", "app.monthly", numberedMessages(50)...)
	old.send(t, "queue", "DLQ", numberedMessages(20)...)
	members := startHomeCluster(t, first.addr, second.addr)
	r, command := members[0], append(java, "Retiring", "artemis", brokers.User, brokers.Password)
	for _, m := range members {
		command = append(command, "amqp://"+m.front)
	}
	app := numbers{startCommand(t, "Retiring", command)}
	app.awaitMore(t, 50)

	retire := []string{"retire", "amqp://" + first.addr, "amqp://" + second.addr, "--observed", "0s", "--quiet", "2s"}
	r.wantRefusal(t, retire, "--accept topics", "app.monthly", "a temporary queue", "order is not kept")
	r.ctl(t, "move", "app.news", "amqp://"+second.addr, "--observed", "0s")
	app.fallBehind(t)
	r.retire(t, retire)
	queue := first.queue(t, "DLQ")
	const own = 3 // The test has made these connections.
	if connections, messages := queue.connections(t), queue.counter(t, "broker", "totalMessageCount"); connections > own || messages > 0 {
		t.Errorf("the old broker has %d connections and %d messages", connections, messages)
	}
	first.kill()

	replies := func() int { n, _ := strconv.Atoi(app.ask(t, "replies")); return n }
	goal := replies() + 20
	eventually(t, "requests are answered at the new broker", func() bool { return replies() > goal })
	app.wantNoneLost(t)
	acceptNumbered(t, next.consume(t, "queue", "app.monthly"), 50)
	for dead, n := next.consume(t, "queue", "DLQ"), 0; n < 20; {
		if acceptNext(t, dead).GetData() != nil { // A request has no body. It may have died with its temporary queue.
			n++
		}
	}
	for _, m := range members {
		m.wantNoProblem(t)
	}
}

func TestARetirementWaitsForAScheduledMessage(t *testing.T) {
	t.Parallel()
	first, second := startArtemis(t), startArtemis(t)
	r, later := startFronting(t, first.addr, second.addr), numberedMessages(1)
	later[0].Annotations = amqp.Annotations{"x-opt-delivery-delay": int64(20_000)}
	carrierEnd{session: first.session}.send(t, "queue", "later", later...)
	retire := []string{"retire", "amqp://" + first.addr, "amqp://" + second.addr, "--observed", "0s", "--quiet", "1s"}
	if out, errs, status := r.tryCtl(t, retire...); status != 1 || !strings.Contains(out, "later: its messages are scheduled") {
		t.Fatalf("status %d:\n%s%s", status, out, errs)
	}
	acceptNumbered(t, carrierEnd{session: second.session}.consume(t, "queue", "later"), 1)
	r.retire(t, retire)
}

func TestAClassicIsRetired(t *testing.T) {
	t.Parallel()
	java, addr, b := compileJMS(t), ports.Reserve(t), startArtemis(t)
	classic := runEmbedded(t, brokers.Classic, addr)
	r, to := startFronting(t, addr, b.addr), "amqp://"+b.addr
	app := numbers{startCommand(t, "Retiring", append(java, "Retiring", "classic", brokers.User, brokers.Password, "amqp://"+r.front))}
	app.fallBehind(t)

	retire := []string{"retire", "amqp://" + addr, to, "--observed", "0s", "--quiet", "2s"}
	r.wantRefusal(t, retire, "--accept unlisted", "--accept bindings")
	carrierEnd{session: b.session}.create(t, "topic", "VirtualTopic.v::Consumer.A.VirtualTopic.v")
	r.ctl(t, "add", "Consumer.%.VirtualTopic.*", to+"/VirtualTopic.$2::Consumer.$1.VirtualTopic.$2", "--mode", "link", "--capabilities", "topic")
	r.ctl(t, "add", "VirtualTopic.*", to+"/$0", "--mode", "link", "--capabilities", "topic")
	eventually(t, "the links have followed", func() bool { return !strings.Contains(r.ctl(t, "links"), "moving") })
	r.retire(t, append(retire, "--queues", scratchFile(t, "queues", "app.orders\n")))
	classic.kill()
	app.wantNoneLost(t)
	r.wantNoProblem(t)
}

func TestARabbitMQIsRetired(t *testing.T) {
	t.Parallel()
	sdk, first, second := buildSDK(t), startRabbit(t), startRabbit(t)
	python := filepath.Join(installed(t, "PIKA_VENV", "pika", "pika-tools"), "bin", "python")
	startApps := func(addr string) []numbers {
		return []numbers{
			{startCommand(t, "declaring", []string{sdk, "declaring", addr, brokers.User, brokers.Password})},
			{startCommand(t, "pika", []string{python, "pika/numbered.py", addr, brokers.User, brokers.Password})},
		}
	}
	monthly := &rabbitQueue{first, "/", "monthly"}
	monthly.declare(t, nil)
	for _, m := range numberedMessages(50) {
		monthly.put(t, m)
	}
	r := startFronting(t, first.addr, second.addr)
	apps := startApps(r.front)
	for _, app := range apps {
		app.tell(t, "start")
		app.fallBehind(t)
	}

	list := first.setup.Ctl("list_queues", "name")
	names, err := exec.CommandContext(within(t), list[0], list[1:]...).Output()
	if err != nil {
		t.Fatal(err)
	}
	retire := []string{"retire", "amqp://" + first.addr, "amqp://" + second.addr, "--observed", "0s", "--quiet", "2s"}
	r.wantRefusal(t, retire, "--accept unlisted", "--accept bindings", "another protocol", "a management link")
	retire = append(retire, "--queues", scratchFile(t, "queues", string(names)), "--accept", "bindings")
	r.wantRefusal(t, retire, "--accept altered", "table and list headers")
	retire = append(retire, "--accept", "altered") // These applications set no headers.
	r.wantRefusal(t, retire, "left out: /queues/client.gen-", "has no such queue")

	for _, app := range startApps(second.addr) {
		app.ask(t, "declare")
	}
	monthly.rabbit = second
	monthly.declare(t, nil)
	r.retire(t, retire)
	first.shutDown(t)
	for _, app := range apps {
		app.wantNoneLost(t)
	}
	if got := len(monthly.drain(t)); got != 50 {
		t.Errorf("the monthly queue has %d messages", got)
	}
	r.wantNoProblem(t)
}
