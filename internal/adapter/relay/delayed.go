package relay

import (
	"sync"
	"time"
)

// A successful answer to the last op of a request or response may be delayed, like a delayed ACK in
// TCP. It is written with whatever its connection gets next, usually the response or the next
// request, or alone after a short while. That saves one write in two, and a wake-up of the other
// side.
//
// Nothing overtakes a delayed answer, since it has its place in the send queue. Anything else for the
// connection has the whole queue written at once.

// answerDelay is the default least delay, and half of the longest. The timers of an idle runtime are
// no finer.
const answerDelay = time.Millisecond

// maxDelayedBytes bounds the delayed answers of a connection.
const maxDelayedBytes = 16 << 10

// maxBackoff bounds delayState.backoff.
const maxBackoff = 1023

// delayState is a connection's state of delayed answers.
type delayState struct {
	listed  bool // the connection is in delayList
	old     bool // the answers were already delayed at the last tick
	backoff int  // what skip was last set to; 0 after a delay that saved a write
	skip    int  // how many more answers are written without delay
}

// onlyDelayed reports whether there are delayed answers and nothing else to write.
func (q *sendQueue) onlyDelayed() bool { return q.delayedTo == q.end && q.end > q.took }

// mayDelay reports whether the next answers may be delayed. The caller holds the lock.
func (c *Conn) mayDelay(list []answer) bool {
	if q := &c.sendQueue; !list[len(list)-1].last || !q.empty() && !q.onlyDelayed() || q.end-q.took > maxDelayedBytes {
		return false
	}
	for i := range list {
		if list[i].failed {
			return false
		}
	}
	if c.delay.skip > 0 {
		c.delay.skip--
		return false
	}
	return true
}

// delayQueued delays all that is queued, and reports whether the connection has to be added to the
// delayList. The caller holds the lock.
func (c *Conn) delayQueued() (isNew bool) {
	r := &c.delay
	r.old = r.old && c.sendQueue.delayedTo > c.sendQueue.took
	c.sendQueue.delayedTo = c.sendQueue.end
	isNew, r.listed = !r.listed, true
	return isNew
}

// noteDelaySaved notes that delayed answers leave with something else. The caller holds the lock.
func (c *Conn) noteDelaySaved() {
	if c.sendQueue.delayedTo > c.sendQueue.took {
		c.delay.backoff = 0
	}
}

// flushDelayed writes answers whose delay is over, and reports whether others remain. Each delay that
// saved no write doubles the number of answers that are then written at once.
func (c *Conn) flushDelayed() (more bool) {
	r := &c.delay
	c.mu.Lock()
	if c.sendQueue.onlyDelayed() && !r.old {
		r.old = true
		c.mu.Unlock()
		return true
	}
	r.listed = false
	if !c.sendQueue.onlyDelayed() {
		c.mu.Unlock()
		return false
	}
	r.backoff = min(2*r.backoff+1, maxBackoff)
	r.skip, c.sendQueue.delayedTo = r.backoff, 0
	c.ws.Flush()
	c.release()
	return false
}

// delayList holds the connections with delayed answers, and a timer that runs while there are any.
type delayList struct {
	b *Broker

	mu    sync.Mutex // guards what follows; a leaf
	list  []*Conn
	timer *time.Timer
	runs  bool
}

func (r *delayList) add(c *Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.list = append(r.list, c)
	if r.runs {
		return
	}
	r.runs = true
	r.b.running.Add(1) // stop is called only after the last connection has ended.
	if r.timer == nil {
		r.timer = time.AfterFunc(r.b.o.delay, r.tick)
	} else {
		r.timer.Reset(r.b.o.delay)
	}
}

func (r *delayList) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.runs && r.timer.Stop() {
		r.b.running.Done()
	}
}

// tick runs on the timer.
func (r *delayList) tick() {
	r.mu.Lock()
	list := r.list
	r.list = nil
	r.mu.Unlock()
	n := 0
	for _, c := range list {
		if c.flushDelayed() {
			list[n] = c
			n++
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.list = append(list[:n], r.list...)
	if len(r.list) > 0 {
		r.timer.Reset(r.b.o.delay)
		return
	}
	r.runs = false
	r.b.running.Done()
}
