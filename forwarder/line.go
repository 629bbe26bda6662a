package forwarder

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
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

// outboundLink is what a line to a dialled hop has besides.
type outboundLink struct {
	hop *routetable.Hop
	queueKey

	refused atomic.Bool // the peer refused or closed the link, and has given no credit to another since

	// Guarded by the lock of the line.
	session   *engine.Session            // its own, where the lines of the peer are apart
	resend    []*Copy                    // of a link that just broke
	attachAt  int64                      // a refused link is attached again after that
	used      bool                       // since the last tick
	usedAt    int64                      // when a tick last saw it used
	retired   bool                       // off the peer's list
	askedIn   *engine.Session            // where its link was asked for, until the peer takes the link or refuses it alone
	refusal   refusal                    // what the peer said, while refused
	brokeAt   int64                      // when the peer last ended a link that had carried messages
	spoiledAt int64                      // since when the link waits to be replaced; 0 it does not
	suspects  map[*inboundLink]*suspects // copies in quarantine, by the link that they came by

	overLimit  bool       // while it has no link: the peer had too many
	sentBefore uint64     // line.sent, when a link was last asked for
	merged     *sendQueue // of a lane that got no link: the one that takes its copies; written under peer.linesMu too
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

// slowAfter is how long a line may be over its soft limit before its hop is slow: one that takes 8000 messages a second is below half of
// it by then. stuckAfter is how long a hop may take nothing before it may hold no more than a quarter of a link's credit.
const (
	slowAfter  = 100 * time.Millisecond
	stuckAfter = time.Second
)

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

// publishCapacity publishes how full the line is, where that has changed, and gives the links to wake that the connection does not wake itself.
// Called under the lock.
func (q *sendQueue) publishCapacity() (wake []*inboundLink) {
	if q.waiting.n == int(q.published) {
		return nil
	}
	wake = q.publish()
	if wake == nil || q.c == nil {
		return wake
	}
	q.deferWake(wake)
	return nil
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

// publish tells how full the line is, and gives the links that waited for room. Called under the lock.
func (q *sendQueue) publish() (wake []*inboundLink) {
	o := &q.n.options
	if p := q.peer; p != nil {
		copies, bytes := q.waiting.n-int(q.published), q.bytes-int(q.queuedBytes.Load())
		p.queued, p.queuedBytes = p.queued+copies, p.queuedBytes+bytes
		if q.isShard() {
			p.inShards, p.inShardsBytes = p.inShards+copies, p.inShardsBytes+bytes
		}
	}
	q.published = int32(q.waiting.n)
	q.queued.Store(int32(q.waiting.n))
	q.queuedBytes.Store(int64(q.bytes))
	switch {
	case q.waiting.n >= o.SoftQueue || q.bytes >= o.SoftQueueBytes:
		if q.fullSince == 0 {
			q.fullSince = now()
			q.n.alarms.set(q, q.fullSince+int64(slowAfter))
		}
	case q.waiting.n == 0:
		q.fullSince = 0
		if q.slow.Load() {
			q.slow.Store(false)
		}
	case q.waiting.n <= o.SoftQueue/2 && q.bytes <= o.SoftQueueBytes/2:
		q.fullSince = 0
	}
	return q.takeBlocked()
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

// sendWaiting sends what is queued as far as credit and room allow. Called under the lock.
func (q *sendQueue) sendWaiting() {
	if q.backlog == nil || q.replay != nil && !q.sendReplay() {
		return
	}
	for q.waiting.n > 0 {
		cp := q.waiting.front()
		size := len(cp.in.Payload)
		link := cp.in.link
		if !q.trySend(cp) {
			break
		}
		q.waiting.pop()
		q.bytes -= size
		if q.shares != nil {
			q.shares[link]--
		}
	}
	q.publishCapacity()
}

// resume goes on behind a large message that has ended early: with the queue, and with a drain that waited. Called under the lock.
func (q *sendQueue) resume() {
	if q.l != nil {
		q.l.Resume()
	}
}

// trySend sends one copy if the link takes it now; false leaves it for later.
func (q *sendQueue) trySend(cp *Copy) bool {
	if q.outboundLink != nil && q.suspects != nil {
		if s := q.suspects[cp.in.link]; s != nil && s.holdsBack(cp) {
			s.park(cp)
			return true
		}
	}
	l := q.l
	if l == nil || !l.CanSend() {
		return false
	}
	m := &cp.in.Message
	head, body := []byte(nil), m.Payload
	if id, ok := q.remoteNode(); ok {
		if m.annotated && q.wouldLoop(m) {
			q.finish(cp, rejected(condLoop, "the message has been at the next node before"))
			return true
		}
		head, body = m.extras().head, m.Payload[m.scan.Bare:]
		if id == "" && m.Format != 0 { // only a node knows where that ends
			head = nil
		}
	} else if m.annotated {
		head, body = m.extras().plain, m.Payload[m.scan.Bare:]
	}
	if m.expiresAt != 0 || cp.acquired {
		at := q.c.clock()
		if m.expiresAt != 0 && m.expiresAt <= at {
			cp.reason = endedExpired
			q.finish(cp, expiredOutcome())
			return true
		}
		if cp.needsNewHeader(at) {
			head, body = q.rewriteHead(cp, at), m.Payload[m.scan.Bare:]
		}
	}
	if limit := l.MaxMessage(); limit > 0 && uint64(len(head)+len(body)) > limit {
		q.finish(cp, tooLarge())
		return true
	}
	settled := m.wantsNoOutcome()
	switch l.SenderMode() {
	case engine.SenderSettled:
		settled = true
	case engine.SenderUnsettled:
		settled = false
	}
	if m.stream != nil {
		return q.trySendStream(cp, settled, head, len(m.Payload)-len(body))
	}
	if !l.Fits(len(head) + len(body)) {
		whole := len(body) == len(m.Payload)
		m.retainPayload() // the engine may look at it after the batch
		if whole {
			body = m.Payload
		} else {
			body = m.Payload[m.scan.Bare:]
		}
	}
	cp.out.Context = cp
	return q.noteResult(cp, settled, l.Send(&cp.out, settled, m.Format, head, body))
}

// noteResult notes what the link made of a copy; false leaves it for later.
func (q *sendQueue) noteResult(cp *Copy, settled bool, r engine.SendResult) bool {
	if r == engine.Refused {
		return false
	}
	if q.cursor != nil {
		q.cursor.noteSent(cp.in.Tag(), settled, r)
	}
	q.noteSent(cp, settled)
	if r == engine.Complete && (settled || cp.in.wantsNoOutcome() && q.settlesEarly(cp)) {
		q.finish(cp, Outcome{Kind: wire.Accepted})
	}
	return true
}

// noteSent notes that a copy is on its way to the peer.
func (q *sendQueue) noteSent(cp *Copy, settled bool) {
	cp.state = copySent
	q.countCopy(cp)
	if cp.timed && !settled {
		cp.answerBy = q.c.clock() + int64(q.n.options.FanOutTimeout)
		if q.overdueAt == 0 {
			q.overdueAt = cp.answerBy
		}
	}
}

// rewriteHead is the copy's own head, in memory that is used again where the message goes in one frame.
func (q *sendQueue) rewriteHead(cp *Copy, at int64) []byte {
	m := &cp.in.Message
	if m.stream == nil && q.l.Fits(len(m.Payload)+len(m.extras().head)+64) {
		q.scratch = q.appendHead(q.scratch[:0], cp, at)
		return q.scratch
	}
	return q.appendHead(nil, cp, at)
}

// finish ends a copy's time on the line. Called under the lock.
func (q *sendQueue) finish(cp *Copy, o Outcome) {
	q.decBusy()
	if t := cp.extras().reader; t != nil {
		if q.sending == t {
			q.sending, q.streamEndedAt = nil, q.c.clock()
		}
		o = t.finish(q.c, o)
	}
	q.c.deferSettle(cp, o)
}

// failOver gives back, from the line to a hop that went away, the copies that another row of their group could take now. The rest
// waits for the hop to return, and so do copies that the hop may have, unless inDoubtToo. Called without the lock.
func (q *sendQueue) failOver(inDoubtToo bool) {
	q.mu.Lock()
	moved := q.removeIf(nil, func(cp *Copy) bool {
		if cp.inDoubt && !inDoubtToo || !cp.hasAlternative() {
			return false
		}
		cp.outcome = Outcome{Kind: wire.Released}
		return true
	})
	q.unlock()
	q.n.settle(moved)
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

// hasAlternative tells whether another row of the copy's group, or of one around it, could take it now.
func (c *Copy) hasAlternative() bool {
	for gi, tried := range c.enclosingGroups() {
		g := &c.in.plan.groups[gi]
		if g.rule.All() {
			continue
		}
		for i := range g.targets {
			if !tried.Has(i) && c.in.plan.reaches(&g.targets[i]) {
				return true
			}
		}
	}
	return false
}

// reaches tells whether a target is a hop that is present, or a name that leads to one.
func (p *plan) reaches(t *planTarget) bool {
	if t.outlet != nil {
		return t.outlet.Present()
	}
	for _, gi := range t.inner {
		for i := range p.groups[gi].targets {
			if p.reaches(&p.groups[gi].targets[i]) {
				return true
			}
		}
	}
	return false
}

// timeOut gives a copy that was not sent in time its outcome: released; where it was sent once and the connection broke, modified; where its
// life is over, rejected.
func (cp *Copy) timeOut(at int64) {
	cp.reason = endedLate
	switch {
	case cp.inDoubt:
		cp.outcome = modifiedFailed()
	case cp.in.expiresAt != 0 && cp.in.expiresAt <= at:
		cp.reason, cp.outcome = endedExpired, expiredOutcome()
	default:
		cp.outcome = Outcome{Kind: wire.Released}
	}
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

// deferWake has the line's connection wake links. Called under the lock.
func (q *sendQueue) deferWake(wake []*inboundLink) {
	if wake != nil {
		w := q.c.deferred()
		w.wake = append(w.wake, wake...)
	}
}
