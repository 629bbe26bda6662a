package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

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
		c.dialled.replies.warned = false
		c.dialled.attachHeld()
		x.scheduleCredit()
	}
}

// Detached: a link is gone.
func (c *conn) Detached(l *engine.Link, err error) {
	c.n.count.linkEnded(err)
	switch x := l.Context.(type) {
	case *inboundLink:
		x.close()
		if x.kind == replyLink { // our own, which is not counted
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

// Transfer takes a part of a message.
func (c *conn) Transfer(d *engine.InDelivery, payload []byte, last bool) {
	l := d.Link().Context.(*inboundLink)
	if c.memory.throttled {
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

// Aborted throws away what had come of a message.
func (c *conn) Aborted(d *engine.InDelivery) {
	l := d.Link().Context.(*inboundLink)
	l.dropParts()
	if l.reassembly.stream != nil {
		l.reassembly.stream.abort()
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

// Received: a receiver has some of a message. Where it is the only one that counts, the sender hears of it.
func (c *conn) Received(out *engine.OutDelivery, state []byte) {
	if cp, ok := out.Context.(*Copy); ok && !cp.timed {
		w := c.deferred()
		w.progress = append(w.progress, progress{refTo(cp), append([]byte(nil), state...)})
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
