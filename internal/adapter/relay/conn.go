package relay

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// A connection is not read while it has reached one of these limits.
const (
	maxPending      = 256     // unanswered ops
	maxPendingBytes = 4 << 20 // the size of their frames
	maxOwnBytes     = 1 << 20 // answers that the peer has not read
)

// Conn is a connection. One goroutine, run, reads it.
type Conn struct {
	// Set at construction, never changed.
	broker  *Broker
	serial  uint64
	domain  string
	key     string // the key's name
	hash    [sha256.Size]byte
	bridge  *bridge // set only in a socketless stand-in for other protocols
	address string  // relay-conn:<name>
	origin  string  // relay:<name>
	remote  string
	secure  bool
	since   time.Time
	caller  admin.Caller
	ws      *websocket.Conn
	room    chan struct{} // wakes a reader that waits for capacity

	// Owned by the reader.
	plans      map[string]*plan
	returns    map[string]returnPath
	pinned     pinned
	unfinished unfinished
	crowded    bool // the peer has sent to a crowded send queue; see crowdedLine
	stall      *time.Timer

	receivedOps  atomic.Uint64
	pending      atomic.Int32 // the connection's ops in flight
	pendingBytes atomic.Int64
	waiting      atomic.Bool // the reader is waiting for capacity
	stopped      atomic.Bool // the router has begun to close it, so input is ignored
	failed       atomic.Bool // the socket has failed, so the reader must not wait
	gone         atomic.Bool // the connection has ended, and lookups no longer find it
	isAvoided    atomic.Bool // the peer is a silent server, so requests take other routes if there are any

	mu        sync.Mutex // guards the fields below, and the writing side of ws; a leaf lock
	sendQueue sendQueue
	meter     memory.Meter // counts the memory of sendQueue
	told      toldRoles
	over      bool        // the connection has ended, so nothing more is queued
	late      bool        // the connection is in Broker.lateList
	answers   *answerList // answers to the ops in sendQueue, or nil
	answering bool        // a goroutine is delivering answers
	closing   int         // the close code if the router began the close, or 0
	sent      uint64      // ops
}

// name returns the connection's name, as used in routes and shown to operators.
func (c *Conn) name() string { return c.origin[len("relay:"):] }

// Output, Wrote and Trim implement websocket.Line. They are called under the lock.
func (c *Conn) Output(spare []byte) []byte {
	out := c.sendQueue.output(spare)
	c.meter.Set(c.sendQueue.size())
	if c.sendQueue.layered {
		c.sendQueue.confirmWritten(len(out), func(w *waiting) { c.recordAnswer(w, codeNone) })
	}
	return out
}

func (c *Conn) Wrote(n int) {
	c.sendQueue.wrote(n, func(w *waiting) { c.recordAnswer(w, codeNone) })
	c.signalRoom()
}

func (c *Conn) Trim(rest []byte) int { return c.sendQueue.trim(rest) }

// release unlocks c.mu after the websocket has locked it, which it does in its writer goroutine and
// for pings and closes.
func (c *Conn) release() {
	if c.answers == nil {
		c.unlock(nil)
		return
	}
	b := c.broker.newBatch()
	c.unlock(b)
	b.run()
	b.free()
}

// lateLocked reports whether the connection must be added to Broker.lateList, because ops wait for
// the socket and it is not listed yet.
func (c *Conn) lateLocked() bool {
	if c.late || c.over || len(c.sendQueue.ops) == c.sendQueue.first {
		return false
	}
	c.late = true
	return true
}

// run reads the connection until it ends.
func (c *Conn) run() {
	var w *work
	var err error
	for err == nil {
		var m websocket.Message
		var more bool
		if m, more, err = c.ws.Next(); err != nil {
			break
		}
		if c.stopped.Load() {
			continue
		}
		if w == nil {
			w = newWork(c.broker)
		}
		if err = c.takeSafely(w, m); err != nil {
			break
		}
		if more && !c.isFull() && len(w.touched) < maxTouched {
			continue
		}
		c.finish(w)
		if !more {
			w.free()
			w = nil
		}
		c.ws.Done()
		c.waitForRoom()
	}
	if w != nil {
		c.letGo()
		c.finish(w)
		w.free()
	}
	c.end(err)
}

// maxTouched limits how often the destination may change before the collected ops are flushed.
const maxTouched = 256

// errFault ends a connection after an internal error.
var errFault = errors.New("internal error")

// takeSafely handles a message, and turns a panic into an error that ends only this connection. The
// panic's value is not logged, because it may contain message data.
func (c *Conn) takeSafely(w *work, m websocket.Message) (err error) {
	defer func() {
		if p := recover(); p != nil {
			c.broker.stats.faults.Add(1)
			c.broker.log.Error("relay connection closed by an internal error", "connection", c.name(), "kind", fmt.Sprintf("%T", p))
			err = errFault
		}
	}()
	c.take(w, m)
	return nil
}

// letGo queues the ops that were held back behind a reply.
func (c *Conn) letGo() {
	c.mu.Lock()
	c.sendQueue.letGo()
	c.mu.Unlock()
}

// finish flushes every connection that the handled messages have written to.
func (c *Conn) finish(w *work) {
	c.broker.flushUsage(&w.usage)
	for i, d := range w.touched {
		if i == 0 || d != w.touched[i-1] {
			w.batch.write(d)
		}
	}
	clear(w.touched)
	w.touched = w.touched[:0]
	// Flush the destinations first. That produces the answers, which then go out with this
	// connection's other output in one write.
	b := w.batch
	for b.done < len(b.dirty) {
		b.done++
		if d := b.dirty[b.done-1]; d != c {
			d.flush(b)
		}
	}
	b.write(c)
	b.run()
}

func (c *Conn) isFull() bool {
	bytes := c.pendingBytes.Load()
	return c.pending.Load() >= maxPending || bytes >= maxPendingBytes || (c.crowded && bytes > 0)
}

// waitForRoom pauses the reader while too many of the connection's ops are in flight, or too many
// of its answers are unread.
func (c *Conn) waitForRoom() {
	for c.hasNoRoom() {
		c.waiting.Store(true)
		if c.hasNoRoom() {
			c.awaitRoom()
		}
		c.waiting.Store(false)
	}
	c.crowded = false
}

// awaitRoom waits for signalRoom, which is called when an op is answered, when the socket accepts
// bytes, and when the connection ends. No pings are sent meanwhile, so a peer that reads none of
// its answers is disconnected like a peer that ignores pings.
func (c *Conn) awaitRoom() {
	long := 3 * c.broker.options.PingEvery
	if c.stall == nil {
		c.stall = time.NewTimer(long)
	}
	c.stall.Reset(long)
	defer c.stall.Stop()
	took, _ := c.answersWait()
	for {
		select {
		case <-c.room:
			return
		case <-c.stall.C:
		}
		before := took
		tooMuch := false
		took, tooMuch = c.answersWait()
		if tooMuch && took == before {
			c.ws.Abort(websocket.ErrSilent)
			return
		}
		c.stall.Reset(long)
	}
}

// answersWait returns how many bytes the socket has accepted so far, and whether the queued answers
// have reached ownLimit.
func (c *Conn) answersWait() (took uint64, tooMuch bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sendQueue.took, !c.over && c.sendQueue.own() >= c.ownLimit()
}

// ownLimit returns how many bytes of answers the peer may leave unread before the reader pauses.
func (c *Conn) ownLimit() int {
	if c.broker.options.Memory.Tight() {
		return memory.Light
	}
	return maxOwnBytes
}

func (c *Conn) hasNoRoom() bool {
	if c.stopped.Load() || c.failed.Load() {
		return false
	}
	if c.isFull() {
		return true
	}
	_, tooMuch := c.answersWait()
	return tooMuch
}

// aborted is the websocket's callback for a failed socket. It is called under the lock.
func (c *Conn) aborted() {
	c.failed.Store(true)
	c.signalRoom()
}

func (c *Conn) signalRoom() {
	if c.waiting.Load() {
		wake.Signal(c.room)
	}
}

// end cleans up a connection. It withdraws its routes, and fails the ops in its send queue.
func (c *Conn) end(err error) {
	c.gone.Store(true)
	c.broker.remove(c)
	if _, err := c.broker.core.Do(c.caller, admin.Withdraw{Origin: c.origin}); err != nil {
		c.broker.log.Error("failed to remove the routes of a relay connection", "connection", c.name(), "error", err)
	}
	b := c.broker.newBatch()
	c.mu.Lock()
	c.ws.Flush() // Another goroutine may have queued answers, and not yet written them.
	c.over = true
	for i := c.sendQueue.first; i < len(c.sendQueue.ops); i++ {
		w := &c.sendQueue.ops[i]
		reason := serverGone
		if w.response {
			reason = clientGone
		}
		c.recordAnswer(w, reason)
	}
	c.sendQueue = sendQueue{}
	c.meter.Close()
	topics := c.told.takeAll()
	code := c.closing
	c.unlock(b)
	b.run()
	b.free()
	c.plans = nil
	c.returns = nil
	c.unfinished = nil
	c.broker.dropFrom(c)
	for _, t := range topics {
		c.broker.roles.left(t)
	}
	if code == 0 && errors.Is(err, errFault) {
		code = websocket.InternalFail
	}
	c.broker.log.Info("relay connection ended", "connection", c.name(), "reason", reasonOf(err), "since", time.Since(c.since).Round(time.Millisecond))
	c.ws.End(code, "")
}

// reasonOf describes why a connection ended, without quoting the peer.
func reasonOf(err error) string {
	if ce, ok := errors.AsType[*websocket.CloseError](err); ok {
		if ce.Remote {
			return fmt.Sprintf("closed by the peer with %d", ce.Code)
		}
		return fmt.Sprintf("closed with %d: %s", ce.Code, ce.Text)
	}
	return err.Error()
}

// close ends the connection with a code.
func (c *Conn) close(code int, text string) {
	c.mu.Lock()
	was := c.closing
	if was == 0 {
		c.closing = code
	}
	c.mu.Unlock()
	c.stopped.Store(true)
	if was == 0 {
		c.ws.Close(code, text)
		c.signalRoom()
	}
}

// expire answers the ops that were queued at or before the given time with busy. It reports whether
// any ops are still queued.
func (c *Conn) expire(before int64) (more bool) {
	b := c.broker.newBatch()
	c.mu.Lock()
	q := &c.sendQueue
	if q.first < len(q.ops) && q.ops[q.first].at <= before {
		q.drop(func(w *waiting) bool {
			return w.at <= before && (w.from != nil || w.settle != nil || w.kind == kindCancel)
		}, func(w *waiting) { c.recordAnswer(w, busy) })
		c.meter.Set(q.size())
	}
	more = !c.over && q.first < len(q.ops)
	c.late = more
	c.unlock(b)
	b.run()
	b.free()
	return more
}

// dropFrom removes the unstarted ops of a disconnected sender from c's send queue.
func (c *Conn) dropFrom(from *Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sendQueue.drop(func(w *waiting) bool { return w.from == from }, func(*waiting) {})
	c.meter.Set(c.sendQueue.size())
}
