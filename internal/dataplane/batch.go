package dataplane

import (
	"runtime"
	"sync"
	"unsafe"

	"github.com/fingerpost/fingerpost/internal/base/prefetch"
)

// batch collects copies by destination while a reader handles its input. Each destination is then
// locked once for each part of a read, and written to once for the whole read.
type batch struct {
	queues   buckets[*sync.Mutex] // keyed by lock, so the queues of one connection share a bucket
	latest   *bucket[*sync.Mutex] // the bucket of queues that got the latest copy, or nil
	others   buckets[Outlet]
	chosen   []*sendQueue // has an entry for each copy that the batch counts in a queue's load.Coming
	messages int          // counts the messages of this read
	fanOut   int          // the number of copies of the latest message
	held     heldConns    // connections that got copies and are not flushed yet
	adding   []*sendQueue // scratch: queues that need commitAdded
	ended    []*Copy      // scratch: copies that have their outcome

	table        readTable // see plan_read.go
	followsSweep bool      // its messages were held until the latest sweep: see retry_order.go
}

func (b *batch) add(c *Copy) {
	q := c.queue
	if q == nil {
		t := c.plannedTarget()
		b.others.add(t.outlet, t.hash, c)
		return
	}
	p := b.latest
	if p == nil || p.key != q.mu {
		p = b.queues.ensure(q.mu, hashOf(q.mu))
		b.latest = p
	}
	p.copies = append(p.copies, c)
}

// choose records that a target was picked as the least busy. The batch may be nil.
func (b *batch) choose(t *planTarget) {
	if b == nil || t.queue == nil {
		return
	}
	t.queue.load.Coming.Add(1)
	b.chosen = append(b.chosen, t.queue)
}

// forgetChoices undoes choose. A batch that is not delivered needs it too, or its consumers would look busy for good.
func (b *batch) forgetChoices() {
	for _, q := range b.chosen {
		q.load.Coming.Add(-1)
	}
	clear(b.chosen)
	b.chosen = b.chosen[:0]
}

// count returns how many copies are about to join a target's load. For a send queue, that includes
// those of other batches. The batch may be nil.
func (b *batch) count(t *planTarget) int {
	if t.queue != nil {
		return int(t.queue.load.Coming.Load())
	}
	if b == nil {
		return 0
	}
	if p := b.others.find(t.outlet, t.hash); p != nil {
		return len(p.copies)
	}
	return 0
}

// deliver hands each outlet its copies, and settles the copies that end at once. It flushes the
// connections unless more input follows. The caller holds no lock.
func (b *batch) deliver(n *Node, more bool) {
	b.forgetChoices() // This comes first, so that no copy counts twice.
	for i := range b.queues.all {
		b.deliverToQueues(n, &b.queues.all[i], more)
	}
	for _, p := range b.others.all {
		b.deliverTo(n, p.key, p.copies)
	}
	b.queues.reset()
	b.latest = nil
	b.others.reset()
	if len(b.ended) > 0 {
		n.settle(b.ended)
		b.ended = b.ended[:0]
	}
	if !more {
		b.held.release()
		b.messages = 0
	}
}

// deliverToQueues delivers to all send queues that share one lock.
func (b *batch) deliverToQueues(n *Node, p *bucket[*sync.Mutex], more bool) {
	mu := p.key
	var c *conn
	var moved [][]*Copy
	var wake []*inboundLink
	mu.Lock()
	prefetchLinks(p.copies)
	for rest := p.copies; len(rest) > 0; {
		q := rest[0].queue
		k := 1
		for k < len(rest) && rest[k].queue == q {
			k++
		}
		q = q.current()
		var err error
		b.ended, err = q.add(rest[:k], b.ended)
		if err == errMoved {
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
			c = q.conn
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
		c.transport.Release()
	}
	if wake != nil {
		n.wake(wake)
	}
	for _, copies := range moved {
		b.deliverTo(n, copies[0].queue, copies)
	}
}

// prefetchLinks prefetches the links of copies for different queues. The caller holds their lock.
func prefetchLinks(copies []*Copy) {
	if copies[0].queue == copies[len(copies)-1].queue {
		return
	}
	for _, cp := range copies {
		prefetch.Start(cp.queue.link)
	}
}

func (b *batch) deliverTo(n *Node, o Outlet, copies []*Copy) {
	isCounted := copies[0].isForAdapterClient() // Deliver may recycle the copies.
	taken, err := deliverToOutlet(o, copies)
	if isCounted {
		n.stats.count.by.copies[linkInlet].Add(uint64(taken))
	}
	b.refuse(copies[taken:], err)
}

// refuse ends the copies that an outlet did not take.
func (b *batch) refuse(copies []*Copy, err error) {
	for _, c := range copies {
		c.markRefused(err)
		b.ended = append(b.ended, c)
	}
}

// heldConns are connections whose flush is delayed so that other readers can add to it. One write
// costs about as much as twenty messages.
type heldConns []*conn

// manyMessages is the threshold for delaying flushes: they are delayed if one read has at least
// this many messages. A large read suggests that more input is coming, but a lone message should
// not wait.
const manyMessages = 16

// hold unlocks a connection without flushing it. The release method flushes it later.
func (h *heldConns) hold(c *conn) {
	if c.transport.Hold(h) {
		*h = append(*h, c)
	}
}

// release flushes the connections. If other readers may have copies for any of them, it first
// yields the processor to those readers. The caller holds no lock.
func (h *heldConns) release() {
	all := *h
	waits := 0
	for _, c := range all {
		if c.transport.Waits() {
			all[waits] = c
			waits++
		} else {
			c.transport.ReleaseHeld()
		}
	}
	if waits > 0 {
		runtime.Gosched()
	}
	for _, c := range all[:waits] {
		c.transport.ReleaseHeld()
	}
	clear(all)
	*h = all[:0]
}

// buckets groups copies by destination, so that each destination is visited once. Copies keep their
// order within a bucket, and buckets are ordered by their first copies. The memory is reused, so
// nothing is allocated in steady state.
type buckets[K comparable] struct {
	all []bucket[K]
	// index is a hash table with linear probing. An entry is a position in all, plus 1. Invariant:
	// len(index) is a power of two, and >= 4*len(all).
	index []int32
}

type bucket[K comparable] struct {
	key    K
	hash   uint32
	copies []*Copy
}

// hashOf hashes a heap address.
func hashOf[T any](p *T) uint32 {
	return uint32(uint64(uintptr(unsafe.Pointer(p))) * 0x9e3779b97f4a7c15 >> 40)
}

func (x *buckets[K]) add(key K, hash uint32, c *Copy) {
	p := x.ensure(key, hash)
	p.copies = append(p.copies, c)
}

// ensure returns the bucket of a key, which may be new. The next call may move it.
func (x *buckets[K]) ensure(key K, hash uint32) *bucket[K] {
	if p := x.find(key, hash); p != nil {
		return p
	}
	return x.create(key, hash)
}

// find returns the bucket of a key, or nil.
func (x *buckets[K]) find(key K, hash uint32) *bucket[K] {
	for ; len(x.index) > 0; hash++ {
		at := x.index[hash&uint32(len(x.index)-1)]
		if at == 0 {
			break
		}
		if p := &x.all[at-1]; p.key == key {
			return p
		}
	}
	return nil
}

func (x *buckets[K]) create(key K, hash uint32) *bucket[K] {
	n := len(x.all)
	if n == cap(x.all) {
		x.all = append(x.all, bucket[K]{})
	}
	x.all = x.all[:n+1]
	x.all[n].key = key
	x.all[n].hash = hash
	if len(x.index) < 4*len(x.all) {
		x.index = make([]int32, max(2*len(x.index), 8))
		for i := range n {
			*x.place(i, 0) = int32(i + 1)
		}
	}
	*x.place(n, 0) = int32(n + 1)
	return &x.all[n]
}

// place returns the first index entry on the probe path of bucket i that has the given value.
func (x *buckets[K]) place(i int, holds int32) *int32 {
	for hash := x.all[i].hash; ; hash++ {
		if at := &x.index[hash&uint32(len(x.index)-1)]; *at == holds {
			return at
		}
	}
}

// reset removes all buckets, in time proportional to their number and not to the size of the index.
func (x *buckets[K]) reset() {
	for i := range x.all {
		*x.place(i, int32(i+1)) = 0
		p := &x.all[i]
		clear(p.copies)
		*p = bucket[K]{copies: p.copies[:0]}
	}
	x.all = x.all[:0]
}
