package events

import (
	"cmp"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/base/memory"
)

// sharedFrame is a large frame that all its receivers' send queues refer to, so that a fan-out costs
// its memory once. Its capacity exceeds websocket.MaxSpare, so no writer fills it again.
type sharedFrame struct {
	bytes   []byte
	account *memory.Account
	refs    atomic.Int32
}

// shareFrame counts a frame, and returns it with one reference.
func shareFrame(frame []byte, a *memory.Account) *sharedFrame {
	f := &sharedFrame{bytes: frame, account: a}
	f.refs.Store(1)
	a.Add(int64(cap(frame)))
	return f
}

// release drops one reference. It does nothing if f is nil.
func (f *sharedFrame) release() {
	if f != nil && f.refs.Add(-1) == 0 {
		f.account.Add(-int64(cap(f.bytes)))
	}
}

// span is a range of the ring's chunks. Its offsets count the bytes of all chunks since the ring
// was created.
type span struct{ from, to int64 }

func spanOf(chunks []*chunk) span {
	last := chunks[len(chunks)-1]
	return span{chunks[0].start, last.start + int64(len(last.data))}
}

// trim shrinks the replay window, and disconnects the receivers that hold more than the budget
// allows. It runs on the clock, and more often while the budget is tight.
func (r *Router) trim() {
	r.mu.Lock()
	r.ring.makeRoom(0)
	r.mail.ring.makeRoom(0)
	kept := r.ring.start()
	conns := slices.Collect(maps.Keys(r.open))
	r.mu.Unlock()

	// A replay that is under way keeps chunks alive that the ring has dropped.
	var pinned []span
	var d dirty
	for _, c := range conns {
		c.mu.Lock()
		s := c.out.replaySpan()
		s.to = max(min(s.to, kept), s.from)
		if !c.over && !r.options.Memory.Fits(c.out.held()+int(s.to-s.from)) {
			c.overflow()
			d.note(c)
		} else if s.to > s.from {
			pinned = append(pinned, s)
		}
		c.mu.Unlock()
	}
	d.flush()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pinned.Set(covered(pinned))
}

// covered returns the size of the union of spans.
func covered(spans []span) int {
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	var total, end int64
	for _, s := range spans {
		total += max(s.to-max(s.from, end), 0)
		end = max(end, s.to)
	}
	return int(total)
}
