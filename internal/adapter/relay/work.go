package relay

import (
	"sync"

	"github.com/fingerpost/fingerpost/routetable"
)

// Each op gets one answer, in one of two ways. What is known at once goes into the message's reply
// array: a refusal, or the success of serve, unserve and cancel. A head or a body that is passed on
// is answered later, in a message of its own, when the destination's socket has taken it (batch.go).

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

// later answers an op after the reply array, in a separate message.
func (c *Conn) later(w *work, o *op, reason code) {
	c.pending.Add(1)
	w.words = appendTail(w.words[:0], o)
	w.batch.own.add(c, o.kind, w.words, 0, reason)
}
