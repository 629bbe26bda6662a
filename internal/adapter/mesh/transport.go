package mesh

import (
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/net/silence"
	"github.com/fingerpost/fingerpost/internal/net/socket"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// transport carries whole messages. One goroutine calls next, and finally end. Any goroutine may
// call the other methods.
type transport interface {
	// next waits for a message, valid until the next call. more means that another is buffered.
	next() (data []byte, text, more bool, err error)
	remote() net.Addr
	name() string // the transport's name, as shown to operators
	end()         // closes the connection after next has failed

	Lock()
	Unlock()
	append(text bool, message []byte) // requires the lock
	Flush()                           // requires the lock
	Pending() int                     // requires the lock; returns the unwritten bytes
	Held() int                        // requires the lock; returns the memory of all output

	Abort(err error)
	close(code int, text string) // closes gracefully; code is for WebSocket
}

// webTransport is a WebSocket. Binary messages are CBOR, and text messages are JSON.
type webTransport struct{ *websocket.Conn }

func (t webTransport) next() (data []byte, text, more bool, err error) {
	m, more, err := t.Next()
	return m.Data, m.Text, more, err
}
func (t webTransport) remote() net.Addr                 { return t.RemoteAddr() }
func (t webTransport) append(text bool, message []byte) { t.Append(text, message) }
func (t webTransport) close(code int, text string)      { t.Close(code, text) }
func (t webTransport) end()                             { t.End(0, "") }

const tcpReadSize = 32 << 10

// tcpTransport is a TCP or TLS connection that carries CBOR messages with length headers.
type tcpTransport struct {
	netConn net.Conn
	watch   *silence.Watch // belongs to the clock; nil until the peer is judged

	// The reader owns these fields.
	limit  int
	skip   func(head []byte, text bool) bool
	reader socket.Reader
	intake memory.Intake // charges in to the budget
	used   int
	token  amqpToken // set if the socket stays open for AMQP

	sync.Mutex // guards the fields below
	writer     socket.Writer
	pending    []byte
	kept       []byte
	writing    int          // the memory of the output being written
	meter      memory.Meter // charges pending and writing to the budget
	cause      error
}

func newTCPTransport(nc net.Conn, o *Options) *tcpTransport {
	t := &tcpTransport{netConn: nc, limit: o.MaxMessage}
	t.reader.Init(nc, tcpReadSize)
	t.intake.Account = o.memory
	t.meter.Account = o.memory
	t.writer.MaxSpare = websocket.MaxSpare
	t.writer.Init(nc, &t.Mutex, (*tcpSource)(t))
	return t
}

func (t *tcpTransport) remote() net.Addr { return t.netConn.RemoteAddr() }

func (t *tcpTransport) NetConn() net.Conn { return t.netConn }

func (t *tcpTransport) Waiting() (read uint32, isWaiting bool) { return t.reader.Waiting() }

func (t *tcpTransport) SetMaxMessage(bytes int) { t.limit = bytes }

// SetSkip sets the handler for oversized messages, like the method of the same name on a WebSocket.
func (t *tcpTransport) SetSkip(f func(head []byte, text bool) bool) { t.skip = f }

func (t *tcpTransport) next() (data []byte, text, more bool, err error) {
	t.reader.Use(t.used)
	t.used = 0
	if t.reader.Large() > 0 && (len(t.reader.Bytes()) == 0 || t.intake.Account.Tight()) {
		t.reader.Shrink()
	}
	t.intake.Finish(t.reader.Large())
	for {
		b := t.reader.Bytes()
		size, n, ok, err := wire.ParseTCPHeader(b, t.limit)
		if err != nil {
			if err := t.skipMessage(err); err != nil {
				return nil, false, false, err
			}
			continue
		}
		if ok && len(b) >= size+n {
			t.used = size + n
			return b[size : size+n], false, t.another(), nil
		}
		if got, err := t.fill(size + n); got == 0 {
			return nil, false, false, t.failed(err)
		}
	}
}

// skipMessage discards a message whose header was refused, if its only fault is its size and t.skip
// agrees.
func (t *tcpTransport) skipMessage(refusal error) error {
	size, n, _, err := wire.ParseTCPHeader(t.reader.Bytes(), websocket.MaxSkipped)
	if err != nil || t.skip == nil {
		return refusal
	}
	need := size + min(n, websocket.HeadBytes)
	for len(t.reader.Bytes()) < need {
		if got, err := t.fill(need); got == 0 {
			return t.failed(err)
		}
	}
	if !t.skip(t.reader.Bytes()[size:need], false) {
		return refusal
	}
	for left := size + n; left > 0; {
		if len(t.reader.Bytes()) == 0 {
			if got, err := t.fill(1); got == 0 {
				return t.failed(err)
			}
		}
		part := min(left, len(t.reader.Bytes()))
		t.reader.Use(part)
		left -= part
	}
	return nil
}

// fill reads more of a message of need bytes. A large message waits for the memory budget.
func (t *tcpTransport) fill(need int) (int, error) {
	if !t.intake.Await(need, t.isAborted) {
		return 0, errClosed
	}
	t.reader.Room(need)
	t.intake.Set(t.reader.Large())
	if need > memory.Light {
		return t.reader.FillFor(need)
	}
	return t.reader.Fill()
}

func (t *tcpTransport) isAborted() bool {
	t.Lock()
	defer t.Unlock()
	return t.cause != nil
}

// another reports whether a complete message is buffered.
func (t *tcpTransport) another() bool {
	b := t.reader.Bytes()[t.used:]
	size, n, ok, err := wire.ParseTCPHeader(b, t.limit)
	return err != nil || (ok && len(b) >= size+n)
}

func (t *tcpTransport) failed(err error) error {
	t.Lock()
	defer t.Unlock()
	switch {
	case t.cause != nil:
		return t.cause
	case (err == nil || errors.Is(err, io.EOF)) && len(t.reader.Bytes()) > 0:
		return io.ErrUnexpectedEOF
	case err == nil:
		return io.EOF
	}
	return err
}

func (t *tcpTransport) append(_ bool, message []byte) {
	if t.pending == nil {
		t.pending = t.kept[:0]
		t.kept = nil
	}
	t.pending = append(wire.AppendTCPHeader(t.pending, len(message)), message...)
	t.meter.Set(t.Held())
}

func (t *tcpTransport) Flush()       { t.writer.Flush() }
func (t *tcpTransport) Pending() int { return len(t.pending) }
func (t *tcpTransport) Held() int    { return memory.SizeOf(t.pending) + t.writing }

func (t *tcpTransport) Abort(err error) {
	t.Lock()
	defer t.Unlock()
	t.abort(err)
}

func (t *tcpTransport) abort(err error) {
	if t.cause == nil {
		t.cause = err
	}
	t.netConn.SetReadDeadline(time.Unix(1, 0))
}

const closeWait = 2 * time.Second // limits the wait for the last write

func (t *tcpTransport) close(int, string) {
	t.Lock()
	defer t.Unlock()
	t.writer.Flush()
	t.abort(errClosed)
}

func (t *tcpTransport) end() {
	t.Lock()
	t.writer.Flush()
	t.writer.Stop()
	t.Unlock()
	t.netConn.SetWriteDeadline(time.Now().Add(closeWait))
	t.writer.Wait()
	if t.token == (amqpToken{}) {
		t.netConn.Close()
	}
	t.reader.Free()
	t.intake.Finish(0)
	t.Lock()
	t.pending = nil
	t.meter.Close()
	t.Unlock()
}

var errClosed = errors.New("the router closed the connection")

// tcpSource is the view of a transport that its socket.Writer uses.
type tcpSource tcpTransport

func (s *tcpSource) Output(spare []byte) []byte {
	s.writing = memory.SizeOf(s.pending) // the socket has taken the previous output
	s.meter.Set(s.writing)
	if len(s.pending) == 0 {
		return nil
	}
	out := s.pending
	s.pending = nil
	s.kept = spare
	return out
}
func (s *tcpSource) Wrote(int)        {}
func (s *tcpSource) Failed(err error) { (*tcpTransport)(s).abort(err) }
func (s *tcpSource) Release()         { s.Mutex.Unlock() }
