package forwarder

import (
	"errors"
	"runtime"
	"sync"

	"github.com/fingerpost/fingerpost/internal/prefetch"
	"github.com/fingerpost/fingerpost/routetable"
)

// ErrGone says that there is no such hop (any more): the node takes another row, or gives the copy back as released.
var ErrGone = errors.New("no such hop")

// ErrBusy says that the hop's line is full: the node takes another row of an any group, else a pre-settled copy is dropped by
// name and an unsettled one given back as released.
var ErrBusy = errors.New("the hop's line is full")

// Outlet is one hop, as the outlet of its scheme reaches it.
type Outlet interface {
	// Deliver queues the copies, in order, and returns how many it took; the rest got err: ErrGone or ErrBusy. For each one
	// taken the outlet settles exactly once. No lock is held by the caller.
	Deliver(batch []*Copy) (taken int, err error)

	// Present tells whether the hop can be expected to take a copy now; Busy how many copies it has and has not settled.
	Present() bool
	Busy() int
}

// Asked is an Outlet that may be one of requests: of those that are equally busy the first gets the next, where receivers take turns.
type Asked interface {
	IsAsked() bool
}

// Scheme finds the outlets of one scheme of hop addresses.
type Scheme interface {
	// Outlet gives the hop's outlet; nil where there is no such hop. row is the one that leads to it, and name what was looked up last and led to
	// that: topic:T where an operator's row leads there. Both are empty where only Present is asked for. A hop gets a copy for each of its outlets: in
	// topic: a peer has one for each of its patterns that fits (DESIGN §2).
	Outlet(hop *routetable.Hop, row *routetable.Route, name string) Outlet
}

// batch collects the copies of a part of a read for each outlet, so that each destination is locked once for it, and written to once for
// the read.
type batch struct {
	lines    piles[*sync.Mutex] // by their lock: the lines of one connection have one pile
	others   piles[Outlet]
	chosen   map[*line]int // copies of lines that were picked as the least busy
	messages int           // of the read so far
	width    int           // copies of the last of them
	held     held          // connections that got copies of this read and were not flushed since
	taking   []*line       // scratch of deliverToLines: those that wait for taken
	ended    []*Copy       // scratch of deliver: copies that have their outcome
}

func (b *batch) add(c *Copy) {
	if ln := c.line; ln != nil {
		b.lines.add(ln.mu, hashOf(ln.mu), c)
	} else {
		t := c.planned()
		b.others.add(t.outlet, t.hash, c)
	}
}

// choose notes that a target was picked as the least busy. A nil batch notes nothing.
func (b *batch) choose(t *planTarget) {
	if b == nil || t.line == nil {
		return
	}
	if b.chosen == nil {
		b.chosen = map[*line]int{}
	}
	b.chosen[t.line]++
}

// count tells how much busier the batch is going to make a target. A nil batch has nothing for anybody.
func (b *batch) count(t *planTarget) int {
	if b == nil {
		return 0
	}
	if t.line != nil {
		return b.chosen[t.line]
	}
	if p := b.others.find(t.outlet, t.hash); p != nil {
		return len(p.copies)
	}
	return 0
}

// deliver hands every outlet its copies, and settles those that come to an end by that. Connections are flushed, unless there is more to come.
func (b *batch) deliver(n *Node, more bool) {
	for i := range b.lines.all {
		b.deliverToLines(n, &b.lines.all[i], more)
	}
	for _, p := range b.others.all {
		b.deliverTo(p.key, p.copies)
	}
	b.lines.reset()
	b.others.reset()
	clear(b.chosen)
	if len(b.ended) > 0 {
		n.settle(b.ended)
		b.ended = b.ended[:0]
	}
	if !more {
		b.held.release()
		b.messages = 0
	}
}

// held are connections that have something to write, and wait for others who have something for them too: a write costs as much as some twenty
// messages.
type held []*conn

// manyMessages is from how many at a time connections wait: with many at once more are on their way, and what comes alone is in no company.
const manyMessages = 16

// hold unlocks a connection, and has release see to its flush.
func (h *held) hold(c *conn) {
	if c.c.Hold(h) {
		*h = append(*h, c)
	}
}

// release flushes the connections. Those that may have company it lets wait for the goroutines that can run: for each, up to where that waits for
// its peer. Called without a lock.
func (h *held) release() {
	all := *h
	waits := 0
	for _, c := range all {
		if c.c.Waits() {
			all[waits], waits = c, waits+1
		} else {
			c.c.ReleaseHeld()
		}
	}
	if waits > 0 {
		runtime.Gosched()
	}
	for _, c := range all[:waits] {
		c.c.ReleaseHeld()
	}
	clear(all)
	*h = all[:0]
}

// deliverToLines hands the lines of one lock their copies.
func (b *batch) deliverToLines(n *Node, p *pile[*sync.Mutex], more bool) {
	mu := p.key
	var c *conn
	var moved [][]*Copy
	var wake []*inlink
	mu.Lock()
	askForLinks(p.copies)
	for rest := p.copies; len(rest) > 0; {
		ln, k := rest[0].line, 1
		for k < len(rest) && rest[k].line == ln {
			k++
		}
		ln = ln.serving()
		var err error
		if b.ended, err = ln.take(rest[:k], b.ended); err == errMoved {
			moved = append(moved, rest[:k])
		} else if err != nil {
			b.refuse(rest[:k], err)
		}
		if ln.arriving > 0 {
			b.taking = append(b.taking, ln)
		}
		if w := ln.tellRoom(); w != nil {
			wake = append(wake, w...)
		}
		if c == nil {
			c = ln.c
		}
		rest = rest[k:]
	}
	for _, ln := range b.taking {
		ln.taken()
	}
	clear(b.taking)
	b.taking = b.taking[:0]
	if c != nil {
		b.ended = c.takeDone(b.ended)
	}
	switch {
	case c == nil:
		mu.Unlock()
	case more || b.messages >= manyMessages:
		b.held.hold(c)
	default:
		c.c.Release()
	}
	if wake != nil {
		n.wake(wake)
	}
	for _, copies := range moved {
		b.deliverTo(copies[0].line, copies)
	}
}

// askForLinks has the links of copies for many lines come into the processor's cache together. Called under their lock.
func askForLinks(copies []*Copy) {
	if copies[0].line == copies[len(copies)-1].line {
		return
	}
	for _, cp := range copies {
		prefetch.Start(cp.line.l)
	}
}

func (b *batch) deliverTo(o Outlet, copies []*Copy) {
	taken, err := o.Deliver(copies)
	b.refuse(copies[taken:], err)
}

// refuse notes the copies that an outlet did not take.
func (b *batch) refuse(copies []*Copy, err error) {
	for _, c := range copies {
		c.refuse(err)
		b.ended = append(b.ended, c)
	}
}
