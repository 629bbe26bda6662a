package dataplane

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
)

// nodeClock is the node's one periodic goroutine. It ticks the other parts four times a second, runs
// the tasks that they schedule, and rechecks waiting messages after a change of the table.
//
// A message's path calls activate when a copy has to wait at a receiver.
type nodeClock struct {
	node       *Node
	changed    chan struct{} // signals that the table has changed
	tasksReady chan struct{} // signals that tasks is not empty

	isWithdrawalDue atomic.Bool // see scheduleWithdrawal

	// Node.mu guards these.
	tasks  []func()
	active []*sendQueue // the receivers' queues that have copies, or recently had some
}

func (cl *nodeClock) init(n *Node) {
	cl.node = n
	cl.changed = make(chan struct{}, 1)
	cl.tasksReady = make(chan struct{}, 1)
}

// loop handles timeouts, alarms, tasks, and the links that wait for a route.
func (cl *nodeClock) loop() {
	n := cl.node
	t := time.NewTicker(250 * time.Millisecond)
	defer t.Stop()
	coolDown := time.NewTimer(0)
	defer coolDown.Stop()
	changed := cl.changed
	for {
		select {
		case <-n.ctx.Done():
			return
		case <-cl.tasksReady:
			cl.runTasks()
			continue
		case <-coolDown.C:
			changed = cl.changed
			continue
		case <-changed:
		case <-t.C:
			cl.tick(now())
		}
		n.passing.followLinks()
		began := now()
		if n.sources.recheck(began)+n.recheckWatched(began) == 0 {
			continue
		}
		// The cool-down limits rechecking to a fifth of the clock's time, however fast the table
		// changes.
		changed = nil
		coolDown.Reset(min(4*time.Duration(now()-began), maxCoolDown))
	}
}

// maxCoolDown bounds the pause between two rechecks of the links that wait for a route.
const maxCoolDown = 100 * time.Millisecond

func (cl *nodeClock) tick(at int64) {
	n := cl.node
	n.mu.Lock()
	cl.active = slices.DeleteFunc(cl.active, (*sendQueue).deactivate)
	peers := slices.Collect(maps.Values(n.hops.peers))
	n.mu.Unlock()
	idle := newIdleConsumers()
	queues := n.busyQueues()
	n.follower.sweep(queues)
	for _, q := range queues {
		q.check(at, idle)
	}
	n.checkStreams(at)
	n.throttleAll(at)
	n.recheckBlocked()
	n.replies.sweep(n.self, at)
	n.replyQueues.tick(at)
	n.cluster.local.announceCredit()
	n.cluster.announceTemporaries()
	n.sites.tick(at)
	if hub := n.hub.Load(); hub != nil {
		hub.tick(at)
	}
	for _, p := range peers {
		p.tick(at)
	}
	n.passing.links.WatchBrokers(n.start)
	n.hops.addresses.Tick(n.ctx, n.start)
	n.observer.standbys.Tick(n.ctx, n.start)
	n.stats.routes.flushMatches()
	n.stats.routes.sweep(n.table)
	n.core.Sweep()
	n.stats.logMissed(at)
	n.stats.warnOfDrops(at)
	n.stats.takeReadings(at)
	n.plans.shared.sweep(n, at)
	n.plans.byAnswers.sweep(n, at)
}

// busyQueues returns the send queues that may have copies.
func (n *Node) busyQueues() []*sendQueue {
	n.mu.Lock()
	defer n.mu.Unlock()
	queues := make([]*sendQueue, 0, len(n.hops.queues)+len(n.clock.active))
	return append(slices.AppendSeq(queues, maps.Keys(n.hops.queues)), n.clock.active...)
}

// scheduleRecheck has the clock recheck the messages that wait for a route.
func (cl *nodeClock) scheduleRecheck() { wake.Signal(cl.changed) }

// scheduleWithdrawal has the clock call Node.withdrawCopies soon, once for all the calls until then.
func (cl *nodeClock) scheduleWithdrawal() {
	if !cl.isWithdrawalDue.Swap(true) {
		cl.schedule(func() {
			cl.isWithdrawalDue.Store(false)
			cl.node.withdrawCopies()
		})
	}
}

// schedule queues f to run soon on the clock's goroutine, in order and without any lock held. It
// is for work that needs an adapter's lock, which the caller may hold. The caller may also hold a
// connection's lock.
func (cl *nodeClock) schedule(f func()) {
	cl.node.mu.Lock()
	cl.tasks = append(cl.tasks, f)
	cl.node.mu.Unlock()
	wake.Signal(cl.tasksReady)
}

func (cl *nodeClock) runTasks() {
	cl.node.mu.Lock()
	list := cl.tasks
	cl.tasks = nil
	cl.node.mu.Unlock()
	for _, f := range list {
		f()
	}
}

// activate makes the clock check a receiver's queue at each tick. Idle receivers cost the clock
// nothing.
func (cl *nodeClock) activate(q *sendQueue) {
	cl.node.mu.Lock()
	defer cl.node.mu.Unlock()
	if !q.active.Swap(true) {
		cl.active = append(cl.active, q)
	}
}

// deactivate clears active if the queue has no copies, and reports whether it did. A copy that
// arrives meanwhile is either seen here or finds active cleared. The caller holds Node.mu.
func (q *sendQueue) deactivate() bool {
	if q.Busy() > 0 || q.is(health.Watched) {
		return false
	}
	q.active.Store(false)
	if q.Busy() > 0 {
		q.active.Store(true)
		return false
	}
	return true
}

// started is the origin of the node's time.
var started = time.Now()

// now returns the node's time in nanoseconds. All times of this package are on that scale, which begins
// as Unix time and does not follow a step of the wall clock.
func now() int64 { return started.UnixNano() + int64(time.Since(started)) }

// wallClockLead returns how far the wall clock has been set ahead of the node's time, in
// nanoseconds. It affects only a message's absolute expiry and displayed times.
func wallClockLead() int64 {
	t := time.Now()
	return int64((t.Round(0).Sub(started) - t.Sub(started)).Round(time.Millisecond))
}

// wallTime converts the node's time for display.
func wallTime(at int64) time.Time { return time.Unix(0, at+wallClockLead()) }
