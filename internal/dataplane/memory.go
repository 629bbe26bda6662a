package dataplane

import (
	"math/bits"
	"sync/atomic"
	"unsafe"

	"github.com/fingerpost/fingerpost/internal/base/memory"
)

// Senders can be faster than receivers for any length of time, and what waits is in memory. The node
// counts that memory in the router's budget, and slows senders by ever harsher means as it fills. With
// a budget of 1 GiB:
//
//	used     pressure   what begins
//	0        relaxed    a link gets credit for its share, judged by the size of its messages (memoryShare);
//	                    once the node's own messages use 128 MiB, those over 1 MiB are streamed (streamFrom)
//	512 MiB  tight      the fair share starts to fall, from 4 MiB to 256 KiB at 640 MiB; a link that
//	                    uses its credit for far larger messages has its window closed (memory_pause.go);
//	                    messages over 1 MiB are streamed, whoever uses the memory
//	768 MiB  full       a session that holds more than the fair share has its window closed; partial
//	                    messages that would only queue take turns (memory_partial.go)
//	832 MiB  exhausted  all partial messages take turns; a sender that ignores its closed window is not
//	                    read (memory_overrun.go)
//
// Until the budget is exhausted, a session that has a stream is left to that stream's own window.
// If the stream occupies a receiver's link, that holds up to the limit itself.
// A pause that stops other links ends if it frees nothing (memory_stuck.go).
// Copies that no sender's credit covers are bounded by memory_hardlimit.go instead.

// pressure is how much of the budget is used.
type pressure uint8

const (
	relaxed pressure = iota
	tight            // half is used
	full             // three quarters are used
	// exhausted begins at 13/16. The rest is reserved for input that is already in the sockets, and
	// for finishing partial messages.
	exhausted
)

func fullFrom(b *memory.Budget) int64 { return b.Limit() / 4 * 3 }

func exhaustedFrom(b *memory.Budget) int64 { return b.Limit() / 16 * 13 }

func pressureOf(b *memory.Budget) pressure {
	switch {
	case !b.Tight():
		return relaxed
	case !b.Full():
		return tight
	case b.Used() < exhaustedFrom(b):
		return full
	}
	return exhausted
}

// A fair share is at most 1/largestShare and at least 1/smallestShare of the budget.
const (
	largestShare  = 256
	smallestShare = 4096
)

// fairShare returns the bytes that one sender may hold under pressure. It falls from the largest
// share to the smallest as use grows from 4/8 to 5/8 of the budget. The senders that hold the most
// are therefore slowed first, and the others always have some share.
func (n *Node) fairShare() int64 {
	limit := n.budget.Limit()
	share := (limit/8*5 - n.budget.Used()) / (largestShare / 8)
	return max(min(share, limit/largestShare), limit/smallestShare)
}

// memoryShare returns the bytes that the link may have in flight: its part of what is free before the
// budget is tight, and at least the fair share. The credit of other links is not free, since it cannot be
// taken back.
func (l *inboundLink) memoryShare() int64 {
	n := l.conn.node
	links := n.stats.count.by.links[linkSender].Load() + n.stats.count.by.links[linkAnonymous].Load()
	promisedToOthers := n.promised.Load() - l.credit.promised
	return max((n.budget.Limit()/2-n.budget.Used()-promisedToOthers)/max(links, 1), n.fairShare())
}

// promiseUnit is the precision of linkCredit.promised. With it, most small messages change nothing there.
const promiseUnit = 64 << 10

// notePromise records the memory that the link's sender may fill with some credit.
func (l *inboundLink) notePromise(credit int) {
	bytes := int64(credit) * l.credit.meanCost() / promiseUnit * promiseUnit
	if bytes != l.credit.promised {
		l.conn.node.promised.Add(bytes - l.credit.promised)
		l.credit.promised = bytes
	}
}

// meanCost returns the memory that one of the link's messages occupies.
func (c *linkCredit) meanCost() int64 { return deliveryBytes + bufferBytesFor(c.meanSize) }

// These are the sizes in bytes of a message's bookkeeping, besides its payload.
const (
	deliveryBytes = int64(unsafe.Sizeof(delivery{}))
	copyBytes     = int64(unsafe.Sizeof(Copy{}))
)

// bufferBytes returns the size of the payload's buffer, or the size it will have once the payload
// is copied.
func (m *Message) bufferBytes() int64 {
	if m.owned {
		return int64(cap(m.Payload))
	}
	return bufferBytesFor(len(m.Payload))
}

func bufferBytesFor(payload int) int64 {
	if payload > maxKeptBuffer {
		return 1 << bits.Len(uint(payload-1))
	}
	return int64(payload)
}

// connMemory is a connection's part of the memory budget. The connection's lock guards it.
type connMemory struct {
	uncounted int64             // bytes that were charged and are not yet added to the budget
	inFlight  int64             // bytes of the messages that have no outcome yet; 0 for an inlet
	sessions  []*inboundSession // the sessions that have inbound links
	throttled bool              // the budget was tight at the last flush

	overrun

	// mayWait tells the reader to call AwaitRoom, and wakeReader wakes it there.
	mayWait    atomic.Bool
	wakeReader chan struct{}
}

// charge counts more memory of the message until it is recycled. Until it is answered, that memory
// also counts against its sender. The caller holds the lock of d.conn.
func (d *delivery) charge(bytes int64) {
	d.charged += int32(bytes)
	d.conn.memory.uncounted += bytes
	if l := d.link; l != nil && l.session != nil && !d.relieved { // Inlets keep no such count.
		d.conn.memory.inFlight += bytes
		l.session.held += bytes
	}
}

// relieveSender stops counting the message against its connection and session. The caller holds the
// lock of d.conn.
func (d *delivery) relieveSender() {
	if l := d.link; l != nil && l.session != nil && !d.relieved {
		d.conn.memory.inFlight -= int64(d.charged)
		l.session.held -= int64(d.charged)
		d.relieved = true
	}
}

// countMemory adds to the budget what the connection has charged since the last call. The caller
// holds the lock.
func (c *conn) countMemory() {
	if c.memory.uncounted != 0 {
		c.node.account.Add(c.memory.uncounted)
		c.memory.uncounted = 0
	}
}
