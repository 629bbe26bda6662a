package dataplane

import (
	"container/list"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// Lost describes an address whose messages reached no receiver.
type Lost struct {
	// Address is the address, without credentials and cut to 200 bytes.
	Address string
	// Reason says why the latest message reached no receiver.
	Reason string
	// Count is the number of such messages.
	Count uint64
	// First and Last are the times of the first and the latest such message.
	First, Last time.Time
	// Since is when the first message of the latest outage began to wait. An outage ends after a
	// minute without such a message.
	Since time.Time
	// Accepted reports that the latest message was accepted anyway, as for a topic without
	// subscribers.
	Accepted bool
	// LacksReceiver reports that the latest message had a route, which led to a name without a
	// receiver. Reason does not tell that from a missing route.
	LacksReceiver bool
}

// maxLost bounds the tally of unrouted addresses. The most recent ones are kept.
const maxLost = 1000

// A peer's texts are cut to these lengths for display.
const (
	maxLostAddress = 200
	maxLostReason  = 200
)

// These are the reasons why an address leads nowhere. To tell the first two apart, a table
// remembers up to ten thousand patterns whose routes were all removed. It does not remember them
// across a restart.
const (
	reasonHandlerGone = problem.UnroutedHandlerGone // the address once had routes
	reasonNotWired    = problem.UnroutedNotWired    // the address had none, as far as the table remembers
	// reasonNobodyReads is for an address that leads to an absent hop, or to a topic without a
	// subscriber.
	reasonNobodyReads = problem.UnroutedNobodyReads
)

// lostTally counts messages that went nowhere, by address.
type lostTally struct {
	mu     sync.Mutex // guards the fields below; a leaf lock
	of     map[string]*list.Element
	recent list.List // *lostEntry values, the latest first
}

type lostEntry struct {
	Lost
	sender senderName // the sender of the latest message, if the address has never had a route
}

// add counts a message. Long addresses with the same beginning share an entry.
func (t *lostTally) add(address, reason string, at time.Time, accepted bool) {
	t.addFrom(senderName{}, Lost{Address: address, Reason: reason, Since: at, Last: at, Accepted: accepted})
}

// addFrom is add for a message that is described by a Lost without Count and First.
func (t *lostTally) addFrom(sender senderName, m Lost) {
	// The address is reported as an AMQP string, which must be valid UTF-8.
	address := strings.ToValidUTF8(m.Address[:min(len(m.Address), maxLostAddress)], "\uFFFD")
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.of[address]
	if e == nil {
		if len(t.of) >= maxLost {
			delete(t.of, t.recent.Remove(t.recent.Back()).(*lostEntry).Address)
		}
		if t.of == nil {
			t.of = map[string]*list.Element{}
		}
		address = strings.Clone(address)
		e = t.recent.PushFront(&lostEntry{Lost: Lost{Address: address, First: m.Last}})
		t.of[address] = e
	} else {
		t.recent.MoveToFront(e)
	}
	x := e.Value.(*lostEntry)
	x.sender = sender
	x.Count++
	if m.Last.Sub(x.Last) > time.Minute {
		x.Since = m.Since
	}
	x.Last = m.Last
	x.Reason = m.Reason
	x.Accepted = m.Accepted
	x.LacksReceiver = m.LacksReceiver
}

// newest returns the addresses, the most recent first.
func (t *lostTally) newest() []Lost {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make([]Lost, 0, len(t.of))
	for e := t.recent.Front(); e != nil; e = e.Next() {
		all = append(all, e.Value.(*lostEntry).Lost)
	}
	return all
}

// addressOf returns the address of a message for display. It may be a view of the payload.
func (l *inboundLink) addressOf(d *delivery) string {
	addr := masked(view(l.wholeAddress(d)))
	return addr[:min(len(addr), maxLostAddress)]
}

// masked hides the user and password of an address that a client wrote as a URL. A plain name is
// left alone, since it may contain an @.
func masked(address string) string {
	if !strings.Contains(address, "://") {
		return address
	}
	return routetable.MaskUserinfo(address)
}

func (l *inboundLink) wholeAddress(d *delivery) []byte {
	if to, ok := d.routedTo(); ok {
		return to
	}
	return bytesOf(l.target)
}

// noRouteText says why a message finds no route, or none that leads to a hop.
func (l *inboundLink) noRouteText(d *delivery, p *plan) string {
	if n := len(l.wholeAddress(d)); n > routetable.MaxTextBytes {
		return fmt.Sprintf("the address is longer than %d KiB (%d bytes)", routetable.MaxTextBytes>>10, n)
	}
	if p.problem.echo != "" {
		return "the address " + strconv.Quote(l.addressOf(d)) + " has no receiver, and the route " + p.problem.echo + " only leads back"
	}
	if p.problem.unmatchedName != "" {
		name := p.problem.unmatchedName[:min(len(p.problem.unmatchedName), maxLostAddress)]
		return "the address " + strconv.Quote(l.addressOf(d)) + " leads to " + strconv.Quote(name) + ", which no route matches"
	}
	if p.problem.absentHop != "" {
		name := p.problem.absentHop[:min(len(p.problem.absentHop), maxLostAddress)]
		return "the address " + strconv.Quote(l.addressOf(d)) + " leads to " + strconv.Quote(name) + ", which has no receiver"
	}
	return "no route matches the address " + strconv.Quote(l.addressOf(d))
}

// countUnrouted counts a message that finds no receiver, once however often it is routed, and reports
// whether this was the first time.
func (d *delivery) countUnrouted() (isFirst bool) {
	x := &d.ensureExtras().unrouted
	isFirst = !x.isCounted
	if isFirst {
		x.isCounted = true
		d.conn.node.stats.count.unrouted.Add(1)
	}
	return isFirst
}

// listNotFound lists an address that nothing matches, and returns the reason. The caller holds the lock.
func (st *statistics) listNotFound(l *inboundLink, d *delivery, p *plan, accepted bool) (reason string) {
	reason = l.whyNotFound(d, p)
	st.lost.addFrom(l.conn.senderName(), Lost{
		Address: l.addressOf(d), Reason: reason, Since: wallTime(d.unroutedSince()), Last: wallTime(l.conn.clock()),
		Accepted: accepted, LacksReceiver: p.problem.unmatchedName != "",
	})
	return reason
}

// countNotFound is listNotFound for a message that ends here, and counts it. The caller holds the lock.
func (st *statistics) countNotFound(l *inboundLink, d *delivery, p *plan, accepted bool) {
	if st.listNotFound(l, d, p, accepted) == reasonHandlerGone {
		st.count.handlerGone.Add(1)
	} else {
		st.count.notWired.Add(1)
	}
}

func (l *inboundLink) whyNotFound(d *delivery, p *plan) string {
	if p.problem.absentHop != "" {
		return reasonNobodyReads
	}
	if _, ok := l.conn.node.table.Snapshot().Emptied(string(l.wholeAddress(d))); ok {
		return reasonHandlerGone
	}
	return reasonNotWired
}

// noteUnrouted tallies an address whose message goes nowhere, and why. The caller holds the lock.
func (st *statistics) noteUnrouted(l *inboundLink, d *delivery, reason string) {
	st.lost.add(l.addressOf(d), reason[:min(len(reason), maxLostReason)], wallTime(l.conn.clock()), false)
}

// AddUnrouted tallies an address for which an adapter's own lookup found nobody. It takes no
// connection's lock.
func (n *Node) AddUnrouted(address string, at time.Time) {
	n.stats.count.unrouted.Add(1)
	table := n.table.Snapshot()
	reason := reasonNotWired
	counter := &n.stats.count.notWired
	// A route to a name of another scheme may have a rule that only its adapter can test.
	applies := func(g routetable.Group) bool {
		hop := g.Matches[0].Hop
		return hop != nil && (!hop.IsName() || strings.HasPrefix(address, hop.Scheme+":"))
	}
	if slices.ContainsFunc(table.LookupInto(nil, address, nil), applies) {
		reason = reasonNobodyReads
	} else if _, ok := table.Emptied(address); ok {
		reason = reasonHandlerGone
		counter = &n.stats.count.handlerGone
	}
	counter.Add(1)
	n.stats.lost.add(address, reason, at, false)
}

// Unrouted returns at most 1000 addresses whose messages reached no receiver, the most recent
// first.
func (n *Node) Unrouted() []Lost { return n.stats.lost.newest() }

// countTapsOnly counts a message that only taps get as unrouted.
func (c *conn) countTapsOnly(l *inboundLink, d *delivery, p *plan) {
	if p.declined != 0 {
		c.countDeclined(l, d)
		return
	}
	c.node.stats.count.unrouted.Add(1)
	reason := "only optional routes match"
	if p.problem.absentHop != "" || p.problem.unmatchedName != "" {
		reason = l.whyNotFound(d, p)
	}
	at := wallTime(c.clock())
	c.node.stats.lost.addFrom(senderName{}, Lost{Address: l.addressOf(d), Reason: reason, Since: at, Last: at, LacksReceiver: p.problem.unmatchedName != ""})
}

// countDiscarded counts a message that only null routes or topics without subscribers match.
func (c *conn) countDiscarded(l *inboundLink, d *delivery, p *plan) {
	c.countLookup(p)
	if p.lacksSubscriber() {
		c.node.stats.count.unrouted.Add(1)
		c.node.stats.lost.add(l.addressOf(d), reasonNobodyReads, wallTime(c.clock()), true)
	} else {
		c.node.stats.count.discarded.Add(1)
	}
}

func (st *statistics) unroutedEntities() (list []admin.Entity) {
	for _, u := range st.node.Unrouted() {
		list = append(list, admin.UnroutedEntity(u.Address, u.Reason, u.LacksReceiver, u.Count, u.First, u.Last))
	}
	return list
}
