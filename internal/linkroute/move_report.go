package linkroute

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// A move can wait for a long time, and an operator needs to know for what. The functions here name
// the first obstacle, in the order of the move's steps (move.go), and change nothing.
//
// For example, a session has two links, and the new broker refuses one of them. That link reports
// the broker's error, and the other one reports awaitsOtherLink. WatchMoves then shows only the
// first as a problem.

// waitReason is what keeps a link from moving.
type waitReason string

const (
	awaitsNewBroker       waitReason = "waiting for the new broker to attach the link"
	awaitsStandby         waitReason = "waiting for the broker to attach the link"
	awaitsOtherLink       waitReason = "waiting for another link of its session, which moves with it"
	awaitsTransaction     waitReason = "waiting for the end of a transaction"
	awaitsUnsettled       waitReason = "waiting for unsettled deliveries"
	awaitsOtherDeliveries waitReason = "waiting for the other links of its session to settle their deliveries"
	awaitsOldBroker       waitReason = "waiting for the old broker to stop delivering"
	awaitsSubscriber      waitReason = "waiting for the subscriber to empty its subscription at the old broker"
	refusedByBroker       waitReason = "the new broker does not take the link"
	nameIsInUse           waitReason = "the subscription's name is in use at that broker"
	usesFormerBroker      waitReason = "some of its messages wait, or still go to their former broker"
)

// moveWait says what a moving link waits for.
type moveWait struct {
	reason    waitReason
	unsettled int // the number of deliveries, for awaitsUnsettled

	// These hold the new broker's error, if it has given one.
	failure   string
	condition wire.Symbol
}

func (w moveWait) String() string {
	switch {
	case w.reason == refusedByBroker:
		return w.failure
	case w.reason == awaitsUnsettled:
		return fmt.Sprintf("%s: %d", w.reason, w.unsettled)
	case w.reason == usesFormerBroker:
		return fmt.Sprintf("%s: %s", w.reason, cmp.Or(w.failure, string(awaitsNewBroker)))
	}
	return string(w.reason)
}

// isRefusal reports whether the wait does not end by itself.
func (w moveWait) isRefusal() bool {
	return w.reason == refusedByBroker || w.reason == nameIsInUse || w.reason == usesFormerBroker
}

// waitOr returns the failure of the latest try, or else the given reason.
func (r *retry) waitOr(reason waitReason) moveWait {
	if r.problem == "" {
		return moveWait{reason: reason}
	}
	return moveWait{reason: refusedByBroker, failure: r.problem, condition: r.condition}
}

func (f *fallback) waitsFor() moveWait {
	if f.refusal == nil {
		return moveWait{reason: usesFormerBroker}
	}
	return moveWait{reason: usesFormerBroker, failure: describe(f.refusal), condition: f.refusal.Condition}
}

// waitsFor says what a moving link waits for.
func (l *link) waitsFor() moveWait {
	u := l.session.unit
	switch {
	case !l.isReady():
		return l.move.retry.waitOr(awaitsNewBroker)
	case slices.ContainsFunc(u.move.links, func(x *link) bool { return !x.isReady() }), u.awaitsLateLink():
		return moveWait{reason: awaitsOtherLink}
	case u.transactions > 0:
		return moveWait{reason: awaitsTransaction}
	case l.unsettled() > 0:
		return moveWait{reason: awaitsUnsettled, unsettled: l.unsettled()}
	case slices.ContainsFunc(u.move.links, func(x *link) bool { return x.unsettled() > 0 }):
		return moveWait{reason: awaitsOtherDeliveries}
	}
	return moveWait{reason: awaitsOldBroker}
}

// describe returns "ready", or the reason why not. x may be nil.
func (x *standby) describe() string {
	switch {
	case x == nil:
		return ""
	case x.isReady:
		return "ready"
	}
	return clip(x.waitsFor().String())
}

// holdup reports whether a move has to wait for the standby. A move does not wait for the first
// answer to a new queue link. If clients attach a link for each message, some link is always
// waiting for that answer.
func (x *standby) holdup() survey.Holdup {
	switch {
	case x == nil, x.isReady:
		return survey.Holdup{}
	case x.retry.problem == "" && x.isOfNewLink && !x.isSubscription:
		return survey.Holdup{}
	}
	return survey.Holdup{Preparing: 1, Refusal: clip(x.retry.problem)}
}

// waitsFor describes what a link with a due standby is waiting for.
func (x *standby) waitsFor() moveWait {
	switch l := x.link; {
	case !x.isReady && slices.Contains(l.client.waitingEnds, x.far):
		return moveWait{reason: nameIsInUse}
	case !x.isReady:
		return x.retry.waitOr(awaitsStandby)
	case l.awaitsOldSubscription():
		return moveWait{reason: awaitsSubscriber}
	default:
		return l.waitsFor()
	}
}
