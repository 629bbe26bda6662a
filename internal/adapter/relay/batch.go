package relay

import (
	"sync"

	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// code says why an op failed.
type code uint8

const (
	codeNone code = iota
	badRequest
	forbidden
	unavailable
	serverGone
	clientGone
	busy
	unknownOp
	codeStale // internal; never sent to a peer
)

var codes = [...]string{
	codeNone: "ok", badRequest: "bad_request", forbidden: "forbidden", unavailable: "unavailable", serverGone: "server_gone", clientGone: "client_gone",
	busy: "busy", unknownOp: "unknown_op",
}

func (c code) String() string { return codes[c] }

// laterWords holds the error messages for ops that fail after they were queued.
var laterWords = [...]string{
	serverGone: "The server's connection ended", clientGone: "The client's connection ended", busy: "The connection did not take it in time",
}

// appendTail appends the fields that an answer echoes from its op, each preceded by a comma.
func appendTail(dst []byte, o *op) []byte {
	if echoes(o.topic) {
		dst = append(append(dst, `,"topic":`...), o.topic...)
	}
	if o.kind < kindServe && echoes(o.id) {
		dst = append(append(dst, `,"id":`...), o.id...)
	}
	return appendRef(dst, o.ref)
}

func appendRef(dst, ref []byte) []byte {
	if ref != nil && len(ref) <= maxText {
		dst = append(append(dst, `,"ref":`...), ref...)
	}
	return dst
}

// echoes reports whether a field of an op is echoed. Long fields, objects and arrays are not.
func echoes(field []byte) bool {
	return len(field) > 0 && len(field) <= maxText && field[0] != '{' && field[0] != '['
}

// appendOK appends a success answer, without its closing brace.
func appendOK(dst []byte, k kind, tail []byte) []byte {
	dst = append(append(dst, `{"op":"`...), names[k]...)
	return append(append(dst, `:ok"`...), tail...)
}

// appendError appends an error answer. words must already be escaped for a JSON string.
func appendError(dst []byte, k kind, tail []byte, c code, words string) []byte {
	dst = append(append(dst, `{"op":"`...), names[k]...)
	dst = append(append(dst, `:error"`...), tail...)
	return appendCode(dst, c, words)
}

func appendCode(dst []byte, c code, words string) []byte {
	dst = append(append(dst, `,"code":"`...), codes[c]...)
	dst = append(append(dst, `","message":"`...), words...)
	return append(dst, `"}`...)
}

// answerList holds answers on their way to the senders. A connection has one for the ops in its send
// queue; one goroutine at a time delivers them, in order.
type answerList struct {
	answers []answer
	settles []settled
	text    []byte
	counts  tally
}

// answer is an answer that waits to be delivered. Its text is answerList.text[begin:end].
type answer struct {
	to         *Conn
	begin, end int
	bytes      int // the size of the op's frame, which is no longer in flight
}

// settled is the result of an op that came from another protocol.
type settled struct {
	callback func(code)
	result   code
}

var answerLists = sync.Pool{New: func() any { return &answerList{} }}

func (x *answerList) clear() {
	clear(x.answers)
	clear(x.settles)
	x.settles = x.settles[:0]
	x.answers = x.answers[:0]
	x.text = x.text[:0]
}

func (x *answerList) free() {
	x.clear()
	if cap(x.text) <= keepBuffer {
		answerLists.Put(x)
	}
}

// add makes an answer; c is codeNone for success.
func (x *answerList) add(to *Conn, k kind, tail []byte, bytes int, c code) {
	begin := len(x.text)
	if c == codeNone {
		x.text = append(appendOK(x.text, k, tail), '}')
	} else {
		x.text = appendError(x.text, k, tail, c, laterWords[c])
	}
	x.counts.result(k, c)
	x.answers = append(x.answers, answer{to, begin, len(x.text), bytes})
}

// recordAnswer records the answer to an op of the connection's send queue. The caller holds the lock.
func (c *Conn) recordAnswer(w *waiting, reason code) {
	if w.from == nil && w.settle == nil {
		return
	}
	if c.answers == nil {
		c.answers = answerLists.Get().(*answerList)
	}
	if w.settle != nil {
		c.answers.counts.result(w.kind, reason)
		c.answers.settles = append(c.answers.settles, settled{w.settle, reason})
		return
	}
	c.answers.add(w.from, w.kind, c.sendQueue.tailOf(w), w.size(), reason)
}

// batch collects the connections that must be flushed once no lock is held.
type batch struct {
	broker *Broker
	own    answerList // answers to ops that were never queued
	dirty  []*Conn    // connections that have output
	done   int        // how many of dirty have been flushed
	counts tally
}

var batches = sync.Pool{New: func() any { return &batch{} }}

func (b *Broker) newBatch() *batch {
	x := batches.Get().(*batch)
	x.broker = b
	return x
}

func (b *batch) free() {
	clear(b.dirty[:cap(b.dirty)])
	b.dirty = b.dirty[:0]
	batches.Put(b)
}

// write schedules a flush of the connection.
func (b *batch) write(c *Conn) {
	if n := len(b.dirty); n > b.done && b.dirty[n-1] == c {
		return
	}
	b.dirty = append(b.dirty, c)
}

// run delivers the batch's own answers and flushes the dirty connections. A flush may produce more
// answers and flushes, so run continues until none are left.
func (b *batch) run() {
	b.deliverAnswers(&b.own)
	b.own.clear()
	for b.done < len(b.dirty) {
		b.done++
		b.dirty[b.done-1].flush(b)
	}
	clear(b.dirty)
	b.dirty = b.dirty[:0]
	b.done = 0
	b.broker.stats.add(&b.counts)
}

// deliverAnswers delivers answers to their connections. Consecutive answers for one connection
// share a message.
func (b *batch) deliverAnswers(x *answerList) {
	for i := 0; i < len(x.answers); {
		to := x.answers[i].to
		j := i + 1
		for j < len(x.answers) && x.answers[j].to == to {
			j++
		}
		if to.queueAnswers(x, x.answers[i:j]) {
			b.write(to)
		}
		i = j
	}
	for i := range x.settles {
		x.settles[i].callback(x.settles[i].result)
	}
	b.broker.stats.add(&x.counts)
}

// queueAnswers queues answers on their connection as one message, and reports whether it needs a flush.
func (c *Conn) queueAnswers(x *answerList, list []answer) bool {
	bytes := 0
	c.mu.Lock()
	isOpen := !c.over
	if isOpen {
		before := len(c.sendQueue.buf)
		buf, at := websocket.BeginFrame(c.sendQueue.buf, false)
		sep := byte('[')
		for i := range list {
			a := &list[i]
			buf = append(append(buf, sep), x.text[a.begin:a.end]...)
			sep = ','
		}
		c.sendQueue.buf = websocket.EndFrame(append(buf, ']'), at, true, false)
		c.sendQueue.end += uint64(len(c.sendQueue.buf) - before)
		c.meter.Set(c.sendQueue.size())
	}
	c.mu.Unlock()
	for i := range list {
		bytes += list[i].bytes
	}
	c.pending.Add(-int32(len(list)))
	c.pendingBytes.Add(-int64(bytes))
	c.signalRoom()
	return isOpen
}

// flush writes as much of a connection's queue as its socket accepts.
func (c *Conn) flush(b *batch) {
	c.mu.Lock()
	c.ws.Flush()
	c.unlock(b)
}

// unlock releases c.mu, and delivers the answers that were recorded under it. If another goroutine
// is already delivering answers, it delivers these too.
func (c *Conn) unlock(b *batch) {
	late := c.lateLocked()
	for c.answers != nil && !c.answering {
		x := c.answers
		c.answers = nil
		c.answering = true
		c.mu.Unlock()
		b.deliverAnswers(x)
		x.free()
		c.mu.Lock()
		c.answering = false
	}
	c.mu.Unlock()
	if late {
		c.broker.watch(c)
	}
}
