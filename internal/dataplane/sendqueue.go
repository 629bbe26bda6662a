package dataplane

import (
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
	"github.com/fingerpost/fingerpost/internal/pick"
)

// sendQueue is the outlet of one outbound AMQP link: the copies that wait for the link, in order.
// The queue of a receiver lives as long as its link. The queue to a dialled hop outlives connections.
//
// The fields are ordered for the processor's cache. Sending a copy reads the first 64 bytes without
// writing them, so cores can share that cache line. It writes no field that is declared after the
// field waiting.
type sendQueue struct {
	peer *peer // nil for a receiver that attached here

	// mu is the lock of the connection or of the peer. It guards all fields that are not atomic.
	mu       *sync.Mutex
	conn     *conn        // nil while the peer is not connected
	link     *engine.Link // nil while there is no link
	*backlog              // nil until the first copy, since most receivers are idle

	cursor   *cursor // the position of a receiver of events: see Replayer
	gone     atomic.Bool
	health   atomic.Uint32 // a health.State: see hop_health.go
	farEnd   farEnd
	competes bool        // the receiver is a competing consumer
	behind   bool        // the queue refused an event, so its link is to be detached
	active   atomic.Bool // the queue is a receiver's and is in nodeClock.active

	load        pick.Load
	spareCredit atomic.Int32 // a receiver's unused credit: see publishCredit
	isPulledFor atomic.Bool  // a source reads spareCredit
	// tracksCredit is set once spareCredit has been published with isPulledFor set. Until then,
	// spareCredit may be too high.
	tracksCredit  atomic.Bool
	takesTurns    atomic.Bool // the queue was slow and moving at the latest tick: see sendturns.go
	*outboundLink             // nil for a receiver

	published int32  // waiting.count as last published in level
	arriving  int32  // copies that load.Held does not count yet: see commitAdded
	sent      uint64 // counts copies and parts of streams
	waiting   ring

	node  *Node
	level queueLevel
}

// farEnd says who has attached a receiver.
type farEnd uint8

const (
	endsAtClient farEnd = iota
	endsAtRouter        // another router, for its replies
	endsAtSource        // another router's source, which needs the annotations that detect loops
	endsAtSite          // a site, for one of its interests: see join_copy.go
)

func (q *sendQueue) toRouter() bool { return q.farEnd == endsAtRouter }
func (q *sendQueue) toSource() bool { return q.farEnd == endsAtSource }
func (q *sendQueue) toSite() bool   { return q.farEnd == endsAtSite }

// backlog is the state of a send queue that only matters once copies have to wait.
type backlog struct {
	bytes    int     // the size of the waiting copies
	earliest int64   // no waiting copy expires before this
	delayed  []*Copy // released copies that will be sent again, sorted by when they are due
	toSettle int     // counts copies whose senders have settled since passSettled
	scratch  []byte  // a buffer for replayed messages

	publishedBytes int // bytes at the latest publish
	exempt         exemptLoad

	consumer  *receiver // the queue's receiver if that competes; it never changes
	isolation isolation

	drainUntil int64 // when a receiver's drain ends, or 0: see awaitPulled

	replay       Replay // past events, which go before the waiting copies; may be nil
	lastReplayed *replayed

	sending       *streamReader // the large message that occupies the link, or nil
	streamEndedAt int64         // when the last large message finished sending

	facts      health.Facts // read them through factsNow
	sentAtTick uint64       // sendQueue.sent at the latest tick
	answers    answers
	pace       queuePace
	shares     map[*inboundLink]int // the waiting copies by their inbound link; nil unless the hop is stuck

	alarm   alarm
	silence queueSilence
}

// newBacklog gives a new hop a timeout's time to take the old copies that come to it from another one.
func newBacklog() *backlog { return &backlog{pace: queuePace{tookAt: now()}} }

// ensureBacklog makes the backlog if there is none. The caller holds the lock.
func (q *sendQueue) ensureBacklog() {
	if q.backlog != nil {
		return
	}
	q.backlog = newBacklog()
	if q.competes {
		q.consumer = q.link.Context.(*receiver)
	}
}

// Present reports whether the hop can be expected to take copies.
func (q *sendQueue) Present() bool { return q.isPresent(false) }

// isPresent is Present. With despiteDrain, it says whether the hop would take copies without its drain.
func (q *sendQueue) isPresent(despiteDrain bool) bool {
	switch p := q.peer; {
	case q.gone.Load(), q.is(health.Replaced), q.isDrained() && !despiteDrain:
		return false
	case p == nil:
		return true
	case q.is(health.Blocked):
		return false
	case q.isShard():
		return !p.down.Load() && !p.refusesShards()
	default:
		return !p.down.Load() && !q.refused.Load()
	}
}

// Busy returns the number of copies that are queued or unsettled.
func (q *sendQueue) Busy() int { return int(q.load.Held.Load()) }

// Deliver sends as many copies as the link's credit allows, and queues the rest.
func (q *sendQueue) Deliver(copies []*Copy) (taken int, err error) {
	q.mu.Lock()
	q = q.current()
	ended, err := q.add(copies, nil)
	q.commitAdded()
	q.unlock()
	switch {
	case err == errMoved && (q.peer.neighbour != nil || q.peer.member != nil):
		return 0, ErrGone
	case err == errMoved:
		return q.node.hops.queueFor(q.hop, q.queueKey).Deliver(copies)
	case err != nil:
		return 0, err
	case ended != nil:
		q.node.settle(ended)
	}
	return len(copies), nil
}

// errMoved means that a plan has outlived its peer, and another queue has replaced this one.
var errMoved = errors.New("another queue leads there")

// add is Deliver under the lock, and takes either all of the copies or none. Copies that end at
// once are appended to ended. The caller then calls commitAdded and publishCapacity, and flushes
// the connection.
//
//go:noinline
func (q *sendQueue) add(copies, ended []*Copy) ([]*Copy, error) {
	if q.gone.Load() {
		return ended, ErrGone
	}
	q.ensureBacklog()
	if q.peer != nil {
		if q.retired {
			return ended, errMoved
		}
		q.used = true
		if q.peer.noRelay.Load() && slices.ContainsFunc(copies, q.needsOtherLink) {
			return q.takeByAddress(copies, ended), nil
		}
		if q.isDrained() {
			return q.hold(copies, ended), nil
		}
		q.attach()
		q.peer.ensureConnected()
	}
	if q.competes && !q.is(health.Watched) {
		q.watchConsumer()
	}
	q.arriving += int32(len(copies))
	for _, cp := range copies {
		cp.queue = q
		cp.state = copyQueued
		if q.isClientReceiver() && cp.mayNotMiss() {
			cp.expires = cp.orderedDeadline()
		}
		if q.mustWait(cp) || !q.trySend(cp) {
			ended = q.enqueue(cp, ended)
		}
	}
	return ended, nil
}

// mustWait reports whether a copy has to be queued rather than offered to the link at once.
func (q *sendQueue) mustWait(cp *Copy) bool {
	othersGoFirst := q.waiting.count > 0 || (q.cursor != nil && q.replay != nil)
	return othersGoFirst || (cp.extra != nil && cp.extra.due != 0) || q.behind
}

// commitAdded adds to busy the copies that the method add has queued or sent. An atomic write waits
// for all earlier writes, so a caller with many queues does this last.
func (q *sendQueue) commitAdded() {
	isCreditRead := q.competes || q.isPulledFor.Load()
	copiesWaitForReceiver := q.waiting.count > 0 && q.peer == nil
	if isCreditRead || copiesWaitForReceiver {
		q.publishCredit()
	}
	if q.arriving == 0 {
		return
	}
	q.addBusy(q.arriving)
	q.arriving = 0
	if q.peer == nil && !q.active.Load() {
		q.node.clock.activate(q)
	}
}

// addBusy changes the number of busy copies. Any goroutine may call it.
func (q *sendQueue) addBusy(copies int32) {
	q.load.Held.Add(copies)
	if q.isShard() {
		q.peer.busyShards.Add(copies)
	}
	if q.competes {
		q.consumer.signalReadiness()
	}
}

// decBusy notes that a copy has left the queue and the link. The caller holds the lock.
func (q *sendQueue) decBusy() {
	if q.arriving > 0 {
		q.arriving--
	} else {
		q.addBusy(-1)
	}
}

// unlock publishes the queue's level, releases the lock, and flushes the connection.
func (q *sendQueue) unlock() {
	wake := q.publishCapacity()
	if q.conn != nil {
		q.conn.transport.Release()
		return
	}
	q.mu.Unlock()
	if wake != nil {
		q.node.wake(wake)
	}
}

// enqueue queues a copy. If the queue does not admit the copy, enqueue ends it and appends it to
// the list ended.
func (q *sendQueue) enqueue(cp *Copy, ended []*Copy) []*Copy {
	q.assertLocked()
	if !q.admits(cp) {
		if q.isClientReceiver() && cp.mayNotMiss() && !cp.hasAlternative() {
			q.fallBehind()
		}
		return q.refuseBusy(cp, ended)
	}
	cp.delivery.copyPayload()
	if cp.extras().due != 0 {
		q.delay(cp)
	} else {
		q.push(cp)
	}
	return ended
}

func (q *sendQueue) refuseBusy(cp *Copy, ended []*Copy) []*Copy {
	q.decBusy()
	cp.markRefused(ErrBusy)
	return append(ended, cp)
}

func (q *sendQueue) push(cp *Copy) {
	if t := cp.reader(); t != nil {
		t.setQueue(q)
	}
	// A copy that the drain holds must not overtake, and so block, the copies that are still to be
	// sent.
	if q.peer != nil && q.isDrained() {
		cp.ensureExtras().heldBy = q.drain.Load()
		q.waiting.push(cp)
	} else {
		q.waiting.pushByPriority(cp, q.node.options.HardQueue)
	}
	q.noteAdded(cp)
}

// noteAdded updates the counts for a copy that was added to waiting.
func (q *sendQueue) noteAdded(cp *Copy) {
	q.bytes += len(cp.delivery.Payload)
	q.exempt.add(exemptLoadOf(cp))
	if q.waiting.count == 1 || cp.expires < q.earliest {
		q.earliest = cp.expires
	}
	if q.shares != nil {
		q.shares[cp.delivery.link]++
	}
}

// noteRemoved updates the counts for a copy that was removed from waiting.
func (q *sendQueue) noteRemoved(cp *Copy) {
	q.bytes -= len(cp.delivery.Payload)
	q.exempt.subtract(exemptLoadOf(cp))
	if q.shares != nil {
		q.shares[cp.delivery.link]--
	}
}

// removeIf moves the waiting copies for which f is true to out. The caller holds the lock.
func (q *sendQueue) removeIf(out []*Copy, f func(*Copy) bool) []*Copy {
	q.earliest = math.MaxInt64
	for range q.waiting.count {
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

// close ends a receiver's queue and releases its waiting copies. The caller holds the lock.
func (q *sendQueue) close() {
	q.gone.Store(true)
	q.link = nil
	if q.backlog == nil {
		q.deferWake(q.takeBlocked())
		return
	}
	for q.waiting.count > 0 {
		q.finish(q.waiting.pop(), cause.Gone, nil)
	}
	for _, cp := range q.delayed { // A worker that restarts releases what it has prefetched, and then detaches.
		q.finish(cp, cause.Gone, nil)
	}
	q.delayed = nil
	q.bytes = 0
	q.exempt = exemptLoad{}
	q.replay = nil
	q.deferWake(q.publish())
}

// isClientReceiver reports whether a client attached the queue's link. Such a receiver can be told of
// a gap, whatever its route and address.
func (q *sendQueue) isClientReceiver() bool { return q.peer == nil && !q.toRouter() }
