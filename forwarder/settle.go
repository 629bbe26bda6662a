package forwarder

import (
	"sync"
	"unsafe"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/prefetch"
)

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
		d.link.credit.uncredited--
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
