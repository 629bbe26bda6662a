//go:build heavy

package interop

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
)

// letterQueue is a queue of dead letters at a real broker.
type letterQueue struct {
	url    string
	put    func(...*amqp.Message)
	length func() int
}

func TestAReplayEndsByItself(t *testing.T) {
	for broker, startBroker := range map[string]func(*testing.T) func(*testing.T, string) letterQueue{
		"Artemis": func(t *testing.T) func(*testing.T, string) letterQueue {
			b := startArtemis(t)
			return func(t *testing.T, name string) letterQueue {
				put := func(letters ...*amqp.Message) { b.put(t, name, letters...) }
				return letterQueue{b.url(name), put, func() int { return b.queue(t, name).length(t) }}
			}
		},
		"RabbitMQ": func(t *testing.T) func(*testing.T, string) letterQueue {
			b := sharedRabbit(t)
			return func(t *testing.T, _ string) letterQueue {
				q := b.queue(t, "quorum")
				put := func(letters ...*amqp.Message) {
					sender := attachSender(t, b.session(t, "/"), q.address())
					wantAllOutcomes(t, "straight to the queue", inWords(sendAll(t, sender, letters...)()), "accepted")
				}
				return letterQueue{q.url(), put, func() int { return b.countMessages(t, []string{q.name}) }}
			}
		},
	} {
		t.Run(broker, func(t *testing.T) {
			open := startBroker(t)
			cases := &together{t: t}
			good := slices.Repeat([]string{"good"}, 30)
			for name, c := range map[string]replayCase{
				"empty":    {result: "0 jobs done, 0 left"},
				"mended":   {jobs: slices.Repeat(good, 10), result: "300 jobs done, 0 left"},
				"slow":     {jobs: []string{"good", "slow"}, result: "2 jobs done, 0 left"},
				"rejected": {jobs: slices.Concat([]string{"bad", "bad", "bad"}, good), result: "30 jobs done, 3 left", left: 3, reason: "rejected again"},
				"deadly": {
					jobs: slices.Concat([]string{"deadly", "bad"}, good), result: "30 jobs done, 2 left", left: 2, crashes: 10, reason: "its worker has crashed",
				},
				"deadly-at-the-end": {jobs: []string{"good", "deadly"}, result: "1 job done, 1 left", left: 1, crashes: 10, reason: "10 crashes"},
				"interrupted": {
					jobs: []string{"good", "bad", "hung"}, result: "1 job done, 2 left, and the queue may have more", left: 2, reason: "interrupted",
				},
			} {
				cases.run(name, func(t *testing.T) { c.run(t, open(t, name)) })
			}
			cases.wait()
		})
	}
}

// A source of the table would run at the first member, and this command talks to the second.
func TestAReplayEndsByItselfInACluster(t *testing.T) {
	b := startArtemis(t)
	password := scratchFile(t, "password", brokers.Password)
	x := startAddressSpaceWith(t, fmt.Sprintf("hops: [{url: 'amqp://%s', user: %s, passwordFile: %q}]\n", b.addr, brokers.User, password))
	superviseReplayWorker(t, x.routers[2])
	b.put(t, "failed", numberedMessages(20)...)
	out := x.routers[1].ctl(t, "source", "add", "again", b.url("failed"), "--to", "workers", "--once")
	wantContainsAll(t, "the result", out, "20 jobs done, 0 left\n")
	eventually(t, "no member has the source", func() bool { return len(x.routers[0].sources(t)) == 0 })
}

type replayCase struct {
	jobs           []string
	result, reason string
	left           int
	crashes        int32
}

func (c replayCase) run(t *testing.T, q letterQueue) {
	var letters []*amqp.Message
	for _, job := range c.jobs {
		m := amqp.NewMessage([]byte(job))
		m.Annotations = amqp.Annotations{"x-opt-dead-letter-reason": "rejected"}
		letters = append(letters, m)
	}
	if len(letters) > 0 {
		q.put(letters...)
	}
	dir := t.TempDir()
	host, _, _ := strings.Cut(strings.TrimPrefix(q.url, "amqp://"), "/")
	writeTexts(t, dir, map[string]string{
		"password":    brokers.Password,
		"router.yaml": fmt.Sprintf("hops: [{url: %q, user: %s, passwordFile: %q}]\n", "amqp://"+host, brokers.User, dir+"/password"),
	})
	r := startRouter(t, "router", "", "--config", dir+"/router.yaml")
	crashes := superviseReplayWorker(t, r)

	replay := start(t, "replay", routectlProgram, "--url", r.url(), "source", "add", "again", q.url, "--to", "workers", "--once")
	if slices.Contains(c.jobs, "hung") {
		eventually(t, "the replay shows its progress", func() bool { return strings.Contains(replay.log.String(), "1 job done, 1 set aside") })
		status, _, _ := r.tryCtl(t, "status")
		wantContainsAll(t, "status", status, "error: source again (set-aside): 1 job is set aside")
		wantContainsAll(t, "source list", r.ctl(t, "source", "list"), "SET-ASIDE", "DEAD-LETTERED")
		replay.cmd.Process.Signal(os.Interrupt)
	}
	select {
	case <-replay.ended:
	case <-time.After(2 * time.Minute):
		t.Fatalf("the replay has not ended: %+v", r.sources(t))
	}
	replay.wantLine("source again is deleted: " + c.result)
	wantContainsAll(t, "the error", replay.log.String(), c.reason)
	if status, want := replay.wait(), min(c.left, 1); status != want || crashes.Load() != c.crashes {
		t.Errorf("the exit status is %d after %d crashes, want %d after %d", status, crashes.Load(), want, c.crashes)
	}
	if sources := r.sources(t); len(sources) > 0 {
		t.Errorf("the router still has %+v", sources)
	}
	eventually(t, fmt.Sprint("the queue has ", c.left, " letters"), func() bool { return q.length() == c.left })
}

// superviseReplayWorker runs a worker that does what each job's text says, and counts its crashes.
func superviseReplayWorker(t *testing.T, r *router) *atomic.Int32 {
	var crashes atomic.Int32
	ctx := t.Context()
	work := func() error {
		socket, err := net.Dial("tcp", r.addr)
		if err != nil {
			return err
		}
		defer socket.Close() // without AMQP's close, as in a crash
		conn, err := amqp.NewConn(ctx, socket, &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()})
		if err != nil {
			return err
		}
		session, err := conn.NewSession(ctx, nil)
		if err != nil {
			return err
		}
		worker, err := session.NewReceiver(ctx, "workers", &amqp.ReceiverOptions{SourceCapabilities: []string{"queue"}})
		for err == nil {
			var m *amqp.Message
			if m, err = worker.Receive(ctx, nil); err != nil {
				break
			}
			switch string(m.GetData()) {
			case "deadly":
				crashes.Add(1)
				return nil
			case "bad":
				err = worker.RejectMessage(ctx, m, nil)
			case "hung":
			case "slow": // It outlasts the time after which a queue counts as empty.
				time.Sleep(4 * time.Second)
				fallthrough
			default:
				err = worker.AcceptMessage(ctx, m)
			}
		}
		return err
	}
	ended := make(chan struct{})
	t.Cleanup(func() { <-ended })
	go func() {
		defer close(ended)
		for ctx.Err() == nil {
			if err := work(); err != nil && ctx.Err() == nil {
				t.Errorf("the worker has failed: %v", err)
				return
			}
		}
	}()
	return &crashes
}
