package mesh

import (
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// batch holds consecutive publishes of one topic from one connection, so that they share a lookup.
// Only if a route leads to another protocol, or picks among hops, is each sent in an envelope.
type batch struct {
	to   []byte // topic:T
	all  []batchedPublish
	data []byte // holds the payloads, concatenated

	pooled *[]byte // returns data to batchBuffers

	receipt *dataplane.Receipt // what the ack of the latest publish waits for, or nil
}

// batchBuffers lends payload buffers, so that an idle connection holds none.
var batchBuffers = sync.Pool{New: func() any { return new([]byte) }}

type batchedPublish struct {
	stamp      int64 // 0 if the publish is not retained
	begin, end int   // locate the payload in batch.data
	id         wire.ID
	hasID      bool
	flags      byte
}

// maxBatchBytes is the size at which a batch is flushed.
const maxBatchBytes = 128 << 10

// size estimates the memory of the batch.
func (b *batch) size() int { return len(b.data) + 48*len(b.all) }

// accepts reports whether a publish of the topic may be added.
func (b *batch) accepts(topic []byte) bool {
	return len(b.all) == 0 || string(b.to[len("topic:"):]) == string(topic)
}

func (b *batch) add(f *wire.Frame, stamp int64) *batchedPublish {
	if len(b.all) == 0 {
		b.pooled = batchBuffers.Get().(*[]byte)
		b.data = *b.pooled
		b.to = append(append(b.to[:0], "topic:"...), f.Name...)
	}
	b.all = append(b.all, batchedPublish{})
	p := &b.all[len(b.all)-1]
	p.stamp = stamp
	p.begin = len(b.data)
	p.end = len(b.data) + len(f.Data)
	p.id = f.ID
	p.hasID = f.HasID
	p.flags = f.Flags
	b.data = append(b.data, f.Data...)
	return p
}

func (b *batch) fillEnvelope(p *batchedPublish, e *envelope) {
	e.to = b.to
	e.data = b.data[p.begin:p.end]
	e.id = p.id.Bytes()
	e.hasID = p.hasID
	e.flags = p.flags
}

// envelopes yields each publish with its stamp.
func (b *batch) envelopes(yield func(*envelope, int64) bool) {
	var e envelope
	for i := range b.all {
		b.fillEnvelope(&b.all[i], &e)
		if !yield(&e, b.all[i].stamp) {
			return
		}
	}
}

// flushBatch writes the batch to the retention log and then delivers it.
func (c *conn) flushBatch() {
	b := &c.batch
	if len(b.all) == 0 {
		return
	}
	if log := c.mesh.retained; log != nil {
		log.Flush()
		defer log.Delivered(&c.source.publisher)
	}
	c.mesh.count.published.Add(uint64(len(b.all)))
	if len(c.mesh.linkedMembers()) > 0 {
		c.mesh.sendToMembers(&c.source, string(b.to[len("topic:"):]), b.envelopes)
	}
	if !c.inlet.SendStraight(b.to, len(b.all), c.deliverBatch) {
		c.sendEnvelopes()
	}
	if cap(b.data) <= 4*maxBatchBytes {
		*b.pooled = b.data[:0]
		batchBuffers.Put(b.pooled)
	}
	b.all = b.all[:0]
	b.data = nil
	b.pooled = nil
}

// deliverBatch delivers the batch to one subscription.
func (c *conn) deliverBatch(o dataplane.Outlet) (taken int, err error) {
	to, ok := o.(*subscription)
	if ok {
		to = to.current()
	}
	if !ok || !to.session.beginPublishes() {
		return 0, dataplane.ErrGone
	}
	var e envelope
	var now time.Time
	for b := &c.batch; taken < len(b.all); taken++ {
		b.fillEnvelope(&b.all[taken], &e)
		if to.send(nil, &e, c.source.session, b.all[taken].stamp, &now) == offerDropped {
			err = dataplane.ErrBusy
			break
		}
	}
	to.session.endPublishes()
	to.session.flush(c)
	return taken, err
}

// sendEnvelopes sends each publish through the node. The envelopes borrow the batch's buffer.
func (c *conn) sendEnvelopes() {
	b := &c.batch
	inlet := c.publishInlet()
	var e envelope
	for i := range b.all {
		b.fillEnvelope(&b.all[i], &e)
		at := len(b.data)
		b.data = appendEnvelope(b.data, "", b.to, &e)
		inlet.Tag = b.all[i].stamp
		inlet.Publish = c.mesh.identify(&e, b.all[i].stamp)
		var err error
		if message := b.data[at:len(b.data):len(b.data)]; e.flags&wire.QoSMask == 0 {
			err = inlet.Send(message, nil)
		} else {
			b.receipt, err = inlet.SendDurable(string(b.to), message, dataplane.RetryAll)
		}
		if err != nil {
			c.transport.Abort(err)
			break
		}
	}
	inlet.Flush()
}
