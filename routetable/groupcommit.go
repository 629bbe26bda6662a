package routetable

import (
	"errors"
	"iter"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/routetable/internal/persistent"
)

// Edits are asked for in a line. Whoever finds the line empty waits for the turn, takes all that is in line by then, and does it in order:
// so one goroutine does the edits of many, on pages that it copied once, and one sync of the disk is shared by all that came during the
// last one. The others sleep until they are answered. What was done is a batch: nobody sees it before all of it may be seen.

// Request is an edit that is asked for, and what came of it. See Table.PlanAll.
type Request struct {
	Author Author
	Plan   func(*Snapshot) ([]Op, error) // as in Table.Plan
	Ops    []Op                          // where Plan is nil: as in Table.Apply. They stay the caller's

	// The answer, as that of Table.Plan.
	Change Change
	Err    error

	caller     *caller
	memoryOnly bool // it has nothing for the disk, and may wait behind those that have
	panicked   any  // what it panicked with
}

// caller waits for its requests.
type caller struct {
	unanswered int           // requests without an answer; owned by whoever has the turn
	takesOver  bool          // the turn is handed to it, with a batch to be committed
	done       chan struct{} // one signal where left gets 0, or where it takes over
	one        Request
	list       [1]*Request
}

// batch is edits that are shown together.
type batch struct {
	owner    persistent.Owner // of the pages that its edits made
	snapshot *Snapshot        // after the last; nil: nothing has changed
	changes  []Change
	entries  []*historyEntry
	frames   []frame    // for the journal
	payloads []byte     // of frames
	ready    []*Request // answered whatever becomes of the batch
	waiting  []*Request // answered when it is shown
}

type frame struct {
	generation uint64
	end        int              // of its payload in payloads
	tail       iter.Seq[[]byte] // the rest of the payload of a packed change, or nil
	mirrored   bool
}

// Bounds of a batch, and of the room that is kept for the next.
const (
	maxBatchBytes    = 4 << 20
	maxSpareRequests = 1 << 14 // requests
)

// reset makes room for the next batch.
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
	b.changes, b.entries, b.frames, b.payloads, b.ready, b.waiting = b.changes[:0], b.entries[:0], b.frames[:0], b.payloads[:0], b.ready[:0], b.waiting[:0]
}

// PlanAll does edits in their order, each as Plan does and each a change of its own, and returns when all are answered. One that fails does
// not keep the others from being done. It costs less than one Plan after the other: those for the disk share its sync.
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
		if x.caller = nil; x.panicked != nil {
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

// submit is PlanAll of one.
func (t *Table) submit(a *Author, ops []Op, plan func(*Snapshot) ([]Op, error)) (Change, error) {
	c := t.newCaller()
	c.unanswered = 1
	c.one.Author, c.one.Ops, c.one.Plan, c.one.caller = *a, ops, plan, c
	c.list[0] = &c.one
	t.enqueue(c, c.list[:])
	change, err, panicked := c.one.Change, c.one.Err, c.one.panicked
	c.one = Request{}
	t.callers.Put(c)
	if panicked != nil {
		panic(panicked)
	}
	return change, err
}

// enqueue puts requests in line and returns when they are answered.
func (t *Table) enqueue(c *caller, list []*Request) {
	t.queueMu.Lock()
	first := len(t.queued) == 0
	t.queued = append(t.queued, list...)
	t.queueMu.Unlock()
	if first {
		t.editMu.Lock()
		t.queueMu.Lock()
		t.taken, t.queued, t.spare = t.queued, t.spare, nil
		t.queueMu.Unlock()
		t.runRequests(c, t.taken)
	}
	for <-c.done; c.takesOver; <-c.done {
		c.takesOver = false
		t.commit()
		t.runRequests(c, t.remaining)
	}
}

// runRequests does the requests of list, what is left of the line, and gives up the turn. Where c is answered and others have to wait for the disk,
// one of these takes over.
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
	if t.spare = t.taken[:0]; cap(t.spare) > maxSpareRequests {
		t.spare = nil
	}
	t.taken, t.remaining = nil, nil
	t.editMu.Unlock()
}

// fillBatch does the first of the requests, as many as can be one batch, and says how many they are.
func (t *Table) fillBatch(list []*Request) int {
	for i, x := range list {
		if len(t.batch.payloads) > maxBatchBytes || !t.tryRequest(x) {
			return i
		}
	}
	return len(list)
}

// tryRequest does a request, and reports false where it has to wait for those of the batch.
func (t *Table) tryRequest(x *Request) (done bool) {
	defer func() {
		if p := recover(); p != nil { // in plan, or in here: what of it may have been done in place is given up
			x.panicked, done = p, true
			t.abortBatch(errPanicked)
			t.batch.ready = append(t.batch.ready, x)
		}
	}()
	return t.applyRequest(x)
}

var (
	errPanicked = errors.New("an edit before this one broke down, nothing was changed")
	errClosed   = errors.New("the table is closed")
)

// planOps plans a request.
func (x *Request) planOps(s *Snapshot) ([]Op, error) {
	if x.Plan == nil {
		return x.Ops, nil
	}
	return x.Plan(s)
}

// applyRequest does a request on head, and files it in the batch.
func (t *Table) applyRequest(x *Request) (done bool) {
	b := &t.batch
	pending := b.snapshot != nil
	if t.closed {
		x.Err, b.ready = errClosed, append(b.ready, x)
		return true
	}
	ops, err := x.planOps(t.head)
	if pending && t.state != nil && len(b.frames) == 0 && (len(x.Author.Marks) > 0 || !allLive(ops)) {
		t.publish()
		b.ready, b.waiting = append(b.ready, b.waiting...), b.waiting[:0]
		pending = false
	}
	if err == nil && slices.ContainsFunc(ops, func(op Op) bool { return op.Verb == VerbRollback }) {
		if len(ops) > 1 {
			err = &RefusedError{What: "a rollback cannot be part of a batch", Hint: "apply it alone"}
		} else if pending { // the history ends at what is to be seen
			return false
		}
	}
	if err != nil {
		x.Err, b.ready = err, append(b.ready, x)
		return true
	}
	e := newEdit(t, t.head)
	e.mark(x.Author.Marks)
	s, c, err := e.run(ops)
	x.Change, x.Err = c, err
	if err != nil || s == e.base {
		t.head = e.abandon()
		if e.shared {
			b.snapshot = t.head
		}
		if err == nil && pending { // "already there" is true when what is there is to be seen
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
	e.tidy() // behind commit, which counts what the edit dropped as dead
	t.head = s
	t.addToBatch(x, e, s, newEntry(x.Author, ops, e, &x.Change))
	e.forget()
	return true
}

// allLive reports whether ops change nothing but routes that are bound to a live connection. Those that follow each other are shown together;
// what comes behind them may be for the disk, for which they do not wait.
func allLive(ops []Op) bool {
	for i := range ops {
		switch op := &ops[i]; {
		case op.Verb == VerbAdd && Live(op.Route.Origin):
		case op.Verb == VerbWithdraw && Live(op.Origin) && !strings.HasSuffix(op.Origin, "/"):
		default:
			return false
		}
	}
	return true
}

// addToBatch puts what a request did into the batch.
func (t *Table) addToBatch(x *Request, e *edit, s *Snapshot, entry *historyEntry) {
	b := &t.batch
	b.owner, b.snapshot = e.owner, s
	b.changes, b.entries, b.waiting = append(b.changes, x.Change), append(b.entries, entry), append(b.waiting, x)
	if t.state == nil {
		return
	}
	payloads, tail, persisted := appendChange(b.payloads, s, &x.Change, &t.ids, t.nextPos, e.marked, entry)
	if b.payloads = payloads; persisted {
		// The first mirrored change is synced. After a crash the table would otherwise pass for one of its own.
		b.frames = append(b.frames, frame{s.generation, len(b.payloads), tail, e.mirrored && e.base.IsMirror()})
	} else {
		x.memoryOnly = true
	}
}

// publish shows the edits of the batch to readers.
func (t *Table) publish() {
	b := &t.batch
	if b.snapshot == nil {
		return
	}
	b.snapshot.prepareCaches()
	t.mu.Lock()
	for _, x := range b.entries {
		if x != nil {
			t.history.add(x)
		}
	}
	t.snapshot.Store(b.snapshot)
	t.mu.Unlock()
	for i, c := range b.changes {
		b.snapshot.emptied.note(b.snapshot, &b.changes[i])
		if c.Changed() {
			t.unannounced = append(t.unannounced, c)
		}
	}
	clear(b.changes)
	clear(b.entries)
	b.snapshot, b.changes, b.entries = nil, b.changes[:0], b.entries[:0]
}

// finishBatch publishes the batch and answers its requests.
func (t *Table) finishBatch() {
	t.publish()
	t.notifyWatchers()
	t.answer(t.batch.ready)
	t.answer(t.batch.waiting)
	t.batch.reset()
}

// answer tells those who wait for the requests.
func (t *Table) answer(list []*Request) {
	for _, x := range list {
		if x.caller.unanswered--; x.caller.unanswered == 0 {
			x.caller.done <- struct{}{}
		}
	}
}

// commit brings the batch to disk and shows it, or takes the table back to what is on disk.
func (t *Table) commit() {
	err := t.writeBatch()
	if err != nil {
		t.abortBatch(&StateError{err})
	}
	t.finishBatch()
	if t.state.logWriteResult(err); err == nil {
		t.compactJournal()
	}
}

// writeBatch writes the batch.
func (t *Table) writeBatch() error {
	j, b := t.state.journal, &t.batch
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

// abortBatch gives up the edits of the batch, of which each gets the error, but those that need no disk are done again without the others.
func (t *Table) abortBatch(err error) {
	b := &t.batch
	waits := slices.Clone(b.waiting)
	ready := slices.Clone(b.ready)
	b.reset()
	t.resume(t.snapshot.Load())
	t.head = t.snapshot.Load()
	b.ready = ready
	for _, x := range waits {
		x.Change, x.Err = Change{}, err
		if x.memoryOnly {
			x.memoryOnly = false
			x.Change, x.Err = t.reapply(x, err)
		}
		b.ready = append(b.ready, x)
	}
}

// reapply does a request once more, where those before it could not be kept.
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
	if _, _, persisted := appendChange(nil, s, &c, &e.ids, e.nextPos, false, entry); persisted { // without those before it, it is another edit
		e.abandon()
		return Change{}, refused
	}
	e.commit()
	e.tidy()
	t.head = s
	b := &t.batch
	b.snapshot, b.changes, b.entries = s, append(b.changes, c), append(b.entries, entry)
	t.publish()
	return c, nil
}
