package forwarder

import (
	"sync"
	"unsafe"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/prefetch"
)

// Conditions of our own.
const (
	condLoop    = wire.Symbol("fingerpost:loop")
	condExpired = wire.Symbol("fingerpost:expired")
)

// Settle reports what became of the copy. Once, from any goroutine that holds no connection's lock.
func (c *Copy) Settle(o Outcome) {
	c.outcome = o
	c.in.conn.node().settle([]*Copy{c})
}

// markRefused gives the copy the outcome of a Deliver that did not take it.
func (c *Copy) markRefused(err error) {
	c.outcome = Outcome{Kind: wire.Released}
	c.reason = endedGone
	if err == ErrBusy {
		c.reason = endedBusy
	}
}

// deferredWork is what a connection's lock holder leaves for after the release: copies that are done, and links that wait for room.
type deferredWork struct {
	n      *Node
	copies []*Copy
	busy   []*sendQueue // once for each of copies that still counts as making its line busy
	wake   []*inboundLink

	progress []progress
	settled  map[*sendQueue]int // how many copies of each their senders have settled
	demoted  []copyRef          // of fan-outs, that are not to count any more
	streams  []*stream
}

// progress is what a receiver told of a copy that it has not answered.
type progress struct {
	copyRef
	state []byte
}

var deferredWorkPool = sync.Pool{New: func() any { return &deferredWork{} }}

// Run settles the copies with the connections that they came from.
func (w *deferredWork) Run() {
	if w.progress != nil || w.settled != nil || w.demoted != nil {
		w.forwardUpdates()
	}
	w.flushBusy()
	w.n.settle(w.copies)
	w.copies = w.copies[:0]
	if w.wake != nil {
		w.n.wake(w.wake)
		w.wake = nil
	}
	for _, s := range w.streams {
		s.notifyCopies()
	}
	w.streams = nil
	deferredWorkPool.Put(w)
}

// flushBusy takes the copies that were accepted off what their lines are busy with.
func (w *deferredWork) flushBusy() {
	for rest := w.busy; len(rest) > 0; {
		k := 1
		for k < len(rest) && rest[k] == rest[0] {
			k++
		}
		rest[0].addBusy(int32(-k))
		rest = rest[k:]
	}
	clear(w.busy)
	w.busy = w.busy[:0]
}

var _ amqp.Work = (*deferredWork)(nil)

// forwardUpdates tells senders of the progress of copies, and receivers that senders have settled.
func (w *deferredWork) forwardUpdates() {
	for _, p := range w.progress {
		p.conn.lock()
		if p.d.serial.Load() == p.serial && !p.copy.ended && p.d.in != nil {
			p.d.in.Progress(p.state)
		}
		p.conn.release()
	}
	for q, copies := range w.settled {
		q.noteSenderSettled(copies)
	}
	w.n.demoteQueued(w.demoted, nil, 0)
	w.progress, w.settled, w.demoted = nil, nil, nil
}

// deferred is the work that the lock's holder leaves.
func (c *conn) deferred() *deferredWork {
	if c.work == nil {
		c.work = deferredWorkPool.Get().(*deferredWork)
		c.work.n = c.n
	}
	return c.work
}

// deferSettle notes, under the connection's lock, that a copy has its outcome.
func (c *conn) deferSettle(cp *Copy, o Outcome) {
	cp.outcome = o
	w := c.deferred()
	w.copies = append(w.copies, cp)
}

// deferAccepted is line.over for a whole copy that its receiver accepted. It leaves the line, and the delivery, time to come into the cache.
func (c *conn) deferAccepted(cp *Copy) {
	prefetch.Start(&cp.queue.busy)
	prefetch.Start(cp.in)
	c.deferSettle(cp, Outcome{Kind: wire.Accepted})
	c.work.busy = append(c.work.busy, cp.queue)
}

// takeDone moves the copies that are done to a list, for who settles those of several connections together. Called under the lock.
func (c *conn) takeDone(list []*Copy) []*Copy {
	w := c.work
	if w == nil || len(w.busy) > 0 || w.progress != nil { // the reader's, between two parts: these come first
		return list
	}
	list = append(list, w.copies...)
	clear(w.copies)
	w.copies = w.copies[:0]
	return list
}

// settle brings the outcomes of copies to the deliveries that they belong to, and clears the slice. It takes each source's lock once, one at a time.
func (n *Node) settle(copies []*Copy) {
	if len(copies) == 0 {
		return
	}
	x := settleScratches.Get().(*settleScratch)
	var again []*Copy
	many := len(copies) >= manyMessages
	if src := soleSource(copies); src != nil {
		x.settleAt(src, copies, many, &again)
	} else {
		for _, cp := range copies {
			x.from.add(cp.in.conn, hashOf(cp.in.conn), cp)
		}
		for _, p := range x.from.all {
			x.settleAt(p.key, p.copies, many, &again)
		}
		x.from.reset()
	}
	clear(copies)
	x.held.release()
	settleScratches.Put(x)
	for _, cp := range again {
		if cp.Hop().IsName() { // the outlet of a name space: who settles may be within its order
			n.runOnClock(func() { n.deliverAgain(cp) })
		} else {
			n.deliverAgain(cp)
		}
	}
}

// deliverAgain hands a copy that came back to the outlet that it has now.
func (n *Node) deliverAgain(cp *Copy) {
	to := cp.outlet()
	if cp.queue != nil {
		to = cp.queue
	}
	if taken, err := to.Deliver([]*Copy{cp}); taken == 0 {
		cp.markRefused(err)
		n.settle([]*Copy{cp})
	}
}

// settleScratch is memory for settle.
type settleScratch struct {
	from buckets[*conn]
	held heldConns
}

var settleScratches = sync.Pool{New: func() any { return new(settleScratch) }}

// soleSource is the connection that all the copies came by; nil where there are several.
func soleSource(copies []*Copy) *conn {
	src := copies[0].in.conn
	for _, cp := range copies[1:] {
		if cp.in.conn != src {
			return nil
		}
	}
	return src
}

// settleAhead is by how many copies what their ends touch is asked for ahead.
const settleAhead = 6

// settleAt settles copies of one source.
func (x *settleScratch) settleAt(src *conn, copies []*Copy, many bool, again *[]*Copy) {
	src.lock()
	asked := 0
	if len(x.from.all) == 0 { // one source has too few in flight to push them out of the cache
		asked = len(copies)
	}
	for i, cp := range copies {
		for ; asked < min(i+settleAhead, len(copies)); asked++ {
			next := copies[asked]
			prefetch.Bytes(next.in, unsafe.Offsetof(next.in.scan))
			prefetch.Whole(next.in.in)
		}
		cp.in.handleCopyOutcome(cp, again)
	}
	if many && src.c != nil {
		x.held.hold(src)
	} else {
		src.release()
	}
}

// handleCopyOutcome takes the outcome of one copy. Copies that go on their way again are added to again. Called under the lock of d.conn.
func (d *delivery) handleCopyOutcome(c *Copy, again *[]*Copy) {
	if c.outcome.Kind == wire.Released {
		switch d.nextStep(c, again) {
		case retryResend:
			c.queue = d.link.queueFor(c.plannedTarget())
			*again = append(*again, c)
			return
		case retryAwaitRoute:
			return
		}
		if c.inDoubt { // released would say that nobody has it
			c.outcome = modifiedFailed()
		}
	}
	d.conn.countEnded(c)
	c.ended = true
	if t := c.extras().reader; t != nil && t.remove() {
		d.conn.updateWindow(t.s.session)
	}
	d.pending--
	if !c.tap {
		d.counting--
	}
	switch {
	case d.counting == 0 && !d.answered:
		d.finish()
	case d.pending == 0:
		d.recycle()
	}
}

// finish settles a delivery by the outcomes of all its copies.
func (d *delivery) finish() {
	var o Outcome
	if d.in != nil || d.extras().onOutcome != nil {
		o = d.combineOutcomes()
	}
	d.settle(o)
}

// settle tells the sender, where it waits for that, and gives the link room for another message. The delivery is over, but for copies
// that do not count.
func (d *delivery) settle(o Outcome) {
	if d.stream != nil && d.stream.delayOutcome(o) {
		return
	}
	d.answered = true
	d.relieveSender()
	held := false
	if d.in != nil {
		d.conn.countOutcome(d.link, o.Kind)
		held = d.sendDisposition(o)
		if w := d.extras().arrival; o.Kind != wire.Accepted && w != (arrivalKey{}) {
			d.conn.n.repeats.Remove(w)
		}
		d.in = nil
	}
	if onOutcome := d.extras().onOutcome; onOutcome != nil {
		onOutcome(o)
		d.extra.onOutcome = nil
	}
	if d.uncredited {
		d.link.uncredited--
	}
	if d.link != nil && !held {
		d.link.returnCredit(1)
	}
	if d.pending == 0 {
		d.recycle()
	}
}

// sendDisposition gives the sender its outcome; held says that it keeps the delivery until it settles it (mode second), and its place.
func (d *delivery) sendDisposition(o Outcome) (held bool) {
	d.in.Context = nil
	if d.in.Link().ReceiverMode() == engine.ReceiverSecond {
		d.in.Context, held = d.link, true
	}
	if o.State != nil {
		d.in.Settle(o.State)
	} else {
		d.in.SettleAs(o.Kind)
	}
	return held
}

// combineOutcomes makes one outcome of those of the non-optional copies (DESIGN §5, end to end).
func (d *delivery) combineOutcomes() Outcome {
	if len(d.copies) == 1 && !d.copies[0].tap && d.copies[0].outcome.Kind == wire.Accepted { // mostly
		return Outcome{Kind: wire.Accepted}
	}
	var count [wire.Modified + 1]int
	counted, loops := 0, 0
	only := -1
	for i := range d.copies {
		c := &d.copies[i]
		if c.tap {
			continue
		}
		counted++
		only = i
		k := c.outcome.Kind
		if k > wire.Modified {
			k = wire.Modified
		}
		count[k]++
		if k == wire.Rejected && c.outcome.State != nil && c.outcome.State.Error != nil && c.outcome.State.Error.Condition == condLoop {
			loops++
		}
	}
	if loops > 0 && count[wire.Accepted] > 0 { // it went round, but it also arrived
		counted -= loops
		count[wire.Rejected] -= loops
	}
	switch {
	case d.plan.tapsOnly:
		return rejected(d.plan.condition, d.plan.problem)
	case counted == count[wire.Accepted]:
		return Outcome{Kind: wire.Accepted}
	case counted == count[wire.Released]:
		return Outcome{Kind: wire.Released}
	case counted == 1 && loops == 0 || len(d.copies) == 1:
		return d.copies[only].outcome
	case count[wire.Rejected] > 0:
		return d.combineRejections()
	}
	return Outcome{Kind: wire.Modified, State: &wire.State{
		Kind: wire.Modified, DeliveryFailed: true,
		Annotations: wire.Map{{Key: wire.Symbol("x-opt-fingerpost-copies"), Value: d.copyList()}},
	}}
}

func (d *delivery) combineRejections() Outcome {
	e := &wire.Error{Condition: wire.CondInternalError}
	for i := range d.copies {
		if d.copies[i].tap { // it may still get its outcome
			continue
		}
		if o := d.copies[i].outcome; o.Kind == wire.Rejected && o.State != nil && o.State.Error != nil {
			e.Condition, e.Description = o.State.Error.Condition, o.State.Error.Description
			break
		}
	}
	e.Info = wire.Map{{Key: wire.Symbol("copies"), Value: d.copyList()}}
	return Outcome{Kind: wire.Rejected, State: &wire.State{Kind: wire.Rejected, Error: e}}
}

// copyList tells of each non-optional copy where it went and what became of it.
func (d *delivery) copyList() wire.List {
	var list wire.List
	for i := range d.copies {
		c := &d.copies[i]
		if c.tap {
			continue
		}
		m := wire.Map{
			{Key: wire.Symbol("hop"), Value: c.Hop().Text},
			{Key: wire.Symbol("outcome"), Value: kindName(c.outcome.Kind)},
		}
		if s := c.outcome.State; s != nil && s.Error != nil {
			m = append(m, wire.KV{Key: wire.Symbol("condition"), Value: s.Error.Condition},
				wire.KV{Key: wire.Symbol("description"), Value: s.Error.Description})
		}
		list = append(list, m)
	}
	return list
}

func kindName(k wire.StateKind) string {
	switch k {
	case wire.Accepted:
		return "accepted"
	case wire.Rejected:
		return "rejected"
	case wire.Released:
		return "released"
	}
	return "modified"
}

// remoteOutcome is the outcome that a receiver gave. One that settles without a word has taken the message.
func remoteOutcome(kind wire.StateKind, raw []byte) Outcome {
	switch kind {
	case wire.StateNone, wire.Received, wire.Accepted:
		return Outcome{Kind: wire.Accepted}
	case wire.Released:
		return Outcome{Kind: wire.Released}
	case wire.Rejected, wire.Modified:
		s := &wire.State{}
		if err := s.Parse(raw); err == nil {
			return Outcome{Kind: kind, State: s}
		}
	}
	return rejected(wire.CondNotImplemented, "the receiver answered with a state that is not an outcome")
}

func rejected(cond wire.Symbol, text string) Outcome {
	return Outcome{Kind: wire.Rejected, State: &wire.State{Kind: wire.Rejected, Error: &wire.Error{Condition: cond, Description: text}}}
}

func modifiedFailed() Outcome {
	return Outcome{Kind: wire.Modified, State: &wire.State{Kind: wire.Modified, DeliveryFailed: true}}
}
