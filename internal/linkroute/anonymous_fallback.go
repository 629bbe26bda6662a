package linkroute

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// An edit must not make messages fail that the old broker would still take. A link with an address
// gets that from its move, which keeps the old far end until the new one is attached. An anonymous
// sender does the same for each address.
//
// For example, "orders" has been going to broker A, and an edit routes it to B:
//
//	B has not answered the attach   messages wait for 2 s, and then go to A
//	B refuses the attach            messages go to A; B is asked again after 1 s (farEnd.isSpent)
//	B attaches at last              messages go to B, once an open transaction at A has ended
//
// An address that the link has not used before has no former broker, so it cannot fall back. The
// exception is an adopted link, whose addresses the message routes served before a link route did.
// A message of a transaction never falls back to those.

// fallback describes the latest message that went to its former broker.
type fallback struct {
	refusal *wire.Error // the new broker's answer; nil if it has given none
	wanted  string      // the new broker's name; empty if the table or the client's rights gave none
	at      time.Time
}

// isRecent reports whether the link still counts as moving.
func (f *fallback) isRecent() bool { return time.Since(f.at) < patience }

func (f *fallback) noteMessage(t *target, wanted *farEnd) {
	f.at = time.Now()
	f.wanted = ""
	if t.refusal == nil {
		f.wanted = wanted.destination.broker.Name
	}
}

// fallBack returns the far end at the address's former broker if the message d should still go
// there, and otherwise nil. wanted is where the table leads the message.
func (l *link) fallBack(d *delivery, t *target, wanted *farEnd, refusal *wire.Error) *farEnd {
	c := l.client
	former := t.served
	isUnavailable := refusal != nil || !wanted.isAttached
	if former == nil && l.far.isSelf() && isUnavailable && l.predatesClaim(t.address) {
		former = l.far // Until now the node has served this link itself.
	}
	switch {
	case former == nil:
		return nil
	case former.isSelf() && d.txn != nil:
		return nil // A message route would force a rollback.
	case former.place == wanted.place && t.refusal == nil:
		return nil // The address has not moved.
	case !l.needsFormer(t, wanted, refusal):
		return nil
	case c.checkRights(&former.destination, new(l.subjectTo(t.address))) != nil:
		return nil
	case former.isDisowned() && !former.isAttached:
		return nil // The former broker was tried again, and has not attached the link either.
	}
	if former.isDisowned() || former.isDetaching {
		former = l.newFarEnd([]destination{former.destination})
		former.connect()
		c.wakeAt(former.usedAt.Add(idleEnd))
	}
	t.served = former
	former.chosenBy = c.view
	l.anonymous.fallback.noteMessage(t, wanted)
	if former.isDisowned() {
		return nil
	}
	return former
}

// needsFormer reports whether the next message can neither use the wanted far end nor wait for it.
// It records the reason for operators.
func (l *link) needsFormer(t *target, wanted *farEnd, refusal *wire.Error) bool {
	f := &l.anonymous.fallback
	switch {
	case refusal != nil:
		f.refusal = refusal
		return true
	case !wanted.isAttached:
		answerBy := t.foundAt.Add(patienceInTransaction) // This wait too blocks the client.
		l.client.wakeAt(answerBy)
		if !isPast(answerBy) {
			return false
		}
		f.refusal = nil
		return true
	}
	// The new broker is ready, but a transaction may have begun at the former one in the meantime.
	// One that has begun elsewhere is no reason to stay: a consuming client always has one open.
	u := l.session.unit
	hasFallenBack := !f.at.Before(t.foundAt.Add(-patience))
	return u.transactions > 0 && hasFallenBack && u.transactsAt(t.served.key)
}
