package socket

import (
	"net"
	"slices"
	"sync"
	"syscall"
)

// Source supplies the bytes for a Writer. Its methods are called with the lock held, and only
// Release may unlock it.
type Source interface {
	// Output returns the next bytes to write, or nil if there are none. spare is an empty buffer to
	// append them to. If Output returns another buffer, that buffer becomes the next spare.
	Output(spare []byte) []byte

	// Wrote reports that the socket has accepted n more bytes.
	Wrote(n int)

	// Failed reports that writing failed. Nothing more is written.
	Failed(err error)

	// Release unlocks the lock, and does whatever else the lock's owner does on unlocking. The
	// Writer's goroutine calls it with the lock held.
	Release()
}

// Trimmer is a Source that can take back output that the socket has not begun to send.
type Trimmer interface {
	// Trim receives the part of an Output that the socket did not accept. It returns how many of
	// those bytes must still be written, from 1 to len(rest). The Source takes the other bytes
	// back, and may output them later or never.
	Trim(rest []byte) int
}

// Writer is the sending side of a connection. It writes one buffer while the Source fills another.
// Flush writes as much as the socket accepts at once. A goroutine writes the rest, and lives only
// while the peer is slower than we are. The lock guards all fields.
type Writer struct {
	// MaxSpare is the capacity of the largest buffer that is reused as a spare, or 0 for no limit.
	// Set it before the first Flush.
	MaxSpare int

	netConn net.Conn
	raw     syscall.RawConn // nil if bytes do not go straight to a socket, as with TLS
	below   *belowTLS       // nil unless netConn is TLS over BelowTLS
	mu      *sync.Mutex
	src     Source
	trimmer Trimmer // src, if it is a Trimmer
	writeFn func(uintptr) bool

	tried       []byte // argument and results of writeOnce
	transferred int
	err         error
	spare       []byte // an empty buffer for the next Output
	out         []byte // the buffer that is being written
	rest        []byte // the unwritten part of out; owned by the goroutine
	// sealed is how many bytes at the start of rest are already encrypted and buffered in below.
	sealed  int
	running bool // the goroutine owns the socket's sending side
	over    bool // Stop was called
	written int  // the bytes written since the last call of Idle
	writers sync.WaitGroup
}

// Init makes w write the output of src to nc. mu is the lock.
func (w *Writer) Init(nc net.Conn, mu *sync.Mutex, src Source) {
	w.netConn = nc
	w.raw = Raw(nc)
	w.mu = mu
	w.src = src
	w.trimmer, _ = src.(Trimmer)
	w.writeFn = w.writeOnce
	w.below = belowOf(nc)
	if w.below != nil {
		w.below.setNeverWaits(true)
	}
}

// Flush writes as much of the source's output as the socket accepts, and starts the goroutine for
// the rest. The caller holds the lock.
func (w *Writer) Flush() {
	if w.running || w.over || !w.try() {
		return
	}
	w.running = true
	w.writers.Add(1)
	go w.run()
}

// try writes until the source has no more output or the socket is full. It reports whether w.rest
// remains to be written. The caller holds the lock.
func (w *Writer) try() (more bool) {
	for {
		out := w.src.Output(w.spare)
		if out == nil {
			return false
		}
		w.spare = nil
		w.written += len(out)
		n := w.write(out)
		if n > 0 {
			w.src.Wrote(n) // may let the source produce more
		}
		if n < len(out) {
			rest := out[n:]
			if w.trimmer != nil && w.raw != nil {
				if keep := w.trimmer.Trim(rest); keep < len(rest) {
					// The source still uses the rest of the buffer, so it cannot become a spare.
					w.out = nil
					w.rest = rest[:keep]
					return true
				}
			}
			w.out = out
			w.rest = rest
			return true
		}
		w.keep(out)
	}
}

// keep makes a fully written buffer the next spare.
func (w *Writer) keep(b []byte) {
	if w.MaxSpare == 0 || cap(b) <= w.MaxSpare {
		w.spare = b[:0]
	}
}

// write tries a write that does not wait.
func (w *Writer) write(b []byte) int {
	if w.below != nil {
		return w.writeTLS(b)
	}
	if w.raw == nil {
		return 0
	}
	w.tried = b
	err := w.raw.Write(w.writeFn)
	w.tried = nil
	if err != nil || w.err != nil {
		return 0 // the goroutine gets the error again, or waits if the socket is full
	}
	return max(w.transferred, 0)
}

func (w *Writer) writeOnce(fd uintptr) bool {
	w.transferred, w.err = write(int(fd), w.tried)
	return true
}

// writeTLS encrypts piece by piece until the socket is full. A piece counts as written only when the
// kernel has all of it.
func (w *Writer) writeTLS(b []byte) (written int) {
	for written < len(b) {
		n, err := w.netConn.Write(b[written:min(len(b), written+tlsPiece)])
		if err != nil {
			break // The error is permanent, so the goroutine gets it too.
		}
		if w.below.hasKept() {
			w.sealed = n
			break
		}
		written += n
	}
	return written
}

// writeRest blocks until the socket has accepted all of w.rest. The goroutine calls it without the
// lock.
func (w *Writer) writeRest() error {
	if w.below == nil {
		_, err := w.netConn.Write(w.rest)
		return err
	}
	rest := w.rest[w.sealed:]
	w.sealed = 0
	for piece := range slices.Chunk(rest, tlsPiece) {
		if err := w.below.drain(); err != nil {
			return err
		}
		if _, err := w.netConn.Write(piece); err != nil {
			return err
		}
	}
	return w.below.drain()
}

// run is the goroutine. It is started by Flush alone and waited for by Wait.
func (w *Writer) run() {
	defer w.writers.Done()
	for more := true; more; {
		err := w.writeRest()
		w.mu.Lock()
		if err != nil {
			w.src.Failed(err) // running stays true: nothing more is written
			w.mu.Unlock()
			return
		}
		if w.out != nil {
			w.keep(w.out)
		}
		n := len(w.rest)
		w.out = nil
		w.rest = nil
		w.src.Wrote(n)
		more = w.try()
		w.running = more
		w.src.Release()
	}
}

// idleBytes is how much a connection may write between two calls of Idle and still count as idle.
// It allows for heartbeats and a handshake.
const idleBytes = 2 << 10

// Idle reports whether almost nothing was written since the last call, and if so releases the spare
// buffer. Call it from a timer, with the lock held.
func (w *Writer) Idle() (idle bool) {
	idle = w.written <= idleBytes
	if idle {
		w.spare = nil
	}
	w.written = 0
	return idle
}

// Stop makes Flush write nothing more. A running goroutine continues. The caller holds the lock.
func (w *Writer) Stop() { w.over = true }

// Wait waits for the goroutine to end, after Stop. A write deadline bounds the wait. From then on,
// writes to the connection may block again, so that TLS's closing alert is not lost.
func (w *Writer) Wait() {
	w.writers.Wait()
	if w.below != nil {
		w.below.setNeverWaits(false)
	}
}
