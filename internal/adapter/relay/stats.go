package relay

import "sync/atomic"

const (
	kinds   = int(kindUnserve) + 1
	results = int(unknownOp) + 1
)

// tally holds the counts of one batch, which are added to stats together.
type tally struct {
	ops       [kinds][results]uint32
	hasCounts bool
}

func (t *tally) result(k kind, c code) {
	t.ops[k][c]++
	t.hasCounts = true
}

// stats holds the broker's counters.
type stats struct {
	ops      [kinds][results]atomic.Uint64
	connects atomic.Uint64 // connections accepted
	refused  atomic.Uint64 // connections refused
	faults   atomic.Uint64
	bad      atomic.Uint64 // invalid messages
}

func (s *stats) add(t *tally) {
	if !t.hasCounts {
		return
	}
	t.hasCounts = false
	for k := range t.ops {
		for c, n := range t.ops[k] {
			if n > 0 {
				s.ops[k][c].Add(uint64(n))
				t.ops[k][c] = 0
			}
		}
	}
}

// Stats holds the relay's gauges and counters.
type Stats struct {
	Connections int
	Topics      int // served topics, counted once for each serving connection
	Pending     int // ops without an answer
	Connects    uint64
	Refused     uint64 // connections that were refused before the upgrade
	Faults      uint64 // connections closed with 1011
	BadMessages uint64
	Ops         []OpCount
}

// OpCount is the number of ops of one kind that had one result.
type OpCount struct {
	Op, Result string
	Count      uint64
}

// Stats returns the current gauges and counters.
func (b *Broker) Stats() Stats {
	s := Stats{
		Connects:    b.stats.connects.Load(),
		Refused:     b.stats.refused.Load(),
		Faults:      b.stats.faults.Load(),
		BadMessages: b.stats.bad.Load(),
	}
	for _, c := range b.all() {
		s.Connections++
		s.Pending += int(max(c.pending.Load(), 0))
		c.mu.Lock()
		s.Topics += c.told.served
		c.mu.Unlock()
	}
	for k := range b.stats.ops {
		for c := range b.stats.ops[k] {
			if n := b.stats.ops[k][c].Load(); n > 0 {
				name := "other"
				if k := kind(k); k >= kindHead {
					name = k.String()
				}
				s.Ops = append(s.Ops, OpCount{name, code(c).String(), n})
			}
		}
	}
	return s
}
