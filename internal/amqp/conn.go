package amqp

import (
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/base/stack"
	"github.com/fingerpost/fingerpost/internal/net/silence"
	"github.com/fingerpost/fingerpost/internal/net/socket"
)

// HandshakeTimeout is how long a peer may take from connect to open.
const HandshakeTimeout = 10 * time.Second

// ErrHandshakeTimeout ends a connection whose peer did not open in time.
var ErrHandshakeTimeout = errors.New("the peer did not open the connection in time")

// Owner is the user of a connection. It handles the engine's events, and has hooks for work that
// must run without the lock.
type Owner interface {
	engine.Handler

	// AfterInput is called by the reader, without the lock, after it has handled a part of the
	// frames of one read. more says that the next part follows at once. The payloads passed to
	// Transfer are valid until AfterInput returns for the last part.
	AfterInput(more bool)

	// BeforeFlush is called under the lock, before output is taken from the engine.
	BeforeFlush()

	// TakeWork is called just before the lock is released. The returned work, which may be nil,
	// runs after the release.
	TakeWork() Work
}

// IdleOwner is the Owner of a connection that is only opened and closed.
type IdleOwner struct{ engine.NoHandler }

func (IdleOwner) AfterInput(bool) {}
func (IdleOwner) BeforeFlush()    {}
func (IdleOwner) TakeWork() Work  { return nil }

// Waiter is an Owner that can pause the connection's input.
type Waiter interface {
	// AwaitRoom is called by the reader, without the lock and after the Work has run. It returns
	// when the owner has capacity for more input, or when quit is closed.
	AwaitRoom(quit <-chan struct{})
}

// Shrinker is an Owner that keeps memory for reuse.
type Shrinker interface {
	// Shrink is called under the lock while the connection is idle.
	Shrink()
}

// Work is what remains to be done after a connection's lock is released, which is mostly to notify
// other connections.
type Work interface{ Run() }

// Conn is a socket with an engine. Lock guards Engine, and Release writes the engine's output and
// unlocks.
type Conn struct {
	Engine *engine.Conn

	// Set at construction, never changed.
	netConn net.Conn
	tokens  TokenSource   // the source of the login's tokens, or nil
	guard   *Guard        // slows logins after many failures; server ends only; may be nil
	quit    chan struct{} // closed by fail
	owner   Owner
	waiter  Waiter // the owner, if it is a Waiter

	dialled *dialledPeer                  // nil unless Dial made the connection
	watch   atomic.Pointer[silence.Watch] // nil until the first Judge

	ready Latch // set when the peer has opened
	done  Latch // set when the connection has ended

	// Owned by the reader.
	reader  socket.Reader
	part    int  // the approximate size of one part of a read, in bytes
	hasRead bool // a byte has arrived

	mu       *sync.Mutex // guards what follows, and Engine
	token    Token
	writer   socket.Writer
	flushing bool
	midRead  bool // the reader is between two parts of a read: it flushes after the last
	// holder identifies the sender that delays the flush so that other senders can share the write.
	// It is nil if no flush is delayed.
	holder any
	// waitsLeft is how many more flushes are delayed, because other senders wrote recently.
	waitsLeft       uint8
	loneFlushes     uint8 // counts the flushes while waitsLeft is 0
	withholdsOutput bool  // nothing is written until the owner has finished its work
	opened          bool
	closing         bool // Close was called
	hasHungUp       bool // HangUpLocked was called
	over            bool // the socket is gone: nothing is written any more
	cause           error
	timer           *time.Timer
}

// NewConn returns a connection that runs an engine on a socket. mu is the lock to use, or nil for a
// new lock. Successive connections to one destination share a lock, so that the destination's send
// queue is always guarded by the same lock. newOwner is called once.
func NewConn(nc net.Conn, cfg engine.Config, mu *sync.Mutex, newOwner func(*Conn) Owner) *Conn {
	if mu == nil {
		mu = &sync.Mutex{}
	}
	c := &Conn{netConn: nc, mu: mu, part: largestPart, quit: make(chan struct{})}
	c.reader.Init(nc, max(leastBuffer, 2*int(cfg.MaxFrameSize)))
	c.writer.Init(nc, mu, source{c})
	c.owner = newOwner(c)
	c.waiter, _ = c.owner.(Waiter)
	c.Engine = engine.NewConn(cfg, handler{c.owner, c})
	return c
}

// leastBuffer is the minimum size of the read buffer. The buffer also holds at least two of the
// largest frames.
const leastBuffer = 128 << 10

// handler passes the engine's callbacks to the owner and keeps the connection's own state in step.
type handler struct {
	Owner
	conn *Conn
}

func (h handler) Opened() {
	h.conn.opened = true
	h.conn.ready.Set()
	h.Owner.Opened()
	next, _ := h.conn.Engine.Tick(time.Now()) // The peer's idle time-out is known now, and it has just been heard.
	h.conn.scheduleTick(min(next, busyTick))  // A consumer often begins with a burst.
}

// Received forwards the event to the owner, if that implements engine.Progress.
func (h handler) Received(d *engine.OutDelivery, state []byte) {
	if p, ok := h.Owner.(engine.Progress); ok {
		p.Received(d, state)
	}
}

// TakenBack forwards the event to the owner, if that implements engine.QueueConsumer.
func (h handler) TakenBack(d *engine.InDelivery) {
	if c, ok := h.Owner.(engine.QueueConsumer); ok {
		c.TakenBack(d)
	}
}

// Defer forwards to the owner, if that implements engine.Deferrer.
func (h handler) Defer(f func()) bool {
	d, ok := h.Owner.(engine.Deferrer)
	return ok && d.Defer(f)
}

// awaitOwner returns when the owner has finished its work. It is called under the lock, and releases that meanwhile.
func (c *Conn) awaitOwner() {
	if done := make(chan struct{}); (handler{c.owner, c}).Defer(func() { close(done) }) {
		c.Pause()
		<-done
		c.mu.Lock()
	}
}

// Ready returns a channel that is closed when the peer has opened.
func (c *Conn) Ready() <-chan struct{} { return c.ready.Wait() }

// Done returns a channel that is closed when the connection has ended.
func (c *Conn) Done() <-chan struct{} { return c.done.Wait() }

// Err returns why the connection ended. It is valid after Done.
func (c *Conn) Err() error { return c.cause }

// WasProbe reports, after Done, whether the peer has hung up without sending a byte, as a health check does.
func (c *Conn) WasProbe() bool { return !c.hasRead && IsHangUp(c.cause) }

// RemoteAddr is the peer's address, LocalAddr ours.
func (c *Conn) RemoteAddr() net.Addr { return c.netConn.RemoteAddr() }
func (c *Conn) LocalAddr() net.Addr  { return c.netConn.LocalAddr() }

// Mutex returns the connection's lock. After Lock, unlock it with Release.
func (c *Conn) Mutex() *sync.Mutex { return c.mu }

// Owner returns the connection's owner.
func (c *Conn) Owner() Owner { return c.owner }

// Lock takes the connection's lock.
func (c *Conn) Lock() { c.mu.Lock() }

// Do runs f under the lock and releases it.
func (c *Conn) Do(f func()) {
	c.mu.Lock()
	f()
	c.Release()
}

// Serve reads until the connection ends, and returns the cause, which is nil after an orderly
// close. It is called once.
func (c *Conn) Serve() error {
	c.mu.Lock()
	c.timer = time.AfterFunc(HandshakeTimeout, c.tick)
	if c.Engine.Client() {
		c.Engine.Start()
	}
	c.Release()
	isOver, err := c.readHandshake()
	if !isOver {
		stack.Grow8K()
	}
	for !isOver {
		isOver, err = c.readOnce()
	}
	return c.finish(err)
}

// readHandshake reads until a client has opened. A login may dial a broker, which needs a stack that an
// idle connection should not keep. So the handshake runs on a goroutine of its own.
func (c *Conn) readHandshake() (isOver bool, err error) {
	if c.Engine.Client() {
		return false, nil
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		stack.Grow16K()
		if len(c.reader.Bytes()) > 0 { // ListenOptions.Divert may have read some.
			isOver, err = c.handleInput()
		}
		for !isOver && !c.opened { // Only the reader sets opened.
			isOver, err = c.readOnce()
		}
	}()
	<-done
	return isOver, err
}

// finish shuts down a connection whose reading has ended with err, and returns err.
func (c *Conn) finish(err error) error {
	c.mu.Lock()
	if !c.hasHungUp { // Only the end of the socket tells that peer, so it must not wait.
		c.awaitOwner()
	}
	c.withholdsOutput = false
	c.flush() // sends the close, or the header of the protocol that we speak
	c.over = true
	c.writer.Stop() // starts no new writer goroutine; a running one is awaited below
	c.mu.Unlock()
	c.lingerClose()
	c.timer.Stop()
	c.netConn.Close()
	c.writer.Wait()

	c.mu.Lock()
	c.cause = err
	c.Engine.Terminate(err)
	c.awaitOwner()
	c.Pause()
	c.reader.Free()
	c.done.Set()
	return err
}

// readOnce waits for input and handles it. err is nil after an orderly close.
func (c *Conn) readOnce() (isOver bool, err error) {
	if n, err := c.reader.Fill(); n == 0 {
		return true, c.readError(err)
	}
	return c.handleInput()
}

func (c *Conn) handleInput() (isOver bool, err error) {
	c.hasRead = true
	if err := c.guarded(); err != nil {
		return true, err
	}
	used, err := c.input(c.reader.Bytes())
	if c.waiter != nil {
		c.waiter.AwaitRoom(c.quit)
	}
	c.reader.Use(used)
	if ce, ok := errors.AsType[*engine.ConnectionError](err); ok && ce.Remote && ce.Condition == "" {
		return true, nil
	}
	if err != nil {
		return true, err
	}
	if rest := c.reader.Bytes(); len(rest) > 0 {
		c.reader.Room(c.need(rest))
	}
	return false, nil
}

// A read is handled in parts, each under one hold of the lock. The memory that the messages of one
// part touch then stays in the CPU cache until they reach their receivers' engines. With a whole
// read of small messages it would not.
const (
	largestPart  = 8 << 10
	smallestPart = 4 << 10
)

// ExpectCopies adapts the size of the next parts to messages that have n copies each. Only the
// reader calls it.
func (c *Conn) ExpectCopies(n int) { c.part = max(largestPart/max(n, 1), smallestPart) }

// input handles the bytes of one read, part by part. The output is flushed after the last part.
func (c *Conn) input(p []byte) (used int, err error) {
	for more := true; more; {
		c.mu.Lock()
		var n int
		n, err = c.Engine.InputSome(p[used:], c.part)
		used += n
		more = err == nil && n >= c.part
		c.midRead = more
		if more {
			c.mu.Unlock()
			c.owner.AfterInput(true)
			continue
		}
		if c.guard != nil && errors.Is(err, engine.ErrAuthentication) {
			c.guard.Failed(c.netConn.RemoteAddr(), time.Now())
		}
		if err != nil && !c.Engine.Client() {
			c.Engine.DropSessions()
			c.withholdsOutput = true // The client's routes must be gone before its close is answered.
		}
		c.flush()
		work := c.owner.TakeWork()
		c.mu.Unlock()
		c.owner.AfterInput(false)
		if work != nil {
			work.Run()
		}
	}
	return used, err
}

// guarded waits until the guard allows the peer's login attempt to be checked. The reader calls it,
// and only the reader advances a server's engine before it has opened.
func (c *Conn) guarded() error {
	if c.guard == nil || !c.guesses() {
		return nil
	}
	err := c.guard.Wait(c.netConn.RemoteAddr(), c.quit)
	if err == io.EOF {
		return c.readError(err)
	}
	return err
}

// guesses reports whether the unread input may hold a password guess.
func (c *Conn) guesses() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.opened && c.Engine.Guesses(c.reader.Bytes())
}

// SetGuard makes a server end consult g before it checks a login. Call it before Serve.
func (c *Conn) SetGuard(g *Guard) { c.guard = g }

// readError returns why reading ended. A cause recorded by fail takes precedence over the socket's
// error.
func (c *Conn) readError(err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.cause != nil:
		return c.cause
	case err == nil || errors.Is(err, io.EOF):
		return io.EOF
	}
	return err
}

func (c *Conn) need(p []byte) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.Engine.Need(p)
}

const (
	// longestTick lets an idle connection free its buffers, however long its idle time-outs are.
	longestTick = 15 * time.Second

	// busyTick follows a tick that has found the connection busy, so that the end of a burst is soon noticed.
	busyTick = 2 * time.Second

	// tickGrid is the spacing of the instants at which long timers fire. Waking the process costs more
	// than a tick does, so the connections share their wake-ups.
	tickGrid = 250 * time.Millisecond
)

// scheduleTick sets the timer to fire within a time, and at most as early as the engine allows.
func (c *Conn) scheduleTick(within time.Duration) {
	within = min(within, longestTick)
	if within/engine.EarlyTickDivisor >= tickGrid {
		within -= time.Duration(time.Now().Add(within).UnixNano()) % tickGrid
	}
	c.timer.Reset(within)
}

// tick runs on the connection's timer. It enforces the handshake timeout, and later the idle
// timeouts.
func (c *Conn) tick() {
	c.mu.Lock()
	if c.over { // Serve ended while tick waited for the lock
		c.mu.Unlock()
		return
	}
	if !c.opened {
		c.fail(ErrHandshakeTimeout)
		c.mu.Unlock()
		return
	}
	next, err := c.Engine.Tick(time.Now())
	if c.writer.Idle() {
		c.shrink()
	} else {
		next = min(next, busyTick)
	}
	if err != nil {
		c.flush()
		c.fail(err)
		c.mu.Unlock()
		return
	}
	c.scheduleTick(next)
	c.Release()
}

// RestartHandshakeTimeout excuses the time for which the owner has kept a client's handshake waiting.
// It takes the lock.
func (c *Conn) RestartHandshakeTimeout() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.opened && !c.over {
		c.timer.Reset(HandshakeTimeout)
	}
}

func (c *Conn) shrink() {
	c.Engine.Shrink()
	if s, ok := c.owner.(Shrinker); ok {
		s.Shrink()
	}
}

// fail ends the connection from this side: it wakes the reader, which cleans up. It does nothing if
// the reader has already finished. The caller holds the lock.
func (c *Conn) fail(err error) {
	if c.over {
		return
	}
	if c.cause == nil {
		c.cause = err
		close(c.quit)
	}
	c.netConn.SetReadDeadline(time.Unix(1, 0))
}

// Abort ends the connection at once, with err as the cause.
func (c *Conn) Abort(err error) {
	c.mu.Lock()
	c.fail(err)
	c.mu.Unlock()
}

// AbortLocked is Abort for a caller that holds the lock.
func (c *Conn) AbortLocked(err error) { c.fail(err) }

// HangUpLocked ends the connection without a close frame, with err as the cause. Unlike an abort, it
// lets the last frames reach a peer that is still sending. The caller holds the lock.
func (c *Conn) HangUpLocked(err error) {
	c.hasHungUp = true
	c.Engine.HangUp()
	c.fail(err)
}

// closeWait is how long a peer may take to answer a close.
const closeWait = 2 * time.Second

// Close begins an orderly close. It sends a close with e, which may be nil, and gives the peer a
// short time to answer.
func (c *Conn) Close(e *engine.ConnectionError) {
	c.mu.Lock()
	c.CloseLocked(e)
	c.Release()
}

// CloseLocked is Close for a caller that holds the lock.
func (c *Conn) CloseLocked(e *engine.ConnectionError) {
	if !c.closing {
		c.closing = true
		c.Engine.Close(closeError(e))
		c.netConn.SetReadDeadline(time.Now().Add(closeWait))
	}
}
