package forwarder

import (
	"cmp"
	"maps"
	"slices"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
)

// heldList holds the messages of a link that cannot be routed yet. They have no copies. The clock
// routes each message again when it is due, and a newer message does not overtake a held message
// that is about to be routed. The lock of the link's connection guards the list.
type heldList struct {
	messages []heldMessage // oldest first

	blocks     bool   // one of the messages holds up all later messages
	resuming   bool   // some messages are being delivered to their outlets
	watched    bool   // the link is in Node.watched
	generation uint64 // the table's generation at the latest recheck
}

type heldMessage struct {
	delivery *delivery
	why      holdReason
	due      int64 // when it is routed again; for heldForEdit, the value of conn.editsDone

	// plan is the plan of a failed attempt, or nil. The message becomes due early when that plan is
	// invalid or, if it is nil, when the table changes.
	plan *plan
}

// holdReason says what a message waits for. A message held for one of the first four reasons blocks
// later messages.
type holdReason uint8

const (
	heldInOrder     holdReason = iota // the messages before it
	heldForEdit                       // the routes that its connection has asked for: see receiveredits.go
	heldForMembers                    // see memberjoin.go, membergap.go and memberleave.go
	heldForRoute                      // see unroutedwait.go
	heldForReceiver                   // a receiver for a temporary queue, or for a source's message
	heldUntilClose                    // the end of its connection: see Node.Stop
	heldForRetry                      // this and the reasons below are for sources: see sourcehold.go
	heldForCapacity
	heldRefused
)

// hold adds a message to the held list.
func (l *inboundLink) hold(h heldMessage) {
	x := &l.held
	h.delivery.copyPayload()
	i, _ := slices.BinarySearchFunc(x.messages, h.delivery.seq, func(y heldMessage, seq uint64) int { return cmp.Compare(y.delivery.seq, seq) })
	x.messages = slices.Insert(x.messages, i, h)
	if h.why == heldInOrder && (!x.blocks || i == 0) {
		l.conn.node.clock.scheduleRecheck()
	}
	x.blocks = x.blocks || h.why <= heldForRoute
	l.watch()
}

// unhold removes a message, if it is held.
func (l *inboundLink) unhold(d *delivery) {
	l.held.messages = slices.DeleteFunc(l.held.messages, func(h heldMessage) bool { return h.delivery == d })
}

// wouldOvertake reports whether a message that was just looked up has to wait behind held messages.
// These may be in a batch other than b, or may have been looked up in an older table.
func (l *inboundLink) wouldOvertake(b *batch) bool {
	x := &l.held
	areInOtherBatch := x.resuming && b == &l.conn.reader.batch
	areOfOlderTable := len(x.messages) > 0 && l.plans.generation != x.generation
	return x.blocks || areInOtherBatch || areOfOlderTable
}

// dropHeld ends the held messages of a link that is gone. Their sender was never told that they
// were accepted. Messages that only wait for their turn are still routed, as they would have been
// without that wait.
func (l *inboundLink) dropHeld() {
	all := l.held.messages
	isStuck := l.source() != nil
	l.held.messages = nil
	for _, h := range all {
		isStuck = isStuck || h.why == heldForRoute
		if !isStuck && h.why < heldForRoute {
			l.held.messages = append(l.held.messages, h)
			continue
		}
		h.delivery.incoming = nil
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
		c.at = at
		sent := l.routeHeld(&b, at)
		l.held.resuming = sent
		l.recheckTarget()
		l.unwatchIfIdle()
		l.scheduleCredit()
		c.release()
		if !sent {
			return
		}
		b.deliver(c.node, false)
	}
}

// routeHeld adds the copies of the held messages that are due to b, and reports whether there were any.
func (l *inboundLink) routeHeld(b *batch, at int64) (sent bool) {
	x := &l.held
	table := l.conn.node.table.Snapshot()
	s := l.source()
	all := x.messages
	tableChanged := table.Generation() != x.generation
	x.messages = nil
	x.generation = table.Generation()
	x.blocks = false
	for i, h := range all {
		isDue := h.delivery.isExpired(at) || (tableChanged && (h.plan == nil || !h.plan.isValid(l.conn.node, table)))
		switch h.why {
		case heldRefused, heldUntilClose:
			isDue = false
		case heldForEdit:
			isDue = h.due <= l.conn.editsDone
		case heldForCapacity:
			isDue = isDue || s.mayRetry(at, l.credit.inFlight-len(x.messages)-len(all[i:]))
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

// watch makes the clock recheck the link at each tick, and when the table changes.
func (l *inboundLink) watch() {
	if n := l.conn.node; !l.held.watched {
		l.held.watched = true
		n.mu.Lock()
		n.watched[l] = struct{}{}
		n.mu.Unlock()
	}
}

// unwatchIfIdle undoes watch if the link waits for nothing.
func (l *inboundLink) unwatchIfIdle() {
	n := l.conn.node
	x := &l.held
	awaitsCredit := l.credit.limited && l.link != nil
	if x.watched && len(x.messages) == 0 && !x.resuming && !awaitsCredit {
		x.watched = false
		x.blocks = false
		n.mu.Lock()
		delete(n.watched, l)
		n.mu.Unlock()
	}
}

// recheckWatched rechecks all watched links, and returns their number.
func (n *Node) recheckWatched(at int64) int {
	n.mu.Lock()
	links := slices.Collect(maps.Keys(n.watched))
	n.mu.Unlock()
	for _, l := range links {
		l.recheck(at)
	}
	return len(links)
}
