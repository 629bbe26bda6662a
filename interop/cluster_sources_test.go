//go:build heavy

package interop

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
)

// sourceCluster is three members with a source in the table, and one worker at c.
type sourceCluster struct {
	*addressSpace
	put    func(messages ...*amqp.Message) // straight to the queue
	worker *amqp.Receiver
	sent   int
	next   int // the worker has had each job below this id
}

func TestASourceKeepsItsOrderInAClusterAtArtemis(t *testing.T) {
	t.Parallel()
	b := startArtemis(t)
	put := func(messages ...*amqp.Message) { b.put(t, "jobs", messages...) }
	runSourceCluster(t, b.addr, brokers.Password, b.url("jobs"), put)
}

func TestASourceKeepsItsOrderInAClusterAtRabbitMQ(t *testing.T) {
	t.Parallel()
	b := startRabbit(t)
	q := b.queue(t, "classic")
	sender := attachSender(t, b.session(t, q.vhost), q.address())
	put := func(messages ...*amqp.Message) {
		wantAllOutcomes(t, "straight to the queue", inWords(sendAll(t, sender, messages...)()), "accepted")
	}
	runSourceCluster(t, b.addr, rabbitPassword, q.url(), put)
}

func runSourceCluster(t *testing.T, broker, password, queue string, put func(...*amqp.Message)) {
	const a, b, c = 0, 1, 2
	released := buildReleasedRouter(t, lastRelease)
	right := scratchFile(t, "password", password)
	wrong := scratchFile(t, "wrong", "wrong")
	hops := fmt.Sprintf("shutdownGrace: 2s\nhops: [{url: 'amqp://%s', user: %s, passwordFile: %q}]\n", broker, brokers.User, right)
	x := &sourceCluster{addressSpace: startAddressSpaceWith(t, hops), put: put}
	var err error
	if x.worker, err = dialGo(t, x.urls[c]).NewReceiver(within(t), "WORK", &amqp.ReceiverOptions{Credit: 10}); err != nil {
		t.Fatal(err)
	}

	t.Log("a has the wrong password, so b takes over")
	x.restartWith(a, right, wrong)
	x.queueJobs(100)
	x.routers[c].ctl(t, "source", "add", "in", queue, "--to", "WORK")
	x.routers[a].awaitSource(t, "refused", "")
	x.awaitRunner("a", a, b, c)
	x.awaitRunner("b", a, b, c)
	x.workInOrder(100, false)

	t.Log("a returns, and leaves the source at b")
	x.queueJobs(200)
	x.workInOrder(50, false)
	x.restartWith(a, wrong, right)
	x.awaitRunner("b", a, b, c)
	x.workInOrder(150, false)

	t.Log("b shuts down, and a is killed")
	x.queueJobs(300)
	x.workInOrder(50, false)
	x.routers[b].stop()
	x.workInOrder(100, true)
	x.awaitRunner("a", a, c)
	x.start(b)
	x.awaitConnections()
	x.routers[a].kill()
	x.workInOrder(150, true)
	x.awaitRunner("b", b, c)

	t.Log("c resumes the source at b")
	x.queueJobs(1)
	m, err := x.worker.Receive(within(t), nil)
	if err == nil {
		err = x.worker.RejectMessage(within(t), m, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	x.routers[b].awaitSource(t, "paused", "")
	if out := x.routers[c].ctl(t, "source", "resume", "in"); !strings.Contains(out, "tries again") {
		t.Errorf("resume prints %q", out)
	}
	x.workInOrder(1, true)

	t.Log("a member of the last release leaves the source at b, and then takes it over")
	x.startProgram(a, released)
	x.awaitConnections()
	x.awaitRunner("b", a, b, c)
	x.queueJobs(200)
	x.workInOrder(100, false)
	x.routers[b].kill()
	x.workInOrder(100, true)
	x.awaitRunner("a", a, c)
}

// restartWith restarts a member with one text of its configuration replaced.
func (x *sourceCluster) restartWith(i int, old, replacement string) {
	x.routers[i].stop()
	text, err := os.ReadFile(x.configs[i])
	if err == nil {
		err = os.WriteFile(x.configs[i], []byte(strings.Replace(string(text), old, replacement, 1)), 0o600)
	}
	if err != nil {
		x.t.Fatal(err)
	}
	x.start(i)
	x.awaitConnections()
}

func (x *sourceCluster) awaitRunner(name string, members ...int) {
	x.t.Helper()
	for _, i := range members {
		eventually(x.t, fmt.Sprintf("member %d says that the source runs at %s", i, name), func() bool { return x.routers[i].source(x.t).RunsAt == name })
	}
}

func (x *sourceCluster) queueJobs(n int) {
	x.put(numberedMessages(x.sent + n)[x.sent:]...)
	x.sent += n
}

func (x *sourceCluster) nextJob() (id int) {
	x.t.Helper()
	fmt.Sscan(gotOf(acceptNext(x.t, x.worker)).id, &id)
	return id
}

// workInOrder does the next n jobs. After a takeover, those whose outcome was on its way come again.
func (x *sourceCluster) workInOrder(n int, mayRepeat bool) {
	x.t.Helper()
	for end := x.next + n; x.next < end; {
		switch id := x.nextJob(); {
		case id == x.next:
			x.next++
		case id > x.next || !mayRepeat:
			x.t.Fatalf("got job %d, want %d", id, x.next)
		}
	}
}
