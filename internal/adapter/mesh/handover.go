package mesh

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// A publish with QoS stays in the outbox of its first router until each taker of its topic (takers.go) has it as safe
// as a publish of its own: stored, or else at the hop. The publish crosses the mesh like any other. A handover follows it
// with a second copy, and the taker answers that (takeover.go). The routers between them only pass both on
// (handoverframe.go), so they need no state.

// handover is a publish that waits for a taker.
type handover struct {
	number   uint64 // rises in the order of the deposits
	topic    string
	message  []byte               // is an envelope whose subject is the publisher's tenant; nil once it has ended
	receipts []*forwarder.Receipt // has several if the same publish was deposited again
	since    time.Time            // is zero if it was restored
	sentAt   time.Time            // is zero unless it counts in handovers.inFlight
}

// handoverWindow is the cost of the handovers that may be on their way to one taker: at most 256, or about 1 MiB.
const handoverWindow = 1 << 20

func (h *handover) cost() int { return len(h.message) + handoverWindow/256 }

// handovers is the send queue of a taker. A handover is in one of the three lists, unless the taker lacks a route for it.
type handovers struct {
	byID                  map[wire.ID]*handover
	unsent, sent, overdue []*handover
	inFlight              int  // is the cost of those in sent
	hasStranded           bool // some are in none of the lists
}

// end settles a handover, if there is one with the id.
func (q *handovers) end(id wire.ID, o forwarder.Outcome) {
	h := q.byID[id]
	if h == nil {
		return
	}
	if !h.sentAt.IsZero() {
		q.inFlight -= h.cost()
	}
	for _, r := range h.receipts {
		r.Settle(o)
	}
	delete(q.byID, id)
	*h = handover{}
}

// rewind has all handovers sent again that the taker has a route for, oldest first.
func (t *taker) rewind() {
	t.handovers = handovers{byID: t.byID}
	for _, h := range t.byID {
		h.sentAt = time.Time{}
		t.push(h)
	}
	slices.SortFunc(t.unsent, func(a, b *handover) int { return cmp.Compare(a.number, b.number) })
}

func (t *taker) push(h *handover) {
	if t.lacksRoute(h.topic) {
		t.hasStranded = true
	} else {
		t.unsent = append(t.unsent, h)
	}
}

// takeDue returns the handovers to send now. One without an answer goes again after retry. Those have only half of the
// window, so that a broker that is down does not hold up the topics of other brokers.
func (q *handovers) takeDue(now time.Time, retry time.Duration) (due []*handover) {
	for ; len(q.sent) > 0 && now.Sub(q.sent[0].sentAt) >= retry; q.sent = q.sent[1:] {
		if h := q.sent[0]; h.message != nil {
			h.sentAt, q.inFlight, q.overdue = time.Time{}, q.inFlight-h.cost(), append(q.overdue, h)
		}
	}
	take := func(from []*handover, window int) []*handover {
		for ; len(from) > 0 && q.inFlight < window; from = from[1:] {
			if h := from[0]; h.message != nil {
				h.sentAt, q.inFlight, q.sent, due = now, q.inFlight+h.cost(), append(q.sent, h), append(due, h)
			}
		}
		return from
	}
	q.overdue = take(q.overdue, handoverWindow/2)
	q.unsent = take(q.unsent, handoverWindow)
	return due
}

// deposit puts a publish into the node's outbox for each taker of its topic. It skips the takers that table already
// routes the topic to. table may be nil.
func (x *takers) deposit(topic string, e *envelope, retry forwarder.Retry, table *routetable.Snapshot) (receipts []*forwarder.Receipt) {
	x.mu.Lock()
	defer x.mu.Unlock()
	var message []byte
	for _, t := range x.all {
		if !t.takes(topic) || t.isRoutedBy(table, topic) || !x.m.mayCross(t.via, string(e.subject), topic) {
			continue
		}
		if message == nil {
			message = appendEnvelope(nil, "topic:", []byte(topic), e)
		}
		r := x.m.node.Deposit(t.hop, message, retry)
		receipts = append(receipts, r)
		x.enqueue(t, e.id, &handover{topic: topic, message: message, since: time.Now()}, r)
	}
	return receipts
}

// restore takes a deposit of an earlier run back.
func (x *takers) restore(hop string, message []byte, r *forwarder.Receipt) {
	var e envelope
	if err := e.open(message); err != nil {
		x.m.opts.Log.Error("a stored publish for another router cannot be read, and stays in the outbox", "hop", hop, "error", err)
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	t := x.find(func(t *taker) bool { return t.hop == hop })
	if t == nil { // The process ended before it had written the file.
		name := strings.TrimPrefix(hop, takerScheme+":")
		t = x.insert(&taker{hop: hop, name: name, label: name})
	}
	x.enqueue(t, e.id, &handover{topic: strings.TrimPrefix(string(e.to), "topic:"), message: message}, r)
}

// enqueue adds a handover, unless the taker has one with the id. The caller holds x.mu.
func (x *takers) enqueue(t *taker, rawID []byte, h *handover, r *forwarder.Receipt) {
	id, _ := wire.MakeID(rawID)
	if t.byID == nil {
		t.byID = map[wire.ID]*handover{}
	}
	if t.byID[id] == nil {
		x.deposits++
		h.number, t.byID[id] = x.deposits, h
		t.push(h)
	}
	t.byID[id].receipts = append(t.byID[id].receipts, r)
	signal(x.wake)
}

// handleAnswer ends the handover that a router has taken.
func (x *takers) handleAnswer(router uint64, id wire.ID) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if t := x.find(func(t *taker) bool { return t.router == router }); t != nil {
		t.end(id, accepted)
		signal(x.wake)
	}
}

// runHandovers sends the handovers and the answers that are due, and persists the takers.
func (m *Mesh) runHandovers() {
	x := &m.takers
	for {
		select {
		case <-m.ctx.Done():
			x.save()
			return
		case <-x.wake:
		}
		for _, answer := range m.takeovers.takeAnswers() {
			m.passAnswer(answer)
		}
		for _, router := range x.awaitedRouters() {
			if s := m.native.nextSession(router); s != nil && s.hasHandoverCapacity() {
				x.send(router)
			}
		}
		x.save()
	}
}

// awaitedRouters returns the ids of the reachable takers that have handovers.
func (x *takers) awaitedRouters() (routers []uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.sweep(time.Now())
	for _, t := range x.all {
		if t.isReachable() && len(t.byID) > 0 {
			routers = append(routers, t.router)
		}
	}
	return routers
}

// send sends the due handovers of a taker.
func (x *takers) send(router uint64) {
	type outgoing struct {
		frame  handoverFrame
		tenant string
	}
	var all []outgoing
	m, now := x.m, time.Now()
	x.mu.Lock()
	if t := x.find(func(t *taker) bool { return t.router == router }); t != nil {
		for _, h := range t.takeDue(now, m.opts.AckTimeout) {
			var e envelope
			e.open(h.message)
			f := handoverFrame{From: m.routerID, To: router, ID: e.id, Flags: e.flags, Topic: []byte(h.topic), Data: e.appendPayload(nil)}
			if now.Sub(h.since) >= m.opts.AckTimeout { // It may be older than the taker's window of recent ids.
				f.Flags |= wire.FlagReplayed
			}
			all = append(all, outgoing{f, string(e.subject)})
		}
	}
	x.mu.Unlock()
	for _, o := range all {
		m.passHandover(o.frame, o.tenant)
	}
}
