//go:build heavy

package interop

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/messenger"
)

// rollout is a name in a cluster of three. A source at the member a pulls its jobs from RabbitMQ, the old
// worker is at a, the new one at b, and routectl asks c.
type rollout struct {
	t            *testing.T
	cluster      *addressSpace
	name         string
	jobs, failed *rabbitQueue
	routes       string // before the first step

	sent        int // read it after stopSending
	stopSending func()
	beats       chan struct{} // offers a value for each job that is sent, and is closed after the last
	done        sync.Map      // the ids of the jobs that a worker has accepted
}

func newRollout(t *testing.T, cluster *addressSpace, b *rabbit, name string, hasDeadLetter bool) *rollout {
	x := &rollout{t: t, cluster: cluster, name: name, jobs: b.queue(t, "quorum"), failed: b.queue(t, "quorum")}
	c := cluster.routers[2]
	add := []string{"add", name, "route:" + name + "-old", "--pick", "first"}
	if hasDeadLetter {
		c.ctl(t, "add", name+"-failed", x.failed.url())
		add = append(add, "--dead-letter", name+"-failed")
	}
	c.ctl(t, add...)
	c.ctl(t, "source", "add", name, x.jobs.url(), "--to", name, "--member", "a")
	x.routes = x.storedRoutes()
	sender := attachSender(t, b.session(t, x.jobs.vhost), x.jobs.address())
	x.beats = make(chan struct{})
	x.stopSending = inBackground(t, func(ctx context.Context) {
		defer close(x.beats)
		for ; ctx.Err() == nil; pause(ctx, 10*time.Millisecond) {
			if err := sender.Send(context.Background(), messageWithID(fmt.Sprint(x.sent)), nil); err != nil {
				t.Error(err)
				return
			}
			x.sent++
			select {
			case x.beats <- struct{}{}:
			default:
			}
		}
	})
	return x
}

// inBackground runs f until stop is called, or the test ends.
func inBackground(t *testing.T, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { f(ctx) })
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func (x *rollout) storedRoutes() (routes string) {
	for line := range strings.Lines(x.cluster.routers[2].ctl(x.t, "store", "-")) {
		if strings.Contains(line, "{pattern: "+x.name+",") {
			routes += line
		}
	}
	return routes
}

// work runs a worker that gives each job the fate that decide returns: accept, reject, release, hang or crash.
func (x *rollout) work(version string, member int, decide func() string) {
	inBackground(x.t, func(ctx context.Context) { x.serve(ctx, version, member, decide) })
	x.awaitWorker(version)
}

func (x *rollout) serve(ctx context.Context, version string, member int, decide func() string) {
	keepConnected(ctx, x.cluster.urls[member], func(s *amqp.Session) {
		r, err := s.NewReceiver(ctx, x.name+version, &amqp.ReceiverOptions{Credit: 5, SourceCapabilities: []string{"queue"}})
		for err == nil {
			var m *amqp.Message
			if m, err = r.Receive(ctx, nil); err != nil {
				return
			}
			switch decide() {
			case "accept":
				x.done.Store(gotOf(m).id, true)
				err = r.AcceptMessage(ctx, m)
			case "reject":
				err = r.RejectMessage(ctx, m, &amqp.Error{Condition: "app:bad-job"})
			case "release":
				err = r.ReleaseMessage(ctx, m)
			case "crash":
				return
			}
		}
	})
}

func (x *rollout) awaitWorker(version string) {
	for _, r := range x.cluster.routers {
		eventually(x.t, "a member knows the worker", func() bool {
			out, _, _ := r.tryCtl(x.t, "list", x.name+version)
			return strings.Contains(out, "link:")
		})
	}
}

func (x *rollout) start(flags ...string) *process {
	return start(x.t, "canary", routectlProgram, append([]string{
		"--url", x.cluster.urls[2], "canary", x.name, "route:" + x.name + "-new", "--steps", "25,50", "--hold", "2s", "--copies", "30",
	}, flags...)...)
}

// finish checks how a canary ends, and the routes that it leaves.
func (x *rollout) finish(p *process, status int, last, reason string) {
	x.t.Helper()
	line := ""
	for !strings.HasPrefix(line, "promoted") && !strings.HasPrefix(line, "taken back") {
		line = p.line()
		x.t.Log(line)
	}
	if got := p.wait(); got != status || !strings.HasPrefix(line, last) || !strings.Contains(line, reason) {
		x.t.Errorf("got %d and %q, want %d, %q and %q", got, line, status, last, reason)
	}
	want := x.routes
	if status == 0 {
		want = strings.Replace(want, "-old", "-new", 1)
	}
	if got := x.storedRoutes(); got != want || got == "" {
		x.t.Errorf("the routes are %q, want %q", got, want)
	}
}

func (x *rollout) awaitShare(share string) {
	eventually(x.t, "the share is "+share, func() bool { return strings.Contains(x.storedRoutes(), "weight: "+share) })
}

// wantNoJobLost checks that every job is done, or is a dead letter.
func (x *rollout) wantNoJobLost() {
	x.stopSending()
	letters := map[string]int{}
	eventually(x.t, "every job is done or is a dead letter", func() bool {
		for id, n := range x.failed.copies(x.t) {
			letters[id] += n
		}
		for n := range x.sent {
			if _, isDone := x.done.Load(fmt.Sprint(n)); !isDone && letters[fmt.Sprint(n)] == 0 {
				return false
			}
		}
		return true
	})
	x.t.Logf("%d jobs, %d dead letters", x.sent, len(letters))
}

func always(fate string) func() string { return func() string { return fate } }

// everyNth returns a fate for every nth job, and accepts the others.
func everyNth(n int64, fate string) func() string {
	var count atomic.Int64
	return func() string {
		if count.Add(1)%n == 0 {
			return fate
		}
		return "accept"
	}
}

// once returns a fate for the first job, and accepts the others.
func once(fate string) func() string {
	var isUsed atomic.Bool
	return func() string {
		if isUsed.Swap(true) {
			return "accept"
		}
		return fate
	}
}

// taking accepts each job after a time.
func taking(d time.Duration) func() string {
	return func() string {
		time.Sleep(d)
		return "accept"
	}
}

// doingOneIn accepts a job whenever n more have been sent. A fixed time would be short enough if a busy
// machine slows the sender down.
func (x *rollout) doingOneIn(n int) func() string {
	return func() string {
		for range n {
			<-x.beats
		}
		return "accept"
	}
}

// awaitLine reads a canary's output up to a line that contains text.
func (x *rollout) awaitLine(p *process, text string) {
	x.t.Helper()
	for line := ""; !strings.Contains(line, text); {
		line = p.line()
		x.t.Log(line)
	}
}

func TestCanariesAtThreeMembers(t *testing.T) {
	t.Parallel()
	b := sharedRabbit(t)
	cluster := startAddressSpaceWith(t, fmt.Sprintf("hops: [{url: 'amqp://%s', user: carrot, password: {env: INTEROP_PASSWORD}}]\n", b.addr))
	play := func(name string, hasDeadLetter bool, steps func(*rollout)) {
		t.Run(name, func(t *testing.T) {
			x := newRollout(t, cluster, b, fmt.Sprint("pay", rand.Uint32()), hasDeadLetter)
			steps(x)
			x.wantNoJobLost()
		})
	}
	play("a good worker is promoted, also through an orderly restart", true, func(x *rollout) {
		x.work("-old", 0, always("accept"))
		c := newGoClient(x.t, "", "* --> "+cluster.urls[1]+"/$1")
		stop := c.workAtRouter(x.name+"-new", &x.done)
		x.awaitWorker("-new")
		p := x.start("--hold", "5s")
		x.awaitShare("25")
		stop()
		if line := p.line(); line != "25%  waiting: the new route is down: no receiver" {
			x.t.Errorf("got %q", line)
		}
		c.workAtRouter(x.name+"-new", &x.done)
		x.finish(p, 0, "promoted", "")
	})
	play("a fault that both share promotes", true, func(x *rollout) {
		x.work("-old", 0, everyNth(5, "reject"))
		x.work("-new", 1, everyNth(5, "reject"))
		x.finish(x.start(), 0, "promoted", "")
	})
	for fate, reason := range map[string]string{"reject": "app:bad-job", "crash": "modified"} {
		play("a worker is taken back for each third "+fate, true, func(x *rollout) {
			x.work("-old", 0, always("accept"))
			x.work("-new", 1, everyNth(3, fate))
			x.finish(x.start(), 1, "taken back", reason)
		})
	}
	play("a worker that hangs is taken back", true, func(x *rollout) {
		x.work("-old", 0, always("accept"))
		stop := inBackground(x.t, func(ctx context.Context) { x.serve(ctx, "-new", 1, everyNth(20, "hang")) })
		x.awaitWorker("-new")
		x.finish(x.start("--answer-within", "5s"), 1, "taken back", "unanswered")
		stop() // Only that frees its jobs.
	})
	play("a worker that pauses the source is taken back", false, func(x *rollout) {
		x.work("-old", 0, always("accept"))
		x.work("-new", 1, once("reject"))
		x.finish(x.start(), 1, "taken back", "has paused")
	})
	play("so it is behind another name and a wildcard", false, func(x *rollout) {
		c := cluster.routers[2]
		pattern := "region-" + x.name + ".*"
		c.ctl(x.t, "add", pattern, "route:"+x.name+"-old")
		c.ctl(x.t, "split", x.name, "route:region-"+x.name+".eu=100")
		x.work("-old", 0, always("accept"))
		x.work("-new", 1, once("reject"))
		out, errs, _ := c.tryCtl(x.t, "canary", pattern, "route:"+x.name+"-new", "--timeout", "20s")
		if !strings.Contains(out, "the source "+x.name+" has paused") {
			x.t.Errorf("got\n%s%s", out, errs)
		}
	})
	for _, steps := range []string{"5,50", "50"} {
		play("a worker that cannot keep up does not pass the steps "+steps, true, func(x *rollout) {
			x.work("-old", 0, always("accept"))
			x.work("-new", 1, x.doingOneIn(8))
			p := x.start("--steps", steps, "--hold", "6s", "--copies", "10")
			x.awaitLine(p, "does not keep up")
			p.cmd.Process.Signal(syscall.SIGTERM)
			x.finish(p, 1, "taken back", "interrupted")
		})
	}
	play("an equal worker passes a step of 100 behind a backlog, and undo goes back", true, func(x *rollout) {
		x.work("-old", 0, taking(30*time.Millisecond))
		x.work("-new", 1, taking(30*time.Millisecond))
		x.finish(x.start("--steps", "25,50,100"), 0, "promoted", "")
		cluster.routers[2].ctl(x.t, "undo", x.name)
		if got := x.storedRoutes(); got != x.routes {
			x.t.Errorf("the routes are %q, want %q", got, x.routes)
		}
		x.work("-old", 0, always("accept")) // It clears the backlog.
	})
	play("copies that the source withdraws at a step do not count", true, func(x *rollout) {
		x.work("-old", 0, taking(50*time.Millisecond))
		x.work("-new", 0, taking(50*time.Millisecond))
		p := x.start("--steps", "80,90", "--max-failed", "0")
		for range 2 {
			if line := p.line(); strings.Contains(line, "released") {
				x.t.Errorf("got %q", line)
			}
		}
		x.finish(p, 0, "promoted", "")
		x.work("-new", 0, always("accept")) // It clears the backlog.
	})
	play("copies that move from a slow worker to its competitor do not count", true, func(x *rollout) {
		x.work("-old", 0, always("accept"))
		x.work("-new", 1, taking(1500*time.Millisecond))
		stall, endStall := context.WithCancel(x.t.Context())
		defer endStall()
		x.work("-new", 2, func() string {
			<-stall.Done()
			return "accept"
		})
		eventually(x.t, "the source's member knows both workers", func() bool {
			return strings.Count(cluster.routers[0].ctl(x.t, "list", x.name+"-new"), "link:") == 2
		})
		p := x.start("--steps", "50", "--hold", "6s", "--max-failed", "0")
		x.awaitShare("50")
		pause(x.t.Context(), 2*time.Second) // Copies queue up for both workers.
		endStall()
		line := p.line()
		if strings.Contains(line, "does not keep up") { // A busy machine has not cleared the stall's backlog yet.
			line = p.line()
		}
		if !strings.Contains(line, " 0 failed") || strings.Contains(line, "released") {
			x.t.Errorf("got %q, want a step with no failed or released copy", line)
		}
		x.finish(p, 0, "promoted", "")
	})
	play("a worker that releases a few jobs does not pass", true, func(x *rollout) {
		x.work("-old", 0, always("accept"))
		x.work("-new", 1, everyNth(16, "release"))
		p := x.start()
		x.awaitLine(p, "releases more")
		p.cmd.Process.Signal(syscall.SIGTERM)
		x.awaitLine(p, " released (")
		x.finish(p, 1, "taken back", "interrupted")
	})
	play("a worker that fails only at the step of 100 is taken back", true, func(x *rollout) {
		var fate atomic.Value
		fate.Store("accept")
		x.work("-old", 0, always("accept"))
		x.work("-new", 1, func() string { return fate.Load().(string) })
		p := x.start("--steps", "50,100", "--hold", "4s")
		x.awaitLine(p, "50%  revision")
		fate.Store("reject")
		x.finish(p, 1, "taken back", "app:bad-job")
	})
	play("a repeated signal, as from timeout, takes back", true, func(x *rollout) {
		x.work("-old", 0, always("accept"))
		x.work("-new", 1, always("accept"))
		p := x.start("--hold", "30m")
		x.awaitShare("25")
		for range 10 {
			p.cmd.Process.Signal(syscall.SIGTERM)
			pause(x.t.Context(), time.Millisecond)
		}
		x.finish(p, 1, "taken back", "interrupted")
	})
	play("a killed command goes on, names an absent member, and takes back at SIGTERM", true, func(x *rollout) {
		x.work("-old", 0, always("accept"))
		x.work("-new", 0, always("accept"))
		p := x.start("--hold", "10m")
		x.awaitShare("25")
		p.kill()
		cluster.routers[1].stop()
		p = x.start("--hold", "10m")
		if line := p.line(); line != "25%  waiting: the member b was shut down" {
			x.t.Errorf("got %q", line)
		}
		p.cmd.Process.Signal(syscall.SIGTERM)
		x.finish(p, 1, "taken back", "interrupted")
	})
}

// workAtRouter runs a worker that stops in order, and notes the jobs that it has done.
func (c goClient) workAtRouter(name string, done *sync.Map) (stop func()) {
	return c.work(name, func(_ context.Context, d *messenger.Delivery) error {
		done.Store(d.Message.MessageID, true)
		return nil
	})
}

func TestManualRollingOut(t *testing.T) {
	t.Parallel()
	s, b := newStage(t), startRabbit(t)
	failed := &rabbitQueue{rabbit: b, vhost: "/", name: "failed"}
	for _, q := range []*rabbitQueue{{rabbit: b, vhost: "/", name: "jobs"}, failed} {
		q.declare(t, map[string]any{"x-queue-type": "quorum"})
	}
	s.free["5672"] = portOf(b.addr)
	writeTexts(t, s.dir, map[string]string{"rabbit-password": rabbitPassword})
	script := strings.Join(shellBlocks(t, "rolling-out.md", "")[1:], "") // The first block needs router --example.
	s.follow(strings.NewReplacer("user: fingerpost", "user: carrot", "python3 ", pythonProgram+" ").Replace(script))
	if failed.length(t) == 0 {
		t.Error("the rejected jobs are not in the queue failed")
	}
}

func TestTheRoutersExampleRollsOut(t *testing.T) {
	t.Parallel()
	e := startExample(t, t.TempDir())
	for i, want := range []string{"taken back", "promoted"} {
		shell := exec.Command("sh", "-c", filepath.Dir(routectlProgram)+"/"+e.commands[3+i])
		if out, _ := shell.CombinedOutput(); shell.ProcessState.ExitCode() != 1-i || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v: want %q in\n%s", e.commands[3+i], shell.ProcessState, want, out)
		}
	}
}
