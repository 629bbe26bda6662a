package handover

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// window limits the total cost of the messages in flight to one taker. It allows at most 256
// messages, or about 1 MiB. A broker that is down must not block names that go to other brokers.
// One name may therefore use only half of the window, and an overdue name sends only while less
// than half of the window is in use.
const window = 1 << 20

// handover is a message in a queue.
type handover struct {
	Message
	number   uint64               // increases with each deposit
	receipts []*dataplane.Receipt // more than one if the message was deposited again
	sentAt   time.Time            // zero unless it is in flight
	isBrief  bool                 // the sender still has the message, and waits for the outcome
	hasEnded bool
}

func (h *handover) cost() int { return len(h.Payload) + window/256 }

func byNumber(a, b *handover) int { return cmp.Compare(a.number, b.number) }

// queue holds the messages for one taker. Settled messages are removed from its slices lazily.
type queue struct {
	byID     map[string]*handover
	byName   map[string]*nameQueue
	sent     []*handover // ordered by sentAt
	inFlight int         // the total cost of the messages in flight
	unrouted int         // counts the names for which the taker has no route
}

// nameQueue is the part of a queue for one name.
type nameQueue struct {
	unsent    []*handover // oldest first
	count     int         // the number of messages, including those in flight
	inFlight  int
	hasRoute  bool
	isOverdue bool // a message has timed out, and none has been answered since
}

func (q *queue) push(h *handover, hasRoute func(name string) bool) {
	if q.byID == nil {
		q.byID = map[string]*handover{}
		q.byName = map[string]*nameQueue{}
	}
	n := q.byName[h.Name]
	if n == nil {
		n = &nameQueue{hasRoute: hasRoute(h.Name)}
		q.byName[h.Name] = n
		if !n.hasRoute {
			q.unrouted++
		}
	}
	q.byID[h.ID] = h
	n.unsent = append(n.unsent, h)
	n.count++
}

// end settles the message with the given id, if the queue has it.
func (q *queue) end(id string, o dataplane.Outcome) {
	h := q.byID[id]
	if h == nil {
		return
	}
	n := q.byName[h.Name]
	q.setSent(h, time.Time{})
	n.count--
	n.isOverdue = false
	if n.count == 0 {
		delete(q.byName, h.Name)
		if !n.hasRoute {
			q.unrouted--
		}
	}
	for _, r := range h.receipts {
		r.Settle(o)
	}
	delete(q.byID, id)
	*h = handover{hasEnded: true}
}

// setSent marks a message as in flight since at. The zero time marks it as unsent.
func (q *queue) setSent(h *handover, at time.Time) {
	change := 0
	if !h.sentAt.IsZero() {
		change -= h.cost()
	}
	if !at.IsZero() {
		change += h.cost()
	}
	h.sentAt = at
	q.inFlight += change
	q.byName[h.Name].inFlight += change
}

// rewind marks all messages as unsent.
func (q *queue) rewind(hasRoute func(name string) bool) {
	all := slices.SortedFunc(maps.Values(q.byID), byNumber)
	*q = queue{}
	for _, h := range all {
		h.sentAt = time.Time{}
		q.push(h, hasRoute)
	}
}

// takeDue returns the messages to send now, oldest first. An unanswered message is resent after
// retry.
func (q *queue) takeDue(now time.Time, retry time.Duration) (due []Message) {
	overdue := map[*nameQueue][]*handover{}
	for ; len(q.sent) > 0 && now.Sub(q.sent[0].sentAt) >= retry; q.sent = q.sent[1:] {
		if h := q.sent[0]; !h.hasEnded {
			q.setSent(h, time.Time{})
			n := q.byName[h.Name]
			overdue[n] = append(overdue[n], h)
		}
	}
	for n, again := range overdue {
		n.unsent = append(again, n.unsent...)
		n.isOverdue = true
	}
	for n := q.next(); n != nil; n = q.next() {
		h := n.unsent[0]
		q.setSent(h, now)
		n.unsent = n.unsent[1:]
		q.sent = append(q.sent, h)
		due = append(due, h.Message)
	}
	return due
}

// next returns the name with the oldest unsent message that fits in the window, or nil.
func (q *queue) next() (oldest *nameQueue) {
	if q.inFlight >= window {
		return nil
	}
	for _, n := range q.byName {
		for len(n.unsent) > 0 && n.unsent[0].hasEnded {
			n.unsent = n.unsent[1:]
		}
		isHeldBack := n.inFlight >= window/2 || (n.isOverdue && q.inFlight >= window/2)
		if len(n.unsent) == 0 || !n.hasRoute || isHeldBack {
			continue
		}
		if oldest == nil || n.unsent[0].number < oldest.unsent[0].number {
			oldest = n
		}
	}
	return oldest
}
