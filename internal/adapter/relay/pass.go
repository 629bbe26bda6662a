package relay

import (
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// An op of a request goes to the topic's active server, and an op of a response to the client that its
// "to" names. The table may change while a request is on its way, and a server must never get a
// new request while it believes that it is on standby. So the two meet under the server's lock:
//
//	the lookup finds server A
//	queue locks A, and finds that
//	  nothing was told to A since this plan last saw it active    the op is queued
//	  else, the table is as it was at the lookup                  A is told "active" if need be; the op is queued
//	  else                                                        the lookup is stale, and is repeated
//
// A message from another protocol has no lookup here, since the data plane has chosen its server. It
// is never stale.
//
// One case needs no active server. If A gets a request's head, and the roles then change because a
// server has fallen silent or has recovered, A still gets the rest, as the former server (unfinished.go).

// request passes a head or a body to the active server.
func (c *Conn) request(w *work, o *op, p *plan) {
	if !p.ask {
		w.refuse(o, forbidden, "Missing P claim on topic")
		return
	}
	c.passActive(w, o, p)
	if o.kind == kindHead {
		c.broker.countRequest(&w.usage, p)
	}
	switch {
	case p.to != nil:
	case p.discards:
		c.discard(w, o)
	default:
		w.words = append(append(w.words[:0], `Nobody is serving \"`...), o.topic[1:len(o.topic)-1]...)
		w.refuse(o, unavailable, string(append(w.words, `\"`...)))
	}
}

// respond passes a head or a body to the client that its address names.
func (c *Conn) respond(w *work, o *op, p *plan) {
	if !p.serve {
		w.refuse(o, forbidden, "Missing S claim on topic")
		return
	}
	to, ok := c.returnTo(o.to, p)
	switch {
	case !ok:
		w.refuse(o, badRequest, "to is not an address of this topic")
	case to == nil:
		c.later(w, o, clientGone)
	case to.bridge != nil:
		if result, err := to.bridge.respond(o, p.address); err != nil {
			w.refuse(o, result, "data cannot be converted to an AMQP value")
		} else {
			c.later(w, o, result)
		}
	default:
		c.pass(w, o, p, to)
	}
}

// cancel passes a cancel on, and is answered at once.
func (c *Conn) cancel(w *work, o *op, p *plan) {
	if !p.ask {
		w.refuse(o, forbidden, "Missing P claim on topic")
		return
	}
	// A cancel carries none of these fields.
	o.to = nil
	o.data = nil
	o.done = nil
	c.passActive(w, o, p)
	w.ok(o, "")
}

// discard answers an op that a null route has dropped as a success.
func (c *Conn) discard(w *work, o *op) { c.later(w, o, codeNone) }

// passActive passes an op to the active server, and leaves p.to nil if there is none. If the
// server's role may have changed since the lookup, the lookup is repeated.
func (c *Conn) passActive(w *work, o *op, p *plan) {
	generation := c.broker.silence.generation.Load()
	former := c.formerServer(w, p, o, generation)
	p.isFormer = former != nil
	if p.isFormer {
		p.to = former
		p.reusable = false
		c.pass(w, o, p, former)
	} else {
		for {
			p.look(c, w, o)
			if p.to == nil || c.pass(w, o, p, p.to) {
				break
			}
		}
	}
	c.noteProgress(p, o, generation)
}

// pass queues an op for a connection, which may be c itself. It does nothing and returns false if
// the plan is stale.
func (c *Conn) pass(w *work, o *op, p *plan, to *Conn) bool {
	if n := len(w.touched); n == 0 || w.touched[n-1] != to {
		w.touched = append(w.touched, to)
	}
	if len(p.from) == 0 && o.to == nil {
		p.from = append(c.broker.mint.issue([]byte(`,"from":"`), c.serial, c.domain, p.topic), '"')
	}
	if o.kind == kindCancel { // A cancel is answered at once, whatever becomes of it.
		return c.queueAt(to, o, p).failure != codeStale
	}
	c.pending.Add(1) // This comes first, because another goroutine may answer the op once it is queued.
	q := c.queueAt(to, o, p)
	if q.failure == codeNone {
		c.pendingBytes.Add(int64(q.size))
		return true
	}
	c.pending.Add(-1)
	if q.failure == codeStale {
		return false
	}
	c.later(w, o, q.failure)
	return true
}

// queueAt queues c's op at another connection, and acts on what that has found.
func (c *Conn) queueAt(to *Conn, o *op, p *plan) queueResult {
	q := to.queue(c, o, p)
	if q.isCrowded {
		c.crowded = true
	}
	if q.wasToldActive {
		c.broker.roles.check(to, p.address)
	}
	return q
}

// These limit the bytes queued for one connection by all senders together. From crowdedLine on, a
// sender is read again only when none of its ops is in flight. Beyond maxLine, ops fail with busy
// at once. A tight memory budget lowers both limits.
const (
	crowdedLine = 16 << 20
	maxLine     = 256 << 20
)

// queueResult says what queue has done with an op.
type queueResult struct {
	failure code // codeNone if the op is queued; codeStale if the lookup must be repeated
	size    int  // the length of the op's frame
	// wasToldActive is set if the server first had to be told that it is active. The caller then has
	// the role checked again, since the table may have changed meanwhile.
	wasToldActive bool
	isCrowded     bool // the sender must wait for its ops before it is read again
}

// queue puts another connection's op in c's send queue. from is nil for another protocol.
func (c *Conn) queue(from *Conn, o *op, p *plan) (result queueResult) {
	c.mu.Lock()
	defer c.mu.Unlock()
	q := &c.sendQueue
	response := o.to != nil
	switch {
	case c.over && response:
		return queueResult{failure: clientGone}
	case c.over:
		return queueResult{failure: serverGone}
	case q.bytes+len(o.data) > maxLine, !c.broker.options.Memory.Fits(q.bytes + len(o.data)):
		return queueResult{failure: busy}
	}
	switch {
	case response || p.isFormer: // The op needs no active server.
	case p.told == c.told.generation: // The server knows that it is active.
	case p.looked && p.generation != c.broker.generationOf(c.broker.table.Snapshot()):
		return queueResult{failure: codeStale}
	default:
		result.wasToldActive = c.tellActive(p)
		p.told = c.told.generation
	}
	buf, place := q.at()
	before := len(*buf)
	*buf = appendPushed(*buf, o, p)
	result.size = len(*buf) - before
	entry := waiting{at: c.broker.now.Load(), kind: o.kind, response: response, settle: o.settle}
	if o.kind != kindCancel && o.settle == nil {
		entry.from = from
	}
	q.add(entry, place, result.size, o)
	c.meter.Set(q.size())
	c.sent++
	result.isCrowded = q.bytes >= crowdedLine || (q.bytes > memory.Light && c.broker.options.Memory.Tight())
	return result
}

func (o *op) isDone() bool { return o.done != nil && o.done[0] == 't' }

// appendPushed appends the frame of an op as its receiver gets it. A request op carries "from", and
// a response op carries neither "from" nor "to".
func appendPushed(b []byte, o *op, p *plan) []byte {
	const data, done, end = len(`,"data":`), len(`,"done":true`), len(`}]`)
	begin := p.begins[o.kind]
	from := p.from
	if o.to != nil {
		from = nil
	}
	n := len(begin) + len(o.id) + len(from) + end
	hasData := o.data != nil
	isDone := o.isDone()
	if hasData {
		n += data + len(o.data)
	}
	if isDone {
		n += done
	}
	b = append(websocket.AppendHeader(b, true, n), begin...)
	b = append(append(b, o.id...), from...)
	if hasData {
		b = append(append(b, `,"data":`...), o.data...)
	}
	if isDone {
		b = append(b, `,"done":true`...)
	}
	return append(b, `}]`...)
}
