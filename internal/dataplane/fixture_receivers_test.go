package dataplane_test

import (
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// quick takes everything at once.
func (r *router) quick(address string, adjust ...func(*engine.AttachOptions)) *atomic.Int64 {
	r.t.Helper()
	n := &atomic.Int64{}
	h := r.recv(address, adjust...)
	used := 0
	h.conn.Do(func() {
		h.auto = func(a *arrival) {
			h.came = h.came[:0]
			if a.incoming != nil {
				a.incoming.Settle(isAccepted)
			}
			if used++; used == 100 {
				used = 0
				h.link.Grant(200)
			}
			n.Add(1)
		}
	})
	h.credit(200)
	return n
}

// waiting is the copies that receivers have in their lines.
func (r *router) waiting() (n int) {
	for _, l := range r.node.Links() {
		if l.Class == "receiver" {
			n += l.InFlight
		}
	}
	return n
}

// counter reads one of the node's counters.
func (r *router) counter(name string) uint64 { return r.node.Counters()[name] }

// accepting attaches a receiver that accepts every message.
func (r *router) accepting(address string) *manualClient { return r.answering(address, isAccepted) }

// answering attaches a receiver that gives every message one outcome.
func (r *router) answering(address string, s *wire.State) *manualClient {
	h := r.recv(address)
	h.conn.Do(func() {
		h.auto = func(a *arrival) {
			if a.incoming != nil {
				a.incoming.Settle(s)
			}
		}
	})
	h.credit(1 << 20)
	return h
}
