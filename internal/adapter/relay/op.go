package relay

import (
	"errors"
	"sync"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
	"github.com/fingerpost/fingerpost/routetable"
)

// maxText limits the JSON text of topic, id and ref, in bytes. An op with a longer field gets a
// bad_request that does not echo the field.
const maxText = 4 << 10

// work is the scratch space of a reader. The reader holds it only while it has input to handle.
type work struct {
	ops     []op
	most    int    // the largest len(ops) since ops was last cleared
	reply   []byte // the message's reply array, without its closing bracket; empty if none
	asked   []asked
	touched []*Conn // connections that ops were queued for
	batch   *batch
	groups  []routetable.Group
	words   []byte
	usage   usage
}

var works = sync.Pool{New: func() any { return &work{ops: make([]op, 0, maxOps), groups: make([]routetable.Group, 0, 8)} }}

func newWork(b *Broker) *work {
	w := works.Get().(*work)
	w.batch = b.newBatch()
	return w
}

// free returns w to the pool, after clearing its references to messages.
func (w *work) free() {
	w.batch.free()
	w.batch = nil
	clear(w.ops[:w.most])
	w.most = 0
	clear(w.asked[:cap(w.asked)])
	w.ops = w.ops[:0]
	w.reply = w.reply[:0]
	w.asked = w.asked[:0]
	if cap(w.reply) <= keepBuffer {
		works.Put(w)
	}
}

// asked records a topic that the connection has served or unserved in the current message.
type asked struct {
	plan *plan
	role role // the role stated in the reply

	after *routetable.Snapshot // the table from which is and own were read
	is    role
	own   bool // the connection's own route exists
}

// take handles a message.
func (c *Conn) take(w *work, m websocket.Message) {
	if c.broker.options.received != nil {
		c.broker.options.received(m.Data)
	}
	if !m.Text {
		w.general(nil, badRequest, "Messages are text frames")
		c.broker.stats.bad.Add(1)
		c.commit(w)
		return
	}
	var err error
	w.ops, err = scanOps(m.Data, w.ops[:0])
	w.most = max(w.most, len(w.ops))
	if err != nil {
		words := "Invalid JSON"
		switch {
		case errors.Is(err, errNoArray):
			words = "A message is an array of ops"
		case errors.Is(err, errTooMany):
			words = "More than 100 ops in a message"
		}
		w.general(nil, badRequest, words)
		c.broker.stats.bad.Add(1)
		c.commit(w)
		return
	}
	for i := range w.ops {
		c.do(w, &w.ops[i])
	}
	c.receivedOps.Add(uint64(len(w.ops)))
	if len(w.reply) > 0 || len(w.asked) > 0 {
		c.commit(w)
	}
}

// do handles an op.
func (c *Conn) do(w *work, o *op) {
	switch o.kind {
	case kindBad:
		w.batch.counts.result(kindBad, badRequest)
		w.general(o.ref, badRequest, "An op is an object with the text op")
		return
	case kindUnknown:
		w.batch.counts.result(kindUnknown, unknownOp)
		w.general(o.ref, unknownOp, "There is no such op")
		return
	}
	p, words := c.check(o)
	if words != "" {
		w.refuse(o, badRequest, words)
		return
	}
	p.grants(c)
	switch o.kind {
	case kindServe:
		c.serve(w, o, p)
	case kindUnserve:
		c.unserve(w, o, p)
	case kindCancel:
		c.cancel(w, o, p)
	default:
		if o.to != nil {
			c.respond(w, o, p)
		} else {
			c.request(w, o, p)
		}
	}
}

// check validates the fields of an op. words is the error message, or "" if the op is valid.
func (c *Conn) check(o *op) (p *plan, words string) {
	switch {
	case len(o.ref) > maxText:
		return nil, "ref is too long"
	case !isText(o.topic):
		return nil, "topic is missing, empty or not a string"
	case len(o.topic) > maxText:
		return nil, "topic is too long"
	}
	if o.kind < kindServe {
		switch {
		case !isText(o.id):
			return nil, "id is missing, empty or not a string"
		case len(o.id) > maxText:
			return nil, "id is too long"
		}
	}
	if o.kind == kindHead || o.kind == kindBody {
		switch {
		case o.done != nil && o.done[0] != 't' && o.done[0] != 'f':
			return nil, "done is true or false"
		case o.to != nil && !isText(o.to):
			return nil, "to is empty or not a string"
		case len(o.data) > c.broker.options.MaxData:
			return nil, "data is too long"
		}
	}
	p = c.planOf(o.topic)
	if p == nil {
		return nil, "topic has half a surrogate pair in it"
	}
	return p, ""
}

// isText reports whether a field is a non-empty JSON string.
func isText(field []byte) bool { return len(field) > 2 && field[0] == '"' }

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

// later answers an op after the reply array, in a separate message.
func (c *Conn) later(w *work, o *op, reason code) {
	c.pending.Add(1)
	w.words = appendTail(w.words[:0], o)
	w.batch.own.add(c, o.kind, w.words, 0, reason)
}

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
	counts := o.kind != kindCancel
	if counts {
		c.pending.Add(1)
	}
	n, reason, told, crowded := to.queue(c, o, p)
	c.crowded = c.crowded || crowded
	if told {
		c.broker.roles.check(to, p.address)
	}
	if reason != codeNone && counts {
		c.pending.Add(-1)
	}
	switch {
	case reason == codeStale:
		return false
	case reason == codeNone && counts:
		c.pendingBytes.Add(int64(n))
	case reason != codeNone && counts:
		c.later(w, o, reason)
	}
	return true
}

// These limit the bytes queued for one connection by all senders together. From crowdedLine on, a
// sender is read again only when none of its ops is in flight. Beyond maxLine, ops fail with busy
// at once. A tight memory budget lowers both limits.
const (
	crowdedLine = 16 << 20
	maxLine     = 256 << 20
)

// queue puts another connection's op in c's send queue. n is the length of its frame. told is true
// if c first had to be notified that it is active. crowded is true if the sender has to wait. The
// reason is codeStale if c's role may have changed since p was looked up.
func (c *Conn) queue(from *Conn, o *op, p *plan) (n int, reason code, told, crowded bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	q := &c.sendQueue
	response := o.to != nil
	switch {
	case c.over && response:
		return 0, clientGone, false, false
	case c.over:
		return 0, serverGone, false, false
	case q.bytes+len(o.data) > maxLine, !c.broker.options.Memory.Fits(q.bytes + len(o.data)):
		return 0, busy, false, false
	}
	if !response && !p.isFormer && p.told != c.toldGeneration {
		if p.looked && p.generation != c.broker.generationOf(c.broker.table.Snapshot()) {
			return 0, codeStale, false, false
		}
		told = c.tellActive(p)
		p.told = c.toldGeneration
	}
	buf, place := q.at()
	before := len(*buf)
	*buf = appendPushed(*buf, o, p)
	n = len(*buf) - before
	entry := waiting{at: c.broker.now.Load(), kind: o.kind, response: response, settle: o.settle}
	if o.kind != kindCancel && o.settle == nil {
		entry.from = from
	}
	q.add(entry, place, n, o)
	c.meter.Set(q.size())
	c.sent++
	return n, codeNone, told, q.bytes >= crowdedLine || (q.bytes > memory.Light && c.broker.options.Memory.Tight())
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

// serve adds the route by which c serves a topic.
func (c *Conn) serve(w *work, o *op, p *plan) {
	if !p.serve {
		w.refuse(o, forbidden, "Missing S claim on topic")
		return
	}
	serves := c.broker.table.Snapshot().Find(p.pattern, c.address, c.origin) != nil
	if !serves && c.serves() >= maxTopics {
		w.refuse(o, badRequest, "A connection serves at most 100 topics")
		return
	}
	c.asks(p, true)
	if !serves {
		c.command(admin.Subscribe{Origin: c.origin, Pattern: p.pattern, Address: c.address, Pick: routetable.PickFirst})
	}
	w.ok(o, c.ask(w, p).role.String())
}

// serves returns the number of topics that c serves, whether active or not.
func (c *Conn) serves() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.served
}

// maxTopics limits the topics that one connection may serve.
const maxTopics = 100

// unserve removes c's route for a topic, but leaves operators' routes. Requests that arrived while
// c was active precede the reply, so nothing needs to be held back.
func (c *Conn) unserve(w *work, o *op, p *plan) {
	if c.broker.table.Snapshot().Find(p.pattern, c.address, c.origin) != nil {
		c.asks(p, false)
		c.command(admin.Unsubscribe{Origin: c.origin, Pattern: p.pattern, Address: c.address})
		c.ask(w, p).role = roleNone // even if other routes lead to c
	}
	w.ok(o, "")
}

// command edits the table. A refused edit is an internal error, and panics.
func (c *Conn) command(cmd admin.Command) {
	if _, err := c.broker.core.Do(c.caller, cmd); err != nil {
		panic(fault{err})
	}
}

// ask records c's role on a topic according to the table, to be sent with the reply.
func (c *Conn) ask(w *work, p *plan) *asked {
	a := asked{plan: p}
	a.look(c, c.broker.table.Snapshot(), &w.groups)
	a.role = a.is
	w.asked = append(w.asked, a)
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.told[p.address]
	t.own = a.own
	c.setTold(p.address, t)
	return &w.asked[len(w.asked)-1]
}

// ok adds a success answer to the reply array. role is set only for serve.
func (w *work) ok(o *op, role string) {
	w.batch.counts.result(o.kind, codeNone)
	w.words = appendTail(w.words[:0], o)
	w.reply = appendOK(w.next(), o.kind, w.words)
	if role != "" {
		w.reply = append(append(append(w.reply, `,"role":"`...), role...), '"')
	}
	w.reply = append(w.reply, '}')
}

// refuse adds an error to the reply array.
func (w *work) refuse(o *op, c code, words string) {
	w.batch.counts.result(o.kind, c)
	var room [256]byte
	w.reply = appendError(w.next(), o.kind, appendTail(room[:0], o), c, words)
}

// general adds an error that does not belong to a known op.
func (w *work) general(ref []byte, c code, words string) {
	w.reply = append(w.next(), `{"op":"error"`...)
	w.reply = appendCode(appendRef(w.reply, ref), c, words)
}

func (w *work) next() []byte {
	if len(w.reply) == 0 {
		return append(w.reply, '[')
	}
	return append(w.reply, ',')
}

// fault is a broken invariant: the connection ends with 1011.
type fault struct{ error }
