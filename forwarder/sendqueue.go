package forwarder

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// sendQueue is the outlet of one AMQP link: the copies that wait for it, in order, and the link that takes them. A line to a receiver
// that attached lives as long as its link; a line to a dialled peer outlives the connection.
//
// What a copy touches comes first, up to the queue: of many receivers, none has it in the processor's cache. The first 64 bytes, up to
// busy, it only reads, so that processors need not take them from each other.
type sendQueue struct {
	peer *peer // nil: a receiver attached here

	mu       *sync.Mutex // the lock of the connection or of the peer; guards what follows, up to follower
	c        *conn       // nil while away
	l        *engine.Link
	*backlog // nil until the first copy: most receivers are idle

	cursor   *cursor // of a receiver whose address has an order, see Replayer
	gone     atomic.Bool
	slow     atomic.Bool // over the soft limit for slowAfter, and not empty since
	toRouter bool        // of a receiver: another node attached it
	behind   bool        // guarded by mu: it did not take a copy of an order, and its link is to be detached
	active   atomic.Bool // of a receiver: on Node.active

	busy          atomic.Int32 // copies queued, and sent without an outcome
	idle          atomic.Bool  // of a receiver: it was stuck, and has not asked for more since
	*outboundLink              // nil for a receiver

	// Guarded by mu.
	published int32  // queue.n, as told last
	arriving  int32  // copies that busy does not count yet, see taken
	sent      uint64 // copies, and pieces of streams
	waiting   ring

	n    *Node
	node string // where toRouter: the other node's id

	queued      atomic.Int32 // copies queued, as of the last publish
	hasBlocked  atomic.Bool  // there are wants
	queuedBytes atomic.Int64

	blockedMu sync.Mutex                // a leaf; guards wants
	blocked   map[*inboundLink]struct{} // links without credit for want of room here
}

// backlog is what a line has for copies that do not simply pass. It is guarded by the lock of the line.
type backlog struct {
	replay        Replay // of a follower: goes before the queue; nil: there is none, or no more
	bytes         int
	earliest      int64         // no queued copy expires before
	delayed       []*Copy       // released, to be tried again, by when they are due
	scratch       []byte        // for headers, and what of a replay is next
	lastReplayed  *replayed     // of it, what was sent last
	sending       *streamReader // of a large message that is on its way: what is behind it waits
	streamEndedAt int64         // Unix nanoseconds: when the last of those had left

	fullSince    int64                // over the soft limit since then; 0 it is not
	sentAtTick   uint64               // sent, at the last tick
	waitingSince int64                // since this tick something waits and nothing was taken; 0 that is not so
	stuckAt      int64                // the last tick at which it had taken nothing for stuckAfter; 0 it does take
	shares       map[*inboundLink]int // while stuck: the copies in the queue, by the link they came by
	toSettle     int                  // copies whose senders have settled since passSettled
	overdueAt    int64                // no copy with the receiver is overdue before; 0 none ever

	// slowToSettle is set if at the last tick the receiver had left a copy unanswered for slowAfter. It may be read without the lock while the line is busy.
	slowToSettle atomic.Bool

	alarmAt    int64 // guarded by alarms.mu; 0 none
	alarmIndex int
}

// Present tells whether the hop can be expected to take copies.
func (q *sendQueue) Present() bool {
	switch p := q.peer; {
	case q.gone.Load():
		return false
	case p == nil:
		return true
	case q.isShard():
		return !p.down.Load() && !p.refusesShards()
	default:
		return !p.down.Load() && !q.refused.Load()
	}
}

// Busy is the number of copies that are queued or unsettled.
func (q *sendQueue) Busy() int { return int(q.busy.Load()) }

// Deliver queues copies for the link, and sends what credit allows at once.
func (q *sendQueue) Deliver(copies []*Copy) (taken int, err error) {
	q.mu.Lock()
	q = q.current()
	back, err := q.add(copies, nil)
	q.commitAdded()
	q.unlock()
	switch {
	case err == errMoved && q.peer.neighbour != nil:
		return 0, ErrGone
	case err == errMoved:
		return q.n.queueFor(q.hop, q.queueKey).Deliver(copies)
	case err != nil:
		return 0, err
	case back != nil:
		q.n.settle(back)
	}
	return len(copies), nil
}

// errMoved says that the line is over and another one has its place: a plan outlived its peer.
var errMoved = errors.New("another line leads there")

// add is Deliver under the lock, by the line that is serving, of all copies or none; those that came to an end are added to back. Who holds the lock calls taken, tells the room
// and flushes the connection afterwards, once for all its lines.
func (q *sendQueue) add(copies, back []*Copy) ([]*Copy, error) {
	if q.gone.Load() {
		return back, ErrGone
	}
	if q.backlog == nil {
		q.backlog = &backlog{}
	}
	if q.peer != nil {
		if q.retired {
			return back, errMoved
		}
		if q.anonymous && q.peer.noRelay.Load() {
			return q.takeByAddress(copies, back), nil
		}
		q.used = true
		q.attach()
		q.peer.ensureConnected()
	}
	q.arriving += int32(len(copies))
	for _, cp := range copies {
		cp.queue, cp.state = q, copyQueued
		if q.isClientReceiver() && cp.mayNotMiss() {
			cp.expires = cp.orderedDeadline()
		}
		if q.mustWait(cp) || !q.trySend(cp) {
			back = q.enqueue(cp, back)
		}
	}
	return back, nil
}

// commitAdded follows take, under the same hold of the lock: the copies that are not over yet make the line busy. A write that other processors see
// at once waits for all writes before it, so it is best left until many lines have theirs.
func (q *sendQueue) commitAdded() {
	if q.arriving == 0 {
		return
	}
	q.addBusy(q.arriving)
	q.arriving = 0
	if q.peer == nil && !q.active.Load() {
		q.n.activate(q)
	}
}

// addBusy counts copies that come to the line, or leave it. From any goroutine.
func (q *sendQueue) addBusy(copies int32) {
	q.busy.Add(copies)
	if q.isShard() {
		q.peer.busyShards.Add(copies)
	}
}

// decBusy notes that a copy is off the line. Called under the lock.
func (q *sendQueue) decBusy() {
	if q.arriving > 0 {
		q.arriving--
	} else {
		q.addBusy(-1)
	}
}

// unlock tells the room, sends what there is to send, and gives the lock back.
func (q *sendQueue) unlock() {
	wake := q.publishCapacity()
	if q.c != nil {
		q.c.c.Release()
		return
	}
	q.mu.Unlock()
	if wake != nil {
		q.n.wake(wake)
	}
}

// enqueue puts a copy in the line; one that the line does not take is added to back, with its outcome.
func (q *sendQueue) enqueue(cp *Copy, back []*Copy) []*Copy {
	if !q.admits(cp) {
		if q.isClientReceiver() && cp.mayNotMiss() && !cp.hasAlternative() {
			q.fallBehind()
		}
		return q.refuseBusy(cp, back)
	}
	cp.in.retainPayload()
	if cp.extras().due != 0 {
		q.delay(cp)
	} else {
		q.push(cp)
	}
	return back
}

// refuseBusy adds a copy that has no place to back, with its outcome.
func (q *sendQueue) refuseBusy(cp *Copy, back []*Copy) []*Copy {
	q.decBusy()
	cp.markRefused(ErrBusy)
	return append(back, cp)
}

func (q *sendQueue) push(cp *Copy) {
	if t := cp.extras().reader; t != nil {
		t.setQueue(q)
	}
	q.waiting.pushByPriority(cp, q.n.options.HardQueue)
	q.bytes += len(cp.in.Payload)
	if q.waiting.n == 1 || cp.expires < q.earliest {
		q.earliest = cp.expires
	}
	if q.shares != nil {
		q.shares[cp.in.link]++
	}
}

// noteRemoved takes note of a copy that left the queue.
func (q *sendQueue) noteRemoved(cp *Copy) {
	q.bytes -= len(cp.in.Payload)
	if q.shares != nil {
		q.shares[cp.in.link]--
	}
}

// removeIf takes the copies that f says out of the queue, and adds them to out. Called under the lock.
func (q *sendQueue) removeIf(out []*Copy, f func(*Copy) bool) []*Copy {
	q.earliest = 1<<63 - 1
	for range q.waiting.n {
		cp := q.waiting.pop()
		if f(cp) {
			q.noteRemoved(cp)
			q.decBusy()
			out = append(out, cp)
			continue
		}
		q.waiting.push(cp)
		q.earliest = min(q.earliest, cp.expires)
	}
	return out
}

// close ends the line of a receiver: what is queued is given back. Called under the lock of ln.c.
func (q *sendQueue) close() {
	q.gone.Store(true)
	q.l = nil
	if q.backlog == nil {
		q.deferWake(q.takeBlocked())
		return
	}
	q.shares = nil
	for q.waiting.n > 0 {
		cp := q.waiting.pop()
		cp.reason = endedGone
		q.finish(cp, Outcome{Kind: wire.Released})
	}
	for _, cp := range q.delayed {
		q.finish(cp, Outcome{Kind: wire.Released})
	}
	q.delayed, q.bytes, q.replay = nil, 0, nil
	q.deferWake(q.publish())
}
