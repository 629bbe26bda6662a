//go:build heavy

package interop

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

const (
	// rabbitPatience is how long the broker may take to start or stop on a loaded machine. It is also
	// the limit for rabbitmqctl, which starts an Erlang VM of its own.
	rabbitPatience = 3 * time.Minute

	// rabbitPassword is the password of every user.
	rabbitPassword = brokers.Password
)

// rabbit is a RabbitMQ broker on loopback. brokers.Rabbit lists its users.
type rabbit struct {
	*process // the Erlang VM

	owner  testing.TB // the broker outlives a subtest that restarts it
	setup  *brokers.Rabbit
	addr   string
	queues atomic.Int32 // how many were declared
}

// startRabbit starts the broker that $RABBITMQ names, by default the one that make broker installs.
func startRabbit(t testing.TB, settings ...func(*brokers.Rabbit)) *rabbit {
	t.Helper()
	freePort := func() string { return portOf(ports.Reserve(t)) }
	b := &rabbit{owner: t}
	b.setup = &brokers.Rabbit{Dir: t.TempDir(), Addr: ports.Reserve(t), MapperPort: freePort(), NodePort: freePort(), CtlPort: freePort()}
	for _, set := range settings {
		set(b.setup)
	}
	b.addr = b.setup.Addr
	if err := b.setup.Prepare(); err != nil {
		t.Fatal(err)
	}
	b.logOnFailure(t)
	startCommand(t, "epmd", b.setup.Mapper())
	b.run(t)
	return b
}

// startRabbitCluster starts the nodes of a cluster. A classic queue lives at the node that declares it.
// The nodes join in turn, because nodes that start together on a busy machine can form separate clusters.
func startRabbitCluster(t *testing.T, size int) (nodes []*rabbit) {
	t.Helper()
	freePort := func() string { return portOf(ports.Reserve(t)) }
	shared := brokers.Rabbit{MapperPort: freePort(), Cookie: rand.Text()}
	for i := range size {
		nodePort := freePort()
		shared.Cluster = append(shared.Cluster, nodePort)
		setup := shared
		setup.Dir = t.TempDir()
		setup.Addr = ports.Reserve(t)
		setup.NodePort = nodePort
		setup.CtlPort = freePort()
		if err := setup.Prepare(); err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			startCommand(t, "epmd", setup.Mapper())
		}
		b := &rabbit{owner: t, setup: &setup, addr: setup.Addr}
		b.queues.Store(int32(1000 * i)) // The nodes share their queues' names.
		b.logOnFailure(t)
		b.run(t)
		nodes = append(nodes, b)
	}
	nodes[0].ctl(t, "await_online_nodes", fmt.Sprint(size))
	return nodes
}

// logOnFailure shows the end of the broker's log if the test fails.
func (b *rabbit) logOnFailure(t testing.TB) {
	t.Cleanup(func() {
		if t.Failed() {
			log, _ := os.ReadFile(b.setup.Log())
			t.Logf("log of RabbitMQ:\n%s", log[max(0, len(log)-8<<10):])
		}
	})
}

func startCommand(t testing.TB, name string, command []string) *process {
	t.Helper()
	return start(t, name, command[0], command[1:]...)
}

func writeTexts(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// run starts the VM and waits until a client can log in.
func (b *rabbit) run(t testing.TB) {
	t.Helper()
	b.process = startCommand(b.owner, "rabbitmq", b.setup.Server())
	b.awaitLogin(t)
}

func (b *rabbit) awaitLogin(t testing.TB) {
	t.Helper()
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(rabbitPatience); ; <-tick.C {
		conn, err := b.dial(t, "/")
		if err == nil {
			conn.Close()
			return
		}
		if isDone(b.ended) || time.Now().After(deadline) {
			t.Fatalf("RabbitMQ does not start: %v\n%s", err, b.log)
		}
	}
}

// shutDown stops the broker in order.
func (b *rabbit) shutDown(t *testing.T) {
	t.Helper()
	b.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-b.ended:
	case <-time.After(rabbitPatience):
		t.Fatalf("RabbitMQ did not end within %v of SIGTERM", rabbitPatience)
	}
}

// ctl runs rabbitmqctl, which must succeed, and returns its output.
func (b *rabbit) ctl(t *testing.T, args ...string) string {
	t.Helper()
	command := b.setup.Ctl(args...)
	ctx, cancel := context.WithTimeout(context.Background(), rabbitPatience) // Cleanups call ctl too.
	defer cancel()
	out, err := exec.CommandContext(ctx, command[0], command[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("rabbitmqctl %q: %v\n%s", args, err, out)
	}
	return string(out)
}

// shovel moves the messages of a queue to an address of a router until the test ends. It reads the
// queue by the given protocol: amqp10 or amqp091.
func (b *rabbit) shovel(t *testing.T, protocol string, from *rabbitQueue, r *router, address string) {
	t.Helper()
	settings := map[string]any{
		"src-protocol": protocol, "src-uri": b.shovelURI(),
		"dest-protocol": "amqp10", "dest-uri": r.url() + "?sasl=anon", "dest-address": address,
	}
	if protocol == "amqp10" {
		settings["src-address"] = from.address()
	} else {
		settings["src-queue"] = from.name
	}
	b.startShovel(t, from.name, settings)
}

func (b *rabbit) shovelURI() string { return "amqp://carrot:" + rabbitPassword + "@" + b.addr }

// startShovel runs a shovel until the test ends.
func (b *rabbit) startShovel(t *testing.T, name string, settings map[string]any) {
	t.Helper()
	settings["reconnect-delay"] = 1
	text, err := json.Marshal(settings)
	if err != nil {
		t.Fatal(err)
	}
	b.ctl(t, "set_parameter", "shovel", name, string(text))
	t.Cleanup(func() { b.ctl(t, "clear_parameter", "shovel", name) })
}

func (b *rabbit) dial(t testing.TB, vhost string) (*amqp.Conn, error) {
	nc, err := net.Dial("tcp", b.addr)
	if err != nil {
		return nil, err
	}
	if b.setup.ProxyProtocol {
		fmt.Fprint(nc, "PROXY TCP4 127.0.0.1 127.0.0.1 4000 5672\r\n")
	}
	return amqp.NewConn(within(t), nc, &amqp.ConnOptions{
		SASLType: amqp.SASLTypePlain("carrot", rabbitPassword), HostName: "vhost:" + vhost,
	})
}

// session connects straight to the broker until the test ends.
func (b *rabbit) session(t *testing.T, vhost string) *amqp.Session {
	t.Helper()
	_, s := b.connect(t, vhost)
	return s
}

func (b *rabbit) connect(t *testing.T, vhost string) (*amqp.Conn, *amqp.Session) {
	t.Helper()
	conn, err := b.dial(t, vhost)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	s, err := conn.NewSession(within(t), nil)
	if err != nil {
		t.Fatal(err)
	}
	return conn, s
}

// rabbitQueue is a queue of the broker.
type rabbitQueue struct {
	rabbit      *rabbit
	vhost, name string
}

// queue declares a new durable queue of a type, classic or quorum, in the default virtual host.
func (b *rabbit) queue(t *testing.T, kind string) *rabbitQueue {
	t.Helper()
	q := b.newName("/")
	q.declare(t, map[string]any{"x-queue-type": kind})
	return q
}

// newName names a queue that does not exist yet.
func (b *rabbit) newName(vhost string) *rabbitQueue {
	return &rabbitQueue{rabbit: b, vhost: vhost, name: fmt.Sprint("q", b.queues.Add(1))}
}

func (q *rabbitQueue) address() string {
	if q.rabbit.setup.IsVersion3 {
		return "/amq/queue/" + q.name
	}
	return "/queues/" + q.name
}

// via returns the queue's address for a route that dials host: the broker, or a cable to it.
func (q *rabbitQueue) via(host string) string { return "amqp://" + host + "/" + q.address() }

func (q *rabbitQueue) url() string { return q.via(q.rabbit.addr) }

func (q *rabbitQueue) declare(t *testing.T, arguments map[string]any) {
	t.Helper()
	q.manage(t, "PUT", map[string]any{"durable": true, "arguments": arguments})
}

func (q *rabbitQueue) bind(t *testing.T, exchange, key string) {
	t.Helper()
	q.request(t, "POST", "/bindings", map[string]any{
		"source": exchange, "destination_queue": q.name, "binding_key": key, "arguments": map[string]any{},
	})
}

// manage sends a request about the queue to RabbitMQ's management node and returns the reply's body.
func (q *rabbitQueue) manage(t *testing.T, method string, body any) map[string]any {
	t.Helper()
	return q.request(t, method, q.address(), body)
}

// request is manage for any path of the queue's virtual host.
func (q *rabbitQueue) request(t *testing.T, method, path string, body any) map[string]any {
	t.Helper()
	conn, _ := q.rabbit.connect(t, q.vhost)
	defer conn.Close() // Tests poll with it.
	return requestOfRabbit(t, conn, method, path, body)
}

// requestOfRabbit sends a request to the management node, in a new session of a connection.
func requestOfRabbit(t *testing.T, conn *amqp.Conn, method, path string, body any) map[string]any {
	t.Helper()
	session, err := conn.NewSession(within(t), nil)
	if err != nil {
		t.Fatal(err)
	}
	paired := map[string]any{"paired": true}
	requests, err := session.NewSender(within(t), "/management", &amqp.SenderOptions{
		Name: "management", Properties: paired, SourceAddress: "/management", SettlementMode: amqp.SenderSettleModeSettled.Ptr(),
		RequestedReceiverSettleMode: amqp.ReceiverSettleModeFirst.Ptr(),
	})
	if err != nil {
		t.Fatal(err)
	}
	replies, err := session.NewReceiver(within(t), "/management", &amqp.ReceiverOptions{
		Name: "management", Properties: paired, TargetAddress: "/management", RequestedSenderSettleMode: amqp.SenderSettleModeSettled.Ptr(),
		SettlementMode: amqp.ReceiverSettleModeFirst.Ptr(), Credit: -1,
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := replies.IssueCredit(1); err != nil {
		t.Fatal(err)
	}
	// The credit has to arrive before the request, and the round trip of another attach gives it time.
	if _, err := session.NewSender(within(t), "", nil); err != nil {
		t.Fatal(err)
	}
	request := &amqp.Message{Value: body, Properties: &amqp.MessageProperties{
		MessageID: "request", To: &path, Subject: &method, ReplyTo: new("$me"),
	}}
	var reply *amqp.Message
	if err = requests.Send(within(t), request, nil); err == nil {
		reply, err = replies.Receive(within(t), nil)
	}
	if err != nil && strings.Contains(err.Error(), "insufficient credit") { // go-amqp had not sent it yet.
		return requestOfRabbit(t, conn, method, path, body)
	}
	if err != nil {
		t.Fatalf("%s %s: %v", method, path, err)
	}
	if status := *reply.Properties.Subject; status[0] != '2' {
		t.Fatalf("%s %s: status %s: %v", method, path, status, reply.Value)
	}
	fields, _ := reply.Value.(map[string]any)
	return fields
}

// put sends a message straight to the queue.
func (q *rabbitQueue) put(t *testing.T, m *amqp.Message) {
	t.Helper()
	wantOutcome(t, attachSender(t, q.rabbit.session(t, q.vhost), q.address()), m, "accepted")
}

// drain empties the queue and returns what it held. A last message marks the end, so nothing waits
// for a time-out. A message that cannot be decoded, such as a truncated one, fails the test.
func (q *rabbitQueue) drain(t *testing.T) (held []*amqp.Message) {
	t.Helper()
	const last = "end of the queue"
	q.put(t, messageWithID(last))
	receiver := attachReceiver(t, q.rabbit.session(t, q.vhost), q.address())
	for {
		m, err := receiver.Receive(within(t), nil)
		if err != nil {
			t.Fatalf("message %d of the queue cannot be read: %v", len(held)+1, err)
		}
		if err := receiver.AcceptMessage(within(t), m); err != nil {
			t.Fatalf("the queue cannot be read past message %d: %v", len(held)+1, err)
		}
		if gotOf(m).id == last {
			if err := receiver.Close(within(t)); err != nil {
				t.Fatal(err)
			}
			return held
		}
		held = append(held, m)
	}
}

// copies empties the queue and counts its messages by their id.
func (q *rabbitQueue) copies(t *testing.T) map[string]int {
	t.Helper()
	counts := map[string]int{}
	for _, m := range q.drain(t) {
		counts[gotOf(m).id]++
	}
	return counts
}

// countMessages returns how many messages some queues of the default virtual host hold, including unsettled ones.
func (b *rabbit) countMessages(t *testing.T, queues []string) (n int) {
	t.Helper()
	var listed []struct {
		Name     string
		Messages int
	}
	out := b.ctl(t, "list_queues", "name", "messages", "--formatter", "json")
	if err := json.Unmarshal([]byte(out), &listed); err != nil {
		t.Fatalf("list_queues: %v\n%s", err, out)
	}
	found := 0
	for _, q := range listed {
		if slices.Contains(queues, q.Name) {
			found++
			n += q.Messages
		}
	}
	if found != len(queues) {
		t.Fatalf("list_queues lacks some of %q:\n%s", queues, out)
	}
	return n
}
