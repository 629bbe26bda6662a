package dataplane

import (
	"cmp"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
)

// A copy that the next router hands back (handback.go) waits at the front of its send queue, where it follows
// edits like any other. The queue offers only its oldest copy, until that is not handed back:
//
//	step          the queue sends    until
//	collecting    nothing            the later copies are back too; then some may leave: see mustLeave
//	pausing       one copy           it has sent that; one that was handed back waits 0.1 to 1 s first
//	offering      nothing            that copy has an answer, or seems to be at a slow receiver
//	trusting      all                a copy has an answer
//
// A hand-back leads to the first step from any other. Another answer to an offer ends the steps, unless it says
// that the copy has waited for a receiver in vain: the wait of the others must not begin anew then.

type offerStep uint8

const (
	collecting offerStep = iota
	pausing
	offering
	trusting
)

// minOfferTime is the least time for which an offer holds up the other copies. Sending them too early would only
// have them handed back.
const minOfferTime = time.Second

// offers is the state of a send queue that is health.HandedBack. The queue's lock guards it.
type offers struct {
	step     offerStep
	returned []*Copy // those that are being collected

	since     int64 // the first hand-back, from which the route wait counts
	rounds    int
	stepEnds  int64 // when pausing or offering ends
	offeredAt int64
	roundTrip int64 // from the latest offer to its hand-back

	lack   lackShown
	reason *wire.State // why the next router has last handed back a copy for that address
	proof  lackProof   // zero unless it has done so in this round
}

// lackProof says for which copies a hand-back speaks.
type lackProof struct {
	sentAfter int64 // a message that has arrived later may have come after its receiver
	isExcused bool  // otherwise an excused copy may get another answer: see Copy.isExcused
}

// waitsForReceivers reports whether the queue's copies wait here if the next router has no receiver. The copies of
// anonymous links share their shards with other addresses, and fail at once.
func (q *sendQueue) waitsForReceivers() bool {
	return !q.anonymous || (q.shard > 0 && q.shard <= maxShards)
}

// noteAnswer takes each answer of a router that is a hand-back, or comes while the queue is health.HandedBack.
// It reports whether the queue has kept the copy. The caller holds the lock.
func (q *sendQueue) noteAnswer(c *Copy, why cause.Cause, state *wire.State) (isKept bool) {
	at := now()
	x := q.offers
	switch {
	case why.IsHandBack():
	case x.step >= offering && q.waiting.count > 0 && q.waiting.front().hasBetterPlace():
		x.step = trusting // The next sweep takes the others away.
		return false
	case x.step >= offering && !why.IsLackAhead(state):
		q.offers = nil
		q.setState(health.HandedBack, 0)
		q.setAlarm(at)
		return false
	default:
		q.setAlarm(at) // It may be the last that was awaited.
		return false
	}
	if c.reader() != nil { // It was streamed only here, and cannot be sent again.
		why, state = endOfWait(state)
		q.finish(c, why, state)
		return true
	}
	if x == nil {
		x = &offers{since: at}
		q.offers = x
		q.setState(health.HandedBack, health.HandedBack)
	}
	if x.step >= offering {
		x.roundTrip = at - x.offeredAt
	}
	x.step = collecting
	x.returned = append(x.returned, c)
	c.state = copyQueued
	c.ensureExtras().wasHandedBack = true
	if why == cause.HandedBack {
		x.reason = state
		x.proof.sentAfter = max(x.proof.sentAfter, x.offeredAt, c.delivery.receivedAt)
		x.proof.isExcused = x.proof.isExcused || c.isExcused()
		x.lack.note(c.delivery.plan.addressOf(&c.delivery.Message), at)
	}
	q.setAlarm(at)
	return true
}

// endOfWait returns the outcome of a copy that was handed back with a state, and waits no longer. As at one
// router, it is released only if its receiver has left.
func endOfWait(lack *wire.State) (cause.Cause, *wire.State) {
	if lack.Error.Condition == wire.CondNotFound {
		return cause.NoRouteAhead, &wire.State{Kind: wire.Rejected, Error: lack.Error}
	}
	return cause.NoReceiverAhead, lack
}

func compareArrivals(a, b *Copy) int {
	return cmp.Or(cmp.Compare(a.delivery.receivedAt, b.delivery.receivedAt), cmp.Compare(a.delivery.seq, b.delivery.seq))
}

// collect ends the step collecting if it can, and appends the copies that leave the queue to over. The caller
// holds the lock.
func (q *sendQueue) collect(at int64, over []*Copy) []*Copy {
	x := q.offers
	if x == nil || x.step != collecting {
		return over
	}
	slices.SortStableFunc(x.returned, compareArrivals)
	// An earlier copy may be at a slow receiver, but may also be handed back later. A time to live bounds that wait too.
	hasExpired := slices.ContainsFunc(x.returned, func(c *Copy) bool { return c.delivery.isExpired(at) })
	awaitsEarlier := at-x.since < int64(comeBackTime) && !hasExpired
	isAwaited := false
	if q.link != nil {
		q.link.Unsettled(func(sent *engine.OutDelivery) {
			c, ok := sent.Context.(*Copy)
			isAwaited = isAwaited || (ok && (awaitsEarlier || compareArrivals(c, x.returned[0]) > 0))
		})
	}
	if isAwaited {
		return over
	}
	q.requeue(x.returned)
	x.returned = nil
	x.step = pausing
	x.stepEnds = at + int64(min(firstBackOff<<min(x.rounds, 10), lastBackOff, q.node.options.DeliveryTimeout/2))
	x.rounds++
	over = q.removeIf(over, func(c *Copy) bool { return q.mustLeave(c, at) })
	x.proof = lackProof{}
	if q.waiting.count > 0 {
		x.stepEnds = min(x.stepEnds, q.waitEnds(q.waiting.front()))
	}
	for i := 1; i < q.waiting.count; i++ { // A copy behind one of a sender with a store has the earlier end.
		if ends := q.waitEnds(q.waiting.at(i)); ends > at {
			x.stepEnds = min(x.stepEnds, ends)
		}
	}
	return over
}

// lackOf returns why a copy would be handed back, or nil if it is only behind one that was. A router hands back only
// what it has routed by the address alone.
func (x *offers) lackOf(c *Copy) *wire.State {
	d := c.delivery
	isProven := d.receivedAt <= x.proof.sentAfter && (x.proof.isExcused || !c.isExcused())
	if !isProven || d.plan.addressOf(&d.Message) != x.lack.address {
		return nil
	}
	return x.reason
}

// mustLeave ends a copy that does not go on waiting for the next router's receiver, and reports whether it did. It
// takes the first of these ways: another route of its group, the previous router, and failure after the route wait.
// Until then, a copy that has tried all routes of its group goes round them again.
func (q *sendQueue) mustLeave(c *Copy, at int64) bool {
	lack := q.offers.lackOf(c)
	mayMove := !c.isKeyed() && c.isWhole()
	mayTimeOut := !c.delivery.wantsNoOutcome() || (c.delivery.Settled && lack != nil) // The next router would drop the latter.
	switch {
	case mayMove && c.hasAlternative():
	case c.mayGoBack():
		c.delivery.link.handBack.isFenced.Store(true)
	case lack != nil && at >= q.waitEnds(c) && !c.delivery.wantsNoOutcome():
		c.state = copySent
		c.end(endOfWait(lack))
		return true
	case at >= max(c.expires, q.waitEnds(c)+q.offers.offerTime()) && mayTimeOut:
		q.timeOut(c, at) // It is behind a message that may wait for ever.
		return true
	case mayMove && c.extras().hasMoved:
		c.extra.forgetTried()
		if !c.hasAlternative() {
			return false
		}
	default:
		return false
	}
	if lack != nil {
		c.end(cause.HandedBack, lack)
	} else {
		c.end(cause.Behind, nil)
	}
	return true
}

// mayGoBack reports whether the previous router can wait in place of this one. It cannot if the link's other
// messages may go to other hops, since they would wait too. Any holder of the copy may call it.
func (c *Copy) mayGoBack() bool {
	d := c.delivery
	if !c.isOnlyCopy() || c.droppable || c.extras().inDoubt || !d.mayGoBack() {
		return false
	}
	return !d.plan.selective && (!d.link.hasTarget || d.plan.addressOf(&d.Message) == d.link.target)
}

// waitEnds returns when a copy has waited long enough for a receiver.
func (q *sendQueue) waitEnds(c *Copy) int64 {
	d := c.delivery
	from := max(d.receivedAt, q.offers.since)
	if d.extras().unrouted.hasAwaitedWorkers { // Its wait has begun at this router.
		from = d.unroutedSince()
	}
	switch {
	case d.link == nil:
		return from + int64(q.node.options.RouteWait)
	case c.outlastsOutages():
		return from + int64(forever)
	}
	return from + int64(d.link.routeWait())
}

// mayOffer reports whether a queue that is health.HandedBack may send a copy now. The caller holds the lock.
func (q *sendQueue) mayOffer(c *Copy) bool {
	x := q.offers
	waitsForTime := x.step == offering || (x.step == pausing && c.extras().wasHandedBack)
	switch {
	case x.step == collecting, c.hasBetterPlace():
		return false
	case waitsForTime && now() < x.stepEnds:
		q.setAlarm(x.stepEnds)
		return false
	case x.step == offering:
		x.step = trusting
	}
	return true
}

// noteOffered records that a copy was sent unsettled. The caller holds the lock.
func (x *offers) noteOffered() {
	if x.step == pausing {
		x.step = offering
		x.offeredAt = now()
		x.stepEnds = x.offeredAt + x.offerTime()
	}
}

func (x *offers) offerTime() int64 { return max(int64(minOfferTime), 2*x.roundTrip) }

// resumes reports whether the next copy ends the next router's fence. The caller holds the lock.
func (q *sendQueue) resumes() bool { return q.is(health.HandedBack) && q.offers.step == pausing }
