package messenger

import (
	"iter"
	"slices"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/product"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// conn is our side of one connection, dialled or accepted. It handles the callbacks of the
// connection's protocol engine.
type conn struct {
	// Set at construction, never changed.
	messenger *Messenger
	transport *amqp.Conn
	endpoint  *endpoint // nil unless we dialled the connection
	by        *Listener // nil unless a listener accepted the connection
	address   string    // the host and port that we dialled

	isAtRabbitMQ bool // set when the connection opens
	isAtBroker   bool // likewise; a broker answers without waiting for a worker
	isAtArtemis  bool // likewise

	// Guarded by the connection's lock.
	replyLinks map[replyKind]*inlink   // the links to the dynamic sources that replace reply-to "~"
	queues     map[*sendQueue]struct{} // send queues of the peer's receivers at our dynamic addresses
	retry      []*sendQueue            // send queues to pump again before the next flush
	work       work

	// See sharedwrite.go.
	openedAt time.Time
	lastCall atomic.Int64 // in nanoseconds since openedAt

	// The links that we attach, under the same lock; see session.go.
	sessions     []*session // those that have links
	emptied      []*session // those to end before the next flush
	lastEnded    *session
	requests     []*linkRequest // the links that wait for a session
	unanswered   int
	endsSessions bool // the peer is known to end a session for one link's fault
	hadLink      bool // the peer has accepted a link

	// Owned by the reader goroutine.
	readAt time.Time // when the first message of the current read came, or zero
}

var _ amqp.Owner = (*conn)(nil)

// work is a list of functions to run after the connection's lock is released.
type work []func()

func (w work) Run() {
	for _, f := range w {
		f()
	}
}

// after schedules f to run when the lock is released.
func (c *conn) after(f func()) { c.work = append(c.work, f) }

// TakeWork returns the functions that after has scheduled, and clears the list.
func (c *conn) TakeWork() amqp.Work {
	if len(c.work) == 0 {
		return nil
	}
	w := c.work
	c.work = nil
	return w
}

// BeforeFlush pumps the send queues in c.retry, and attaches the links that were asked for.
func (c *conn) BeforeFlush() {
	c.serveRequests()
	for len(c.retry) > 0 {
		again := c.retry
		c.retry = nil
		for _, q := range again {
			q.pump()
		}
		c.serveRequests()
	}
}

// again schedules q to be pumped before the next flush. Pumping it inside a callback is unsafe,
// because the engine may be ending the session.
func (c *conn) again(q *sendQueue) { c.retry = append(c.retry, q) }

// Opened is called when the peer has opened the connection.
func (c *conn) Opened() {
	c.openedAt = time.Now()
	c.replyLinks = map[replyKind]*inlink{}
	c.isAtRabbitMQ = product.Of(c.transport.Engine.Remote()) == product.RabbitMQ
	c.isAtArtemis = product.Of(c.transport.Engine.Remote()) == product.Artemis
	c.isAtBroker = product.Of(c.transport.Engine.Remote()) != ""
	c.endsSessions = c.isAtRabbitMQ
	if c.endpoint != nil {
		c.endpoint.opened(c)
	}
}

// Closed is called when the connection has ended.
func (c *conn) Closed(err error) {
	for _, r := range c.requests {
		r.user.detached(err, false)
	}
	c.requests = nil
	if c.endpoint != nil {
		c.endpoint.lost(c, err)
	}
}

// sending iterates over the send queues that use this connection.
func (c *conn) sending() iter.Seq[*sendQueue] {
	return func(yield func(*sendQueue) bool) {
		for q := range c.queues {
			if !yield(q) {
				return
			}
		}
		if c.endpoint == nil || c.endpoint.conn != c {
			return
		}
		for _, q := range c.endpoint.queues {
			if !yield(q) {
				return
			}
		}
	}
}

// Attached handles the peer's answer to a link that we attached, or answers a link that the peer
// attaches.
func (c *conn) Attached(l *engine.Link) {
	switch x := l.Context.(type) {
	case *linkRequest:
		c.handleAcceptance(x, l)
	default:
		if l.IsSender() {
			c.attachReceiver(l)
		} else {
			c.attachSender(l)
		}
	}
}

// Detached is called when a link has ended.
func (c *conn) Detached(l *engine.Link, err error) {
	isBystander := c.leaveSession(l)
	switch x := l.Context.(type) {
	case *linkRequest:
		c.handleRefusal(x, err, isBystander)
	case *sendQueue:
		x.detached(err, isBystander)
		if x.endpoint == nil {
			delete(c.queues, x)
			c.after(func() { c.messenger.dropLink(x) })
		}
	case linkUser:
		x.detached(err, isBystander)
	}
}

// Flow resumes sending on a link whose flow state has changed, or reports the end of a drain.
func (c *conn) Flow(l *engine.Link) {
	switch x := l.Context.(type) {
	case *sendQueue:
		x.pump()
	case *inlink:
		x.reportProgress()
		x.handleBacklogNotice()
	}
}

// Sent is called when the last frame of a multi-frame message has been sent.
func (c *conn) Sent(d *engine.OutDelivery) {
	cp := d.Context.(*outCopy)
	cp.queue.wholeSent(cp)
}

// Settled records the outcome of a copy.
func (c *conn) Settled(d *engine.OutDelivery, kind wire.StateKind, state []byte) {
	cp := d.Context.(*outCopy)
	cp.isRefused = kind == wire.Rejected && c.isRefusal(state, cp.to.hop.Name)
	outcome := outcomeOf(kind, state)
	cp.queue.work.noteAnswer(outcome, time.Now())
	cp.queue.finish(cp, outcome)
}

// OutDropped is called for each copy that was in flight on a link that has ended.
func (c *conn) OutDropped(d *engine.OutDelivery, begun bool) {
	cp := d.Context.(*outCopy)
	cp.queue.drop(cp)
}

// Transfer collects one frame of an incoming message.
func (c *conn) Transfer(d *engine.InDelivery, payload []byte, last bool) {
	l := d.Link().Context.(*inlink)
	if d.First && last {
		c.handleMessage(l, d, slices.Clone(payload))
		return
	}
	if d.First {
		l.parts = nil
	}
	l.parts = append(l.parts, payload...)
	if last {
		raw := l.parts
		l.parts = nil
		c.handleMessage(l, d, raw)
	}
}

// handleMessage passes a complete incoming message to its reader.
func (c *conn) handleMessage(l *inlink, in *engine.InDelivery, raw []byte) {
	if c.readAt.IsZero() {
		c.readAt = time.Now()
	}
	d := &Delivery{raw: raw, link: l, settled: in.Settled, listener: l.by, target: l.target, receivedAt: c.readAt}
	if l.sub != nil {
		d.sub = l.sub.sub
	}
	if !in.Settled {
		d.incoming = in
		in.Context = d
	}
	l.held++
	if in.Settled && l.isPaced() {
		l.stopPacing()
		l.grant()
	}
	l.received++
	l.reportProgress()
	if c.endpoint != nil {
		c.endpoint.status.Received++
	}
	switch {
	case l.replies == repliesForRequest:
		c.messenger.requests.answer(d)
	case d.sub != nil:
		if d.sub.stream != nil {
			d.sub.stream.advance(raw)
		}
		d.sub.inbox.push(d)
	default:
		c.messenger.inbox.push(d)
	}
}

// AfterInput is called when the frames of a read have been handled.
func (c *conn) AfterInput(bool) { c.readAt = time.Time{} }

// Aborted discards a partly received message that its sender has aborted.
func (c *conn) Aborted(d *engine.InDelivery) {
	l := d.Link().Context.(*inlink)
	l.parts = nil
	l.grant()
}

// RemoteSettled records that the sender has settled a delivery and wants no outcome.
func (c *conn) RemoteSettled(in *engine.InDelivery, _ []byte) {
	if d, ok := in.Context.(*Delivery); ok {
		d.incoming = nil
		d.settled = true
	}
}

// InDropped records that a delivery can no longer be settled, because its link has ended.
func (c *conn) InDropped(in *engine.InDelivery) {
	if d, ok := in.Context.(*Delivery); ok {
		d.incoming = nil
		d.lost = true
		if f := d.link.kept.all[d]; f != nil {
			f.messenger.worker.do(f.stop)
		}
		if d.sub != nil && d.sub.stream != nil {
			d.sub.stream.rewind(d.raw)
		}
	}
}

// TakenBack forgets a delivery that its broker has put back into the queue.
func (c *conn) TakenBack(in *engine.InDelivery) {
	d, ok := in.Context.(*Delivery)
	if !ok {
		return
	}
	c.messenger.log.Warn("the sender has taken back a message that was held too long", "source", d.link.address)
	c.InDropped(in)
	in.GiveBack()
	d.link.inbox().removeLost(d.link)
	d.finish()
}
