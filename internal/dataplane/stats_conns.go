package dataplane

import (
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/problem"
)

// connClass is the label of a connection in metrics.
type connClass uint8

const (
	connClient    connClass = iota // a client over TCP or TLS
	connWebSocket                  // a client over WebSocket
	connRouter                     // a Fingerpost router that dialled this node
	connHop                        // a hop that this router dialled
	connClasses
)

var connClassNames = [connClasses]string{"client", "websocket", "router", "hop"}

func (k connClass) String() string { return connClassNames[k] }

// linkClass is the label of a link in metrics.
type linkClass uint8

const (
	linkSender     linkClass = iota // a client sends to a target
	linkAnonymous                   // a client sends to each message's own address
	linkManagement                  // a client sends to $management
	linkReceiver                    // a client receives
	linkHop                         // the router sends to a dialled hop
	linkInlet                       // an adapter sends
	linkClasses
)

var linkClassNames = [linkClasses]string{
	problem.LinkSender, problem.LinkAnonymous, problem.LinkManagement, problem.LinkReceiver, problem.LinkHop, problem.LinkInlet,
}

func (k linkClass) String() string { return linkClassNames[k] }

func (l *inboundLink) class() linkClass {
	switch {
	case l.kind == inletLink:
		return linkInlet
	case l.kind == managementLink:
		return linkManagement
	case l.hasTarget:
		return linkSender
	}
	return linkAnonymous
}

func (q *sendQueue) class() linkClass {
	if q.peer != nil {
		return linkHop
	}
	return linkReceiver
}

type classCounters struct {
	connections [connClasses]atomic.Int64  // open now
	links       [linkClasses]atomic.Int64  // open now, without links to hops
	received    [linkClasses]atomic.Uint64 // messages
	copies      [linkClasses]atomic.Uint64 // copies handed to a link
}

func sumOf(counts []atomic.Uint64) (n uint64) {
	for i := range counts {
		n += counts[i].Load()
	}
	return n
}

// connCounters collects a connection's counts under its lock, so that a message costs no atomic
// write. flushCounters adds the counts to the shared counters.
type connCounters struct {
	received, sent uint64 // the connection's own totals of messages and copies

	pending connCounts
	tallies *tallies // counts per route; nil after a flush
	run     planRun  // counts that are not in tallies yet

	hasNames bool // a copy was made by a plan with hasNames; until then, no ending copy reads its plan

	accepted uint32 // copies that the dialled hop has accepted since the last flush
	sampler  settleSampler
	failures *failureRuns // nil until a copy fails
}

// connCounts is what a connection adds to the node's counters with the next flush.
type connCounts struct {
	received, copies [linkClasses]uint32
	outcomes         [outcomeKinds]uint32
}

// addTo moves the pending counts to the node's counters.
func (c *connCounters) addTo(node *counters) {
	x := &c.pending
	if *x == (connCounts{}) {
		return
	}
	for i := range linkClasses {
		addTo(&node.by.received[i], x.received[i])
		addTo(&node.by.copies[i], x.copies[i])
	}
	for i, n := range x.outcomes {
		addTo(&node.outcomes[i], n)
	}
	*x = connCounts{}
}

// addTo adds n, and skips the atomic write if n is 0.
func addTo(to *atomic.Uint64, n uint32) {
	if n > 0 {
		to.Add(uint64(n))
	}
}

// countMessages counts messages that have arrived. The caller holds the lock.
func (l *inboundLink) countMessages(n int) {
	l.messages += uint64(n)
	l.conn.counters.received += uint64(n)
	class := l.class()
	l.conn.counters.pending.received[class] += uint32(n)
	if class == linkManagement {
		l.conn.node.stats.count.management.Add(uint64(n))
	}
}

// countCopy counts a copy that was handed to the link. The caller holds the lock.
func (q *sendQueue) countCopy(cp *Copy) {
	q.sent++
	q.conn.counters.sent++
	if cp.delivery.conn == q.conn.node.self { // q.node is in a cache line that a copy does not otherwise touch.
		q.node.stats.count.managementAnswers.Add(1)
		return
	}
	q.conn.counters.pending.copies[q.class()]++
}

// join registers a connection that has opened. The caller holds its lock.
func (n *Node) join(c *conn) {
	c.class = connClient
	switch {
	case c.dialled != nil:
		c.class = connHop
	case c.claimsRouter():
		c.class = connRouter
	case c.transport.Transport()[0] == 'w':
		c.class = connWebSocket
	}
	c.since = now()
	if c.client.front == nil {
		n.stats.count.by.connections[c.class].Add(1)
	}
	n.mu.Lock()
	n.conns[c.id] = c
	n.mu.Unlock()
}

// leave unregisters a connection. The caller holds its lock.
func (n *Node) leave(c *conn) {
	n.mu.Lock()
	_, there := n.conns[c.id]
	delete(n.conns, c.id)
	delete(n.namesakes, c.id)
	n.mu.Unlock()
	if there && c.client.front == nil {
		n.stats.count.by.connections[c.class].Add(-1)
	}
}
