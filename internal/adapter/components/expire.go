package components

import (
	"maps"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/adapter/components/proto"
)

// expire drops queued events whose life is over, until the broker ends. A component that has stopped
// reading would otherwise hold their memory for as long as it stays connected.
func (b *Broker) expire() {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-b.ctx.Done():
			return
		case <-tick.C:
		}
		b.streams.mu.Lock()
		all := slices.Collect(maps.Values(b.streams.all))
		b.streams.mu.Unlock()
		for _, s := range all {
			s.expire(b.o.Now())
		}
	}
}

// expire drops the queued events whose life is over at now.
func (s *stream) expire(now time.Time) {
	s.mu.Lock()
	before := len(s.queue)
	left := slices.DeleteFunc(s.queue[s.next:], func(x outgoing) bool {
		over := proto.TTLOf(x.msg) <= int64(now.Sub(x.at))
		if over {
			s.finish(x, forwarder.Expired())
		}
		return over
	})
	s.queue = s.queue[:s.next+len(left)]
	dropped := len(s.queue) < before
	s.mu.Unlock()
	if dropped {
		s.Settle()
	}
}
