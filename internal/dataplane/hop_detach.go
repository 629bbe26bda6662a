package dataplane

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/quarantine"
)

// An outbound link can end because of its target, because of one message, or for no fault at all,
// and the peer rarely says which. Attaching again at once would hammer a broker whose queue is
// missing, and waiting would delay good messages behind a bad one. So the end is first classified,
// and then acted on.
//
// For example, a broker ends a link with an error. If the link has sent nothing, it was refused: the
// route counts as down, and the next attach is sent after a second. If it has carried messages, and the
// error is one that a message can cause, they go into quarantine (quarantine.go), and the link is
// replaced at once. Any other error counts as a refusal. In each case the waiting copies stay queued.

// linkEnd has the facts about the end of an outbound link.
type linkEnd struct {
	err     error // nil if the detach had no error
	why     quarantine.Refusal
	session *engine.Session

	hasCarried   bool // the link has sent a copy
	isUnanswered bool // the peer never accepted the attach
	isDeliberate bool // the node has detached it in order to replace it
}

// detachKind says what the end of a link means.
type detachKind uint8

const (
	detachPlain     detachKind = iota // nothing is known against the link; the usual pause applies
	detachHarmless                    // a new link will work, and is attached at once
	detachNoRelay                     // the peer has no anonymous terminus: see hop_norelay.go
	detachMalformed                   // the target will never work: see hop_malformed.go
	detachBroken                      // a message may have broken the link
	detachRefused                     // the peer does not want the link now
)

// handleDetached keeps the copies of a lost link, and decides when it is replaced. The caller holds
// the lock.
func (q *sendQueue) handleDetached(err error) {
	at := now()
	end := q.forgetLink(err)
	q.keepCopiesInDoubt(end)

	q.attachment.retryAfter(at, reattachAfter)
	isOpen := q.conn.transport.Engine.IsOpen()
	switch q.classifyDetach(end, isOpen) {
	case detachPlain:
	case detachHarmless:
		q.reattachAtOnce()
	case detachNoRelay:
		q.peer.giveUpRelay()
	case detachMalformed:
		q.markRefused(end.why)
		q.attachment.problem = malformedTarget
		q.setAlarm(at) // The alarm ends the waiting copies.
	case detachBroken:
		q.handleBreak(end.why, at)
	case detachRefused:
		q.markRefused(end.why)
	}
	if isOpen {
		q.peer.attachHeld()
	}
}

// forgetLink leaves the queue without a link, and returns how that link has ended.
func (q *sendQueue) forgetLink(err error) linkEnd {
	end := linkEnd{
		err:          err,
		why:          quarantine.RefusalOf(err),
		session:      q.link.Session(),
		hasCarried:   q.hasCarried(),
		isUnanswered: q.attachment.askedIn != nil,
		isDeliberate: q.attachment.isBeingReplaced() && err == nil,
	}
	q.link = nil
	q.attachment.noteDetached(end.session)
	if isLimit(err) && !end.hasCarried {
		q.attachment.problem = tooManyLinks
	}
	if q.anonymous && end.hasCarried {
		q.peer.relayed = true
	}
	return end
}

// keepCopiesInDoubt puts the copies that were in flight (hop_resend.go) back into the queue, or into
// quarantine if one of them may have ended the link.
func (q *sendQueue) keepCopiesInDoubt(end linkEnd) {
	if qu := q.peer.quarantine; qu != nil && !end.isDeliberate && len(q.resend)+len(q.released) > 0 {
		qu.record(q).NoteFailure()
	}
	isSuspected := !end.isDeliberate && !q.retired && q.suspectsMessage(end.session, end.err)
	lost := slices.Concat(q.resend, q.takeReleased(isSuspected))
	if isSuspected {
		q.isolate(lost, end.why)
	} else {
		q.requeue(lost)
	}
	clear(q.resend)
	q.resend = q.resend[:0]
}

// classifyDetach changes nothing. isOpen says whether the connection has outlived the link.
func (q *sendQueue) classifyDetach(end linkEnd, isOpen bool) detachKind {
	isUnused := !end.hasCarried
	switch {
	case q.retired:
		return detachPlain // The queue needs no link any more.
	case q.isForCaller.Load() && end.why.Condition == wire.CondResourceDeleted && q.Busy() == 0:
		return detachPlain // The caller has left with its replies.
	case end.isDeliberate:
		return detachHarmless
	case end.why.Condition == wire.CondUnattachedHandle:
		return detachHarmless // Our frames crossed the peer's detach.
	case isUnused && q.lacksRelay(end.err, end.isUnanswered):
		return detachNoRelay
	case isUnused && isOpen && q.refusesAsMalformed(end.why, end.session), isOpen && q.hasLostCaller(end):
		return detachMalformed
	case isUnused && isOpen && end.why.IsMalformed() && q.peer.isFirstSharedSession(end.session):
		return detachHarmless // Another link may be the malformed one. Each now gets its own session.
	case end.hasCarried && end.why.MayBeMessage():
		return detachBroken
	case end.hasCarried && isOpen && q.suspects != nil:
		return detachBroken // The error does not say so, but copies are in quarantine.
	case isOpen && (end.err != nil || end.isUnanswered):
		return detachRefused
	}
	return detachPlain // The connection has ended, or the peer has closed a working link without an error.
}

// reattachAtOnce has the link replaced before the next flush.
func (q *sendQueue) reattachAtOnce() {
	q.attachment.retryAt = 0
	q.peer.recovery.attachDue = true
}

// handleBreak replaces a link that a message may have broken. It does so at once, so that other
// messages do not wait. If the link breaks again within reattachAfter, the next attach waits for
// half of that time, and the route counts as down meanwhile.
func (q *sendQueue) handleBreak(why quarantine.Refusal, at int64) {
	isRepeated := q.attachment.noteBreak(at)
	switch {
	case !q.conn.transport.Engine.IsOpen():
		q.peer.recovery.redial = true
	case isRepeated:
		q.markRefused(why)
		q.attachment.retryAfter(at, reattachAfter/2)
	default:
		q.node.log.Warn("link to hop closed", "hop", q.hop.Text, "error", why.Reason)
		q.reattachAtOnce()
	}
}

// isFirstSharedSession reports whether s is the session that all links to a broker have shared so
// far, and has now ended. See sessionFor. The caller holds the lock.
func (p *peer) isFirstSharedSession(s *engine.Session) bool {
	return s == p.session && s.Ended() && !p.sessionPerLink
}

// endedForLink reports whether the peer ended a session to refuse a link. The caller holds the lock.
func (p *peer) endedForLink(s *engine.Session, why quarantine.Refusal) bool {
	return why.MayRefuseLink() && s.Ended() && slices.ContainsFunc(p.allQueues(), func(q *sendQueue) bool { return q.attachment.askedIn == s })
}

// markRefused marks the link refused until the peer gives credit on a new one. The caller holds the
// lock.
func (q *sendQueue) markRefused(why quarantine.Refusal) {
	if why.Reason == "" {
		why.Reason = "link detached by peer, without an error"
	}
	q.attachment.refusal = why
	q.refused.Store(true)
	q.noteRefusal()
	q.node.log.Warn("link to hop refused or closed", "hop", q.hop.Text, "error", why.Reason)
}
