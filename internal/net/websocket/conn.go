package websocket

import (
	"cmp"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/gobwas/ws"

	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/net/socket"
)

// Options configures a Conn. The zero value is usable.
type Options struct {
	// MaxMessage is the size limit of an incoming message, in bytes. A longer message closes the
	// connection with TooBig. 0 means 1 MiB.
	MaxMessage int

	// PingEvery is how long a peer may be silent before it is sent a ping. If it then stays silent
	// for PongWait, the connection fails with ErrSilent. Any bytes from the peer end the silence,
	// and time in which the owner does not read is not counted. 0 disables pings.
	PingEvery time.Duration
	PongWait  time.Duration // 0 means PingEvery

	// Mutex is the connection's lock. If it is nil, the Conn makes its own.
	Mutex *sync.Mutex

	// Line is the owner's send queue, which supplies the frames to write. If it is nil, only the
	// messages passed to Append are written.
	Line Line

	// Release, if not nil, is called instead of Unlock when the connection releases its lock.
	Release func()

	// Aborted, if not nil, is called with the lock held when the connection fails outside Next. An
	// owner that has paused reading should then call Next, which returns the cause.
	Aborted func()

	// Memory counts the buffers of long incoming messages, and the messages passed to Append. While
	// its budget is tight, Next reads a long message only in its turn. If it is nil, nothing is
	// counted.
	Memory *memory.Account
}

// MaxSpare is the capacity up to which a buffer that was written out is used again.
const MaxSpare = 256 << 10

// ErrSilent ends a connection whose peer answered no ping.
var ErrSilent = errors.New("websocket: ping timed out")

const (
	readSize   = 32 << 10 // the size of one read
	maxMessage = 1 << 20
	closeWait  = 2 * time.Second // how long the peer has to read our last bytes and answer a close
	lingerWait = 200 * time.Millisecond
)

// Message is what a peer sent. Data is valid until the next call of Next.
type Message struct {
	Text bool // the message is text, and was checked to be UTF-8
	Data []byte
}

// Conn is a WebSocket of whole messages. One goroutine calls Next, and finally End. Any goroutine
// may call the other methods.
type Conn struct {
	// Set at construction, never changed.
	netConn net.Conn
	client  bool // we mask, the peer does not
	options Options
	mu      *sync.Mutex

	// Owned by the reading goroutine.
	reader     socket.Reader
	intake     memory.Intake // counts in and whole
	used       int           // the size of the last message's frame, which is still in the buffer
	whole      *[]byte       // the fragments of the current message that have arrived
	wholeLen   int
	fragmented bool
	text       bool // the fragmented message is text
	err        error

	skip    func(head []byte, text bool) bool // see SetSkip
	skipped int64                             // bytes of the fragments of a message that is being discarded

	heard atomic.Bool // bytes have arrived since the last tick
	probe atomic.Pointer[probe]

	// Guarded by mu.
	writer  socket.Writer
	pending []byte       // frames from Append that the writer does not have yet
	kept    []byte       // the buffer that pending becomes next
	writing int          // the size of the former pending buffer that is being written
	meter   memory.Meter // counts pending and writing
	control control
	judging *judging
	cause   error // why this end is closing the connection
	timer   *time.Timer
	over    bool
}

// New returns a Conn for a connection whose handshake is done. already holds the bytes that were
// read beyond the handshake.
func New(nc net.Conn, already []byte, client bool, o Options) *Conn {
	o.MaxMessage = cmp.Or(o.MaxMessage, maxMessage)
	o.PongWait = cmp.Or(o.PongWait, o.PingEvery)
	c := &Conn{netConn: nc, client: client, options: o, mu: o.Mutex}
	if c.mu == nil {
		c.mu = &sync.Mutex{}
	}
	c.reader.Init(nc, readSize)
	c.reader.Push(already)
	c.intake.Account = o.Memory
	c.meter.Account = o.Memory
	c.writer.MaxSpare = MaxSpare
	c.writer.Init(nc, c.mu, c.source())
	if o.PingEvery > 0 {
		c.mu.Lock()
		c.timer = time.AfterFunc(o.PingEvery, c.tick)
		c.mu.Unlock()
	}
	return c
}

// RemoteAddr is the peer's address.
func (c *Conn) RemoteAddr() net.Addr { return c.netConn.RemoteAddr() }

// NetConn returns the underlying connection, which the caller must not read or write.
func (c *Conn) NetConn() net.Conn { return c.netConn }

// SetMaxMessage replaces Options.MaxMessage. Only the goroutine that calls Next may call it.
func (c *Conn) SetMaxMessage(bytes int) { c.options.MaxMessage = bytes }

// Next waits for a message, and answers pings and a close meanwhile. more reports that another
// whole message is already buffered. If it is false, the caller should flush its own output.
//
// An error is permanent. It is a *CloseError if the peer closed or violated the protocol, and
// io.EOF or io.ErrUnexpectedEOF if the peer disconnected without a close. It may also be ErrSilent,
// or the error passed to Abort.
//
// While Next waits for a silent peer, the connection holds no buffer. If the message came in one
// frame, Data is a slice of the read buffer.
func (c *Conn) Next() (m Message, more bool, err error) {
	if c.err != nil {
		return m, false, c.err
	}
	c.Done()
	for {
		done, err := c.frame(&m)
		if err != nil {
			return Message{}, false, c.fail(err)
		}
		if done {
			return m, c.another(), nil
		}
	}
}

// Done releases the memory of the last message, whose Data is then invalid. Next does that too, so
// an owner needs Done only before it waits for something else.
func (c *Conn) Done() {
	c.reader.Use(c.used)
	c.used = 0
	c.forget()
	if c.reader.Large() > 0 && (len(c.reader.Bytes()) == 0 || c.options.Memory.Tight()) {
		c.reader.Shrink()
	}
	c.intake.Finish(c.reader.Large())
}

// admit waits until the budget lets the buffers grow for a message of which size bytes are known.
// The length of a message in fragments is not known before its end.
func (c *Conn) admit(size int, whole bool) error {
	if size <= memory.Light {
		return nil
	}
	if !whole {
		size = c.options.MaxMessage
	}
	var cause error
	c.intake.Await(size, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		cause = c.cause
		return cause != nil
	})
	return cause
}

// count reports the size of the reader's buffers to the budget.
func (c *Conn) count() {
	size := c.reader.Large()
	if c.whole != nil {
		size += len(*c.whole)
	}
	c.intake.Set(size)
}

// frame processes one frame, or waits for more of it. done reports that m holds a whole message.
func (c *Conn) frame(m *Message) (done bool, err error) {
	b := c.reader.Bytes()
	var h ws.Header
	size, ok := parseHeader(b, &h)
	if ok {
		if err := checkHeader(&h, c.client, c.fragmented); err != nil {
			return false, err
		}
		if isTooLong := c.skipped > 0 || h.Length > int64(c.options.MaxMessage-c.wholeLen); isTooLong && !h.OpCode.IsControl() {
			return false, c.skipFrame(&h, size)
		}
		size += int(h.Length)
		if !h.OpCode.IsControl() && (len(b) < size || c.fragmented) {
			if err := c.admit(c.wholeLen+size, h.Fin && !c.fragmented); err != nil {
				return false, err
			}
		}
	}
	if len(b) < size {
		return false, c.fill(size)
	}
	payload := b[size-int(h.Length) : size]
	if h.Masked {
		ws.Cipher(payload, h.Mask, 0)
	}
	switch {
	case h.OpCode.IsControl():
		err := c.handleControl(h.OpCode, payload)
		c.reader.Use(size)
		return false, err
	case h.Fin && !c.fragmented:
		m.Text = h.OpCode == ws.OpText
		m.Data = payload
		c.used = size
	default:
		if !c.fragmented {
			c.text = h.OpCode == ws.OpText
		}
		c.gather(payload)
		c.reader.Use(size)
		c.fragmented = !h.Fin
		if c.fragmented {
			return false, nil
		}
		m.Text = c.text
		m.Data = (*c.whole)[:c.wholeLen]
	}
	if m.Text && !utf8.Valid(m.Data) {
		return false, &CloseError{Code: BadText, Text: "text is not UTF-8"}
	}
	return true, nil
}

// gather adds a fragment to the message. The caller has checked the total size.
func (c *Conn) gather(p []byte) {
	if need := c.wholeLen + len(p); c.whole == nil || need > len(*c.whole) {
		bigger := socket.Get(need)
		if c.whole != nil {
			copy(*bigger, (*c.whole)[:c.wholeLen])
			socket.Put(c.whole)
		}
		c.whole = bigger
		c.count()
	}
	c.wholeLen += copy((*c.whole)[c.wholeLen:], p)
}

// forget releases the buffer that gather allocated.
func (c *Conn) forget() {
	if c.whole != nil {
		socket.Put(c.whole)
		c.whole = nil
		c.wholeLen = 0
	}
}

// another reports whether a further whole message is already in the read buffer.
func (c *Conn) another() bool {
	for b := c.reader.Bytes()[c.used:]; ; {
		var h ws.Header
		size, ok := parseHeader(b, &h)
		if !ok || h.Length > int64(len(b)-size) {
			return false
		}
		if h.Fin && !h.OpCode.IsControl() {
			return true
		}
		b = b[size+int(h.Length):]
	}
}

func (c *Conn) fill(need int) error {
	c.reader.Room(need)
	c.count()
	var n int
	var err error
	if need > memory.Light {
		n, err = c.reader.FillFor(need)
	} else {
		n, err = c.reader.Fill()
	}
	switch {
	case n > 0:
		c.heard.Store(true)
		if p := c.probe.Swap(nil); p != nil {
			close(p.heard)
		}
		return nil
	case err == nil || errors.Is(err, io.EOF):
		if len(c.reader.Bytes()) > 0 || c.fragmented {
			return io.ErrUnexpectedEOF
		}
		return io.EOF
	}
	return err
}

// fail records why reading ended. If the peer is at fault, End notifies it later, after the owner's
// remaining output. An error passed to Abort takes precedence over the socket's error.
func (c *Conn) fail(err error) error {
	c.mu.Lock()
	if _, isClose := errors.AsType[*CloseError](err); !isClose && c.cause != nil {
		err = c.cause
	}
	c.err = err
	c.writer.Flush()
	c.release()
	return err
}

// handleControl handles a control frame.
func (c *Conn) handleControl(op ws.OpCode, p []byte) error {
	switch op {
	case ws.OpPing:
		c.mu.Lock()
		c.control.sendPong(p)
		c.writer.Flush()
		c.release()
	case ws.OpClose:
		ce := parseClose(p)
		if ce.Remote {
			c.mu.Lock()
			c.writer.Flush() // send earlier output before the close
			c.control.sendClose(ce.Code, "")
			c.mu.Unlock() // fail flushes
		}
		return ce
	}
	return nil
}

// tick runs on the timer. It sends a ping after one silent period, and aborts the connection after
// a second.
func (c *Conn) tick() {
	_, waited := c.Waiting()
	c.mu.Lock()
	if c.over {
		c.mu.Unlock()
		return
	}
	c.writer.Idle()
	c.kept = nil
	next := c.options.PingEvery
	switch {
	case c.heard.Swap(false) || !waited:
		c.control.asked = false
	case c.control.asked:
		c.abort(ErrSilent)
	default:
		c.control.sendPing()
		c.writer.Flush()
		next = c.options.PongWait
	}
	c.timer.Reset(next)
	c.release()
}

// probe is a wait for any bytes from the peer.
type probe struct{ heard chan struct{} }

// Probe sends a ping, and reports whether anything arrives from the peer within wait. The owner
// must be reading meanwhile.
func (c *Conn) Probe(wait time.Duration) bool {
	p := &probe{heard: make(chan struct{})}
	for !c.probe.CompareAndSwap(nil, p) {
		if other := c.probe.Load(); other != nil {
			p = other // concurrent calls share one probe
			break
		}
	}
	c.mu.Lock()
	over := c.over
	if !over {
		c.control.sendPing()
		c.writer.Flush()
	}
	c.release()
	if over {
		return false
	}
	t := time.NewTimer(wait)
	defer t.Stop()
	select {
	case <-p.heard:
		return true
	case <-t.C:
		c.probe.CompareAndSwap(p, nil)
		return false
	}
}

// Abort ends the connection at once. Next then returns err.
func (c *Conn) Abort(err error) {
	c.mu.Lock()
	c.abort(err)
	c.mu.Unlock()
}

func (c *Conn) abort(err error) {
	if c.over {
		return
	}
	if c.cause == nil {
		c.cause = err
	}
	c.netConn.SetReadDeadline(time.Unix(1, 0))
	if c.options.Aborted != nil {
		c.options.Aborted()
	}
}

// Close begins an orderly close. It sends a close frame after the pending output, and gives Next a
// short time to read the peer's answer.
func (c *Conn) Close(code int, text string) {
	c.mu.Lock()
	defer c.release()
	if c.over || c.control.closing {
		return
	}
	if c.cause == nil {
		c.cause = &CloseError{Code: code, Text: text}
	}
	c.writer.Flush() // send earlier output before the close
	c.control.sendClose(code, text)
	c.writer.Flush()
	c.netConn.SetReadDeadline(time.Now().Add(closeWait))
}

// End closes the socket. Call it after Next has returned an error, or when Next will not be called
// again.
//
// If no close frame was sent yet, End sends one. It reports the peer's violation if there was one,
// and otherwise code and text; a code of 0 sends nothing. End then gives the peer a moment to read,
// because if the peer is still sending, a TCP reset would overtake the frame.
func (c *Conn) End(code int, text string) {
	c.mu.Lock()
	if wrong, ok := errors.AsType[*CloseError](c.err); ok && !wrong.Remote {
		c.writer.Flush()
		code = wrong.Code
		text = wrong.Text
	}
	if code != 0 {
		c.control.sendClose(code, text)
	}
	c.writer.Flush()
	c.writer.Stop()
	c.over = true
	told := c.control.closing
	if c.timer != nil {
		c.timer.Stop()
	}
	c.release()
	c.netConn.SetWriteDeadline(time.Now().Add(closeWait))
	c.writer.Wait()
	if told {
		linger(c.netConn)
	}
	c.netConn.Close()
	c.forget()
	c.reader.Free()
	c.intake.Finish(0)
	c.mu.Lock()
	c.pending = nil
	c.writing = 0
	c.meter.Close()
	c.mu.Unlock()
}

// linger lets the last frame reach the peer before the socket is closed. A peer in the middle of an
// oversized message must finish sending it first, or a TCP reset overtakes our close frame. linger
// therefore discards incoming bytes for a limited time.
func linger(nc net.Conn) {
	half, ok := nc.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil {
		return
	}
	buf := socket.Get(readSize)
	defer socket.Put(buf)
	for end := time.Now().Add(closeWait); time.Now().Before(end); {
		nc.SetReadDeadline(time.Now().Add(lingerWait))
		if _, err := nc.Read(*buf); err != nil {
			return
		}
	}
}
