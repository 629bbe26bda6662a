package dataplane

import (
	"sync"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/wake"
)

// An edit of the table may wait for seconds behind a large load, so no edit is made under a
// connection's lock. One goroutine commits the routes of receivers and of replies, in the order in
// which they were requested. A connection's attach, detach, end and close frames wait for its
// edits, and so do its later messages (see heldForEdit). Its outcomes and outgoing copies do not
// wait. Until the route of a receiver that has left is removed, no message that needs it is accepted.
// In a cluster those frames also wait until the other members know the receivers. That wait delays no other edit.

// maxWaitingEdits bounds the uncommitted edits of a connection. Above it, the node pauses reading. A client
// can attach and detach faster than routes are committed, and each edit keeps its link in memory.
const maxWaitingEdits = 4096

func (c *conn) hasTooManyEdits() bool { return c.editsBegun-c.editsDone > maxWaitingEdits }

// editQueue has the edits that are not done yet.
type editQueue struct {
	node       *Node
	waiting    workList[tableEdit]    // yet to be committed
	unfinished workList[committedRun] // their callbacks await the members
}

// workList has a goroutine while it has items, which takes all that have gathered at once.
type workList[T any] struct {
	mu        sync.Mutex // guards items; a leaf lock
	items     []T
	isRunning atomic.Bool // written under mu
}

// add adds an item. All calls must give the same function.
func (x *workList[T]) add(item T, handle func([]T)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.items = append(x.items, item)
	if !x.isRunning.Swap(true) {
		go func() {
			for all := x.take(); all != nil; all = x.take() {
				handle(all)
			}
		}()
	}
}

func (x *workList[T]) take() (all []T) {
	x.mu.Lock()
	defer x.mu.Unlock()
	all = x.items
	x.items = nil
	x.isRunning.Store(all != nil)
	return all
}

// committedRun has consecutive edits of one connection. errs has an entry for each edit with a command.
type committedRun struct {
	edits []tableEdit
	errs  []error
}

type tableEdit struct {
	conn    *conn // nil for an edit of the node itself
	caller  admin.Caller
	command admin.Command   // nil for an edit that only waits for the earlier edits
	done    func(err error) // called under the lock of conn, if there is one; may be nil
}

// editTable queues a command to be committed. The caller holds the lock.
func (c *conn) editTable(command admin.Command, done func(err error)) {
	c.assertLocked()
	c.editsBegun++
	if c.hasTooManyEdits() {
		c.memory.mayWait.Store(true)
	}
	x := &c.node.edits
	x.waiting.add(tableEdit{c, c.caller.WithoutRights(), command, done}, x.commitAll)
}

// add queues an edit that no connection waits for. The caller may hold any lock.
func (x *editQueue) add(command admin.Command, done func(err error)) {
	x.waiting.add(tableEdit{command: command, done: done}, x.commitAll)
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
	x.add(nil, func(error) { close(done) })
	<-done
}

// commitAll commits edits. Consecutive edits of one connection share a commit. A run is finished after the earlier
// ones, and once the members know its receivers.
func (x *editQueue) commitAll(all []tableEdit) {
	interests := &x.node.cluster.local
	for len(all) > 0 {
		k := 1
		for k < len(all) && all[k].conn == all[0].conn {
			k++
		}
		run := x.commitRun(all[:k])
		if hub := x.node.hub.Load(); hub != nil { // The hub hears of a receiver before that connection's next message.
			hub.follow()
		}
		if !x.unfinished.isRunning.Load() && interests.isKnown(interests.nextID.Load()) {
			x.finish(run)
		} else {
			x.unfinished.add(run, x.finishAll)
		}
		all = all[k:]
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

// finishAll finishes runs, which share one wait for the members.
func (x *editQueue) finishAll(all []committedRun) {
	x.node.cluster.local.awaitKnown(x.node.ctx)
	for _, run := range all {
		x.finish(run)
	}
}

// finish runs the callbacks of a run.
func (x *editQueue) finish(run committedRun) {
	c := run.edits[0].conn
	if c != nil {
		c.lock()
	}
	for _, e := range run.edits {
		var err error
		if e.command != nil {
			err = run.errs[0]
			run.errs = run.errs[1:]
		}
		if c != nil {
			c.editsDone++
		}
		if e.done != nil {
			e.done(err)
		}
	}
	if c != nil {
		wake.Signal(c.memory.wakeReader)
		c.release()
	}
	x.node.clock.scheduleRecheck()
}
