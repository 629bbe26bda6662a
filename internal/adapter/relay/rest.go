package relay

import (
	"sync"
	"time"
)

// An answer of success to the last op of a request or response may rest: it is written with what its connection gets next, mostly the response or
// the next request, or after a short while alone. It saves one of two writes, and the other side from being woken for it.
//
// Nothing overtakes it: it is in its place in the line, and whatever is written to the connection takes it along. An error, an answer to another op
// and all else have the line written at once.

// restFor is how long an answer rests at least, and half of what it rests at most, by default. The runtime's timers know nothing shorter where nothing else goes on.
const restFor = time.Millisecond

// maxRest is how many bytes rest, and go at once with the next.
const maxRest = 16 << 10

// maxAlone bounds how many answers go at once because others rested for nothing.
const maxAlone = 1023

// resting is what a connection knows of its answers that rest.
type resting struct {
	listed bool // among rests
	old    bool // they rested at the last tick
	alone  int  // so many were not to rest, the last time that some had rested for nothing; 0: they went with something else
	skip   int  // so many more are not to rest
}

// rests tells whether there is nothing to write but answers that rest.
func (l *line) rests() bool { return l.restsTo == l.end && l.end > l.took }

// mayRest tells whether answers that are put in the line next may rest there. Called under the lock.
func (c *Conn) mayRest(list []answer) bool {
	if l := &c.line; !list[len(list)-1].last || !l.empty() && !l.rests() || l.end-l.took > maxRest {
		return false
	}
	for i := range list {
		if list[i].failed {
			return false
		}
	}
	if c.resting.skip > 0 {
		c.resting.skip--
		return false
	}
	return true
}

// rest has all that is in the line rest, and tells whether the connection is to be put on the list. Called under the lock.
func (c *Conn) rest() (isNew bool) {
	r := &c.resting
	r.old = r.old && c.line.restsTo > c.line.took
	c.line.restsTo = c.line.end
	isNew, r.listed = !r.listed, true
	return isNew
}

// wakeRest notes that what rested is written with something else. Called under the lock.
func (c *Conn) wakeRest() {
	if c.line.restsTo > c.line.took {
		c.resting.alone = 0
	}
}

// lapse writes what has rested long enough, and tells whether there is something that has not. A connection whose answers rest for nothing has
// more and more of them written at once, until some rest well again.
func (c *Conn) lapse() (more bool) {
	r := &c.resting
	c.mu.Lock()
	if c.line.rests() && !r.old {
		r.old = true
		c.mu.Unlock()
		return true
	}
	r.listed = false
	if !c.line.rests() {
		c.mu.Unlock()
		return false
	}
	r.alone = min(2*r.alone+1, maxAlone)
	r.skip, c.line.restsTo = r.alone, 0
	c.ws.Flush()
	c.release()
	return false
}

// rests is the connections that have answers that rest, and the timer that looks at them, which runs while there are some.
type rests struct {
	b *Broker

	mu    sync.Mutex // guards what follows; a leaf
	list  []*Conn
	timer *time.Timer
	runs  bool
}

func (r *rests) add(c *Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.list = append(r.list, c)
	if r.runs {
		return
	}
	r.runs = true
	r.b.running.Add(1) // stop is called when there are no connections any more
	if r.timer == nil {
		r.timer = time.AfterFunc(r.b.o.rest, r.tick)
	} else {
		r.timer.Reset(r.b.o.rest)
	}
}

// stop ends the timer.
func (r *rests) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.runs && r.timer.Stop() {
		r.b.running.Done()
	}
}

// tick runs on the timer.
func (r *rests) tick() {
	r.mu.Lock()
	list := r.list
	r.list = nil
	r.mu.Unlock()
	n := 0
	for _, c := range list {
		if c.lapse() {
			list[n] = c
			n++
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.list = append(list[:n], r.list...)
	if len(r.list) > 0 {
		r.timer.Reset(r.b.o.rest)
		return
	}
	r.runs = false
	r.b.running.Done()
}
