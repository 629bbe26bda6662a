package dataplane

import (
	"sync"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/base/prefetch"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// deferredWork is work on other connections. It is collected under one connection's lock and run
// after the release, since no goroutine may hold two such locks.
type deferredWork struct {
	node   *Node
	copies []*Copy
	busy   []acceptedRun
	wake   []*inboundLink

	progress []progress
	settled  map[*sendQueue]int // counts, by queue, the copies whose senders have settled
	demoted  []copyRef          // copies of fan-outs that the sender will no longer wait for
	streams  []*stream
}

// acceptedRun is a number of copies that were accepted one after another. Their queue still counts them as busy.
type acceptedRun struct {
	queue  *sendQueue
	copies int32
}

// progress is a received state that a receiver reported for an unsettled copy.
type progress struct {
	copyRef
	state []byte
}

var deferredWorkPool = sync.Pool{New: func() any { return &deferredWork{} }}

// deferred returns the work that runs when the lock is released.
func (c *conn) deferred() *deferredWork {
	if c.work == nil {
		c.work = deferredWorkPool.Get().(*deferredWork)
		c.work.node = c.node
	}
	return c.work
}

// TakeWork hands the deferred work to the goroutine that releases the lock.
func (c *conn) TakeWork() amqp.Work {
	if c.passed != nil {
		c.passed.Flush()
	}
	// The next holder of the lock reads the clock again.
	c.at = 0
	if c.work == nil {
		return nil
	}
	w := c.work
	c.work = nil
	return w
}

// Run does the work. The caller holds no lock.
func (w *deferredWork) Run() {
	if w.progress != nil || w.settled != nil || w.demoted != nil {
		w.forwardUpdates()
	}
	w.flushBusy()
	w.node.settle(w.copies)
	w.copies = w.copies[:0]
	if w.wake != nil {
		w.node.wake(w.wake)
		w.wake = nil
	}
	for _, s := range w.streams {
		s.notifyCopies()
	}
	w.streams = nil
	deferredWorkPool.Put(w)
}

// flushBusy subtracts the accepted copies from their queues' busy counts.
func (w *deferredWork) flushBusy() {
	for _, run := range w.busy {
		run.queue.addBusy(-run.copies)
		if run.queue.competes {
			run.queue.consumer.share.noteAccepted(uint32(run.copies))
		}
	}
	clear(w.busy)
	w.busy = w.busy[:0]
}

// forwardUpdates passes progress on to senders, and early settlement on to receivers.
func (w *deferredWork) forwardUpdates() {
	for _, p := range w.progress {
		p.conn.lock()
		if p.isLive() && !p.copy.ended && p.delivery.senderWaits() {
			if s := p.delivery.link.source(); s != nil {
				s.noteTaken(p.delivery)
			} else {
				p.delivery.incoming.Progress(p.state)
			}
		}
		p.conn.release()
	}
	for q, copies := range w.settled {
		q.noteSenderSettled(copies)
	}
	demoteQueued(w.demoted, nil, 0)
	w.progress = nil
	w.settled = nil
	w.demoted = nil
}

// deferSettle passes a copy's outcome to its delivery after the lock is released.
func (c *conn) deferSettle(cp *Copy) {
	w := c.deferred()
	w.copies = append(w.copies, cp)
}

// deferAccepted is the fast path of sendQueue.finish for an accepted copy that is not streamed. It
// only prefetches the queue and the delivery, and leaves the rest to Run.
func (c *conn) deferAccepted(cp *Copy) {
	cp.end(cause.Accepted, nil)
	c.deferSettle(cp)
	w := c.work
	if last := len(w.busy) - 1; last >= 0 && w.busy[last].queue == cp.queue {
		w.busy[last].copies++
	} else {
		w.busy = append(w.busy, acceptedRun{cp.queue, 1})
		prefetch.Start(&cp.queue.load.Held)
	}
	prefetch.Start(cp.delivery)
}

// takeDone moves the finished copies to a list, for a caller that settles the copies of several
// connections together. The caller holds the lock.
func (c *conn) takeDone(list []*Copy) []*Copy {
	w := c.work
	// Busy counts and progress reports are left to the connection's reader, which must process them
	// before the copies are settled.
	if w == nil || len(w.busy) > 0 || w.progress != nil {
		return list
	}
	list = append(list, w.copies...)
	clear(w.copies)
	w.copies = w.copies[:0]
	return list
}
