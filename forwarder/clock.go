package forwarder

import (
	"slices"
	"time"
)

// loop is the node's clock: timeouts, links that wait for a row, peers to be closed. It does what has its turn, too.
func (n *Node) loop() {
	t := time.NewTicker(250 * time.Millisecond)
	defer t.Stop()
	coolDown := time.NewTimer(0)
	defer coolDown.Stop()
	changed := n.changed
	alarm := time.NewTimer(time.Hour)
	defer alarm.Stop()
	for {
		select {
		case <-n.ctx.Done():
			return
		case <-n.alarms.sooner:
			n.fireAlarms(alarm)
			continue
		case <-alarm.C:
			n.fireAlarms(alarm)
			continue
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
		began := time.Now()
		if n.recheckLimited(began.UnixNano()) == 0 {
			continue
		}
		// However fast the table changes and however many links wait, looking at them takes a fifth of the time.
		changed = nil
		coolDown.Reset(min(4*time.Since(began), maxCoolDown))
	}
}

// maxCoolDown is how long a link that waits for a row may be left alone after a change because others were looked at before.
const maxCoolDown = 100 * time.Millisecond

func (n *Node) tick(at int64) {
	n.mu.Lock()
	n.active = slices.DeleteFunc(n.active, (*sendQueue).deactivate)
	queues := make([]*sendQueue, 0, len(n.queues)+len(n.active))
	for q := range n.queues {
		queues = append(queues, q)
	}
	queues = append(queues, n.active...)
	peers := make([]*peer, 0, len(n.peers))
	for _, p := range n.peers {
		peers = append(peers, p)
	}
	n.mu.Unlock()
	for _, q := range queues {
		q.check(at)
	}
	n.checkStreams(at)
	n.throttleAll(at)
	n.recheckBlocked()
	n.replies.sweep(at)
	for _, p := range peers {
		p.tick(at)
	}
	n.routeCounts.sweep(n.table)
	n.tellMissed()
	n.warnOfDrops(at)
	n.shared.sweep(n, at)
}

// fireAlarms calls the lines whose alarm is due, and sets the timer to the next.
func (n *Node) fireAlarms(t *time.Timer) {
	at := now()
	for _, q := range n.alarms.due(at) {
		q.handleAlarm(at)
	}
	if next := n.alarms.next(); next != 0 {
		t.Reset(time.Duration(max(next-now(), 0)))
	}
}

// scheduleRecheck has the loop look at the waiting messages.
func (n *Node) scheduleRecheck() { signal(n.changed) }

// runOnClock has f called soon, without a lock and behind what was put in before: what concerns an order may not be done by who may be within it. It may be
// called with a connection's lock.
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

// activate has the clock look at a receiver's line. Called when the line has got its first copy for long.
func (n *Node) activate(q *sendQueue) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !q.active.Swap(true) {
		n.active = append(n.active, q)
	}
}

// deactivate takes the mark off a line that has no copies; false where it has. One that gets a copy meanwhile is seen here, or finds the mark
// gone. Called under Node.mu.
func (q *sendQueue) deactivate() bool {
	if q.busy.Load() > 0 {
		return false
	}
	q.active.Store(false)
	if q.busy.Load() > 0 {
		q.active.Store(true)
		return false
	}
	return true
}

func now() int64 { return time.Now().UnixNano() }
