package socket

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
)

// BelowTLS returns a socket for tls.Client or tls.Server, through which a Writer can write TLS
// without a goroutine. Until a Writer uses it, it behaves like nc. If nc is not a socket, BelowTLS
// returns nc.
func BelowTLS(nc net.Conn) net.Conn {
	raw := Raw(nc)
	if raw == nil {
		return nc
	}
	b := &belowTLS{Conn: nc, raw: raw}
	b.readFn = b.readOnce
	b.writeFn = b.writeOnce
	return b
}

// belowOf returns the result of BelowTLS that carries a TLS connection, or nil.
func belowOf(nc net.Conn) *belowTLS {
	t, ok := nc.(*tls.Conn)
	if !ok {
		return nil
	}
	b, _ := t.NetConn().(*belowTLS)
	return b
}

// belowTLS buffers the bytes that the kernel does not accept, because crypto/tls cannot continue a
// partial write.
//
// It also buffers writes that the reading goroutine causes, such as the answer to a key update.
// That goroutine would otherwise block while holding the lock that every write of the TLS
// connection needs. Its bytes are sent with the Writer's next write.
type belowTLS struct {
	net.Conn
	raw             syscall.RawConn
	readFn, writeFn func(uintptr) bool

	in transferCall // crypto/tls reads under a lock of its own

	mu         sync.Mutex // guards what follows; a leaf, and never held during a wait
	out        transferCall
	neverWaits bool   // a Writer has the connection
	kept       []byte // buffered bytes, which follow any that drain is writing
	isDraining bool
	err        error // bytes were lost, so no more may follow
}

// transferCall holds the argument and the results of a read or a write, so that neither allocates.
type transferCall struct {
	buffer      []byte
	transferred int
	err         error
}

const (
	// tlsPiece is how much a Writer encrypts at a time. At most one piece is buffered.
	tlsPiece = 64 << 10

	// maxKept is reached only by a peer that demands key updates and does not read.
	maxKept = 4 * tlsPiece
)

var errNotRead = errors.New("the peer does not read the answers to its TLS messages")

// NetConn returns the socket, for Lowest.
func (b *belowTLS) NetConn() net.Conn { return b.Conn }

func (b *belowTLS) Read(p []byte) (int, error) {
	b.in.buffer = p
	err := b.raw.Read(b.readFn)
	b.in.buffer = nil
	switch {
	case err != nil:
		return 0, err
	case b.in.err != nil:
		return 0, b.in.err
	case b.in.transferred == 0 && len(p) > 0:
		return 0, io.EOF
	}
	return b.in.transferred, nil
}

func (b *belowTLS) readOnce(fd uintptr) bool {
	for {
		b.in.transferred, b.in.err = read(int(fd), b.in.buffer)
		if b.in.err != syscall.EINTR {
			return b.in.err != syscall.EAGAIN
		}
	}
}

func (b *belowTLS) Write(p []byte) (int, error) {
	mayWait, err := b.writeOrKeep(p)
	if err == nil && mayWait {
		err = b.drain()
	}
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

// writeOrKeep writes without waiting, and buffers the rest. If the write fails, it buffers all
// bytes, and drain reports the error.
func (b *belowTLS) writeOrKeep(p []byte) (mayWait bool, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.err == nil && len(b.kept) > maxKept {
		b.err = errNotRead
	}
	if b.err != nil {
		return false, b.err
	}
	if len(b.kept) == 0 && !b.isDraining {
		b.out = transferCall{buffer: p}
		b.raw.Write(b.writeFn)
		p = p[max(b.out.transferred, 0):]
		b.out.buffer = nil
	}
	b.kept = append(b.kept, p...)
	return !b.neverWaits, nil
}

func (b *belowTLS) writeOnce(fd uintptr) bool {
	b.out.transferred, b.out.err = write(int(fd), b.out.buffer)
	return true
}

// drain waits until the kernel has accepted all buffered bytes. Only one goroutine may call it at a
// time.
func (b *belowTLS) drain() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.kept) > 0 && b.err == nil {
		p := b.kept
		b.kept = nil
		b.isDraining = true
		b.mu.Unlock()
		_, err := b.Conn.Write(p)
		b.mu.Lock()
		b.isDraining = false
		if err != nil {
			b.err = err
		}
	}
	return b.err
}

func (b *belowTLS) hasKept() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.kept) > 0
}

func (b *belowTLS) setNeverWaits(never bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.neverWaits = never
}
