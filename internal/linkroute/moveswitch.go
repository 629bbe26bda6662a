package linkroute

import (
	"log/slog"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// leavesMessageRoutes reports whether a sender at the message routes has been attached by its new
// broker. Its new messages then wait.
func (l *link) leavesMessageRoutes() bool {
	return l.isSender && l.far.isSelf() && !l.move.isRenewal && l.next.isReady()
}

// switchOver makes l.next the link's current far end.
func (l *link) switchOver() {
	old := l.far
	l.far = l.next
	l.next = nil
	level := slog.LevelInfo
	if l.move.isRenewal {
		level = slog.LevelDebug
		l.client.isStale = true // The table may lead it elsewhere too.
	}
	l.cancelMove()
	wasDurable := l.finishStandby()
	l.anonymous.outdate(func(*target) bool { return true })
	l.detachVacating(old)
	l.surveyArrival()
	l.client.router.Log.Log(l.client.ctx, level, "link moved", "address", clip(l.address), "from", old.destination.broker.Name, "to", l.far.destination.broker.Name)
	l.owedFlow = nil
	l.move.coordinator = nil
	if l.isSender {
		old.abandon()
		if len(l.left) > 0 {
			l.session.unit.move.sendersRetireBy = time.Now().Add(retireTimeout)
		}
		return
	}
	l.retiring = old
	l.move.retireBy = time.Now().Add(retireTimeout)
	l.session.unit.move.retiring = append(l.session.unit.move.retiring, l)
	l.client.wakeAt(l.move.retireBy)
	old.detach(!wasDurable, nil)
}

// endRetiring ends the wait for a receiver's old broker, so that the new broker can be given
// credit. A delivery that the old broker has not finished is aborted.
func (l *link) endRetiring() {
	old := l.retiring
	l.retiring = nil
	l.session.unit.move.removeRetiring(l)
	if d := old.arriving; d != nil {
		old.arriving = nil
		l.queue.push(&part{delivery: d, transfer: wire.Transfer{Aborted: true}}, &old.session.backlog)
	}
}
