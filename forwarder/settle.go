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

// refuse gives the copy the outcome of a Deliver that did not take it.
func (c *Copy) refuse(err error) {
	c.outcome = Outcome{Kind: wire.Released}
	c.fate = fateGone
	if err == ErrBusy {
		c.fate = fateBusy
	}
}

// work is what a connection's lock holder leaves for after the release: copies that are done, and links that wait for room.
type work struct {
	n      *Node
	copies []*Copy
	busy   []*line // once for each of copies that still counts as making its line busy
	wake   []*inlink

	progress []progress
	settled  map[*line]int // how many copies of each their senders have settled
	eased    []copyRef     // of fan-outs, that are not to count any more
	streams  []*stream
}

// progress is what a receiver told of a copy that it has not answered.
type progress struct {
	copyRef
	state []byte
}

var works = sync.Pool{New: func() any { return &work{} }}

// Run settles the copies with the connections that they came from.
func (w *work) Run() {
	if w.progress != nil || w.settled != nil || w.eased != nil {
		w.passOn()
	}
	w.countOff()
	w.n.settle(w.copies)
	w.copies = w.copies[:0]
	if w.wake != nil {
		w.n.wake(w.wake)
		w.wake = nil
	}
	for _, s := range w.streams {
		s.attend()
	}
	w.streams = nil
	works.Put(w)
}

// countOff takes the copies that were accepted off what their lines are busy with.
func (w *work) countOff() {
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

var _ amqp.Work = (*work)(nil)

// passOn tells senders of the progress of copies, and receivers that senders have settled.
func (w *work) passOn() {
	for _, p := range w.progress {
		p.conn.lock()
		if p.d.serial.Load() == p.serial && !p.copy.over && p.d.in != nil {
			p.d.in.Progress(p.state)
		}
		p.conn.release()
	}
	for ln, copies := range w.settled {
		ln.settledFirst(copies)
	}
	w.n.easeQueued(w.eased, nil, 0)
	w.progress, w.settled, w.eased = nil, nil, nil
}

// toDo is the work that the lock's holder leaves.
func (c *conn) toDo() *work {
	if c.work == nil {
		c.work = works.Get().(*work)
		c.work.n = c.n
	}
	return c.work
}

// done notes, under the connection's lock, that a copy has its outcome.
func (c *conn) done(cp *Copy, o Outcome) {
	cp.outcome = o
	w := c.toDo()
	w.copies = append(w.copies, cp)
}

// accepted is line.over for a whole copy that its receiver accepted. It leaves the line, and the delivery, time to come into the cache.
func (c *conn) accepted(cp *Copy) {
	prefetch.Start(&cp.line.busy)
	prefetch.Start(cp.in)
	c.done(cp, Outcome{Kind: wire.Accepted})
	c.work.busy = append(c.work.busy, cp.line)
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
	x := settlings.Get().(*settling)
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
	settlings.Put(x)
	for _, cp := range again {
		if cp.Hop().IsName() { // the outlet of a name space: who settles may be within its order
			n.inTurn(func() { n.deliverAgain(cp) })
		} else {
			n.deliverAgain(cp)
		}
	}
}

// deliverAgain hands a copy that came back to the outlet that it has now.
func (n *Node) deliverAgain(cp *Copy) {
	to := cp.outlet()
	if cp.line != nil {
		to = cp.line
	}
	if taken, err := to.Deliver([]*Copy{cp}); taken == 0 {
		cp.refuse(err)
		n.settle([]*Copy{cp})
	}
}

// settling is memory for settle.
type settling struct {
	from piles[*conn]
	held held
}

var settlings = sync.Pool{New: func() any { return new(settling) }}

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
func (x *settling) settleAt(src *conn, copies []*Copy, many bool, again *[]*Copy) {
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
		cp.in.copyDone(cp, again)
	}
	if many && src.c != nil {
		x.held.hold(src)
	} else {
		src.release()
	}
}

// copyDone takes the outcome of one copy. Copies that go on their way again are added to again. Called under the lock of d.conn.
func (d *delivery) copyDone(c *Copy, again *[]*Copy) {
	if c.outcome.Kind == wire.Released {
		switch d.next(c, again) {
		case goesOn:
			c.line = d.link.lineTo(c.planned())
			*again = append(*again, c)
			return
		case waits:
			return
		}
		if c.inDoubt { // released would say that nobody has it
			c.outcome = modifiedFailed()
		}
	}
	d.conn.ended(c)
	c.over = true
	if t := c.had().tail; t != nil && t.end() {
		d.conn.rewindow(t.s.session)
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
	if d.in != nil || d.had().told != nil {
		o = d.aggregate()
	}
	d.answer(o)
}

// answer tells the sender, where it waits for that, and gives the link room for another message. The delivery is over, but for copies
// that do not count.
func (d *delivery) answer(o Outcome) {
	if d.stream != nil && d.stream.holdsBack(o) {
		return
	}
	d.answered = true
	d.relieveSender()
	held := false
	if d.in != nil {
		d.conn.countOutcome(d.link, o.Kind)
		held = d.tell(o)
		if w := d.had().way; o.Kind != wire.Accepted && w != (way{}) {
			d.conn.n.repeats.Remove(w)
		}
		d.in = nil
	}
	if told := d.had().told; told != nil {
		told(o)
		d.more.told = nil
	}
	if d.isAside {
		d.link.aside--
	}
	if d.link != nil && !held {
		d.link.room(1)
	}
	if d.pending == 0 {
		d.recycle()
	}
}

// tell gives the sender its outcome; held says that it keeps the delivery until it settles it (mode second), and its place.
func (d *delivery) tell(o Outcome) (held bool) {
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

// aggregate makes one outcome of those of the non-optional copies (DESIGN §5, end to end).
func (d *delivery) aggregate() Outcome {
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
		return d.aggregateRejected()
	}
	return Outcome{Kind: wire.Modified, State: &wire.State{
		Kind: wire.Modified, DeliveryFailed: true,
		Annotations: wire.Map{{Key: wire.Symbol("x-opt-fingerpost-copies"), Value: d.copyList()}},
	}}
}

func (d *delivery) aggregateRejected() Outcome {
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
