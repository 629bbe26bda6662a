package dataplane

import (
	"fmt"

	"github.com/fingerpost/fingerpost/internal/amqp/deadletter"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// A copy waits for a hop that refuses it, since a right or a queue may come late. When it times out, its sender must
// learn of that refusal. So the copy's state names its hop and that hop's last error. The sender, the previous router,
// the dead letter and the trace all read this one state.

// timeOut ends a copy that was not sent in time. If the copy is in doubt, timeOut does not reject it as
// expired, since its hop may have it. trySend makes no such exception for a copy whose turn has come. The caller holds
// the lock.
func (q *sendQueue) timeOut(c *Copy, at int64) {
	switch {
	case c.delivery.isExpired(at) && !c.extras().inDoubt:
		c.end(cause.Expired, nil)
	case c.isWithdrawn():
		c.end(cause.Withdrawn, nil)
	default:
		c.end(cause.Late, c.lateState(q.lastError(at)))
	}
}

// lastError returns why the queue's hop takes nothing, as status shows it, if that is known. The condition is set if the
// hop itself has given one. The caller holds the lock.
func (q *sendQueue) lastError(at int64) (_ problem.Finding, condition wire.Symbol) {
	switch p := q.peer; {
	case q.isDrained():
		return problem.Finding{Reason: "it is drained"}, ""
	case p == nil:
	case q.refused.Load():
		return q.describeRefusal(), q.attachment.refusal.Condition
	case p.conn == nil:
		return problem.Finding{Error: p.failure.Reason}, p.failure.Condition
	case q.is(health.HandedBack) && q.offers.reason != nil:
		return problem.Finding{Error: q.offers.reason.Error.Description}, ""
	case q.outage.isKnown(at):
		return problem.Finding{Error: q.outage.reason.Error.Description}, ""
	case q.linkIsBlocked(at):
		return problem.Finding{Reason: q.describeBlockage(at)}, ""
	}
	return problem.Finding{}, ""
}

// lateState returns the state of a copy that has timed out.
func (c *Copy) lateState(lastError problem.Finding, condition wire.Symbol) *wire.State {
	state := cause.ReleasedFor(peerText(problem.Finding{
		Reason: fmt.Sprintf("%s did not take the message within %v", masked(c.Hop().Text), c.plannedTarget().timeout),
		Error:  lastError.String(),
	}.String()))
	if condition != "" {
		state.Error.Info = wire.Map{{Key: deadletter.HopConditionKey, Value: condition}}
	}
	return state
}

// inDoubtState returns the state of a copy in doubt that would otherwise end with the state released.
func inDoubtState(released *wire.State) *wire.State {
	state := cause.InDoubt.Rule().State
	if released.Error == nil {
		return state
	}
	return cause.WithReason(state, cause.InDoubt.Rule().Text+", and then "+released.Error.Description)
}
