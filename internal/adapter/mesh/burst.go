package mesh

import (
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
)

// burst is the publishes of one topic that followed each other on a link and are not sent on yet. They are looked up once; only where the table
// leads them to others than peers, or picks among rows, does each cross the node in an envelope.
type burst struct {
	to   []byte // topic:T
	all  []publish
	data []byte // the payloads, one behind the other

	pooled *[]byte // where data goes back to
}

// burstData are buffers for payloads, so that a link between two bursts holds none.
var burstData = sync.Pool{New: func() any { return new([]byte) }}

// publish is one of a burst.
type publish struct {
	stamp      int64 // as it is kept; 0: it is not
	begin, end int   // in data
	id         ID
	hasID      bool
	flags      byte
}

// maxBurst is how much is collected before it is sent on, in bytes.
const maxBurst = 128 << 10

// size is about the memory that the burst takes.
func (b *burst) size() int { return len(b.data) + 48*len(b.all) }

// takes tells whether a publish of a topic may join the burst.
func (b *burst) takes(topic []byte) bool {
	return len(b.all) == 0 || string(b.to[len("topic:"):]) == string(topic)
}

// add adds a publish that the burst takes.
func (b *burst) add(f *Frame, stamp int64) *publish {
	if len(b.all) == 0 {
		b.pooled = burstData.Get().(*[]byte)
		b.data = *b.pooled
		b.to = append(append(b.to[:0], "topic:"...), f.Name...)
	}
	b.all = append(b.all, publish{})
	p := &b.all[len(b.all)-1]
	p.stamp, p.begin, p.end = stamp, len(b.data), len(b.data)+len(f.Data)
	p.id, p.hasID, p.flags = f.ID, f.HasID, f.Flags
	b.data = append(b.data, f.Data...)
	return p
}

// open has e be one of the publishes.
func (b *burst) open(p *publish, e *envelope) {
	e.to, e.data, e.id, e.hasID, e.flags = b.to, b.data[p.begin:p.end], p.id.Bytes(), p.hasID, p.flags
}

// flushNode sends on what was published.
func (l *link) flushNode() {
	b := &l.burst
	if len(b.all) == 0 {
		return
	}
	if s := l.m.rest; s != nil {
		s.write()
		defer s.landed(l)
	}
	l.m.count.published.Add(uint64(len(b.all)))
	if !l.in.SendStraight(b.to, len(b.all), l.giveBurst) {
		l.sendEnvelopes()
	}
	if cap(b.data) <= 4*maxBurst {
		*b.pooled = b.data[:0]
		burstData.Put(b.pooled)
	}
	b.all, b.data, b.pooled = b.all[:0], nil, nil
}

// giveBurst gives a subscriber the burst.
func (l *link) giveBurst(o forwarder.Outlet) (taken int, err error) {
	to, ok := o.(*lane)
	if ok {
		to = to.current()
	}
	if !ok || !to.t.beginPublishes() {
		return 0, forwarder.ErrGone
	}
	var e envelope
	var now time.Time
	for b := &l.burst; taken < len(b.all); taken++ {
		b.open(&b.all[taken], &e)
		if _, _, full := to.send(nil, &e, l.source.twin, b.all[taken].stamp, &now); full {
			err = forwarder.ErrBusy
			break
		}
	}
	to.t.endPublishes()
	to.t.flush(l)
	return taken, err
}

// sendEnvelopes sends the burst into the node, a message for each publish. They lie behind the payloads until the flush.
func (l *link) sendEnvelopes() {
	b := &l.burst
	var e envelope
	for i := range b.all {
		b.open(&b.all[i], &e)
		at := len(b.data)
		b.data = appendEnvelope(b.data, "", b.to, &e)
		l.in.Tag = b.all[i].stamp
		if err := l.in.Send(b.data[at:len(b.data):len(b.data)], nil); err != nil {
			l.t.Abort(err)
			break
		}
	}
	l.in.Flush()
}
