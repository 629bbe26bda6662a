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

// line is the outlet of one AMQP link: the copies that wait for it, in order, and the link that takes them. A line to a receiver
// that attached lives as long as its link; a line to a dialled peer outlives the connection.
//
// What a copy touches comes first, up to the queue: of many receivers, none has it in the processor's cache. The first 64 bytes, up to
// busy, it only reads, so that processors need not take them from each other.
type line struct {
	dialled *peer // nil: a receiver attached here

	mu       *sync.Mutex // the lock of the connection or of the peer; guards what follows, up to follower
	c        *conn       // nil while away
	l        *engine.Link
	*traffic // nil until the first copy: most receivers are idle

	follower *follower // of a receiver whose address has an order, see Replayer
	gone     atomic.Bool
	slow     atomic.Bool // over the soft limit for slowAfter, and not empty since
	toRouter bool        // of a receiver: another node attached it
	behind   bool        // guarded by mu: it did not take a copy of an order, and its link is to be detached
	listed   atomic.Bool // of a receiver: on Node.active

	busy   atomic.Int32 // copies queued, and sent without an outcome
	idles  atomic.Bool  // of a receiver: it was stuck, and has not asked for more since
	*toHop              // nil for a receiver

	// Guarded by mu.
	published int32  // queue.n, as told last
	arriving  int32  // copies that busy does not count yet, see taken
	sent      uint64 // copies, and pieces of streams
	queue     ring

	n    *Node
	node string // where toRouter: the other node's id

	queued      atomic.Int32 // copies queued, as of the last publish
	wanted      atomic.Bool  // there are wants
	queuedBytes atomic.Int64

	wantMu sync.Mutex           // a leaf; guards wants
	wants  map[*inlink]struct{} // links without credit for want of room here
}

// toHop is what a line to a dialled hop has besides.
type toHop struct {
	hop *routetable.Hop
	lineKey

	refused atomic.Bool // the peer refused or closed the link, and has given no credit to another since

	// Guarded by the lock of the line.
	s         *engine.Session       // its own, where the lines of the peer are apart
	resend    []*Copy               // of a link that just broke
	attachAt  int64                 // a refused link is attached again after that
	used      bool                  // since the last tick
	usedAt    int64                 // when a tick last saw it used
	retired   bool                  // off the peer's list
	askedIn   *engine.Session       // where its link was asked for, until the peer takes the link or refuses it alone
	refusal   refusal               // what the peer said, while refused
	brokeAt   int64                 // when the peer last ended a link that had carried messages
	spoiledAt int64                 // since when the link waits to be replaced; 0 it does not
	suspects  map[*inlink]*suspects // copies in quarantine, by the link that they came by

	overLimit  bool   // while it has no link: the peer had too many
	sentBefore uint64 // line.sent, when a link was last asked for
	joined     *line  // of a lane that got no link: the one that takes its copies; written under peer.linesMu too
}

// traffic is what a line has for copies that do not simply pass. It is guarded by the lock of the line.
type traffic struct {
	replay   Replay // of a follower: goes before the queue; nil: there is none, or no more
	bytes    int
	earliest int64     // no queued copy expires before
	later    []*Copy   // released, to be tried again, by when they are due
	scratch  []byte    // for headers, and what of a replay is next
	redo     *replayed // of it, what was sent last
	sending  *tail     // of a large message that is on its way: what is behind it waits
	freeAt   int64     // Unix nanoseconds: when the last of those had left

	fullSince int64           // over the soft limit since then; 0 it is not
	seen      uint64          // sent, at the last tick
	waitsAt   int64           // since this tick something waits and nothing was taken; 0 that is not so
	stuckAt   int64           // the last tick at which it had taken nothing for stuckAfter; 0 it does take
	shares    map[*inlink]int // while stuck: the copies in the queue, by the link they came by
	toSettle  int             // copies whose senders have settled since passSettled
	overdueAt int64           // no copy with the receiver is overdue before; 0 none ever

	// owing is set if at the last tick the receiver had left a copy unanswered for slowAfter. It may be read without the lock while the line is busy.
	owing atomic.Bool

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
func (ln *line) Present() bool {
	switch p := ln.dialled; {
	case ln.gone.Load():
		return false
	case p == nil:
		return true
	case ln.isLane():
		return !p.down.Load() && !p.refusesLanes()
	default:
		return !p.down.Load() && !ln.refused.Load()
	}
}

// Busy is the number of copies that are queued or unsettled.
func (ln *line) Busy() int { return int(ln.busy.Load()) }

// Deliver queues copies for the link, and sends what credit allows at once.
func (ln *line) Deliver(copies []*Copy) (taken int, err error) {
	ln.mu.Lock()
	ln = ln.serving()
	back, err := ln.take(copies, nil)
	ln.taken()
	ln.unlock()
	switch {
	case err == errMoved && ln.dialled.neighbour != nil:
		return 0, ErrGone
	case err == errMoved:
		return ln.n.lineFor(ln.hop, ln.lineKey).Deliver(copies)
	case err != nil:
		return 0, err
	case back != nil:
		ln.n.settle(back)
	}
	return len(copies), nil
}

// errMoved says that the line is over and another one has its place: a plan outlived its peer.
var errMoved = errors.New("another line leads there")

// take is Deliver under the lock, by the line that is serving, of all copies or none; those that came to an end are added to back. Who holds the lock calls taken, tells the room
// and flushes the connection afterwards, once for all its lines.
func (ln *line) take(copies, back []*Copy) ([]*Copy, error) {
	if ln.gone.Load() {
		return back, ErrGone
	}
	if ln.traffic == nil {
		ln.traffic = &traffic{}
	}
	if ln.dialled != nil {
		if ln.retired {
			return back, errMoved
		}
		if ln.noName && ln.dialled.noRelay.Load() {
			return ln.takeByAddress(copies, back), nil
		}
		ln.used = true
		ln.attach()
		ln.dialled.want()
	}
	ln.arriving += int32(len(copies))
	for _, cp := range copies {
		cp.line, cp.state = ln, copyQueued
		if ln.tells() && cp.mayNotMiss() {
			cp.expires = cp.lastsUntil()
		}
		if ln.mustWait(cp) || !ln.offer(cp) {
			back = ln.enqueue(cp, back)
		}
	}
	return back, nil
}

// taken follows take, under the same hold of the lock: the copies that are not over yet make the line busy. A write that other processors see
// at once waits for all writes before it, so it is best left until many lines have theirs.
func (ln *line) taken() {
	if ln.arriving == 0 {
		return
	}
	ln.addBusy(ln.arriving)
	ln.arriving = 0
	if ln.dialled == nil && !ln.listed.Load() {
		ln.n.list(ln)
	}
}

// addBusy counts copies that come to the line, or leave it. From any goroutine.
func (ln *line) addBusy(copies int32) {
	ln.busy.Add(copies)
	if ln.isLane() {
		ln.dialled.busyLanes.Add(copies)
	}
}

// lessBusy notes that a copy is off the line. Called under the lock.
func (ln *line) lessBusy() {
	if ln.arriving > 0 {
		ln.arriving--
	} else {
		ln.addBusy(-1)
	}
}

// tellRoom publishes how full the line is, where that has changed, and gives the links to wake that the connection does not wake itself.
// Called under the lock.
func (ln *line) tellRoom() (wake []*inlink) {
	if ln.queue.n == int(ln.published) {
		return nil
	}
	wake = ln.publish()
	if wake == nil || ln.c == nil {
		return wake
	}
	ln.wakeBy(wake)
	return nil
}

// unlock tells the room, sends what there is to send, and gives the lock back.
func (ln *line) unlock() {
	wake := ln.tellRoom()
	if ln.c != nil {
		ln.c.c.Release()
		return
	}
	ln.mu.Unlock()
	if wake != nil {
		ln.n.wake(wake)
	}
}

// publish tells how full the line is, and gives the links that waited for room. Called under the lock.
func (ln *line) publish() (wake []*inlink) {
	o := &ln.n.options
	if p := ln.dialled; p != nil {
		copies, bytes := ln.queue.n-int(ln.published), ln.bytes-int(ln.queuedBytes.Load())
		p.queued, p.queuedBytes = p.queued+copies, p.queuedBytes+bytes
		if ln.isLane() {
			p.inLanes, p.inLanesBytes = p.inLanes+copies, p.inLanesBytes+bytes
		}
	}
	ln.published = int32(ln.queue.n)
	ln.queued.Store(int32(ln.queue.n))
	ln.queuedBytes.Store(int64(ln.bytes))
	switch {
	case ln.queue.n >= o.SoftQueue || ln.bytes >= o.SoftQueueBytes:
		if ln.fullSince == 0 {
			ln.fullSince = now()
			ln.n.alarms.set(ln, ln.fullSince+int64(slowAfter))
		}
	case ln.queue.n == 0:
		ln.fullSince = 0
		if ln.slow.Load() {
			ln.slow.Store(false)
		}
	case ln.queue.n <= o.SoftQueue/2 && ln.bytes <= o.SoftQueueBytes/2:
		ln.fullSince = 0
	}
	return ln.takeWants()
}

// enqueue puts a copy in the line; one that the line does not take is added to back, with its outcome.
func (ln *line) enqueue(cp *Copy, back []*Copy) []*Copy {
	if !ln.hasPlace(cp) {
		if ln.tells() && cp.mayNotMiss() && !cp.hasAlternative() {
			ln.fallBehind()
		}
		return ln.turnAway(cp, back)
	}
	cp.in.keep()
	if cp.had().due != 0 {
		ln.postpone(cp)
	} else {
		ln.push(cp)
	}
	return back
}

// turnAway adds a copy that has no place to back, with its outcome.
func (ln *line) turnAway(cp *Copy, back []*Copy) []*Copy {
	ln.lessBusy()
	cp.refuse(ErrBusy)
	return append(back, cp)
}

func (ln *line) push(cp *Copy) {
	if t := cp.had().tail; t != nil {
		t.queuedIn(ln)
	}
	ln.queue.pushByPriority(cp, ln.n.options.HardQueue)
	ln.bytes += len(cp.in.Payload)
	if ln.queue.n == 1 || cp.expires < ln.earliest {
		ln.earliest = cp.expires
	}
	if ln.shares != nil {
		ln.shares[cp.in.link]++
	}
}

// popped takes note of a copy that left the queue.
func (ln *line) popped(cp *Copy) {
	ln.bytes -= len(cp.in.Payload)
	if ln.shares != nil {
		ln.shares[cp.in.link]--
	}
}

// pump sends what is queued as far as credit and room allow. Called under the lock.
func (ln *line) pump() {
	if ln.traffic == nil || ln.replay != nil && !ln.pumpReplay() {
		return
	}
	for ln.queue.n > 0 {
		cp := ln.queue.front()
		size := len(cp.in.Payload)
		link := cp.in.link
		if !ln.offer(cp) {
			break
		}
		ln.queue.pop()
		ln.bytes -= size
		if ln.shares != nil {
			ln.shares[link]--
		}
	}
	ln.tellRoom()
}

// resume goes on behind a large message that has ended early: with the queue, and with a drain that waited. Called under the lock.
func (ln *line) resume() {
	if ln.l != nil {
		ln.l.Resume()
	}
}

// offer sends one copy if the link takes it now; false leaves it for later.
func (ln *line) offer(cp *Copy) bool {
	if ln.toHop != nil && ln.suspects != nil {
		if s := ln.suspects[cp.in.link]; s != nil && s.holdsBack(cp) {
			s.park(cp)
			return true
		}
	}
	l := ln.l
	if l == nil || !l.CanSend() {
		return false
	}
	m := &cp.in.Message
	head, body := []byte(nil), m.Payload
	if id, ok := ln.router(); ok {
		if m.marked && ln.wouldCircle(m) {
			ln.over(cp, rejected(condLoop, "the message has been at the next node before"))
			return true
		}
		head, body = m.had().head, m.Payload[m.scan.Bare:]
		if id == "" && m.Format != 0 { // only a node knows where that ends
			head = nil
		}
	} else if m.marked {
		head, body = m.had().plain, m.Payload[m.scan.Bare:]
	}
	if m.until != 0 || cp.acquired {
		at := ln.c.clock()
		if m.until != 0 && m.until <= at {
			cp.fate = fateExpired
			ln.over(cp, expiredOutcome())
			return true
		}
		if cp.differs(at) {
			head, body = ln.rewritten(cp, at), m.Payload[m.scan.Bare:]
		}
	}
	if limit := l.MaxMessage(); limit > 0 && uint64(len(head)+len(body)) > limit {
		ln.over(cp, tooLarge())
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
		return ln.offerStream(cp, settled, head, len(m.Payload)-len(body))
	}
	if !l.Fits(len(head) + len(body)) {
		whole := len(body) == len(m.Payload)
		m.keep() // the engine may look at it after the batch
		if whole {
			body = m.Payload
		} else {
			body = m.Payload[m.scan.Bare:]
		}
	}
	cp.out.Context = cp
	return ln.handed(cp, settled, l.Send(&cp.out, settled, m.Format, head, body))
}

// handed notes what the link made of a copy; false leaves it for later.
func (ln *line) handed(cp *Copy, settled bool, r engine.SendResult) bool {
	if r == engine.Refused {
		return false
	}
	if ln.follower != nil {
		ln.follower.began(cp.in.Tag(), settled, r)
	}
	ln.began(cp, settled)
	if r == engine.Complete && (settled || cp.in.wantsNoOutcome() && ln.settlesEarly(cp)) {
		ln.over(cp, Outcome{Kind: wire.Accepted})
	}
	return true
}

// began notes that a copy is on its way to the peer.
func (ln *line) began(cp *Copy, settled bool) {
	cp.state = copySent
	ln.countCopy(cp)
	if cp.timed && !settled {
		cp.answerBy = ln.c.clock() + int64(ln.n.options.FanOutTimeout)
		if ln.overdueAt == 0 {
			ln.overdueAt = cp.answerBy
		}
	}
}

// rewritten is the copy's own head, in memory that is used again where the message goes in one frame.
func (ln *line) rewritten(cp *Copy, at int64) []byte {
	m := &cp.in.Message
	if m.stream == nil && ln.l.Fits(len(m.Payload)+len(m.had().head)+64) {
		ln.scratch = ln.ownHead(ln.scratch[:0], cp, at)
		return ln.scratch
	}
	return ln.ownHead(nil, cp, at)
}

// over ends a copy's time on the line. Called under the lock.
func (ln *line) over(cp *Copy, o Outcome) {
	ln.lessBusy()
	if t := cp.had().tail; t != nil {
		if ln.sending == t {
			ln.sending, ln.freeAt = nil, ln.c.clock()
		}
		o = t.over(ln.c, o)
	}
	ln.c.done(cp, o)
}

// handOver gives back, from the line to a hop that went away, the copies that another row of their group could take now. The rest
// waits for the hop to return, and so do copies that the hop may have, unless inDoubtToo. Called without the lock.
func (ln *line) handOver(inDoubtToo bool) {
	ln.mu.Lock()
	moved := ln.takeOut(nil, func(cp *Copy) bool {
		if cp.inDoubt && !inDoubtToo || !cp.hasAlternative() {
			return false
		}
		cp.outcome = Outcome{Kind: wire.Released}
		return true
	})
	ln.unlock()
	ln.n.settle(moved)
}

// takeOut takes the copies that f says out of the queue, and adds them to out. Called under the lock.
func (ln *line) takeOut(out []*Copy, f func(*Copy) bool) []*Copy {
	ln.earliest = 1<<63 - 1
	for range ln.queue.n {
		cp := ln.queue.pop()
		if f(cp) {
			ln.popped(cp)
			ln.lessBusy()
			out = append(out, cp)
			continue
		}
		ln.queue.push(cp)
		ln.earliest = min(ln.earliest, cp.expires)
	}
	return out
}

// hasAlternative tells whether another row of the copy's group, or of one around it, could take it now.
func (c *Copy) hasAlternative() bool {
	for gi, tried := range c.around() {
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

// late gives a copy that was not sent in time its outcome: released; where it was sent once and the connection broke, modified; where its
// life is over, rejected.
func (cp *Copy) late(at int64) {
	cp.fate = fateLate
	switch {
	case cp.inDoubt:
		cp.outcome = modifiedFailed()
	case cp.in.until != 0 && cp.in.until <= at:
		cp.fate, cp.outcome = fateExpired, expiredOutcome()
	default:
		cp.outcome = Outcome{Kind: wire.Released}
	}
}

// close ends the line of a receiver: what is queued is given back. Called under the lock of ln.c.
func (ln *line) close() {
	ln.gone.Store(true)
	ln.l = nil
	if ln.traffic == nil {
		ln.wakeBy(ln.takeWants())
		return
	}
	ln.shares = nil
	for ln.queue.n > 0 {
		cp := ln.queue.pop()
		cp.fate = fateGone
		ln.over(cp, Outcome{Kind: wire.Released})
	}
	for _, cp := range ln.later {
		ln.over(cp, Outcome{Kind: wire.Released})
	}
	ln.later, ln.bytes, ln.replay = nil, 0, nil
	ln.wakeBy(ln.publish())
}

// wakeBy has the line's connection wake links. Called under the lock.
func (ln *line) wakeBy(wake []*inlink) {
	if wake != nil {
		w := ln.c.toDo()
		w.wake = append(w.wake, wake...)
	}
}
