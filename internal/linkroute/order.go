package linkroute

import (
	"slices"
	"time"
)

// Between a session and one broker, a transfer never overtakes another, even on a different link.
// Otherwise a client with a small window could fill it with parts of several messages, and complete
// none. So a part that has to wait gets a turn in a FIFO list, the order, and later parts wait
// behind it.
//
// For example, the links X and Y send to one broker, whose window closes:
//
//	X's part cannot be written   blockLater         X waits in the order
//	it is queued                 recordLastTurn     turns: X
//	Y's part arrives             waitBehindEarlier  Y waits in the order, since X is ahead
//	it is queued                 recordLastTurn     turns: X, Y
//	the window opens             pump               X is sent, and then Y, by advanceOrders
//
// Joining takes two steps because a turn names a queued part, and link.pass runs before the part
// is queued.
//
// Each link.pass begins with leaveOrder. A part thus loses its turn if it now waits for something
// that might depend on the frames behind it: credit, a move, or another broker. Flows and
// dispositions need no turn, so that a consumer can clear a broker's resource alarm.

// order lists the turns of the waiting frames in one direction between a session and a broker.
type order struct {
	turns    []turn
	isListed bool // the order is in Client.orders
}

// turn identifies a waiting part by its link and its number.
type turn struct {
	link   *link
	number uint64 // the part's number in the link's queue
}

// add appends a turn for a part of a link's queue.
func (o *order) add(l *link, number uint64) {
	l.queue.at(number).order = o
	o.turns = append(o.turns, turn{l, number})
	if !o.isListed {
		o.isListed = true
		l.client.orders = append(l.client.orders, o)
	}
}

// first returns the link whose turn it is, or nil. It drops any stale turns at the front.
func (o *order) first() *link {
	for ; len(o.turns) > 0; o.turns = o.turns[1:] {
		t := o.turns[0]
		switch p := t.link.queue.at(t.number); {
		case p == nil || p.order != o: // The part is gone, or has a turn elsewhere.
		case t.link.queue.waitsIn == o:
			return t.link
		default: // The link waits for something else now.
			p.order = nil
		}
	}
	o.turns = nil
	return nil
}

// orderAt returns the order of the link's frames at a far end, or nil while that has no session.
func (l *link) orderAt(far *farEnd) *order {
	switch {
	case far == nil || far.session == nil:
		return nil
	case l.isSender:
		return &far.session.toBroker
	}
	return &far.session.toClient
}

// leaveOrder ends the link's wait in an order. It keeps its turns if it waits there again before
// order.first looks at them.
func (l *link) leaveOrder() { l.queue.waitsIn = nil }

// waitBehindEarlier makes the link wait in the far end's order if any part has a turn there. It reports
// whether another link is ahead, so that the link's next part may not be sent yet.
func (l *link) waitBehindEarlier(far *farEnd) (mustWait bool) {
	o := l.orderAt(far)
	if len(o.turns) == 0 {
		return false
	}
	l.queue.waitsIn = o
	first := o.first()
	return first != nil && first != l
}

// blockLater makes the link wait in the far end's order, so that later parts between the session
// and that broker stay behind the link's next part.
func (l *link) blockLater(far *farEnd) { l.queue.waitsIn = l.orderAt(far) }

// firstCreditWait is how long a message keeps its turn while a new far end has yet to get credit.
const firstCreditWait = 2 * time.Second

// blockLaterWhileOpening calls blockLater as long as a sender's far end is waiting for its broker's
// attach or first credit.
func (l *link) blockLaterWhileOpening(far *farEnd) {
	switch {
	case !far.isAttached:
		l.blockLater(far)
	case far.sent == 0:
		creditBy := far.usedAt.Add(firstCreditWait)
		l.client.wakeAt(creditBy)
		if !isPast(creditBy) {
			l.blockLater(far)
		}
	}
}

// recordLastTurn gives the part that has just been queued a turn, if the link waits in an order.
func (l *link) recordLastTurn() {
	if o := l.queue.waitsIn; o != nil {
		o.add(l, l.queue.pushed()-1)
	}
}

// recordFirstTurn gives the first part of the link's queue a turn in the order in which it waits,
// unless it already has one.
func (l *link) recordFirstTurn() {
	q := &l.queue
	if !q.isEmpty() && q.waitsIn != nil && q.at(q.popped).order != q.waitsIn {
		q.waitsIn.add(l, q.popped)
	}
}

// advanceOrders passes the frames whose turn has come. It reports whether there were any.
func (c *Client) advanceOrders() (hasPassed bool) {
	for i := 0; i < len(c.orders); i++ { // A pump may add to the list.
		o := c.orders[i]
		for l := o.first(); l != nil; {
			before := l.queue.popped
			l.pump()
			next := o.first()
			if next == l && l.queue.popped == before {
				break
			}
			l = next
			hasPassed = true
		}
	}
	c.orders = slices.DeleteFunc(c.orders, func(o *order) bool {
		o.isListed = len(o.turns) > 0
		return !o.isListed
	})
	return hasPassed
}
