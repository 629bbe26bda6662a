package dataplane

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
)

// No credit bounds the replies that a caller has not settled, so each dynamic address has a limit of its
// own. Only that decides what becomes of a further reply:
//
//	the caller                                       the reply
//	is below its limit                               is accepted
//	is at its limit, and has just settled a reply    waits until it settles another, and holds up its link
//	is at its limit, and has stopped                 is refused
//
// So a caller that reads slows a faster service, and one that does not read holds it up for at most a
// second.

// unreadReplies counts the replies that the node has taken over for one dynamic address, until they end.
// They may be held, queued or unsettled.
type unreadReplies struct {
	copies, bytes atomic.Int64
	movedAt       atomic.Int64 // when a reply last ended, or the first one came
	refusedAt     atomic.Int64 // when a reply was last refused, or 0
	isAwaited     atomic.Bool  // a reply waits for another to end
}

// replyState says where a message is counted as unread. unread is nil for any other message.
type replyState struct {
	unread *unreadReplies
	bytes  int64
}

// callersShare says which part of the free memory one caller's replies may take. Each further caller that
// stops reading gets less, so together they leave the rest for other messages.
const callersShare = 4

// isAtLimit reports whether the caller may have no further reply. One without any may always have one.
func (u *unreadReplies) isAtLimit(n *Node) bool {
	copies := u.copies.Load()
	if copies == 0 {
		return false
	}
	free := fullFrom(n.budget) - n.budget.Used()
	mostBytes := min(int64(n.options.HardQueueBytes), max(free/callersShare, n.fairShare()))
	return copies >= int64(n.options.HardQueue) || u.bytes.Load() >= mostBytes
}

// holdOrRefuseReply handles a reply whose caller is at its limit.
func (l *inboundLink) holdOrRefuseReply(d *delivery, u *unreadReplies) {
	at := l.conn.clock()
	isReading := at-u.movedAt.Load() < int64(health.StuckAfter)
	servesOnlyCaller := l.hasStore && l.hasTarget // The further replies wait in that store.
	if isReading || servesOnlyCaller {
		u.isAwaited.Store(true)
		l.hold(heldMessage{delivery: d, why: heldForCaller})
		return
	}
	u.refusedAt.Store(at)
	text := fmt.Sprintf("the caller has %d replies that it has not read or settled, which is its limit", u.copies.Load())
	d.reject(cause.BackPressure, wire.CondResourceLimitExceeded, text)
}

// countAsUnread counts a reply against its caller, and no longer against its sender. The caller holds the
// lock of d.conn.
func (d *delivery) countAsUnread(u *unreadReplies) {
	bytes := int64(len(d.Payload))
	if d.stream != nil {
		bytes += streamWindow // The rest waits in the spool.
	}
	d.ensureExtras().reply = replyState{u, bytes}
	u.bytes.Add(bytes)
	if u.copies.Add(1) == 1 {
		u.movedAt.Store(d.conn.clock())
	}
	d.uncredit()
	d.link.credit.replies++
	d.relieveSender()
}

// uncountReply undoes countAsUnread, when the reply has ended.
func (d *delivery) uncountReply() {
	x := d.extra.reply
	d.link.credit.replies--
	x.unread.bytes.Add(-x.bytes)
	x.unread.copies.Add(-1)
	x.unread.movedAt.Store(d.conn.clock())
	if x.unread.isAwaited.Swap(false) {
		d.conn.node.clock.scheduleRecheck()
	}
}

// refusalShownFor is how long operators see that a reply, or a reply queue, was refused.
const refusalShownFor = time.Minute

// countIfRefusing returns Link.UnreadReplies for the link that has a dynamic address.
func (x *dynamicAddresses) countIfRefusing(address string) int {
	a := x.find(address)
	if a == nil || now()-a.unread.refusedAt.Load() > int64(refusalShownFor) || a.unread.refusedAt.Load() == 0 {
		return 0
	}
	return int(a.unread.copies.Load())
}
