package forwarder

import (
	"runtime"
	"sync"

	"github.com/fingerpost/fingerpost/internal/prefetch"
)

// batch collects the copies of a part of a read for each outlet, so that each destination is locked once for it, and written to once for
// the read.
type batch struct {
	queues   buckets[*sync.Mutex] // by their lock: the lines of one connection have one pile
	others   buckets[Outlet]
	chosen   map[*sendQueue]int // copies of lines that were picked as the least busy
	messages int                // of the read so far
	fanOut   int                // copies of the last of them
	held     heldConns          // connections that got copies of this read and were not flushed since
	adding   []*sendQueue       // scratch of deliverToLines: those that wait for taken
	ended    []*Copy            // scratch of deliver: copies that have their outcome
}

func (b *batch) add(c *Copy) {
	if q := c.queue; q != nil {
		b.queues.add(q.mu, hashOf(q.mu), c)
	} else {
		t := c.plannedTarget()
		b.others.add(t.outlet, t.hash, c)
	}
}

// choose notes that a target was picked as the least busy. A nil batch notes nothing.
func (b *batch) choose(t *planTarget) {
	if b == nil || t.queue == nil {
		return
	}
	if b.chosen == nil {
		b.chosen = map[*sendQueue]int{}
	}
	b.chosen[t.queue]++
}

// count tells how much busier the batch is going to make a target. A nil batch has nothing for anybody.
func (b *batch) count(t *planTarget) int {
	if b == nil {
		return 0
	}
	if t.queue != nil {
		return b.chosen[t.queue]
	}
	if p := b.others.find(t.outlet, t.hash); p != nil {
		return len(p.copies)
	}
	return 0
}

// deliver hands every outlet its copies, and settles those that come to an end by that. Connections are flushed, unless there is more to come.
func (b *batch) deliver(n *Node, more bool) {
	for i := range b.queues.all {
		b.deliverToQueues(n, &b.queues.all[i], more)
	}
	for _, p := range b.others.all {
		b.deliverTo(p.key, p.copies)
	}
	b.queues.reset()
	b.others.reset()
	clear(b.chosen)
	if len(b.ended) > 0 {
		n.settle(b.ended)
		b.ended = b.ended[:0]
	}
	if !more {
		b.held.release()
		b.messages = 0
	}
}

// deliverToQueues hands the lines of one lock their copies.
func (b *batch) deliverToQueues(n *Node, p *bucket[*sync.Mutex], more bool) {
	mu := p.key
	var c *conn
	var moved [][]*Copy
	var wake []*inboundLink
	mu.Lock()
	prefetchLinks(p.copies)
	for rest := p.copies; len(rest) > 0; {
		q, k := rest[0].queue, 1
		for k < len(rest) && rest[k].queue == q {
			k++
		}
		q = q.current()
		var err error
		if b.ended, err = q.add(rest[:k], b.ended); err == errMoved {
			moved = append(moved, rest[:k])
		} else if err != nil {
			b.refuse(rest[:k], err)
		}
		if q.arriving > 0 {
			b.adding = append(b.adding, q)
		}
		if w := q.publishCapacity(); w != nil {
			wake = append(wake, w...)
		}
		if c == nil {
			c = q.c
		}
		rest = rest[k:]
	}
	for _, q := range b.adding {
		q.commitAdded()
	}
	clear(b.adding)
	b.adding = b.adding[:0]
	if c != nil {
		b.ended = c.takeDone(b.ended)
	}
	switch {
	case c == nil:
		mu.Unlock()
	case more || b.messages >= manyMessages:
		b.held.hold(c)
	default:
		c.c.Release()
	}
	if wake != nil {
		n.wake(wake)
	}
	for _, copies := range moved {
		b.deliverTo(copies[0].queue, copies)
	}
}

// prefetchLinks has the links of copies for many lines come into the processor's cache together. Called under their lock.
func prefetchLinks(copies []*Copy) {
	if copies[0].queue == copies[len(copies)-1].queue {
		return
	}
	for _, cp := range copies {
		prefetch.Start(cp.queue.l)
	}
}

func (b *batch) deliverTo(o Outlet, copies []*Copy) {
	taken, err := o.Deliver(copies)
	b.refuse(copies[taken:], err)
}

// refuse notes the copies that an outlet did not take.
func (b *batch) refuse(copies []*Copy, err error) {
	for _, c := range copies {
		c.markRefused(err)
		b.ended = append(b.ended, c)
	}
}

// heldConns are connections that have something to write, and wait for others who have something for them too: a write costs as much as some twenty
// messages.
type heldConns []*conn

// manyMessages is from how many at a time connections wait: with many at once more are on their way, and what comes alone is in no company.
const manyMessages = 16

// hold unlocks a connection, and has release see to its flush.
func (h *heldConns) hold(c *conn) {
	if c.c.Hold(h) {
		*h = append(*h, c)
	}
}

// release flushes the connections. Those that may have company it lets wait for the goroutines that can run: for each, up to where that waits for
// its peer. Called without a lock.
func (h *heldConns) release() {
	all := *h
	waits := 0
	for _, c := range all {
		if c.c.Waits() {
			all[waits], waits = c, waits+1
		} else {
			c.c.ReleaseHeld()
		}
	}
	if waits > 0 {
		runtime.Gosched()
	}
	for _, c := range all[:waits] {
		c.c.ReleaseHeld()
	}
	clear(all)
	*h = all[:0]
}
