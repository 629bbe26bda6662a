package routetable

import (
	"errors"
	"iter"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/routetable/internal/persistent"
)

// Edits use group commit. The caller that finds the queue empty locks Table.editMu, takes all
// requests that are queued by then, and applies them in order. The other callers sleep until their
// requests are answered. The edits of a batch copy each page once, share one fsync, and become
// visible together.

// Request is an edit and its result. See [Table.PlanAll].
//
// It serves the router itself.
type Request struct {
	// Author says who makes the edit, for the history.
	Author Author
	// Plan computes the ops from the current table. It may be nil. No other edit comes between Plan
	// and its ops. Plan must not edit the table. It may be called more than once, and on another
	// writer's goroutine. If it returns no ops, nothing changes.
	Plan func(*Snapshot) ([]Op, error)
	// Ops is used if Plan is nil, as in [Table.Apply]. The caller still owns the slice.
	Ops []Op

	// Change and Err are the results, as [Table.Apply] returns them.
	Change Change
	Err    error

	caller     *caller
	memoryOnly bool // the edit is not persisted, so it is applied again if its batch fails
	panicked   any  // the value of a panic, which is raised again on the caller's goroutine
}

// caller is a goroutine that waits for its requests.
type caller struct {
	unanswered int           // owned by the holder of Table.editMu
	takesOver  bool          // the caller inherits Table.editMu and a batch to commit
	done       chan struct{} // signalled when unanswered reaches 0, and when the caller takes over
	one        Request
	list       [1]*Request
}

// batch holds edits that are committed and published together.
type batch struct {
	owner    persistent.Owner // owns the pages that the batch's edits created
	snapshot *Snapshot        // the table after the last edit; nil if nothing has changed
	changes  []Change
	entries  []*historyEntry
	frames   []frame    // the frames to write to the journal
	payloads []byte     // the concatenated payloads of frames
	ready    []*Request // requests whose results do not depend on the commit
	waiting  []*Request // requests that are answered when the batch is published
}

type frame struct {
	generation uint64
	end        int              // the offset in batch.payloads at which the payload ends
	tail       iter.Seq[[]byte] // the rest of the payload of a packed change, or nil
	mirrored   bool
}

// maxBatchBytes bounds the journal payload of a batch. Buffers beyond these bounds are not reused, so
// that one burst does not hold memory for good.
const (
	maxBatchBytes    = 4 << 20
	maxSpareRequests = 1 << 14
)

// reset empties b for the next batch.
func (b *batch) reset() {
	if cap(b.changes) > maxSpareRequests || cap(b.waiting) > maxSpareRequests || cap(b.ready) > maxSpareRequests || cap(b.payloads) > 2*maxBatchBytes {
		*b = batch{}
		return
	}
	b.snapshot = nil
	clear(b.changes)
	clear(b.entries)
	clear(b.frames)
	clear(b.ready)
	clear(b.waiting)
	b.changes = b.changes[:0]
	b.entries = b.entries[:0]
	b.frames = b.frames[:0]
	b.payloads = b.payloads[:0]
	b.ready = b.ready[:0]
	b.waiting = b.waiting[:0]
}

// PlanAll applies the requests in order and returns when all have their results. Each is a change of
// its own, as with [Table.Apply], and one that fails does not stop the others. It costs less than
// successive calls of Apply, because persisted edits share an fsync.
//
// It serves the router itself.
func (t *Table) PlanAll(list []*Request) {
	if len(list) == 0 {
		return
	}
	c := t.newCaller()
	c.unanswered = len(list)
	for _, x := range list {
		*x = Request{Author: x.Author, Plan: x.Plan, Ops: x.Ops, caller: c}
	}
	t.enqueue(c, list)
	t.callers.Put(c)
	for _, x := range list {
		x.caller = nil
		if x.panicked != nil {
			panic(x.panicked)
		}
	}
}

func (t *Table) newCaller() *caller {
	if c, ok := t.callers.Get().(*caller); ok {
		return c
	}
	return &caller{done: make(chan struct{}, 1)}
}

// submit is like PlanAll for one request, but does not allocate the Request.
func (t *Table) submit(a *Author, ops []Op) (Change, error) {
	c := t.newCaller()
	c.unanswered = 1
	c.one.Author = *a
	c.one.Ops = ops
	c.one.caller = c
	c.list[0] = &c.one
	t.enqueue(c, c.list[:])
	change := c.one.Change
	err := c.one.Err
	panicked := c.one.panicked
	c.one = Request{}
	t.callers.Put(c)
	if panicked != nil {
		panic(panicked)
	}
	return change, err
}

// enqueue queues requests and returns when they are answered.
func (t *Table) enqueue(c *caller, list []*Request) {
	t.queueMu.Lock()
	first := len(t.queued) == 0
	t.queued = append(t.queued, list...)
	t.queueMu.Unlock()
	if first {
		t.editMu.Lock()
		t.queueMu.Lock()
		t.taken = t.queued
		t.queued = t.spare
		t.spare = nil
		t.queueMu.Unlock()
		t.runRequests(c, t.taken)
	}
	for <-c.done; c.takesOver; <-c.done {
		c.takesOver = false
		t.commit()
		t.runRequests(c, t.remaining)
	}
}

// runRequests applies the requests in list and unlocks t.editMu. If c has all its answers while
// other callers must still wait for the disk, it hands the lock and the remaining requests to a
// waiting caller. An edit that is not persisted then does not wait for another caller's fsync.
func (t *Table) runRequests(c *caller, list []*Request) {
	b := &t.batch
	for len(list) > 0 {
		list = list[t.fillBatch(list):]
		if len(b.frames) == 0 {
			t.finishBatch()
			continue
		}
		t.notifyWatchers()
		t.answer(b.ready)
		b.ready = b.ready[:0]
		if c.unanswered == 0 {
			t.remaining = list
			next := b.waiting[0].caller
			next.takesOver = true
			next.done <- struct{}{}
			return
		}
		t.commit()
	}
	clear(t.taken)
	t.spare = t.taken[:0]
	if cap(t.spare) > maxSpareRequests {
		t.spare = nil
	}
	t.taken = nil
	t.remaining = nil
	t.editMu.Unlock()
}

// fillBatch applies as many leading requests as fit in one batch, and returns their number.
func (t *Table) fillBatch(list []*Request) int {
	for i, x := range list {
		if len(t.batch.payloads) > maxBatchBytes || !t.tryRequest(x) {
			return i
		}
	}
	return len(list)
}

// tryRequest is applyRequest with recovery from a panic.
func (t *Table) tryRequest(x *Request) (done bool) {
	defer func() {
		if p := recover(); p != nil { // The batch's pages may be half changed, so it is aborted.
			x.panicked = p
			done = true
			t.abortBatch(errPanicked)
			t.batch.ready = append(t.batch.ready, x)
		}
	}()
	return t.applyRequest(x)
}

var (
	errPanicked = errors.New("an earlier edit failed with an internal error, nothing was changed")
	errClosed   = errors.New("the table is closed")
)

// planOps returns the ops of the request for the table s.
func (x *Request) planOps(s *Snapshot) ([]Op, error) {
	if x.Plan == nil {
		return x.Ops, nil
	}
	return x.Plan(s)
}

// applyRequest applies a request to t.head and adds it to the batch. It reports false if the batch
// must be committed first.
func (t *Table) applyRequest(x *Request) (done bool) {
	b := &t.batch
	pending := b.snapshot != nil
	if t.closed {
		x.Err = errClosed
		b.ready = append(b.ready, x)
		return true
	}
	ops, err := x.planOps(t.head)
	batchHasNoWrites := pending && t.state != nil && len(b.frames) == 0
	if batchHasNoWrites && (len(x.Author.Marks) > 0 || !allLive(ops)) {
		t.publish()
		b.ready = append(b.ready, b.waiting...)
		b.waiting = b.waiting[:0]
		pending = false
	}
	if err == nil && slices.ContainsFunc(ops, func(op Op) bool { return op.Verb == VerbRollback }) {
		if len(ops) > 1 {
			err = &RefusedError{What: "a rollback cannot be part of a batch", Hint: "apply it alone"}
		} else if pending { // A rollback reads the history, which has only published edits.
			return false
		}
	}
	if err != nil {
		x.Err = err
		b.ready = append(b.ready, x)
		return true
	}
	e := newEdit(t, t.head)
	e.mark(x.Author.Marks)
	s, c, err := e.run(ops)
	x.Change = c
	x.Err = err
	if err != nil || s == e.base {
		t.head = e.abandon()
		if e.shared {
			b.snapshot = t.head
		}
		if err == nil && pending { // "No change" holds only if the earlier edits are committed.
			b.waiting = append(b.waiting, x)
		} else {
			b.ready = append(b.ready, x)
		}
		e.forget()
		return true
	}
	if t.leads {
		x.Change.delta = e.deltaOf(&c)
	}
	e.commit()
	e.tidy() // must follow commit, which counts the dropped records as dead
	t.head = s
	t.addToBatch(x, e, s, newEntry(x.Author, ops, e, &x.Change))
	e.forget()
	return true
}

// allLive reports whether ops change only routes of live connections. Consecutive edits of that
// kind are published together and ahead of any other edit, so that they do not wait for its fsync.
func allLive(ops []Op) bool {
	for i := range ops {
		switch op := &ops[i]; {
		case op.Verb == VerbAdd && isLive(op.Route.Origin):
		case op.Verb == VerbWithdraw && isLive(op.Origin) && !strings.HasSuffix(op.Origin, "/"):
		default:
			return false
		}
	}
	return true
}

// addToBatch adds an applied request to the batch, with a journal frame if it is persisted.
func (t *Table) addToBatch(x *Request, e *edit, s *Snapshot, entry *historyEntry) {
	b := &t.batch
	b.owner = e.owner
	b.snapshot = s
	b.changes = append(b.changes, x.Change)
	b.entries = append(b.entries, entry)
	b.waiting = append(b.waiting, x)
	if t.state == nil {
		return
	}
	payloads, tail, persisted := appendChange(b.payloads, s, &x.Change, &t.ids, t.nextPos, e.marked, entry)
	b.payloads = payloads
	if persisted {
		// The first mirrored change is synced, or the table would not be known as a mirror after a crash.
		b.frames = append(b.frames, frame{s.generation, len(b.payloads), tail, e.mirrored && e.base.IsMirror()})
	} else {
		x.memoryOnly = true
	}
}

// publish makes the edits of the batch visible to readers.
func (t *Table) publish() {
	b := &t.batch
	if b.snapshot == nil {
		return
	}
	b.snapshot.prepareCaches()
	for i := range b.changes {
		b.snapshot.emptied.noteRemoved(b.snapshot, &b.changes[i])
	}
	t.mu.Lock()
	for _, x := range b.entries {
		if x != nil {
			t.history.add(x)
		}
	}
	t.snapshot.Store(b.snapshot)
	t.mu.Unlock()
	for i, c := range b.changes {
		b.snapshot.emptied.noteAdded(b.snapshot, &b.changes[i])
		if c.Changed() {
			t.unannounced = append(t.unannounced, c)
		}
	}
	clear(b.changes)
	clear(b.entries)
	b.snapshot = nil
	b.changes = b.changes[:0]
	b.entries = b.entries[:0]
}

// finishBatch publishes the batch and answers its requests.
func (t *Table) finishBatch() {
	t.publish()
	t.notifyWatchers()
	t.answer(t.batch.ready)
	t.answer(t.batch.waiting)
	t.batch.reset()
}

// answer marks requests as answered, and wakes each caller that has all its answers.
func (t *Table) answer(list []*Request) {
	for _, x := range list {
		x.caller.unanswered--
		if x.caller.unanswered == 0 {
			x.caller.done <- struct{}{}
		}
	}
}

// commit persists and publishes the batch. If the write fails, it aborts the batch.
func (t *Table) commit() {
	err := t.writeBatch()
	if err != nil {
		if isLost, failure := t.rewriteIfLost(); isLost && failure == nil {
			err = t.writeBatch()
		}
	}
	if err != nil {
		t.abortBatch(&StateError{err})
	}
	t.finishBatch()
	t.state.logWriteResult(err)
	if err == nil {
		t.compactJournal()
	}
}

// writeBatch writes the batch to the journal, which it first replaces or upgrades if necessary.
func (t *Table) writeBatch() error {
	j := t.state.journal
	b := &t.batch
	if j.Broken() != nil {
		if err := t.replaceJournal(); err != nil {
			return err
		}
	}
	if version := versionFor(b.changes); version > j.Version() {
		if err := j.Upgrade(version); err != nil {
			return err
		}
		t.state.log.Info("the state directory has a new format version, which older routers refuse", "version", version)
	}
	if t.state.deferBatch(b) {
		return nil
	}
	return t.state.commit(b)
}

// abortBatch returns the table to the published snapshot and fails the batch's edits with err. Edits
// that need no disk are applied again without the others.
func (t *Table) abortBatch(err error) {
	b := &t.batch
	waits := slices.Clone(b.waiting)
	ready := slices.Clone(b.ready)
	b.reset()
	t.resume(t.snapshot.Load())
	t.head = t.snapshot.Load()
	b.ready = ready
	for _, x := range waits {
		x.Change = Change{}
		x.Err = err
		if x.memoryOnly {
			x.memoryOnly = false
			x.Change, x.Err = t.reapply(x, err)
		}
		b.ready = append(b.ready, x)
	}
}

// reapply applies and publishes a request of an aborted batch. If the request would now have to be
// persisted, it fails with the error refused.
func (t *Table) reapply(x *Request, refused error) (Change, error) {
	ops, err := x.planOps(t.head)
	if err != nil {
		return Change{}, err
	}
	e := newEdit(t, t.head)
	s, c, err := e.run(ops)
	if err != nil || s == e.base {
		e.abandon()
		return c, err
	}
	entry := newEntry(x.Author, ops, e, &c)
	if _, _, persisted := appendChange(nil, s, &c, &e.ids, e.nextPos, false, entry); persisted { // Without the earlier edits, it changes persisted routes.
		e.abandon()
		return Change{}, refused
	}
	e.commit()
	e.tidy()
	t.head = s
	b := &t.batch
	b.snapshot = s
	b.changes = append(b.changes, c)
	b.entries = append(b.entries, entry)
	t.publish()
	return c, nil
}
