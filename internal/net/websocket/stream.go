package websocket

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/gobwas/ws"

	"github.com/fingerpost/fingerpost/internal/base/trust"
)

// Stream is a WebSocket as a stream of bytes: the concatenated payloads of its binary frames,
// regardless of frame boundaries (AMQP WebSocket binding 1.0, 2.1). It answers pings and the close
// (RFC 6455, 5). One goroutine reads, and others may write meanwhile.
type Stream struct {
	net.Conn
	Peer trust.Peer // describes the handshake that a server accepted; set before the first use

	client bool // we mask, the peer does not

	rmu sync.Mutex // guards the receiving side; Read and Close take it

	// Under rmu.
	reader     *bufio.Reader
	left       uint64 // the unread payload bytes of the current frame
	mask       [4]byte
	at         int  // the offset in the payload, for unmasking
	masked     bool // the current frame is masked
	fragmented bool // the last data frame was not the message's last
	rerr       error

	wmu   sync.Mutex // guards the sending side
	shut  bool       // a close has gone out: nothing may follow it
	frame []byte     // a client's buffer for a frame with its masked payload
	head  [ws.MaxHeaderSize]byte
	vec   [2][]byte
	parts net.Buffers

	pmu  sync.Mutex // guards pong; a leaf
	pong []byte     // the answer to the latest ping until it is sent; otherwise nil

	closing sync.Once
}

// The bounds of a Stream.
const (
	maxFrame    = 64 << 20         // a sanity limit in bytes; a frame is streamed, not buffered
	controlWait = 10 * time.Second // how long a pong or a close may take to send
	// maxSent is the largest payload of a frame that is sent. Qpid ProtonJ2's client accepts no more,
	// and servers that use Netty, such as Artemis, only one byte more.
	maxSent = 65535

	protocolHeaderSize = 8 // AMQP 1.0 part 2, 2.2
)

// NewStream returns a Stream for a connection whose handshake is done. already holds the bytes that
// were read beyond the handshake.
func NewStream(nc net.Conn, already []byte, client bool) *Stream {
	c := &Stream{Conn: nc, client: client}
	if len(already) == 0 {
		c.reader = bufio.NewReaderSize(nc, 4096)
	} else {
		c.reader = bufio.NewReaderSize(io.MultiReader(bytes.NewReader(already), nc), 4096)
	}
	return c
}

// Read reads the payload of data frames. It returns io.EOF after the peer's close.
func (c *Stream) Read(p []byte) (int, error) {
	c.rmu.Lock()
	defer c.rmu.Unlock()
	if len(p) == 0 {
		return 0, nil
	}
	for c.left == 0 {
		if c.rerr != nil {
			return 0, c.rerr
		}
		if err := c.nextFrame(); err != nil {
			return 0, c.readFailed(err)
		}
	}
	n, err := c.reader.Read(p[:min(uint64(len(p)), c.left)])
	if c.masked {
		ws.Cipher(p[:n], c.mask, c.at)
		c.at += n
	}
	c.left -= uint64(n)
	if n > 0 {
		return n, nil
	}
	return 0, unexpected(err)
}

// readFailed records a permanent error, and sends a close frame if the peer is at fault. A timeout
// is not permanent.
func (c *Stream) readFailed(err error) error {
	if own, ok := errors.AsType[*CloseError](err); ok {
		c.sendClose(own.Code, own.Text)
	}
	if t, ok := errors.AsType[net.Error](err); !ok || !t.Timeout() {
		c.rerr = err
	}
	return err
}

// nextFrame reads the header of a data frame, or handles a control frame.
func (c *Stream) nextFrame() error {
	h, size, err := c.peekHeader()
	if err != nil {
		return err
	}
	if err := c.check(h); err != nil {
		return err
	}
	if h.OpCode.IsControl() {
		// Peek at the whole frame, so that a timeout in the middle consumes nothing.
		frame, err := c.reader.Peek(size + int(h.Length))
		if err != nil {
			return unexpected(err)
		}
		var payload [maxControl]byte
		body := payload[:copy(payload[:], frame[size:])]
		c.reader.Discard(len(frame))
		if h.Masked {
			ws.Cipher(body, h.Mask, 0)
		}
		return c.control(h.OpCode, body)
	}
	c.reader.Discard(size)
	c.fragmented = !h.Fin
	c.left = uint64(h.Length)
	c.mask = h.Mask
	c.masked = h.Masked
	c.at = 0
	return nil
}

// peekHeader parses the header of the next frame without consuming it, so that a timeout loses
// nothing.
func (c *Stream) peekHeader() (h ws.Header, size int, err error) {
	var b []byte
	for ok := false; !ok; {
		size, ok = parseHeader(b, &h)
		if ok {
			break
		}
		if b, err = c.reader.Peek(size); err != nil {
			if len(b) > 0 {
				err = unexpected(err)
			}
			return h, 0, err
		}
	}
	return h, size, nil
}

// check validates a frame header, and also refuses text frames and huge frames.
func (c *Stream) check(h ws.Header) error {
	if err := checkHeader(&h, c.client, c.fragmented); err != nil {
		return err
	}
	switch {
	case h.Length > maxFrame:
		return &CloseError{Code: TooBig, Text: fmt.Sprintf("a frame of more than %d bytes", maxFrame)}
	case h.OpCode == ws.OpText:
		return &CloseError{Code: BadKind, Text: "expected binary frames"}
	}
	return nil
}

// control answers a ping and a close.
func (c *Stream) control(op ws.OpCode, body []byte) error {
	switch op {
	case ws.OpPing:
		c.pmu.Lock()
		c.pong = append(make([]byte, 0, len(body)), body...)
		c.pmu.Unlock()
		return c.sendPong()
	case ws.OpClose:
		ce := parseClose(body)
		if !ce.Remote {
			return ce
		}
		code := ce.Code
		if code == NoCode {
			code = Normal
		}
		c.sendClose(code, "")
		return io.EOF
	}
	return nil
}

// sendPong sends the answer to the latest ping. If another goroutine is writing, that goroutine
// sends the answer, and the reader does not wait.
func (c *Stream) sendPong() error {
	for {
		c.pmu.Lock()
		waits := c.pong != nil
		c.pmu.Unlock()
		if !waits || !c.wmu.TryLock() {
			return nil
		}
		err := c.writePong()
		c.wmu.Unlock()
		if err != nil {
			return err
		}
	}
}

// writePong writes the pending pong, if any. The caller holds wmu.
func (c *Stream) writePong() error {
	c.pmu.Lock()
	body := c.pong
	c.pong = nil
	c.pmu.Unlock()
	if body == nil || c.shut {
		return nil
	}
	return c.writeControl(ws.OpPong, body)
}

// writeControl writes a control frame. A deadline limits the wait for a peer that does not read.
// The caller holds wmu.
func (c *Stream) writeControl(op ws.OpCode, body []byte) error {
	c.Conn.SetWriteDeadline(time.Now().Add(controlWait))
	_, err := c.writeFrame(op, body)
	c.Conn.SetWriteDeadline(time.Time{})
	return err
}

// Write sends p as one binary frame, or as several if it is large. A client's protocol header gets a
// frame of its own, since a server may read it as one message. After a close Write fails with net.ErrClosed.
func (c *Stream) Write(p []byte) (n int, err error) {
	c.wmu.Lock()
	if c.shut {
		c.wmu.Unlock()
		return 0, net.ErrClosed
	}
	for isFirst := true; err == nil && (isFirst || n < len(p)); isFirst = false {
		rest := p[n:min(len(p), n+maxSent)]
		sent := 0
		// Other data that happens to begin with "AMQP" is split too, which does no harm.
		if c.client && bytes.HasPrefix(rest, []byte("AMQP")) {
			rest = rest[:min(len(rest), protocolHeaderSize)]
		}
		sent, err = c.writeFrame(ws.OpBinary, rest)
		n += sent
	}
	c.wmu.Unlock()
	if err == nil {
		err = c.sendPong()
	}
	return n, err
}

// writeFrame writes one whole frame, and returns how many payload bytes were written. The caller
// holds wmu.
func (c *Stream) writeFrame(op ws.OpCode, p []byte) (int, error) {
	head := appendHeader(c.head[:0], op, len(p), c.client)
	if !c.client {
		c.vec = [2][]byte{head, p}
		c.parts = c.vec[:]
		n, err := c.parts.WriteTo(c.Conn)
		c.vec = [2][]byte{}
		return max(int(n)-len(head), 0), err
	}
	mask := newMask()
	c.frame = append(append(append(c.frame[:0], head...), mask[:]...), p...)
	ws.Cipher(c.frame[len(head)+len(mask):], mask, 0)
	n, err := c.Conn.Write(c.frame)
	return max(n-len(head)-len(mask), 0), err
}

// sendClose sends a close, once; nothing may follow it.
func (c *Stream) sendClose(code int, text string) {
	c.closing.Do(func() {
		// The deadline unblocks a writer that holds wmu while the peer does not read.
		c.Conn.SetWriteDeadline(time.Now().Add(controlWait))
		c.wmu.Lock()
		defer c.wmu.Unlock()
		c.shut = true
		c.writeControl(ws.OpClose, closeBody(code, text))
	})
}

// Close sends a close frame, unless one was sent, and closes the connection. It gives the peer a
// moment to read, because if the peer is still sending, a TCP reset would overtake the frame. A
// concurrent Read gets the bytes that have arrived, and then an error.
func (c *Stream) Close() error {
	// The deadline soon unblocks a writer that holds wmu.
	c.Conn.SetWriteDeadline(time.Now().Add(time.Second))
	c.closing.Do(func() {
		if c.wmu.TryLock() { // Otherwise a writer is stuck, and the peer would not read the frame.
			c.shut = true
			c.Conn.SetWriteDeadline(time.Now().Add(time.Second))
			c.writeFrame(ws.OpClose, closeBody(Normal, ""))
			c.wmu.Unlock()
		}
	})
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
		c.Conn.SetReadDeadline(time.Now().Add(lingerWait))
		c.discard()
	}
	return c.Conn.Close()
}

// discard drops incoming bytes. It first waits for a concurrent Read, which would otherwise lose
// bytes and mistake the rest of a frame for the next header.
func (c *Stream) discard() {
	c.rmu.Lock()
	defer c.rmu.Unlock()
	c.left = 0
	c.rerr = net.ErrClosed
	io.CopyN(io.Discard, c.Conn, 256<<10)
}

func unexpected(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// NetConn returns the connection that carries the WebSocket.
func (s *Stream) NetConn() net.Conn { return s.Conn }
