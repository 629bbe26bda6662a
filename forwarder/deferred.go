package forwarder

import (
	"sync"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/prefetch"
)

// deferredWork is what a connection's lock holder leaves for after the release: copies that are done, and links that wait for room.
type deferredWork struct {
	n      *Node
	copies []*Copy
	busy   []*sendQueue // once for each of copies that still counts as making its line busy
	wake   []*inboundLink

	progress []progress
	settled  map[*sendQueue]int // how many copies of each their senders have settled
	demoted  []copyRef          // of fan-outs, that are not to count any more
	streams  []*stream
}

// progress is what a receiver told of a copy that it has not answered.
type progress struct {
	copyRef
	state []byte
}

var deferredWorkPool = sync.Pool{New: func() any { return &deferredWork{} }}

// deferred is the work that the lock's holder leaves.
func (c *conn) deferred() *deferredWork {
	if c.work == nil {
		c.work = deferredWorkPool.Get().(*deferredWork)
		c.work.n = c.n
	}
	return c.work
}

// TakeWork gives the copies that are done.
func (c *conn) TakeWork() amqp.Work {
	if c.work == nil {
		return nil
	}
	w := c.work
	c.work = nil
	return w
}

// Run settles the copies with the connections that they came from.
func (w *deferredWork) Run() {
	if w.progress != nil || w.settled != nil || w.demoted != nil {
		w.forwardUpdates()
	}
	w.flushBusy()
	w.n.settle(w.copies)
	w.copies = w.copies[:0]
	if w.wake != nil {
		w.n.wake(w.wake)
		w.wake = nil
	}
	for _, s := range w.streams {
		s.notifyCopies()
	}
	w.streams = nil
	deferredWorkPool.Put(w)
}

// flushBusy takes the copies that were accepted off what their lines are busy with.
func (w *deferredWork) flushBusy() {
	for rest := w.busy; len(rest) > 0; {
		k := 1
		for k < len(rest) && rest[k] == rest[0] {
			k++
		}
		rest[0].addBusy(int32(-k))
		rest = rest[k:]
	}
	clear(w.busy)
	w.busy = w.busy[:0]
}

// forwardUpdates tells senders of the progress of copies, and receivers that senders have settled.
func (w *deferredWork) forwardUpdates() {
	for _, p := range w.progress {
		p.conn.lock()
		if p.d.serial.Load() == p.serial && !p.copy.ended && p.d.in != nil {
			p.d.in.Progress(p.state)
		}
		p.conn.release()
	}
	for q, copies := range w.settled {
		q.noteSenderSettled(copies)
	}
	w.n.demoteQueued(w.demoted, nil, 0)
	w.progress, w.settled, w.demoted = nil, nil, nil
}

// deferSettle notes, under the connection's lock, that a copy has its outcome.
func (c *conn) deferSettle(cp *Copy, o Outcome) {
	cp.outcome = o
	w := c.deferred()
	w.copies = append(w.copies, cp)
}

// deferAccepted is line.over for a whole copy that its receiver accepted. It leaves the line, and the delivery, time to come into the cache.
func (c *conn) deferAccepted(cp *Copy) {
	prefetch.Start(&cp.queue.busy)
	prefetch.Start(cp.in)
	c.deferSettle(cp, Outcome{Kind: wire.Accepted})
	c.work.busy = append(c.work.busy, cp.queue)
}

// takeDone moves the copies that are done to a list, for who settles those of several connections together. Called under the lock.
func (c *conn) takeDone(list []*Copy) []*Copy {
	w := c.work
	if w == nil || len(w.busy) > 0 || w.progress != nil { // the reader's, between two parts: these come first
		return list
	}
	list = append(list, w.copies...)
	clear(w.copies)
	w.copies = w.copies[:0]
	return list
}
