package dataplane

import (
	"sync"
	"unsafe"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/prefetch"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// A copy gets its outcome under the lock of its receiver's connection, but its delivery is guarded by
// the lock of the sender's. No goroutine holds both. So outlets collect the copies that have outcomes,
// release their lock, and pass the copies to Node.settle. Under the sender's lock, each copy then takes
// one of these ways:
//
//	accepted                     it ends
//	released, with another way   it goes to an outlet again, once the lock is released: retry.go
//	failed, with a dead letter   it ends when that letter has its outcome: deadletter.go
//	failed otherwise             it ends with that outcome, or as modified if it is released and in doubt
//
// When the last copy that counts has ended, their outcomes are combined (outcome.go), and the sender is
// answered (settle_sender.go).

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
	hasSeveralSenders := len(x.from.all) > 0 // One sender's deliveries are few enough to be in the cache.
	if hasSeveralSenders {
		for _, cp := range copies[:min(settleAhead, len(copies))] {
			cp.delivery.prefetchEnd()
		}
	}
	for i, cp := range copies {
		if hasSeveralSenders && i+settleAhead < len(copies) {
			copies[i+settleAhead].delivery.prefetchEnd()
		}
		cp.delivery.handleCopyOutcome(cp, again)
	}
	if many && src.transport != nil {
		x.held.hold(src)
	} else {
		src.release()
	}
}

// prefetchEnd prefetches what the end of a delivery touches. The caller holds the lock of d.conn.
func (d *delivery) prefetchEnd() {
	prefetch.Bytes(d, unsafe.Offsetof(d.scan))
	prefetch.Whole(d.incoming)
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
	if c.outcome.Kind == wire.Accepted && !d.conn.node.sources.pools.IsEmpty() {
		c.noteDone()
	}
	if d.extra != nil && d.extra.keeper >= keptBySource {
		c.noteOutcomeAtSource()
	}
	d.conn.countEnded(c)
	d.endCopy(c)
}

// recoverCopy retries a copy that was not accepted, ends it so that its message is routed again, or sends
// its dead letter. It reports whether it did one of these. If not, the caller ends the copy.
func (d *delivery) recoverCopy(c *Copy, again *[]*Copy) bool {
	d.conn.countHopFailure(c)
	if c.role == roleSharedAfterFailover && c.plannedTarget().member == nil {
		c.isShared = true // This could not be set at the merge, while an outlet had the copy.
	}
	if c.findsReceiverGone() {
		c.end(cause.Gone, nil)
	}
	if c.cause == cause.LoopAhead && c.extras().refusal != nil { // A new lookup would lead to the same receiver again.
		c.end(cause.Read(c.extra.refusal, cause.Router))
	}
	if c.cause == cause.LoopAhead && c.isBounce() {
		c.end(cause.Bounced, nil)
	}
	d.readAnswer(c)
	d.keepTicket(c)

	step := retryEnded
	switch {
	case c.outcome.Kind == wire.Released:
		step = d.nextStep(c, again)
	case c.cause == cause.Modified && c.outcome.State.UndeliverableHere:
		step = d.deliverElsewhere(c, again)
	case c.isUndeliverableAhead():
		step = d.moveRefused(c, again)
	case c.cause == cause.NoRouteAhead && !c.mayHaveArrived() && c.isWhole() && !c.isKeyed():
		step = d.passOver(c, again)
	}
	if step == retryResend {
		c.queue = d.queueFor(c.plannedTarget())
		*again = append(*again, c)
		return true
	}

	// The copy goes nowhere else.
	if c.cause == cause.Late && c.outcome.State.Error == nil { // It has waited at a member.
		c.end(cause.Late, c.lateState(problem.Finding{}, ""))
	}
	if c.outcome.Kind == wire.Released && c.extras().inDoubt {
		// Released would promise that no receiver has the message, so the sender is told modified.
		c.end(cause.InDoubt, inDoubtState(c.outcome.State))
	}
	if step == retryMerged { // Another copy serves its hop, so it has not failed.
		return false
	}
	if c.cause.IsLackAhead(c.outcome.State) && c.counts() && d.link != nil {
		d.conn.node.stats.noteUnrouted(d.link, d, peerText(c.outcome.State.Error.Description))
	}
	if c.role == roleOptional {
		c.role = roleFailed
	}
	if s := c.ownSource(); s != nil {
		s.rejectIfSpent(c)
	}
	d.keepPlace(c)
	if !c.sequel().routesAgain() {
		return d.deadLetterCopy(c)
	}
	if d.stream != nil {
		d.stream.forgetReader(c.extra.reader)
	}
	if d.keeper() != keptByRouter { // The reply would count as lost.
		d.conn.countEnded(c)
	}
	d.endCopy(c)
	return true
}

// endCopy ends a copy, and finishes the delivery after the last copy that counts.
func (d *delivery) endCopy(c *Copy) {
	d.conn.assertLocked()
	c.ended = true
	if d.traced {
		c.ensureExtras().endedAt = now()
	}
	if reader := c.reader(); reader != nil && reader.remove() {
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
