package nats

import (
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// recent are the last messages that came from a stream, by their number. The server sends one again that is not Done in time, also where it is only slow
// to arrive. A place has the time of its message, which is negative once that is done.
type recent [4096]atomic.Int64

// take gives a message, or nil where it is here already or was done here.
func (r *recent) take(m jetstream.Msg) *Message {
	meta, err := m.Metadata()
	if err != nil {
		return nil // not of a stream
	}
	place, stamp := &r[meta.Sequence.Stream%uint64(len(r))], meta.Timestamp.UnixNano()
	switch place.Swap(stamp) {
	case -stamp:
		place.Store(-stamp)
		m.Ack()
		return nil
	case stamp:
		return nil
	}
	return &Message{Subject: m.Subject(), Header: m.Headers().Get, Data: m.Data(), At: meta.Timestamp, Tries: int(meta.NumDelivered), done: func(ok bool) {
		if ok {
			place.CompareAndSwap(stamp, -stamp)
			m.Ack()
		} else {
			place.CompareAndSwap(stamp, 0)
			m.NakWithDelay(10 * time.Millisecond)
		}
	}}
}
