package dataplane

import (
	"unsafe"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/prefetch"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
)

// A send queue turns its copies into transfers, in order, as far as the link's credit goes. The payload
// is shared by all copies of a message, so it is never changed. A copy that needs another header or
// other annotations is sent as two parts:
//
//	as it arrived     [ header | annotations | bare message ]     the payload, with no copying
//	with a new head   [ header | annotations ] [ bare message ]   a head that is made for this copy
//
// A new head is needed for a broker or a router, which gets this node's marks; for a receiver, which
// must not get other routers' marks; and if the time to live or the delivery count has changed.
//
// A copy that is sent pre-settled counts as accepted once it is written. Any other stays with the link
// until its receiver answers, or the link ends. Both reach sendQueue.finish, which passes the copy to
// settle.go after the lock is released.

// sendWaiting sends queued copies while the link accepts them. The caller holds the lock.
func (q *sendQueue) sendWaiting() {
	q.assertLocked()
	if q.backlog == nil || (q.replay != nil && !q.sendReplay()) {
		return
	}
	for q.waiting.count > 0 {
		q.prefetchWaiting()
		cp := q.waiting.front()
		size := len(cp.delivery.Payload)
		exempt := exemptLoadOf(cp)
		if q.holds(cp) || !q.trySend(cp) {
			break
		}
		q.waiting.pop()
		q.bytes -= size
		q.exempt.subtract(exempt)
		// A hop that accepts a copy is not stuck, so its queue refuses no copy until the next tick.
		if q.shares != nil {
			q.shares = nil
			q.setState(health.Stuck, 0)
		}
	}
	q.publishCapacity()
}

// prefetchWaiting prefetches the next copies, which another processor may have queued. Each step
// follows a pointer that an earlier call has prefetched.
func (q *sendQueue) prefetchWaiting() {
	if q.waiting.count > 6 {
		prefetch.Start(q.waiting.at(6))
		prefetch.Whole(q.waiting.at(4).delivery)
		prefetch.ToRead(unsafe.SliceData(q.waiting.at(2).delivery.Payload), 192)
	}
}

// resume continues with the queue, and with a pending drain, after a stream has ended early. The
// caller holds the lock.
func (q *sendQueue) resume() {
	if q.link != nil {
		q.link.Resume()
	}
}

// trySend sends a copy, or ends it if it cannot be sent. It returns false if the copy has to wait.
func (q *sendQueue) trySend(cp *Copy) bool {
	// These copies leave the queue whatever the link's credit is.
	if cp.delivery.needsReceiver() && q.conn != nil && q.stopPulledCopy(cp) {
		return true
	}
	if q.outboundLink != nil && q.suspects != nil { // A message has broken this link: see quarantine.go.
		if s := q.suspects[cp.delivery.link]; s != nil && s.holdsBack(cp) {
			s.park(cp)
			return true
		}
	}

	l := q.link
	state := q.state()
	switch {
	case state.Is(health.HandedBack) && cp.mayGoBack() && cp.delivery.isFenced():
		q.finish(cp, cause.Behind, nil)
		return true
	case cp.delivery.annotated && l != nil && q.peer != nil && q.wouldLoop(cp):
		q.finish(cp, cause.LoopAhead, q.peer.echoState()) // It must not wait for credit, which may depend on this very message.
		return true
	case l == nil || !l.CanSend():
		return false
	case state.Is(health.Drained):
		return false
	case state.Is(health.HandedBack) && !q.mayOffer(cp):
		return false
	case q.peer != nil && (q.peer.isRenewing || q.peer.isJoining):
		return false // The connection is about to be replaced, or the hub does not know the site's receivers yet.
	case state.Is(health.Doubted) && cp.hasAlternative():
		return false // The peer is silent, and an unsent copy can still take another route.
	case q.competes && !q.toSite() && q.awaitsAnswers(cp):
		return false
	}

	m := &cp.delivery.Message
	if m.expiresAt != 0 && m.isExpired(q.conn.clock()) {
		q.finish(cp, cause.Expired, nil)
		return true
	}

	head := []byte(nil)
	body := m.Payload
	id, isRemote := q.remoteNode()
	mayChangeHeader := m.expiresAt != 0 || (cp.extra != nil && cp.extra.acquired)
	if isRemote || m.annotated || (mayChangeHeader && cp.needsNewHeader(q.conn.clock())) {
		var replyQueue *replyQueue
		if q.peer != nil && q.conn.replies.broker != nil {
			var isReady bool
			if replyQueue, isReady = q.replyQueueFor(cp); !isReady {
				return false
			}
		}
		body = m.Payload[m.scan.Bare:]
		// The head is added to a message of another format only if the peer is a router, since no
		// other peer could tell where the head ends.
		if !m.isOpaque() || id != "" || !isRemote {
			head = q.makeHead(cp, replyQueue)
		}
		if replyQueue != nil {
			body = m.Payload[m.scan.Properties.End:]
		}
	}
	if limit := l.MaxMessage(); limit > 0 && uint64(len(head)+len(body)) > limit {
		q.finish(cp, cause.TooLarge, nil)
		return true
	}

	settled := q.sendsSettled(m)
	bodyStart := len(m.Payload) - len(body)
	if m.stream != nil {
		return q.trySendStream(cp, settled, head, bodyStart)
	}
	// A copy that stays with the link is read after the reader's buffer is reused: by the engine if it
	// needs several frames, and by each tick until it is settled.
	if !m.owned && (!settled || !l.Fits(len(head)+len(body))) {
		m.copyPayload()
		body = m.Payload[bodyStart:]
	}
	cp.out.Context = cp
	return q.noteResult(cp, settled, l.Send(&cp.out, settled, m.Format, head, body))
}

// sendsSettled reports whether a message is sent pre-settled on the queue's link.
func (q *sendQueue) sendsSettled(m *Message) bool {
	switch q.link.SenderMode() {
	case engine.SenderSettled:
		return true
	case engine.SenderUnsettled:
		return false
	}
	// If our token has expired, the copy is sent unsettled. Only an outcome would show that the
	// broker refuses it, and Artemis silently drops pre-settled messages in that case.
	return m.isSettledBySender() && !(q.peer != nil && q.conn.transport.Token().HasExpired())
}

// trySendStream starts to send a streamed copy, from an offset in the message.
func (q *sendQueue) trySendStream(cp *Copy, settled bool, head []byte, from int) bool {
	t := cp.reader()
	if !t.begin(q, from) {
		q.finish(cp, cause.Aborted, nil)
		return true
	}
	if limit := q.link.MaxMessage(); limit > 0 && uint64(len(head)+t.stream.size()-from) > limit {
		t.cancelBegin()
		q.finish(cp, cause.TooLarge, nil)
		return true
	}
	cp.out.Context = cp
	r := q.link.SendStream(&cp.out, settled, cp.delivery.Format, head, t)
	switch r {
	case engine.Refused:
		t.cancelBegin()
	case engine.Partial:
		q.sending = t
	}
	return q.noteResult(cp, settled, r)
}

// noteResult records the result of a send. It returns false if the link refused the copy for now.
func (q *sendQueue) noteResult(cp *Copy, settled bool, r engine.SendResult) bool {
	if r == engine.Refused {
		return false
	}
	if q.cursor != nil {
		q.cursor.noteSent(cp.delivery.Tag(), settled, r)
	}
	q.noteSent(cp, settled)
	if r == engine.Complete && (settled || (cp.delivery.isSettledBySender() && q.settlesEarly(cp))) {
		q.finish(cp, cause.Accepted, nil)
	}
	return true
}

// noteSent records that a copy is on its way to the peer.
func (q *sendQueue) noteSent(cp *Copy, settled bool) {
	cp.state = copySent
	q.countCopy(cp)
	if q.peer != nil && q.isForCaller.Load() {
		q.node.replies.noteReply(q.target)
	}
	if settled {
		return
	}
	if cp.timed {
		cp.answerBy = (q.conn.clock() + int64(q.node.options.FanOutTimeout)) &^ isSampled
	}
	if c := q.conn; q.peer != nil {
		if q.is(health.HandedBack) {
			q.offers.noteOffered()
		}
		c.counters.sampler.skip--
		if c.counters.sampler.skip < 0 {
			c.sampleCopy(cp)
		}
	}
}

// makeHead returns the head of a copy that the link can send now. The buffer is reused, unless the
// head may not fit in the first frame. If the copy has a reply queue, the head includes its properties.
func (q *sendQueue) makeHead(cp *Copy, replies *replyQueue) []byte {
	c := q.conn
	c.head = q.appendHead(c.head[:0], cp, c.clock())
	if replies != nil {
		both := cp.delivery.appendWithReplyTo(c.head, c.head, replies.name, replies.caller)
		c.head = append(both[:0], both[len(c.head):]...)
	}
	if !q.link.Fits(len(c.head)) || cap(c.head) > maxKeptHead {
		head := c.head
		c.head = nil
		return head
	}
	return c.head
}

// maxKeptHead bounds the memory that an idle connection keeps for heads.
const maxKeptHead = 4 << 10

// finish gives a copy its outcome and takes it off the queue's counts. The caller holds the lock.
func (q *sendQueue) finish(cp *Copy, why cause.Cause, state *wire.State) {
	q.assertLocked()
	q.decBusy()
	if cp.state == copyQueued {
		cp.delivery.copyPayload() // The message may become a dead letter after the reader's buffer is reused.
	}
	if t := cp.reader(); t != nil {
		if q.sending == t {
			q.sending = nil
			q.streamEndedAt = q.conn.clock()
		}
		// A receiver cannot have accepted a message that was only partly sent.
		if isPartial := t.finish(q.conn); isPartial && why == cause.Accepted {
			why = cause.Lost
			state = nil
		}
	}
	if why == cause.Accepted && q.peer != nil {
		q.conn.counters.accepted++
	}
	cp.end(why, state)
	q.conn.deferSettle(cp)
}

// handleLostCopy handles a copy that was in flight when its link ended, so that it is unknown whether
// the peer has it. A dialled hop gets it again, as a copy in doubt, if the route's retry option and the
// copy's timeout allow that. An attached receiver is gone, so its copy ends.
func (q *sendQueue) handleLostCopy(cp *Copy) {
	reader := cp.reader()
	isDialledHop := q.peer != nil && q.peer.member == nil
	if isDialledHop && (reader == nil || q.rewind(reader)) {
		q.resendLater(cp)
		return
	}
	// A receiver may have said at its attach what outcome its unsettled messages should get.
	switch said := q.defaultOutcome(); {
	case cp.delivery.Settled:
		q.finish(cp, cause.Gone, nil)
	case q.toSite():
		q.endCopyAtSite(cp)
	case q.toSource():
		q.finish(cp, cause.Lost, cause.LineBroken())
	case q.competes && cp.isJob() && (said == nil || said.Kind == wire.Modified || said.Kind == wire.Released):
		q.loseJob(cp)
	case said == nil, reader != nil:
		q.finish(cp, cause.Lost, nil)
	case said.Kind == wire.Accepted && q.conn.transport.Engine.Done():
		q.finish(cp, cause.Lost, nil) // The connection has ended, so the copy may never have left the router.
	case said.Kind == wire.Modified:
		q.finish(cp, cause.Lost, said)
	default:
		why, state := cause.Read(said, cause.Other)
		q.finish(cp, why, state)
	}
}
