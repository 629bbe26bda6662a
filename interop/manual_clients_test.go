//go:build heavy

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// startFromSource runs a Java source file with the jars that make has installed.
func startFromSource(t *testing.T, variable, jars string, fileAndArgs ...string) *process {
	t.Helper()
	dir, err := brokers.Installed(variable, jars)
	if err != nil {
		t.Fatal(err)
	}
	options := []string{"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", filepath.Join(dir, "*")}
	return start(t, filepath.Base(fileAndArgs[0]), "java", append(options, fileAndArgs...)...)
}

// sessionAtHome logs in at a guide's listener for applications, as the brokers' user.
func (s *stage) sessionAtHome(t *testing.T, vhost string) *amqp.Session {
	t.Helper()
	return (&rabbit{setup: new(brokers.Rabbit), addr: s.elsewhere("127.0.0.1:5672")}).session(t, vhost)
}

// readmeProgram is the program around the lines of Go in the README and in clients.md.
const readmeProgram = `package main

import (
	"context"
	"fmt"

	"github.com/fingerpost/fingerpost/messenger"
)

func main() {
	ctx := context.Background()
	LINES
}
`

func TestTheGoLinesOfTheReadme(t *testing.T) {
	t.Parallel()
	r := startRouter(t, "r", rows("COLOSSUS", "route:blue", "COLOSSUS", "route:green"))
	lines := strings.ReplaceAll(block(t, "../README.md", "## Send from Go", "go"), "5672", portOf(r.addr))
	program := filepath.Join(t.TempDir(), "send")
	outputIn(t, ".", "go", "build", "-o", program, scratchFile(t, "main.go", strings.Replace(readmeProgram, "LINES", lines, 1)))

	var receivers []*process
	for _, name := range []string{"blue", "green"} {
		receiver := start(t, name, routectlProgram, "--url", r.url(), "recv", name)
		eventually(t, name+" is attached", func() bool { return strings.Contains(receiver.log.String(), "attached to") })
		receivers = append(receivers, receiver)
	}
	start(t, "sender", program).wantLine("accepted <nil>")
	for _, receiver := range receivers {
		receiver.wantLine("four")
	}
}

func TestManualClients(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ language, fence, file string }{
		{"Go", "go", "main.go"}, {"go-amqp", "go", "main.go"}, {"Python", "python", "hello.py"},
		{"JavaScript", "js", "hello.mjs"}, {"Java", "java", "Hello.java"},
	} {
		t.Run(c.language, func(t *testing.T) {
			source := block(t, "clients.md", "## "+c.language, c.fence)
			if lines := strings.Count(source, "\n"); lines > 10 {
				t.Errorf("the client has %d lines", lines)
			}
			if c.fence == "go" {
				source = strings.Replace(readmeProgram, "LINES", source, 1)
			}
			if c.language == "go-amqp" {
				source = strings.Replace(source, "github.com/fingerpost/fingerpost/messenger", "github.com/Azure/go-amqp", 1)
			}
			r := startRouter(t, "r", "")
			receiver := start(t, "receiver", routectlProgram, "--url", r.url(), "recv", "hello")
			file := scratchFile(t, c.file, strings.ReplaceAll(source, "5672", portOf(r.addr)))
			var program *process
			switch c.language {
			case "Go", "go-amqp":
				built := filepath.Join(t.TempDir(), "hello")
				outputIn(t, ".", "go", "build", "-o", built, file)
				program = start(t, c.file, built)
				program.wantLine(map[string]string{"Go": "accepted <nil>", "go-amqp": "<nil>"}[c.language])
			case "Python":
				program = start(t, c.file, pythonProgram, file)
			case "JavaScript":
				symlink(t, filepath.Join(clients, "node_modules"), filepath.Join(filepath.Dir(file), "node_modules"))
				program = start(t, c.file, nodeProgram, file)
			case "Java":
				program = startFromSource(t, "JMS", "jms", file)
			}
			receiver.wantLine("good morning")
			eventually(t, "the client's receiver is attached", func() bool { return strings.Contains(r.ctl(t, "list"), "news") })
			if out := r.ctl(t, "send", "news", "good evening"); !strings.Contains(out, "accepted") {
				t.Errorf("the message to the client: %s", out)
			}
			if c.language == "Python" {
				program.wantLine("ACCEPTED")
			}
			program.wantLine("good evening")
			if status := program.wait(); status != 0 {
				t.Errorf("the client exits with %d", status)
			}
		})
	}
}

func symlink(t *testing.T, target, link string) {
	t.Helper()
	if err := os.Symlink(target, link); err != nil {
		t.Fatal(err)
	}
}

// Like collectd, the sender has no target, and names a slash and the address in each message.
func TestManualLeadingSlash(t *testing.T) {
	t.Parallel()
	s, r := newStage(t), startRouter(t, "r", "")
	s.free["5672"] = portOf(r.addr)
	s.follow(block(t, "qpid-dispatch.md", "## A leading slash", "sh"))
	session := dialGo(t, r.url())
	receiver := attachReceiver(t, session, "collectd/telemetry")
	m := messageWithID("load")
	m.Properties.To = new("/collectd/telemetry")
	if _, err := attachSender(t, session, "").SendWithReceipt(within(t), m, nil); err != nil {
		t.Fatal(err)
	}
	if got := gotOf(acceptNext(t, receiver)).id; got != "load" {
		t.Errorf("the consumer got %q", got)
	}
}

// Vert.x's client follows a crash of the active Artemis to the standby.
func TestManualStandbyBroker(t *testing.T) {
	t.Parallel()
	const page, heading = frontingGuide, "## A pair"
	application := filepath.Join(filepath.Dir(clients), "vertx", "Reconnecting.java")
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	if shown := block(t, page, heading, "java"); !strings.Contains(words(outputIn(t, ".", "cat", application)), words(shown)) {
		t.Fatalf("%s does not have the guide's method:\n%s", application, shown)
	}

	// As in a pair, only one of the brokers listens at a time.
	s, active, standbyAddr := newStage(t), startArtemis(t), ports.Reserve(t)
	s.free["5682"], s.free["5683"] = portOf(active.addr), portOf(standbyAddr)
	r := s.front()
	r.follow(block(t, page, heading, "sh"))
	client := startFromSource(t, "VERTX", "vertx", application, s.free["5672"], brokers.User, brokers.Password)
	worksAt := func(broker string, connection int) {
		t.Helper()
		client.wantLine(fmt.Sprint("connection ", connection))
		r.awaitAddress(t, broker, "up", "1")
		if links := r.ctl(t, "links"); strings.Count(links, active.addr) != 2 {
			t.Fatalf("the client's two links are not at the pair's hop:\n%s", links)
		}
	}
	worksAt(active.addr, 1)
	r.awaitAddress(t, standbyAddr, "down", "0")
	r.wantNoProblem(t)

	active.kill()
	standby := &artemis{owner: t, addr: standbyAddr, password: brokers.Password}
	var err error
	if standby.command, err = (brokers.Artemis{Dir: t.TempDir(), Addr: standbyAddr}).Prepare(); err != nil {
		t.Fatal(err)
	}
	standby.run(t)
	worksAt(standby.addr, 2)
}

func TestManualOldRabbitMQClients(t *testing.T) {
	t.Parallel()
	s, b := newStage(t), startRabbit(t, func(r *brokers.Rabbit) { r.NewAddressesOnly = true })
	s.free["5682"], s.free["5692"] = portOf(b.addr), portOf(b.addr)
	r := s.front()
	const atAdminListener = "export ROUTECTL_URL=amqp://127.0.0.1:5673\n"
	s.follow(atAdminListener + block(t, "rabbitmq.md", "## Keep old clients working at RabbitMQ 4.3", "sh"))

	declare := func(vhost, name string) *rabbitQueue {
		q := &rabbitQueue{rabbit: b, vhost: vhost, name: name}
		q.declare(t, map[string]any{"x-queue-type": "classic"})
		return q
	}
	orders := declare("/", "orders")
	for _, exchange := range []string{"amq.direct", "amq.topic", "amq.fanout"} {
		orders.bind(t, exchange, "eu/new order")
	}
	wantRefusal := func(t *testing.T, err error, want string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want a refusal with %q", err, want)
		}
	}

	for _, address := range []string{"orders", "/queue/orders", "/amq/queue/orders", "/exchange/amq.direct/eu/new order", "/topic/eu/new order"} {
		t.Run("a sender to "+address, func(t *testing.T) {
			_, err := b.session(t, "/").NewSender(within(t), address, nil)
			wantRefusal(t, err, "amqp_address_v1_not_permitted")
			session := s.sessionAtHome(t, "/")
			wantOutcome(t, attachSender(t, session, address), messageWithID("by target"), "accepted")
			anonymous := messageWithID("by to")
			anonymous.Properties.To = &address
			wantOutcome(t, attachSender(t, session, ""), anonymous, "accepted")
			orders.wantHeld(t, "by target", "by to")
		})
	}
	receives := func(t *testing.T, address string) {
		wantOutcome(t, attachSender(t, s.sessionAtHome(t, "/"), "/queues/orders"), messageWithID(address), "accepted")
		if got := gotOf(acceptNext(t, attachReceiver(t, s.sessionAtHome(t, "/"), address))).id; got != address {
			t.Errorf("got the message %q", got)
		}
	}
	for _, address := range []string{"orders", "/queue/orders", "/amq/queue/orders", "/queues/orders"} {
		t.Run("a receiver from "+address, func(t *testing.T) { receives(t, address) })
	}
	t.Run("a client keeps its virtual host", func(t *testing.T) {
		q := declare("t1", "orders")
		wantOutcome(t, attachSender(t, s.sessionAtHome(t, "t1"), "orders"), messageWithID("t1"), "accepted")
		q.wantHeld(t, "t1")
	})
	t.Run("what routes cannot do is refused", func(t *testing.T) {
		_, err := s.sessionAtHome(t, "/").NewSender(within(t), "missing", nil)
		wantRefusal(t, err, "amqp:not-found")
		_, err = s.sessionAtHome(t, "/").NewReceiver(within(t), "/topic/news", nil)
		wantRefusal(t, err, "amqp:invalid-field")
		_, err = s.sessionAtHome(t, "/").NewSender(within(t), "/exchange/amq.fanout", nil)
		wantRefusal(t, err, "amqp_address_v1_not_permitted")
	})
	t.Run("the remedies work", func(t *testing.T) {
		const topic = "/topic/eu/new order"
		r.ctl(t, "add", "/exchange/amq.fanout", "amqp://"+b.addr+"//exchanges/amq.fanout", "--mode", "link")
		r.ctl(t, "add", topic, orders.url(), "--mode", "link")
		r.ctl(t, "add", topic, "amqp://"+b.addr+"//exchanges/amq.topic/eu%2Fnew%20order", "--mode", "link-senders")
		for _, address := range []string{"/exchange/amq.fanout", topic} {
			wantOutcome(t, attachSender(t, s.sessionAtHome(t, "/"), address), messageWithID(address), "accepted")
			orders.wantHeld(t, address)
		}
		receives(t, topic)
	})
	t.Run("the route of the page for RabbitMQ users", func(t *testing.T) {
		jobs := declare("t1", "jobs")
		s.follow(atAdminListener + block(t, "rabbitmq.md", "## Keep RabbitMQ behind the router", "sh"))
		wantOutcome(t, attachSender(t, s.sessionAtHome(t, "t1"), "/queues/jobs"), messageWithID("job"), "accepted")
		jobs.wantHeld(t, "job")
	})
}
