package dataplane

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// Outcome is the result of delivering a copy or a message.
type Outcome struct {
	// Kind is [wire.Accepted], [wire.Rejected], [wire.Released] or [wire.Modified].
	Kind wire.StateKind
	// State is the full [wire.State]. It may be nil if there is nothing to add to Kind.
	State *wire.State
}

// outcomeOf returns the outcome for state or, if that is nil, the default outcome for the cause.
func outcomeOf(why cause.Cause, state *wire.State) Outcome {
	if state == nil {
		state = why.Rule().State
	}
	return Outcome{Kind: state.Kind, State: state}
}

// copiesKey is the annotation that lists the copies of a message that ends modified.
const copiesKey = "x-opt-fingerpost-copies"

// finish ends a message once all copies that count have their outcomes. The caller holds the lock
// of d.conn.
func (d *delivery) finish() {
	if d.isAcceptedByAll() {
		d.accept()
		return
	}
	d.endRecalls()
	d.leaveOutBounces()
	switch why, state := d.combineOutcomes(); {
	case why == cause.Accepted:
		d.accept()
	case why == cause.LoopAhead, d.plan.hasOnlyTaps(): // These failures have no dead letter yet.
		d.fail(why, state)
	case d.routeAgain():
		// The sender is not told.
	default:
		d.giveUp(why, outcomeOf(why, state))
	}
}

// isAcceptedByAll reports whether every copy counts and was accepted, as is usual.
func (d *delivery) isAcceptedByAll() bool {
	for i := range d.copies {
		if c := &d.copies[i]; !c.counts() || c.outcome.Kind != wire.Accepted {
			return false
		}
	}
	return len(d.copies) > 0
}

// combineOutcomes returns the sender's outcome for the outcomes of the copies that count:
//
//	all accepted            accepted
//	all released            released, since no receiver has the message
//	only one copy counts    that copy's outcome
//	any rejected            rejected, with the first error and the list of copies
//	any other mix           modified and failed, with the list of copies
//
// A copy that was rejected as a loop counts only if all copies were, and null has not taken the
// message. The previous router ignores a loop, so that outcome must not hide another failure.
func (d *delivery) combineOutcomes() (cause.Cause, *wire.State) {
	// If nobody reads the outcome, its details would only cost allocations.
	isRead := d.senderWaits() || d.extras().onOutcome.isSet() || d.extras().pull.history != nil
	switch p := d.plan; {
	// In the first four cases no copy counts, and the plan decides as if the taps were not there.
	case p.declined != 0:
		return d.declinedOutcome(p)
	case p.hasOnlyTaps() && d.link.needsNoReceiver(d):
		return cause.Accepted, nil
	case p.hasOnlyTaps() && !isRead:
		return cause.NoRoute, nil
	case p.hasOnlyTaps():
		return cause.NoRoute, cause.Rejection(p.problem.condition, p.problem.text)
	}
	var count [wire.Modified + 1]int
	var worst *Copy
	counted := 0
	for c := range d.countedCopies {
		counted++
		if worst == nil || c.severity() > worst.severity() {
			worst = c
		}
		count[c.outcome.Kind]++
	}
	switch {
	case counted == count[wire.Accepted]:
		return cause.Accepted, nil
	case !isRead:
		return cause.Lost, nil
	case counted == count[wire.Released] && d.leavesOutCopyInDoubt(): // Released would promise too much.
		return cause.Lost, nil
	case counted == 1, counted == count[wire.Released]:
		return worst.cause, worst.outcome.State
	case count[wire.Rejected] > 0:
		e := *cmp.Or(worst.outcome.State.Error, &wire.Error{Condition: wire.CondInternalError})
		e.Info = append(cause.PlaceOf(e.Info), wire.KV{Key: wire.Symbol("copies"), Value: d.copyList()})
		return worst.cause, &wire.State{Kind: wire.Rejected, Error: &e}
	}
	annotations := wire.Map{{Key: wire.Symbol(copiesKey), Value: d.copyList()}}
	return worst.cause, &wire.State{Kind: wire.Modified, DeliveryFailed: true, Annotations: annotations, Error: worst.outcome.State.Error}
}

// severity ranks the outcomes of copies. The first copy with the highest rank decides the message's
// outcome.
type severity int

const (
	severityAccepted severity = iota
	severityBounced           // nobody has missed the message, so this must not hide why another copy has failed
	severityFailed
	severityModified
	severityFull
	severityRejected
	severityRejectedWithError
	severityRejectedForGood // a source's retry would be rejected again
)

func (c *Copy) severity() severity {
	switch o := c.outcome; {
	case o.Kind == wire.Rejected && c.delivery.isPulled() && !c.cause.Rule().Outage:
		return severityRejectedForGood
	case c.cause == cause.BackPressure && !c.delivery.isPulled(): // A full queue must not hide a refusal.
		return severityFull
	case o.Kind == wire.Rejected && o.State.Error != nil:
		return severityRejectedWithError
	case o.Kind == wire.Rejected:
		return severityRejected
	case c.cause == cause.Modified:
		return severityModified
	case c.cause == cause.Bounced:
		return severityBounced
	case o.Kind != wire.Accepted:
		return severityFailed
	}
	return severityAccepted
}

// countedCopies yields the copies whose outcomes are combined. It does not read the outcomes of the
// other copies, which another goroutine may still write.
func (d *delivery) countedCopies(yield func(*Copy) bool) {
	earlier := d.extras().pull.history
	onlyLoops := !d.isTranslatedHere() && (earlier == nil || !earlier.taken)
	for i := 0; i < len(d.copies) && onlyLoops; i++ {
		c := &d.copies[i]
		onlyLoops = !c.counts() || (c.cause == cause.LoopAhead && !c.plan().hasFixedNull)
	}
	for i := range d.copies {
		c := &d.copies[i]
		isCombined := c.counts() && (onlyLoops || c.cause != cause.LoopAhead)
		if isCombined && !yield(c) {
			return
		}
	}
}

// leavesOutCopyInDoubt reports whether a copy that is left out, as a loop or because it was merged, may
// have been delivered by an earlier attempt.
func (d *delivery) leavesOutCopyInDoubt() bool {
	for i := range d.copies {
		c := &d.copies[i]
		isLeftOut := c.role == roleMerged || (c.counts() && c.cause == cause.LoopAhead)
		if isLeftOut && c.extras().inDoubt {
			return true
		}
	}
	return false
}

// copyList lists the hop and the outcome of each copy that counts.
func (d *delivery) copyList() wire.List {
	var list wire.List
	for i := range d.copies {
		c := &d.copies[i]
		if !c.counts() {
			continue
		}
		m := wire.Map{
			{Key: wire.Symbol("hop"), Value: c.Hop().Text},
			{Key: wire.Symbol("outcome"), Value: c.outcome.Kind.String()},
		}
		if s := c.outcome.State; s != nil && s.Error != nil {
			m = append(m, wire.KV{Key: wire.Symbol("condition"), Value: s.Error.Condition},
				wire.KV{Key: wire.Symbol("description"), Value: s.Error.Description})
		}
		list = append(list, m)
	}
	return list
}

// readOutcome decodes a hop's outcome. Settling without an outcome counts as accepting.
func readOutcome(kind wire.StateKind, raw []byte, from cause.Peer) (cause.Cause, *wire.State) {
	switch kind {
	case wire.StateNone, wire.Received, wire.Accepted:
		return cause.Accepted, nil
	case wire.Released:
		return cause.Released, nil
	case wire.Rejected, wire.Modified:
		if s := new(wire.State); s.Parse(raw) == nil {
			return cause.Read(s, from)
		}
	}
	return cause.Rejected, cause.Rejection(wire.CondNotImplemented, "the receiver answered with a state that is not an outcome")
}

// brokerKind returns the kind of a peer that is not a router, judged by its open frame.
func brokerKind(c *engine.Conn) cause.Peer {
	if product, _ := c.Remote().Properties.Get("product"); strings.Contains(fmt.Sprint(product), "RabbitMQ") {
		return cause.RabbitMQ
	}
	return cause.Other
}

// peerKind returns the kind of the queue's hop. The caller holds the lock.
func (q *sendQueue) peerKind() cause.Peer {
	switch {
	case q.mayWaitAhead():
		return cause.Member
	case q.conn.claimsRouter():
		return cause.Router
	case q.peer != nil:
		return brokerKind(q.conn.transport.Engine)
	}
	return cause.Other
}

// failureState says why a message has failed.
type failureState struct{ cause cause.Cause }

// note keeps the first cause, since a stream may fail again while its outcome waits.
func (x *failureState) note(why cause.Cause) { x.cause = cmp.Or(x.cause, why) }

// fail ends a message that has no copy for a required receiver. The sender gets state, or the
// cause's default if that is nil, unless a dead letter is accepted in the message's place. The
// caller holds the lock of d.conn.
func (d *delivery) fail(why cause.Cause, state *wire.State) {
	d.conn.node.stats.count.byCause[why].Add(1)
	if o := outcomeOf(why, state); !d.deadLetterMessage(why, o) {
		d.giveUp(why, o)
	}
}

// reject fails a message with an error.
func (d *delivery) reject(why cause.Cause, condition wire.Symbol, text string) {
	d.fail(why, cause.Rejection(condition, text))
}

// giveUp reports a failure to the sender. A pre-settled message is counted as dropped instead,
// unless its copies were already counted.
func (d *delivery) giveUp(why cause.Cause, o Outcome) {
	if o.Kind == wire.Rejected && d.keeper() == keptByStore {
		o = d.outcomeForStore(why, o)
	}
	if o.Kind == wire.Released && d.mayBeDelivered() { // Released would promise too much.
		o = outcomeOf(cause.InDoubt, nil)
	}
	hadCopies := len(d.copies) > 0 && !d.plan.hasOnlyTaps()
	if d.Settled && !hadCopies && !d.extras().letter.isLetter { // The failed message is counted for its letter.
		d.conn.node.stats.count.dropped[why.Rule().Drop].Add(1)
		d.conn.node.stats.count.countLost(d, why.Rule().Drop)
	}
	if !d.Settled || d.extra != nil { // The queue of a demoted copy may be reading that pointer.
		d.ensureExtras().failure.note(why)
	}
	d.settle(o)
}

// accept ends a message that needs no copy, or whose copies were accepted.
func (d *delivery) accept() {
	if o := &d.conn.node.observer; d.extras().fanOut.plan != nil || o.absentWorkers.HasAbsences() {
		o.noteAccepted(d)
	}
	d.settle(Outcome{Kind: wire.Accepted})
}
