package linkroute

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// fallBack returns the far end at the address's former broker if the next message should still go
// there, and otherwise nil. As with a link that moves, the former broker is used while the new
// broker refuses or is slow to answer, and until a transaction that began in the meantime has
// ended.
func (l *link) fallBack(t *target, address string, wanted *farEnd, refusal *wire.Error) *farEnd {
	c := l.client
	x := &l.anonymous
	former := t.served
	isUnavailable := refusal != nil || !wanted.isAttached
	if former == nil && l.far.isSelf() && isUnavailable && l.predatesClaim(address) {
		// Until now the node has served this link itself.
		former = l.far
	}
	if former == nil {
		return nil
	}
	wouldSpoilTransaction := former.isSelf() && l.session.unit.transactions > 0
	isSamePlace := former.place == wanted.place && t.refusal == nil
	if wouldSpoilTransaction || isSamePlace {
		return nil
	}
	answerBy := t.foundAt.Add(patienceInTransaction)
	if refusal == nil && !wanted.isAttached {
		c.wakeAt(answerBy)
	}
	switch {
	case refusal != nil:
		x.problem = describe(refusal)
	case !wanted.isAttached && isPast(answerBy):
		x.problem = "waiting for the new broker to attach the link"
	case !wanted.isAttached, l.session.unit.transactions == 0, x.problemAt.Before(t.foundAt.Add(-patience)):
		return nil
	}
	if c.checkRights(&former.destination, new(l.subjectTo(address))) != nil || (former.link == nil && !former.isAttached) {
		return nil
	}
	if former.link == nil || former.isDetaching {
		former = l.newFarEnd([]destination{former.destination})
		former.connect()
		c.wakeAt(former.usedAt.Add(idleEnd))
	}
	t.served = former
	former.chosenBy = c.view
	x.problemAt = time.Now()
	x.wanted = ""
	if t.refusal == nil {
		x.wanted = wanted.destination.broker.Name
	}
	if former.link == nil {
		return nil
	}
	return former
}
