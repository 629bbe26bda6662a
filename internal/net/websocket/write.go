package websocket

import (
	"encoding/binary"
	"unicode/utf8"

	"github.com/gobwas/ws"

	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/net/socket"
)

// Line is an owner's send queue. Its methods are called with the lock held.
type Line interface {
	// Output returns the next frames, made by AppendFrame or similar, or nil if there are none.
	// spare is an empty buffer to append them to. If Output returns another buffer, that buffer
	// becomes the next spare, unless it is larger than MaxSpare.
	Output(spare []byte) []byte

	// Wrote reports that the socket accepted n more bytes of the output, in order. The connection's
	// own frames are not counted.
	Wrote(n int)
}

// Trimmer is a Line that can take back output that the socket has not begun to send. Trim receives
// the bytes from the last Wrote to the end of the last Output. It returns how many of them must
// still be written, which is at least 1 and includes the rest of any partly written frame.
type Trimmer = socket.Trimmer

// Lock takes the connection's lock.
func (c *Conn) Lock() { c.mu.Lock() }

// Unlock releases the connection's lock, and writes nothing.
func (c *Conn) Unlock() { c.mu.Unlock() }

// Flush writes the pending output. A goroutine writes whatever the socket does not accept at once.
// The caller holds the lock.
func (c *Conn) Flush() { c.writer.Flush() }

// Client reports whether this is the client end, which masks its frames.
func (c *Conn) Client() bool { return c.client }

// Append queues a message, which the next Flush writes. The caller holds the lock.
//
// Append is meant for connections without a Line. Pending reports how much is queued.
func (c *Conn) Append(text bool, payload []byte) {
	c.pending = appendFrame(c.buffer(), kind(text), payload, c.client)
	c.countPending()
}

// AppendWith is like Append, but write appends the payload directly to the buffer.
func (c *Conn) AppendWith(text bool, write func([]byte) []byte) {
	b, at := BeginFrame(c.buffer(), c.client)
	c.pending = EndFrame(write(b), at, text, c.client)
	c.countPending()
}

// buffer returns the pending messages, or the kept buffer if there are none.
func (c *Conn) buffer() []byte {
	if c.pending == nil {
		c.pending = c.kept[:0]
		c.kept = nil
	}
	return c.pending
}

// Pending returns how many bytes from Append the writer has not started on. The caller holds the
// lock.
func (c *Conn) Pending() int { return len(c.pending) }

// Held returns the memory of all messages from Append that the socket has not accepted yet. The
// caller holds the lock.
func (c *Conn) Held() int { return memory.SizeOf(c.pending) + c.writing }

func (c *Conn) countPending() { c.meter.Set(c.Held()) }

func (c *Conn) release() {
	if c.options.Release != nil {
		c.options.Release()
		return
	}
	c.mu.Unlock()
}

func kind(text bool) ws.OpCode {
	if text {
		return ws.OpText
	}
	return ws.OpBinary
}

// AppendFrame appends a message to b as one frame. client says whether the client end sends it.
// payload must not overlap b.
func AppendFrame(b []byte, text bool, payload []byte, client bool) []byte {
	return appendFrame(b, kind(text), payload, client)
}

// AppendHeader appends the header of an unmasked single-frame message of n bytes, as a server sends
// it.
func AppendHeader(b []byte, text bool, n int) []byte { return appendHeader(b, kind(text), n, false) }

// BeginFrame reserves space in b for a frame header. The caller appends the payload, and then
// passes at to EndFrame, which writes the header.
func BeginFrame(b []byte, client bool) (_ []byte, at int) {
	at = len(b)
	if client {
		return append(b, 0, 0, 0, 0, 0, 0, 0, 0), at
	}
	return append(b, 0, 0, 0, 0), at
}

// EndFrame turns the bytes appended since BeginFrame into a frame. A payload shorter than 126
// bytes, or of 64 KiB or more, is moved by a few bytes.
func EndFrame(b []byte, at int, text, client bool) []byte {
	from := at + 4
	if client {
		from += 4
	}
	n := len(b) - from
	var head [ws.MaxHeaderSize]byte
	h := appendHeader(head[:0], kind(text), n, client)
	if client {
		m := newMask()
		ws.Cipher(b[from:], m, 0)
		h = append(h, m[:]...)
	}
	switch to := at + len(h); {
	case to < from:
		copy(b[to:], b[from:])
		b = b[:to+n]
	case to > from:
		b = append(b, h[:to-from]...) // any bytes
		copy(b[to:], b[from:from+n])
	}
	copy(b[at:], h)
	return b
}

// control holds the pending control frames, which the connection sends by itself.
type control struct {
	pong    []byte // the answer to the latest ping; valid if pongs is true
	pongs   bool
	ping    bool
	asked   bool // a ping was sent and nothing has come since
	close   []byte
	closing bool // nothing but close may follow
	closed  bool // the close frame was given to the writer
}

func (k *control) sendPong(p []byte) {
	k.pong = append(k.pong[:0], p...)
	k.pongs = true
}

func (k *control) sendPing() {
	k.ping = true
	k.asked = true
}

// sendClose queues a close frame. Later calls do nothing.
func (k *control) sendClose(code int, text string) {
	if k.closing {
		return
	}
	k.closing = true
	if code != NoCode {
		k.close = closeBody(code, text)
	}
}

// closeBody returns the payload of a close frame. A text that is too long is cut at a character
// boundary.
func closeBody(code int, text string) []byte {
	for len(text) > maxControl-2 || !utf8.ValidString(text) {
		text = text[:min(len(text)-1, maxControl-2)]
	}
	return append(binary.BigEndian.AppendUint16(nil, uint16(code)), text...)
}

// output appends the pending control frames to b.
func (k *control) output(b []byte, client bool) []byte {
	if k.pongs {
		b = appendFrame(b, ws.OpPong, k.pong, client)
	}
	if k.ping && !k.closing {
		b = appendFrame(b, ws.OpPing, nil, client)
	}
	if k.closing && !k.closed {
		b = appendFrame(b, ws.OpClose, k.close, client)
		k.closed = true
	}
	k.pongs = false
	k.ping = false
	return b
}

// source supplies the writer with the connection's own frames and the owner's frames, in separate
// buffers.
type source struct {
	*Conn
	own bool // the last Output is not the Line's
}

// trimmer is the source for a Line that implements Trimmer.
type trimmer struct{ source }

func (c *Conn) source() socket.Source {
	if _, ok := c.options.Line.(Trimmer); ok {
		return &trimmer{source{Conn: c}}
	}
	return &source{Conn: c}
}

func (s *source) Output(spare []byte) []byte {
	s.writing = 0 // the socket has taken the previous output
	s.countPending()
	k := &s.control
	if k.closing && !k.closed && len(s.pending) > 0 { // earlier messages go before the close
		return s.said(spare)
	}
	if !k.closed && (k.pongs || k.ping || k.closing) {
		if out := k.output(spare, s.client); len(out) > 0 {
			s.own = true
			return out
		}
	}
	if s.control.closing {
		return nil
	}
	s.own = s.options.Line == nil || len(s.pending) > 0
	if !s.own {
		return s.options.Line.Output(spare)
	}
	if len(s.pending) == 0 {
		return nil
	}
	return s.said(spare)
}

// said returns the frames that Append has queued.
func (s *source) said(spare []byte) []byte {
	out := s.pending
	s.own = true
	s.pending = nil
	s.kept = spare
	s.writing = memory.SizeOf(out)
	return out
}

func (s *source) Wrote(n int) {
	if !s.own {
		s.options.Line.Wrote(n)
	}
}

func (s *source) Failed(err error) {
	if s.control.closed { // The peer may disconnect after our close frame.
		return
	}
	s.abort(err)
}

func (s *source) Release() { s.release() }

func (t *trimmer) Trim(rest []byte) int {
	if t.own {
		return len(rest)
	}
	return t.options.Line.(Trimmer).Trim(rest)
}
