package dataplane

import (
	"sync"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/wake"
)

// An edit of the table may wait for seconds behind a large load, so no edit is made under a
// connection's lock. One goroutine commits the routes of receivers and of replies, in the order in
// which they were requested. A connection's attach, detach, end and close frames wait for its
// edits, and so do its later messages (see heldForEdit). Its outcomes and outgoing copies do not
// wait. Until the route of a receiver that has left is removed, no message that needs it is accepted.
// In a cluster those frames also wait until the other members know the receivers. Later commits do not.

// maxWaitingEdits bounds the uncommitted edits of a connection. Above it, the node pauses reading. A client
// can attach and detach faster than routes are committed, and each edit keeps its link in memory.
const maxWaitingEdits = 4096

func (c *conn) hasTooManyEdits() bool { return c.editsBegun-c.editsDone > maxWaitingEdits }

// editQueue has the edits that are yet to be committed. Its goroutine runs while there are any.
type editQueue struct {
	node *Node

	mu      sync.Mutex // guards the fields below; a leaf lock
	waiting []tableEdit
	running bool

	// unfinished has the committed runs whose callbacks await the members. A second goroutine runs while there are any.
	unfinished  []committedRun
	isFinishing bool
}

// committedRun has consecutive edits of one connection. errs has an entry for each edit with a command.
type committedRun struct {
	edits []tableEdit
	errs  []error
}

type tableEdit struct {
	conn    *conn
	caller  admin.Caller
	command admin.Command   // nil for an edit that only waits for the earlier edits
	done    func(err error) // called under the lock of c; may be nil
}

// editTable queues a command to be committed. The caller holds the lock.
func (c *conn) editTable(command admin.Command, done func(err error)) {
	c.assertLocked()
	c.editsBegun++
	if c.hasTooManyEdits() {
		c.memory.mayWait.Store(true)
	}
	x := &c.node.edits
	x.mu.Lock()
	defer x.mu.Unlock()
	x.waiting = append(x.waiting, tableEdit{c, c.caller.WithoutRights(), command, done})
	if !x.running {
		x.running = true
		go x.commitAll()
	}
}

// withdraw queues the removal of an origin's routes. The caller holds the lock.
func (c *conn) withdraw(origin string) { c.editTable(admin.Withdraw{Origin: origin}, nil) }

// Defer schedules f to run under the lock once the connection's edits are committed, and its
// brokers have confirmed the end of its ended sessions. If nothing is pending, it returns false and
// does not call f. The caller holds the lock.
func (c *conn) Defer(f func()) bool {
	if c.passed != nil {
		waitsForBrokers := c.passed.Defer(func() { c.runAfterEdits(f) })
		if waitsForBrokers {
			return true
		}
	}
	if c.editsDone == c.editsBegun {
		return false
	}
	c.runAfterEdits(f)
	return true
}

// runAfterEdits calls f once the connection's edits are committed, which may be now.
func (c *conn) runAfterEdits(f func()) {
	if c.editsDone == c.editsBegun {
		f()
		return
	}
	c.editTable(nil, func(error) { f() })
}

// await returns when the edits that were asked for so far are committed. The caller holds no lock.
func (x *editQueue) await() {
	done := make(chan struct{})
	x.node.self.lock()
	x.node.self.editTable(nil, func(error) { close(done) })
	x.node.self.release()
	<-done
}

// commitAll empties the queue. Consecutive edits of one connection share a commit.
func (x *editQueue) commitAll() {
	for {
		x.mu.Lock()
		all := x.waiting
		x.waiting = nil
		x.running = len(all) > 0
		x.mu.Unlock()
		if len(all) == 0 {
			return
		}
		for len(all) > 0 {
			k := 1
			for k < len(all) && all[k].conn == all[0].conn {
				k++
			}
			x.finishInTurn(x.commitRun(all[:k]))
			all = all[k:]
		}
	}
}

// commitRun commits edits of one connection.
func (x *editQueue) commitRun(edits []tableEdit) committedRun {
	var commands []admin.Command
	for _, e := range edits {
		if e.command != nil {
			commands = append(commands, e.command)
		}
	}
	errs := make([]error, len(commands))
	x.node.core.DoAll(edits[0].caller, commands, func(i int, err error) {
		if errs[i] = err; err != nil {
			x.node.log.Error("failed to update the route of a link", "from", edits[0].caller.Remote, "error", err)
		}
	})
	return committedRun{edits, errs}
}

// finishInTurn finishes a run after the earlier ones, and once the members know its receivers.
func (x *editQueue) finishInTurn(run committedRun) {
	interests := &x.node.cluster.local
	isKnown := interests.isKnown(interests.nextID.Load())
	x.mu.Lock()
	if isKnown && !x.isFinishing {
		x.mu.Unlock()
		x.finish(run)
		return
	}
	defer x.mu.Unlock()
	x.unfinished = append(x.unfinished, run)
	if !x.isFinishing {
		x.isFinishing = true
		go x.finishAll()
	}
}

// finishAll empties x.unfinished. The runs that have gathered share one wait.
func (x *editQueue) finishAll() {
	for {
		x.mu.Lock()
		all := x.unfinished
		x.unfinished = nil
		x.isFinishing = len(all) > 0
		x.mu.Unlock()
		if len(all) == 0 {
			return
		}
		x.node.cluster.local.awaitKnown(x.node.ctx)
		for _, run := range all {
			x.finish(run)
		}
	}
}

// finish runs the callbacks of a run.
func (x *editQueue) finish(run committedRun) {
	edits, errs := run.edits, run.errs
	c := edits[0].conn
	c.lock()
	for _, e := range edits {
		var err error
		if e.command != nil {
			err = errs[0]
			errs = errs[1:]
		}
		c.editsDone++
		if e.done != nil {
			e.done(err)
		}
	}
	wake.Signal(c.memory.wakeReader)
	c.release()
	x.node.clock.scheduleRecheck()
}
