package forwarder

import (
	"sync"
	"unsafe"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/prefetch"
)

// settle passes the outcomes of copies to their deliveries, and clears the slice. It locks each
// sender's connection once. The caller holds no connection's lock.
func (n *Node) settle(copies []*Copy) {
	if len(copies) == 0 {
		return
	}
	x := settleScratches.Get().(*settleScratch)
	var again []*Copy
	many := len(copies) >= manyMessages
	if src := soleSender(copies); src != nil {
		x.settleAt(src, copies, many, &again)
	} else {
		for _, cp := range copies {
			x.from.add(cp.delivery.conn, hashOf(cp.delivery.conn), cp)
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
		if cp.Hop().IsName() { // The caller may hold the lock of that name's adapter.
			n.clock.schedule(func() { n.deliverAgain(cp) })
		} else {
			n.deliverAgain(cp)
		}
	}
}

// deliverAgain hands a copy that is retried to its current outlet.
func (n *Node) deliverAgain(cp *Copy) {
	cp.addRemoteBusy(1)
	to := cp.outlet()
	if cp.queue != nil {
		to = cp.queue
	}
	if taken, err := deliverToOutlet(to, []*Copy{cp}); taken == 0 {
		cp.markRefused(err)
		n.settle([]*Copy{cp})
	}
}

// settleScratch is reusable memory for settle.
type settleScratch struct {
	from buckets[*conn]
	held heldConns
}

var settleScratches = sync.Pool{New: func() any { return new(settleScratch) }}

// soleSender returns the connection that all the copies arrived on, or nil if there are several.
func soleSender(copies []*Copy) *conn {
	src := copies[0].delivery.conn
	for _, cp := range copies[1:] {
		if cp.delivery.conn != src {
			return nil
		}
	}
	return src
}

// settleAhead is how many copies ahead settleAt prefetches.
const settleAhead = 6

// settleAt settles copies that arrived on one connection.
func (x *settleScratch) settleAt(src *conn, copies []*Copy, many bool, again *[]*Copy) {
	src.lock()
	prefetched := 0
	if len(x.from.all) == 0 { // One sender's deliveries are few enough to be in the cache.
		prefetched = len(copies)
	}
	for i, cp := range copies {
		for ; prefetched < min(i+settleAhead, len(copies)); prefetched++ {
			next := copies[prefetched]
			prefetch.Bytes(next.delivery, unsafe.Offsetof(next.delivery.scan))
			prefetch.Whole(next.delivery.incoming)
		}
		cp.delivery.handleCopyOutcome(cp, again)
	}
	if many && src.transport != nil {
		x.held.hold(src)
	} else {
		src.release()
	}
}

// handleCopyOutcome handles the outcome of one copy. Copies that are retried are appended to again.
// The caller holds the lock of d.conn.
func (d *delivery) handleCopyOutcome(c *Copy, again *[]*Copy) {
	if d.toMembers {
		d.handleMemberOutcome(c)
	}
	if c.outcome.Kind != wire.Accepted && d.recoverCopy(c, again) {
		return
	}
	d.conn.countEnded(c)
	d.endCopy(c)
}

// recoverCopy retries a copy that was not accepted, or sends its dead letter. It reports whether it
// did either.
func (d *delivery) recoverCopy(c *Copy, again *[]*Copy) bool {
	step := retryEnded
	d.conn.countHopFailure(c)
	c.isShared = c.isShared || (c.role == roleSharedAfterFailover && c.plannedTarget().member == nil)
	if c.findsReceiverGone() {
		c.end(cause.Gone, nil)
	}
	switch {
	case c.outcome.Kind == wire.Released:
		step = d.nextStep(c, again)
	case d.isPulled():
		step = d.reviseOutcome(c, again)
	}
	switch {
	case step == retryResend:
		c.queue = d.queueFor(c.plannedTarget())
		*again = append(*again, c)
		return true
	case step == retryAwaitRoute:
		return true
	// Released would promise that no receiver has it.
	case c.outcome.Kind == wire.Released && c.inDoubt:
		c.end(cause.InDoubt, nil)
	}
	if c.role == roleOptional && step != retryMerged {
		c.role = roleFailed
	}
	return step != retryMerged && d.deadLetterCopy(c)
}

// endCopy ends a copy, and finishes the delivery after the last copy that counts.
func (d *delivery) endCopy(c *Copy) {
	c.ended = true
	if d.traced {
		c.ensureExtras().endedAt = now()
	}
	if reader := c.extras().reader; reader != nil && reader.remove() {
		d.conn.updateWindow(reader.stream.session)
	}
	d.releaseCopy(c.role)
	switch {
	case d.counting == 0 && !d.answered:
		d.finish()
	case d.pending == 0:
		d.recycle()
	}
}

// settle gives the sender its outcome and frees the message's credit. Only copies that do not count
// may still be in flight. A message that was not delivered comes here through fail.
func (d *delivery) settle(o Outcome) {
	if d.stream != nil && d.stream.delayOutcome(o) {
		return
	}
	if d.senderWaits() && d.link.owner != nil {
		d.link.owner.handleOutcome(d, o)
	}
	if d.traced {
		d.traceOutcome(o)
	}
	d.answered = true
	d.relieveSender()
	held := false
	if d.senderWaits() {
		d.conn.countOutcome(d.link, o.Kind)
		held = d.sendDisposition(o)
		if key := d.extras().identity.arrival; o.Kind != wire.Accepted && key != (arrivalKey{}) {
			d.conn.node.repeats.Remove(key)
		}
		d.forgetSender()
	} else if o.Kind == wire.Accepted && d.link != nil && d.link.kind == inletLink && !d.extras().durable.isAttempt {
		d.conn.countOutcome(d.link, o.Kind)
	}
	if o.Kind != wire.Accepted && !d.Settled {
		d.forgetServed()
	}
	if x := &d.extras().onOutcome; x.isSet() {
		x.callOnce(o)
	}
	if d.uncredited {
		d.link.credit.uncredited--
	}
	if d.link != nil && !held {
		d.link.returnCredit()
	}
	if d.pending == 0 {
		d.recycle()
	}
}

// sendDisposition sends the outcome. It returns true if the delivery keeps its credit until the
// sender settles it (receiver settle mode second).
func (d *delivery) sendDisposition(o Outcome) (held bool) {
	d.incoming.Context = nil
	if d.incoming.Link().ReceiverMode() == engine.ReceiverSecond {
		d.incoming.Context = d.link
		held = true
	}
	switch {
	case o.Kind == wire.Accepted:
		d.incoming.SettleAs(o.Kind)
	case o.Kind == wire.Released && d.link.kind == memberLink && d.unseenCondition() != "":
		d.incoming.Settle(cause.Rejection(d.unseenCondition(), ""))
	case o.Kind != wire.Rejected && d.conn.rejectsFailures():
		d.incoming.Settle(d.asRejection(o))
	case o.Kind == wire.Released:
		d.incoming.SettleAs(o.Kind)
	case d.conn.peerID != "":
		d.incoming.Settle(d.extra.failure.cause.Tell(o.State))
	default:
		d.incoming.Settle(o.State)
	}
	return held
}

// outcomeCallback passes the outcome of a message to a sender inside the process, such as an inlet.
// The function runs under the lock of the delivery's connection.
type outcomeCallback struct{ f func(Outcome) }

func (x *outcomeCallback) isSet() bool { return x.f != nil }

func (x *outcomeCallback) set(f func(Outcome)) { x.f = f }

func (x *outcomeCallback) clear() { x.f = nil }

func (x *outcomeCallback) callOnce(o Outcome) {
	x.f(o)
	x.clear()
}
