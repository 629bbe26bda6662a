package forwarder

import (
	"maps"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/health"
)

// loop is the node's clock. It handles timeouts, alarms, tasks, and the links that wait for a route.
func (n *Node) loop() {
	t := time.NewTicker(250 * time.Millisecond)
	defer t.Stop()
	coolDown := time.NewTimer(0)
	defer coolDown.Stop()
	changed := n.changed
	var follower linkFollower
	for {
		select {
		case <-n.ctx.Done():
			return
		case <-n.tasksReady:
			n.runTasks()
			continue
		case <-coolDown.C:
			changed = n.changed
			continue
		case <-changed:
		case <-t.C:
			n.tick(now())
		}
		n.followLinks(&follower)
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

func (n *Node) tick(at int64) {
	n.mu.Lock()
	n.active = slices.DeleteFunc(n.active, (*sendQueue).deactivate)
	peers := slices.Collect(maps.Values(n.peers))
	n.mu.Unlock()
	for _, q := range n.busyQueues() {
		q.check(at)
	}
	n.checkStreams(at)
	n.throttleAll(at)
	n.recheckBlocked()
	n.replies.sweep(n.self, at)
	n.cluster.local.announceCredit()
	n.announceTemporaries()
	for _, p := range peers {
		p.tick(at)
	}
	n.links.WatchBrokers(n.start)
	n.addresses.Tick(n.ctx, n.start)
	n.routeCounts.sweep(n.table)
	n.core.Sweep()
	n.logMissed(at)
	n.warnOfDrops(at)
	n.takeReadings(at)
	n.shared.sweep(n, at)
	n.byAnswers.sweep(n, at)
}

// busyQueues returns the send queues that may have copies.
func (n *Node) busyQueues() []*sendQueue {
	n.mu.Lock()
	defer n.mu.Unlock()
	queues := make([]*sendQueue, 0, len(n.queues)+len(n.active))
	return append(slices.AppendSeq(queues, maps.Keys(n.queues)), n.active...)
}

// scheduleRecheck has the clock recheck the messages that wait for a route.
func (n *Node) scheduleRecheck() { signal(n.changed) }

// runOnClock queues f to run soon on the clock's goroutine, in order and without any lock held. It
// is for work that needs an adapter's lock, which the caller may hold. The caller may also hold a
// connection's lock.
func (n *Node) runOnClock(f func()) {
	n.mu.Lock()
	n.tasks = append(n.tasks, f)
	n.mu.Unlock()
	signal(n.tasksReady)
}

func (n *Node) runTasks() {
	n.mu.Lock()
	list := n.tasks
	n.tasks = nil
	n.mu.Unlock()
	for _, f := range list {
		f()
	}
}

// activate makes the clock check a receiver's queue at each tick. Idle receivers cost the clock
// nothing.
func (n *Node) activate(q *sendQueue) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !q.active.Swap(true) {
		n.active = append(n.active, q)
	}
}

// deactivate clears active if the queue has no copies, and reports whether it did. A copy that
// arrives meanwhile is either seen here or finds active cleared. The caller holds Node.mu.
func (q *sendQueue) deactivate() bool {
	if q.busy.Load() > 0 || q.is(health.Watched) {
		return false
	}
	q.active.Store(false)
	if q.busy.Load() > 0 {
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
