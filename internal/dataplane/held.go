package dataplane

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/routetable"
)

// A message that cannot be routed yet waits in its link's held list, without copies. The clock routes
// it again when it is due, and it may then be held again. Waiting must not change the order of a
// sender's messages, so some reasons block the link:
//
//	message 1   finds no route                   heldForRoute, which blocks
//	message 2   is not even looked up            heldInOrder
//	            a receiver attaches              recheck routes 1 and then 2, into one batch
//	message 3   arrives while that batch is      heldInOrder, until the batch is delivered:
//	            on its way to the outlets        see wouldOvertake
//
// The clock rechecks a watched link at each tick, and when the table changes.

// heldList holds the messages of a link that cannot be routed yet. The lock of the link's connection
// guards it.
type heldList struct {
	messages []heldMessage // oldest first

	blocks     bool   // one of the messages holds up all later messages
	resuming   bool   // some messages are being delivered to their outlets
	watched    bool   // the link is in Node.watched
	generation uint64 // the table's generation at the latest recheck

	judgedAt time.Time // see timeForWaits

	backlog linkBacklog
}

type heldMessage struct {
	delivery *delivery
	why      holdReason

	// due is when the message is routed again. Zero means at every recheck. For heldForEdit, it is the
	// value that conn.editsDone must reach.
	due int64

	// plan is the plan of a failed attempt, or nil. The message becomes due early when that plan is
	// invalid or, if it is nil, when the table changes.
	plan *plan
}

// holdReason says what a message waits for.
type holdReason uint8

const (
	heldInOrder     holdReason = iota // the messages before it
	heldForEdit                       // the routes that its connection has asked for: see receiver_edits.go
	heldForMembers                    // see member_hold.go, member_catchup.go and member_leave.go
	heldForBacklog                    // the earlier copies that have to follow an edit: see retry_order.go
	heldForCaller                     // a caller that has too many replies: see reply_unread.go
	heldForRoute                      // see holdForReceiver
	heldForWorkers                    // see unrouted_workers.go
	heldForReceiver                   // a receiver for a temporary queue or a source's message, or at a lost router
	heldForSite                       // the subscribers at a lost site: see join_lost.go
	heldUntilClose                    // the end of its connection: see Node.Stop
	heldForRetry                      // this and the reasons below are for sources: see source_outcome.go
	heldForCapacity
	heldForKey // see source_keys.go
	heldAside  // see source_aside.go
	heldRefused
)

// blocksLater reports whether the link's later messages must wait behind such a message.
func (why holdReason) blocksLater() bool { return why <= heldForWorkers }

// awaitsTurn reports whether the wait is the router's own, and not for a receiver or a retry.
func (why holdReason) awaitsTurn() bool { return why < heldForRoute }

// insert adds a message in the order of arrival. It reports whether the message only waits for its
// turn, with nothing ahead that is known to block it.
func (x *heldList) insert(h heldMessage) (mayBeReady bool) {
	i, _ := slices.BinarySearchFunc(x.messages, h.delivery.seq, func(y heldMessage, seq uint64) int {
		return cmp.Compare(y.delivery.seq, seq)
	})
	x.messages = slices.Insert(x.messages, i, h)
	mayBeReady = h.why == heldInOrder && (!x.blocks || i == 0)
	x.blocks = x.blocks || h.why.blocksLater()
	return mayBeReady
}

func (x *heldList) remove(d *delivery) {
	x.messages = slices.DeleteFunc(x.messages, func(h heldMessage) bool { return h.delivery == d })
}

// takeAll empties the list, and returns its messages.
func (x *heldList) takeAll() []heldMessage {
	all := x.messages
	x.messages = nil
	return all
}

// beginRecheck empties and unblocks the list, for its messages to be routed or held anew.
func (x *heldList) beginRecheck(generation uint64) (all []heldMessage, tableChanged bool) {
	tableChanged = generation != x.generation
	x.generation = generation
	x.blocks = false
	x.judgedAt = time.Time{}
	return x.takeAll(), tableChanged
}

// timeForWaits returns the time by which to judge whether a wait has ended. While messages are held, it stands
// still until the next recheck, so that a new message does not pass them at the end of their wait.
func (x *heldList) timeForWaits() time.Time {
	if len(x.messages) == 0 || x.judgedAt.IsZero() {
		x.judgedAt = time.Now()
	}
	return x.judgedAt
}

func (x *heldList) isIdle() bool {
	return len(x.messages) == 0 && !x.resuming && len(x.backlog.recalled) == 0
}

func (x *heldList) endWatch() {
	x.watched = false
	x.blocks = false
}

// hold adds a message to the held list.
func (l *inboundLink) hold(h heldMessage) {
	l.conn.assertLocked()
	h.delivery.copyPayload()
	if mayBeReady := l.held.insert(h); mayBeReady {
		l.conn.node.clock.scheduleRecheck()
	}
	l.watch()
}

// unhold removes a message, if it is held.
func (l *inboundLink) unhold(d *delivery) { l.held.remove(d) }

// mayHold reports whether a message can wait in the link's held list. A streamed message from a
// source cannot: it would block its session, and with it the outcomes that earlier messages wait
// for.
func (l *inboundLink) mayHold(d *delivery) bool { return d.stream == nil || l.kind != sourceLink }

// wouldOvertake reports whether a message that was just looked up has to wait behind held messages.
// These may be in a batch other than b, or may have been looked up in an older table.
func (l *inboundLink) wouldOvertake(b *batch) bool {
	x := &l.held
	areInOtherBatch := x.resuming && l.conn.isReaderBatch(b)
	areOfOlderTable := len(x.messages) > 0 && l.plans.generation != x.generation
	return x.blocks || areInOtherBatch || areOfOlderTable
}

// dropHeld ends the held messages of a link that is gone. Their sender was never told that they
// were accepted. Messages that only wait for their turn are still routed, as they would have been
// without that wait. So are accepted replies.
func (l *inboundLink) dropHeld() {
	isStuck := l.source() != nil // A source's broker has all its messages back.
	for _, h := range l.held.takeAll() {
		isStuck = isStuck || h.why == heldForRoute || h.why == heldForWorkers // No later message may pass one that had no route.
		if (!isStuck && h.why.awaitsTurn()) || h.why == heldForSite || h.delivery.isAcceptedReply() {
			l.held.messages = append(l.held.messages, h)
			continue
		}
		h.delivery.forgetSender()
		h.delivery.fail(cause.SenderGone, nil)
	}
	l.unwatchIfIdle() // Otherwise links that come and go would accumulate.
}

// recheck routes the held messages that are due. The clock calls it without a lock.
func (l *inboundLink) recheck(at int64) {
	c := l.conn
	var b batch
	for {
		c.lock()
		if c.reader.delivering.Load() { // Earlier copies are still on their way. AfterInput asks again.
			c.reader.recheckWanted.Store(true)
			c.release()
			return
		}
		if l.held.backlog.wantsSweep && !b.followsSweep {
			l.held.backlog.wantsSweep = false
			c.release()
			c.node.follower.catchUp()
			b.followsSweep = true
			continue
		}
		if at >= l.held.backlog.recallUntil {
			l.held.backlog.recalled = nil
		}
		c.at = at
		sent := l.routeHeld(&b, at)
		b.followsSweep = false
		b.table = readTable{}
		l.held.resuming = sent
		l.recheckTarget()
		l.unwatchIfIdle()
		l.scheduleCredit()
		c.release()
		if !sent {
			b.forgetChoices() // A message may have been given a consumer, and then no copy.
			return
		}
		b.deliver(c.node, false) // Messages that arrive meanwhile are held, and the next round routes them.
	}
}

// routeHeld adds the copies of the held messages that are due to b, and reports whether there were any.
func (l *inboundLink) routeHeld(b *batch, at int64) (sent bool) {
	x := &l.held
	table := l.conn.node.table.Snapshot()
	s := l.source()
	all, tableChanged := x.beginRecheck(table.Generation())
	for i, h := range all {
		// An expired message is routed so that it fails, and new routes may have ended the wait.
		isDue := h.delivery.isExpired(at) || (tableChanged && h.mayHaveNewRoutes(l.conn.node, table))
		switch h.why {
		case heldRefused, heldUntilClose: // Neither time nor the table ends these waits.
			isDue = false
		case heldAside: // A change of the table is no reason to risk another worker.
			isDue = h.delivery.isExpired(at) || h.due <= at
		case heldForEdit:
			isDue = h.due <= l.conn.editsDone
		case heldForKey:
			isDue = isDue || s.keys.IsFirst(h.delivery.seq)
		case heldForCapacity:
			stillHeld := len(x.messages) + len(all[i:])
			isDue = isDue || s.mayRetry(at, l.credit.inFlight-stillHeld)
		default:
			isDue = isDue || h.due <= at
		}
		if !isDue {
			l.hold(h)
			continue
		}
		l.logForMeshAgain(h.delivery)
		sent = l.route(h.delivery, b) || sent
	}
	return sent
}

// mayHaveNewRoutes reports whether a change of the table may concern the message.
func (h *heldMessage) mayHaveNewRoutes(n *Node, table *routetable.Snapshot) bool {
	return h.plan == nil || !h.plan.isValid(n, table)
}

// watch makes the clock recheck the link at each tick, and when the table changes.
func (l *inboundLink) watch() {
	if n := l.conn.node; !l.held.watched {
		l.held.watched = true
		n.mu.Lock()
		n.watches++
		n.watched[l] = n.watches
		n.mu.Unlock()
	}
}

// unwatchIfIdle undoes watch if the link waits for nothing.
func (l *inboundLink) unwatchIfIdle() {
	n := l.conn.node
	x := &l.held
	awaitsCredit := l.credit.limited && l.link != nil
	if x.watched && x.isIdle() && !awaitsCredit {
		x.endWatch()
		n.mu.Lock()
		delete(n.watched, l)
		n.mu.Unlock()
	}
}

// recheckWatched rechecks all watched links, and returns their number. The one that has waited longest
// goes first, which keeps the order of a sender that uses a new link for each reply.
func (n *Node) recheckWatched(at int64) int {
	n.mu.Lock()
	links := slices.SortedFunc(maps.Keys(n.watched), func(a, b *inboundLink) int { return cmp.Compare(n.watched[a], n.watched[b]) })
	n.mu.Unlock()
	for _, l := range links {
		l.recheck(at)
	}
	return len(links)
}
