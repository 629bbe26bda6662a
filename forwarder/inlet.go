package forwarder

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/trust"
	"github.com/fingerpost/fingerpost/routetable"
)

// conn is the node's side of one AMQP connection, whoever opened it. It is the handler of its engine.
type conn struct {
	n  *Node
	c  *amqp.Conn // nil for the node's own inlet
	id uint64

	isClient  bool           // it came by a listener
	from      trust.Peer     // how a client arrived
	listener  *ListenOptions // that accepted a client; nil is the HTTP listener
	direct    bool           // that dials what matches nothing
	shared    bool           // whose receivers share an address where they do not say
	wholeOnly bool           // whose receivers get only whole messages

	dialledBy *amqp.DialOptions // how the node opened it; nil if it did not

	delivering    atomic.Bool // the reader has copies that are not with their outlets yet
	recheckWanted atomic.Bool // somebody wants to look at the waiting messages when it has none

	mu sync.Mutex // stands in for the connection's lock where c is nil

	// Under the connection's lock.
	dialled           *peer                 // we opened it, for this peer
	caller            admin.Caller          // who is at the other end, for commands
	account           *admin.Account        // what it may do
	links             int                   // that it has attached
	peerID            string                // the other end's node id, if it is one of our kind
	replyLink         *receiver             // where that end takes what is for it and those behind it
	paths             map[string]*replyPath // learned, that lead by back
	returns           *containerReplies     // of a client: by its container id
	warnedOfDuplicate bool                  // that another has its container id
	watchRole         admin.Role            // the highest that it has begun a watch with
	class             connClass
	since             int64 // when it opened, Unix nanoseconds

	received, sent uint64 // messages; copies
	work           *deferredWork
	free           *delivery      // a chain, until the next flush
	at             int64          // the time, as of this batch; 0 not looked at yet
	pendingRoutes  []*receiver    // whose rows are to be made or withdrawn before the next flush, in order
	needCredit     []*inboundLink // links whose credit is to be looked at before the next flush
	tallies        *tallies       // made when the first message comes
	run            planRun        // not tallied yet
	counts         connCounts     // as the tallies, of the node
	streams        []*stream      // that come in
	wakeReader     chan struct{}  // wakes the reader in AwaitRoom; nil before it first may wait
	inFlight       int64          // bytes of the messages that came by its links and have no answer; not kept for inlets
	partialBytes   int            // memory of the parts of all its links
	borrowing      *inboundLink   // whose message has come in part, which lies in the reader's buffer

	// Memory; under the connection's lock.
	uncounted   int64             // bytes charged and not yet added to the budget
	sessions    []*inboundSession // its sessions that have inbound links
	throttled   bool              // the budget was tight at the last flush
	overrunning *inboundSession   // a session whose transfers came with its window closed; nil: none
	unreadAt    int64             // Unix nanoseconds: since when the connection is not read for that; 0 it is

	mayWait atomic.Bool // the reader may have to wait: see AwaitRoom

	// Owned by the reader; Transfer and AfterInput run there.
	batch          batch
	pendingLookups []pendingLookup
	groups         []routetable.Group
}

func (c *conn) node() *Node { return c.n }

func (c *conn) lock() {
	if c.c == nil {
		c.mu.Lock()
		return
	}
	c.c.Lock()
}

func (c *conn) release() {
	if c.c == nil {
		c.flushCounters()
		c.releaseFreeList()
		c.at = 0
		c.mu.Unlock()
		return
	}
	c.c.Release()
}

// inboundLink is a link by which messages come in.
type inboundLink struct {
	c         *conn
	l         *engine.Link
	target    string
	hasTarget bool   // else the link is anonymous: each message says where to
	door      bool   // target $management
	replies   bool   // attached by us at another node, for what comes back from there
	limited   bool   // nothing matches the target: one message at a time
	timedOut  bool   // one message has waited in vain for a receiver that left, so no other does
	watched   bool   // it is on Node.limited
	scheduled bool   // on conn.thirsty
	inlet     bool   // what an Inlet sends by: no link, and no credit
	quiet     bool   // of an inlet: what finds no row is not unrouted
	shard     uint16 // of an anonymous link, toward hops without a name; 0: it has needed none
	source    any    // of an inlet
	inside    string // of an inlet: names of this scheme are looked up here, though they have an outlet
	own       string // of an inlet: hops of this scheme are its adapter's, and reached by their outlets

	session     *inboundSession // of its session; nil for an inlet
	plans       planCache
	shardQueues *shardCache // nil: it has needed none

	messages uint64 // that came

	inFlight   int         // messages taken and not yet done with
	uncredited int         // of these, those that hold no credit: see setAside
	meanSize   int         // of the link's messages, a running mean; 0 none has come
	borrowed   []byte      // the first part of a message, in the reader's buffer; nil but for conn.lying
	parts      []byte      // of a message that comes in several frames
	stream     *stream     // of a large message that comes in
	frame      int         // bytes of the largest frame of one in several frames
	waiting    []*delivery // for a row, in order

	seq        uint64       // of the last message
	preSettled bool         // the last message was pre-settled
	lastPlan   *plan        // of the last message that was sent on
	fastHop    *sendQueue   // a hop that was not slow when a pre-settled message went there
	fastHopAt  int64        // when
	firstHop   *sendQueue   // of the last message that had one; of several the first
	lastHop    *sendQueue   // and the last
	changedAt  atomic.Int64 // Unix nanoseconds: when the link's messages last went elsewhere than those before, about
	window     atomic.Int32 // what the link may have in flight
	blocked    bool         // on Node.held

	unmatched uint64 // the latest generation of the table at which nothing is known to have matched the target; that of an empty table is 0

	resuming bool // messages that waited are on their way to their outlets

	gone      atomic.Bool  // it was closed: what it has left holds no credit
	overflows atomic.Int32 // of its messages: one that comes behind them overflows from its first part on
}

var _ amqp.Owner = (*conn)(nil)

// Opened notes who the peer is.
func (c *conn) Opened() {
	if id, ok := c.c.Engine.Remote().Properties.Get(nodeIDProperty); ok {
		if text, _ := id.(string); isNodeID(text) {
			c.peerID = text
		}
	}
	c.n.join(c)
	if c.dialled != nil {
		c.dialled.opened(c)
		return
	}
	c.n.admit(c)
}

// Attached answers a link of the peer's, or takes its answer to one of ours.
func (c *conn) Attached(l *engine.Link) {
	if l.Local() {
		c.handleAttachReply(l)
		return
	}
	if !c.admitLink(l) {
		return
	}
	if c.dialled != nil {
		c.account = c.dialled.grants() // a row may have come to name it
	}
	if l.IsSender() {
		c.handleReceiverAttach(l)
	} else {
		c.handleSenderAttach(l)
	}
	if l.Context != nil {
		c.links++
	}
}

// answered: the peer took a link of ours.
func (c *conn) handleAttachReply(l *engine.Link) {
	switch x := l.Context.(type) {
	case *sendQueue:
		x.handleAttached(l)
	case *receiver:
		x.isAnswered = true
		x.sendWaiting()
	case *inboundLink:
		c.dialled.replyRefused = false
		c.dialled.attachHeld()
		x.scheduleCredit()
	}
}

// handleSenderAttach answers a peer that wants to send.
func (c *conn) handleSenderAttach(l *engine.Link) {
	t := l.Remote().Target
	if t == nil {
		l.Refuse(&engine.LinkError{Condition: wire.CondInvalidField, Text: "a sender needs a target; for the anonymous terminus, one without an address"})
		return
	}
	if t.Dynamic {
		l.Refuse(&engine.LinkError{Condition: wire.CondNotImplemented, Text: "dynamic targets are not offered; a receiver can have a dynamic source"})
		return
	}
	in := &inboundLink{c: c, l: l, target: t.Address, hasTarget: t.HasAddress && t.Address != ""}
	if err := c.mayName(in); err != nil {
		l.Refuse(err)
		return
	}
	c.commitRoutes()
	l.Context = in
	in.joinSession()
	in.door = in.target == managementAddress
	in.limited = in.hasTarget && !in.door && !in.targetHasRoute()
	answer := &wire.Target{Address: t.Address, HasAddress: t.HasAddress, ExpiryPolicy: wire.ExpireLinkDetach}
	l.Accept(l.Remote().Source, answer, 0, engine.AttachOptions{})
	c.n.count.by.links[in.class()].Add(1)
	if in.limited {
		c.n.watchLimited(in)
	}
	if len(c.streams) > 0 {
		c.updateWindow(l.Session())
	}
	in.scheduleCredit()
}

// Transfer takes a part of a message.
func (c *conn) Transfer(d *engine.InDelivery, payload []byte, last bool) {
	l := d.Link().Context.(*inboundLink)
	if c.throttled {
		c.noteTransfer(l, last)
	}
	switch {
	case d.First && last:
		c.handleMessage(l, d, payload, false, nil)
	case d.First:
		c.handleFirstPart(l, d, payload)
	default:
		c.handleNextPart(l, d, payload, last)
	}
}

// handleMessage takes a whole message, or the first part of one that cuts through, and sends it on its way.
func (c *conn) handleMessage(l *inboundLink, in *engine.InDelivery, payload []byte, owned bool, s *stream) {
	if len(c.pendingRoutes) > 0 {
		c.commitRoutes()
	}
	d := newDelivery(c, l, in)
	if s != nil {
		d.stream, s.d = s, d
	}
	d.Payload, d.owned, d.Format, d.Settled = payload, owned, in.Format, in.Settled
	if owned {
		d.buf = payload[:0]
	}
	if in.Settled {
		d.in = nil
	} else {
		in.Context = d
	}
	l.inFlight++
	l.seq++
	if l.l.Credit() == 0 { // it may have more than it was given
		l.scheduleCredit()
	}
	d.seq, d.receivedAt, l.preSettled = l.seq, c.clock(), in.Settled
	if l.meanSize == 0 {
		l.meanSize = len(payload)
	} else {
		l.meanSize += (len(payload) - l.meanSize) / 8
	}
	l.countMessages(1)
	if c.throttled {
		l.noteComplete()
	}
	if d.charge(deliveryBytes + d.bufferBytes()); c.overrunning == l.session && c.isUnreadTooLong() {
		c.turnAway(d)
		return
	}
	if d.Format != 0 {
		d.scanOpaque(c.peerID != "")
	} else if err := wire.ScanHead(d.Payload, &d.scan); err != nil {
		c.refuse(d, wire.CondDecodeError, err.Error())
		return
	}
	d.findRouterAnnotations()
	if l.replies && !c.checkReply(d) {
		return
	}
	if d.annotated && !c.checkReturn(l, d) {
		return
	}
	if d.readHeader(); d.expiresAt != 0 && d.expiresAt <= d.receivedAt {
		c.expired(d)
		return
	}
	if l.isNeighbour() {
		d.ensureExtras().lookupAs = l.target
	}
	if c.isDuplicate(l, d) {
		d.settle(Outcome{Kind: wire.Accepted})
		return
	}
	c.learnReplyRoute(d)
	if c.deferLookup(l, d) {
		return
	}
	c.forwardInOrder(l, d)
}

// forwardInOrder sends a message on, behind those that came before it. Called by the reader, under the lock.
func (c *conn) forwardInOrder(l *inboundLink, d *delivery) {
	if len(c.pendingLookups) > 0 {
		c.forwardPending()
	}
	d.retainIfUnsettled()
	if l.door {
		c.handleRequest(d)
		return
	}
	if len(l.waiting) > 0 || l.resuming {
		l.waitForRoute(d) // behind those that came before
		return
	}
	c.forward(l, d)
}

// forward looks the message up and gives its copies to the batch; a message that matches nothing is refused, or waits.
func (c *conn) forward(l *inboundLink, d *delivery) {
	p := c.n.findPlan(l, &d.Message, &c.groups)
	if !c.mayUse(l, d, p) {
		c.refuseUnauthorized(d)
		return
	}
	if l.isRouted(p) {
		c.follow(l, d, p, &c.batch)
		return
	}
	if p.tapsOnly && d.Settled {
		c.follow(l, d, p, &c.batch)
		l.limitCredit()
		return
	}
	if l.quiet && !p.found {
		d.settle(Outcome{Kind: wire.Released})
		return
	}
	c.n.count.unrouted.Add(1)
	if l.allowsNoSubscriber(d) && !p.found {
		c.countLookup(p)
		c.n.countNotFound(l, d, p)
		d.settle(Outcome{Kind: wire.Accepted})
		return
	}
	if l.hasTarget && !d.Settled && !c.n.isDead(l.addressOf(d)) {
		if l.waitForRoute(d); !l.mayWait(d) {
			c.n.scheduleRecheck()
		}
		return
	}
	if l.hasTarget {
		l.limitCredit()
	}
	c.endUnrouted(l, d, p)
}

// allowsNoSubscriber reports whether the message goes to a name that may lack subscribers.
func (l *inboundLink) allowsNoSubscriber(d *delivery) bool {
	scheme, ok := routetable.ReservedScheme(l.addressOf(d))
	return ok && routetable.AllowsNoSubscriber(scheme)
}

// isRouted tells whether a plan leads somewhere that counts: for a link with a target, taps alone do not.
func (l *inboundLink) isRouted(p *plan) bool { return p.found && !(p.tapsOnly && l.hasTarget) }

// follow does what a plan that was found says, by way of b; true where the message got copies. Called under the lock.
func (c *conn) follow(l *inboundLink, d *delivery, p *plan, b *batch) bool {
	switch {
	case d.extras().returned && d.wasRouted(c.n.id, p.address):
		c.refuseLoop(d, "this node has routed the message by this address before")
	case d.stream != nil && p.foreign:
		c.countLookup(p)
		c.refuse(d, wire.CondMessageSizeExceeded, "a hop of this address takes no message of more than 1 MiB")
	case d.Format != 0 && p.foreign:
		c.countLookup(p)
		c.refuse(d, wire.CondNotImplemented, "a hop of this address takes AMQP messages only, of message-format 0")
	case d.stream != nil && !d.stream.arrived && p.wantsWhole():
		d.stream.deferUntilWhole()
	case p.refuses:
		c.countLookup(p)
		c.n.noteUnrouted(l, d, p.problem)
		c.refuse(d, p.condition, p.problem)
	case p.discarded:
		c.countLookup(p)
		if p.quiet {
			c.n.count.unrouted.Add(1)
			c.n.noteUnrouted(l, d, reasonNobodyReads)
		} else {
			c.n.count.discarded.Add(1)
		}
		d.settle(Outcome{Kind: wire.Accepted})
	default:
		if p.tapsOnly {
			c.countTapsOnly(l, d, p)
		} else {
			l.restoreCredit()
		}
		if l.isRouted(p) {
			l.lastPlan = p
		}
		if b == &c.batch && !c.delivering.Load() {
			c.delivering.Store(true)
		}
		if c.n.dispatch(d, p, b) > 0 {
			return true
		}
		d.settle(Outcome{Kind: wire.Released})
	}
	return false
}

// countTapsOnly counts a message that only taps get: it is unrouted.
func (c *conn) countTapsOnly(l *inboundLink, d *delivery, p *plan) {
	c.n.count.unrouted.Add(1)
	reason := "only optional routes match"
	if p.unread != "" {
		reason = reasonNobodyReads
	} else if p.unserved != "" {
		reason = reasonNotWired
		if _, ok := c.n.table.Snapshot().Emptied(string(l.wholeAddress(d))); ok {
			reason = reasonHandlerGone
		}
	}
	c.n.noteUnrouted(l, d, reason)
	if d.Settled {
		c.n.count.droppedRefused.Add(1)
	}
}

// expired rejects a message whose life is over before it went anywhere.
func (c *conn) expired(d *delivery) {
	if c.n.count.expired.Add(1); d.Settled {
		c.n.count.droppedExpired.Add(1)
	}
	d.settle(expiredOutcome())
}

// refuse rejects a message with a named reason; a pre-settled one is dropped and counted.
func (c *conn) refuse(d *delivery, cond wire.Symbol, text string) {
	if d.Settled {
		c.n.count.droppedRefused.Add(1)
	}
	d.settle(rejected(cond, text))
}

// AfterInput hands over the copies of a part of a read. Outlets of other packages get theirs after the last.
func (c *conn) AfterInput(more bool) {
	if more && len(c.batch.others.all) > 0 {
		return
	}
	if more {
		c.c.ExpectCopies(c.batch.fanOut)
	}
	c.batch.deliver(c.n, more)
	if more {
		return
	}
	if c.delivering.Load() {
		c.delivering.Store(false)
		if c.recheckWanted.Load() {
			c.recheckWanted.Store(false)
			c.n.scheduleRecheck()
		}
	}
}

// clock gives the time, once for each read. Called under the lock.
func (c *conn) clock() int64 {
	if c.at == 0 {
		c.at = now()
	}
	return c.at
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

// BeforeFlush writes the rows of links that came or went, adds what was counted to the rows, and gives new credit to the links that have room.
func (c *conn) BeforeFlush() {
	c.copyBorrowed()
	if len(c.c.Engine.Spoiled()) > 0 {
		c.detachSpoiled()
	}
	if p := c.dialled; p != nil && p.attachDue {
		p.attachLost(c)
	}
	if len(c.pendingRoutes) > 0 {
		c.commitRoutes()
	}
	c.flushCounters()
	c.throttle()
	c.releaseFreeList()
	c.at = 0
	for _, l := range c.needCredit {
		l.scheduled = false
		l.grantCredit()
	}
	clear(c.needCredit)
	c.needCredit = c.needCredit[:0]
}

// returnCredit notes that n messages are done with.
func (l *inboundLink) returnCredit(n int) {
	l.inFlight -= n
	if l.l == nil {
		l.leaveShard()
	}
	l.scheduleCredit()
}

// scheduleCredit has the link's credit looked at before the next flush.
func (l *inboundLink) scheduleCredit() {
	if !l.scheduled && l.l != nil {
		l.scheduled = true
		l.c.needCredit = append(l.c.needCredit, l)
	}
}

// servesSeveralHops tells whether the link has carried messages to more than one hop lately. From any goroutine.
func (l *inboundLink) servesSeveralHops(at int64) bool {
	return at-l.changedAt.Load() < int64(multiHopFor)
}

// multiHopFor is how long a link is held for one that carries messages to several hops: longer than a hop that takes nothing can stop it.
const multiHopFor = 10 * time.Second

// noteHops notes where a message goes, by its first and last hop. Called under the lock.
func (l *inboundLink) noteHops(q, last *sendQueue, at int64) {
	if l.firstHop == q && l.lastHop == last {
		return
	}
	if l.firstHop != nil && at-l.changedAt.Load() > int64(time.Second) {
		l.changedAt.Store(at)
	}
	l.firstHop, l.lastHop = q, last
}

// grantCredit gives the link the credit that its room allows. It waits until a quarter is free, so that a flow frame serves many
// messages, but never leaves a link without credit that could have some.
func (l *inboundLink) grantCredit() {
	if l.l == nil || l.l.Gone() || l.c.n.draining.Load() {
		return
	}
	most := l.maxInFlight()
	if int32(most) != l.window.Load() {
		l.window.Store(int32(most))
	}
	free := most - l.inFlight + l.uncredited
	have := int(l.l.Credit())
	if free <= 0 && l.c.throttled {
		l.c.n.blockLink(l) // its share may grow without any of its messages ending
	}
	if free <= have || have > 0 && free-have < max(most/4, 1) {
		return
	}
	if l.hasTarget && !l.limited && !l.door {
		if free = l.limitToCapacity(free, have); free <= have || have > 0 && free-have < max(most/4, 1) {
			return
		}
	}
	l.l.Grant(uint32(free))
}

// Aborted throws away what had come of a message.
func (c *conn) Aborted(d *engine.InDelivery) {
	l := d.Link().Context.(*inboundLink)
	l.dropParts()
	if l.stream != nil {
		l.stream.abort()
	}
	l.scheduleCredit()
}

// RemoteSettled: the sender does not wait for the outcome.
func (c *conn) RemoteSettled(in *engine.InDelivery, _ []byte) {
	d, ok := in.Context.(*delivery)
	detachDelivery(in)
	if ok {
		d.handleSenderSettled()
	}
}

// Received: a receiver has some of a message. Where it is the only one that counts, the sender hears of it.
func (c *conn) Received(out *engine.OutDelivery, state []byte) {
	if cp, ok := out.Context.(*Copy); ok && !cp.timed {
		w := c.deferred()
		w.progress = append(w.progress, progress{refTo(cp), append([]byte(nil), state...)})
	}
}

// InDropped: the link is gone, so nobody waits for the outcome; the copies go on.
func (c *conn) InDropped(in *engine.InDelivery) { detachDelivery(in) }

func detachDelivery(in *engine.InDelivery) {
	switch x := in.Context.(type) {
	case *delivery:
		x.in = nil
	case *inboundLink: // answered, and kept by the sender until now
		x.returnCredit(1)
	}
	in.Context = nil
}

// Detached: a link is gone.
func (c *conn) Detached(l *engine.Link, err error) {
	c.n.count.linkEnded(err)
	switch x := l.Context.(type) {
	case *inboundLink:
		x.close()
		if x.replies { // our own, which is not counted
			c.dialled.repliesEnded(x, err)
			return
		}
		c.links--
		c.n.count.by.links[x.class()].Add(-1)
	case *receiver:
		c.links--
		c.n.count.by.links[linkReceiver].Add(-1)
		x.close()
	case *sendQueue:
		x.handleDetached(err)
	}
}

// Closed: the connection is over.
func (c *conn) Closed(err error) {
	c.commitRoutes()
	c.flushCounters()
	c.n.leave(c)
	if c.dialled != nil {
		c.dialled.closed(c, err)
	}
	if c.returns != nil {
		c.n.replies.leave(c)
	}
}

// Sent: a pre-settled copy that went in pieces has left.
func (c *conn) Sent(d *engine.OutDelivery) {
	if x, ok := d.Context.(*replayed); ok && d.Link() == nil {
		x.to.checkpoint(x.tag)
	}
	cp, ok := d.Context.(*Copy)
	if !ok {
		return
	}
	if f := cp.queue.cursor; f != nil && d.Link() == nil {
		f.checkpoint(cp.in.Tag())
	}
	t := cp.extras().reader
	if t != nil && cp.queue.sending == t {
		cp.queue.sending, cp.queue.streamEndedAt = nil, c.clock()
	}
	if t != nil && cp.timed { // its time with the receiver begins
		cp.answerBy = c.clock() + int64(c.n.options.FanOutTimeout)
	}
	if d.Link() == nil || cp.in.wantsNoOutcome() && cp.queue.settlesEarly(cp) {
		cp.queue.finish(cp, Outcome{Kind: wire.Accepted})
	}
}

// Settled: a receiver's outcome.
func (c *conn) Settled(d *engine.OutDelivery, kind wire.StateKind, raw []byte) {
	cp, ok := d.Context.(*Copy)
	if !ok {
		return
	}
	if c.dialled != nil && kind == wire.Accepted && cp.queue.peer != nil {
		c.dialled.noteAccepted(cp.queue)
	}
	isTail := cp.extras().reader != nil
	if kind == wire.Accepted && !isTail { // mostly
		c.deferAccepted(cp)
		return
	}
	o := remoteOutcome(kind, raw)
	if kind == wire.StateNone || kind == wire.Received {
		if said, ok := cp.queue.defaultOutcome(); ok {
			o = said
		}
	}
	cp.queue.finish(cp, o)
	if isTail { // the link may be free by it
		cp.queue.resume()
	}
}

// OutDropped: a copy was on a link that is gone.
func (c *conn) OutDropped(d *engine.OutDelivery, begun bool) {
	switch x := d.Context.(type) {
	case *Copy:
		if f := x.queue.cursor; f != nil {
			f.noteLost(x.in.Tag())
		}
		x.queue.handleLostCopy(x)
	case *replayed:
		x.to.noteLost(x.tag)
	}
}

// Flow: a receiver takes more, or a sender has given credit back.
func (c *conn) Flow(l *engine.Link) {
	switch x := l.Context.(type) {
	case *inboundLink:
		x.scheduleCredit()
	case *receiver:
		if x.idle.Load() && l.Credit() > 0 {
			x.idle.Store(false)
		}
		x.sendWaiting()
	case *sendQueue:
		if x.refused.Load() && l.Credit() > 0 {
			x.refused.Store(false)
		}
		x.sendWaiting()
	}
}
