package socket

import (
	"io"
	"net"
	"sync/atomic"
	"syscall"
)

// Reader reads a connection into a buffer that it holds only while there are unread bytes. One
// goroutine owns it.
type Reader struct {
	netConn net.Conn
	raw     syscall.RawConn // nil if bytes do not come straight from a socket, as with TLS
	size    int
	readFn  func(uintptr) bool

	bufp        *[]byte // nil while the reader is idle and has no unread bytes
	start, end  int
	most        int     // the buffer offset at which a read stops; 0 means the buffer's end
	moved       int     // bytes that Room has moved in this buffer
	one         [1]byte // the first byte after a pause
	transferred int
	err         error

	edges atomic.Uint32 // counts each start and each end of Fill, so it is odd during one
}

// Init makes r read from nc, with buffers of at least size bytes.
func (r *Reader) Init(nc net.Conn, size int) {
	r.netConn = nc
	r.raw = Raw(nc)
	r.size = size
	r.readFn = r.readOnce
}

// Raw returns the socket of nc, or nil if nc does not read and write a socket directly.
func Raw(nc net.Conn) syscall.RawConn {
	tcp, ok := nc.(syscall.Conn)
	if !ok || !nonblocking {
		return nil
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return nil
	}
	return raw
}

const easeSize = 256 << 10

// Bytes returns the bytes that were read and not yet used. They are valid until Use, Room, Fill or
// Free.
func (r *Reader) Bytes() []byte {
	if r.bufp == nil {
		return nil
	}
	return (*r.bufp)[r.start:r.end]
}

// Use drops the first n of Bytes.
func (r *Reader) Use(n int) {
	r.start += n
	if r.start == r.end {
		r.start = 0
		r.end = 0
	}
}

// Room ensures capacity for need bytes, counted from the start of Bytes. It moves the bytes to the
// front of the buffer. If the buffer is too small, it grows to at most twice its size, so a length
// that a peer declares costs no more than twice what the peer has sent.
//
// The buffer also grows, up to easeSize, if it is less than four times need and more than its size
// has already been moved. Otherwise a stream of long messages would be copied again and again.
func (r *Reader) Room(need int) {
	if r.bufp == nil {
		return
	}
	buf := *r.bufp
	if r.start+need <= len(buf) && r.start <= len(buf)/2 {
		return
	}
	have := r.end - r.start
	r.moved += have
	if (need > len(buf) && have > len(buf)/2) || (len(buf) < easeSize && need > len(buf)/4 && r.moved > len(buf)) {
		size := 2 * len(buf)
		if need > len(buf) {
			size = min(size, need)
		}
		bigger := Get(size)
		copy(*bigger, buf[r.start:r.end])
		Put(r.bufp)
		r.bufp = bigger
		r.moved = 0
	} else {
		copy(buf, buf[r.start:r.end])
	}
	r.start, r.end = 0, r.end-r.start
}

// Fill waits for more bytes and returns their number. It returns 0 only with an error, which is
// io.EOF at the end. If there are no unread bytes, it waits without a buffer. Otherwise the caller
// must first ensure capacity with Room.
func (r *Reader) Fill() (int, error) {
	r.edges.Add(1)
	n, err := r.fill()
	r.edges.Add(1)
	switch {
	case n > 0:
		r.end += n
		return n, nil
	case err == nil:
		err = io.EOF
	}
	return 0, err
}

// Waiting reports whether Fill is waiting for bytes, and a number that is new for each call of Fill.
// Any goroutine may call it.
func (r *Reader) Waiting() (read uint32, isWaiting bool) {
	edges := r.edges.Load()
	return edges, edges%2 == 1
}

// FillFor is Fill for a long message of need bytes. It reads little beyond that message's end, so
// that Shrink can give the large buffer back.
func (r *Reader) FillFor(need int) (int, error) {
	r.most = max(r.start+need, r.end) + r.size
	n, err := r.Fill()
	r.most = 0
	return n, err
}

// space is the part of the buffer that the next read fills.
func (r *Reader) space() []byte {
	buf := *r.bufp
	if r.most > 0 {
		buf = buf[:min(r.most, len(buf))]
	}
	return buf[r.end:]
}

// Large returns the size of the buffer if a long message has made it grow, and otherwise 0.
func (r *Reader) Large() int {
	if r.bufp == nil || len(*r.bufp) <= r.size<<1 {
		return 0
	}
	return len(*r.bufp)
}

// Shrink moves Bytes to the smallest buffer that holds them.
func (r *Reader) Shrink() {
	old := r.bufp
	rest := r.Bytes()
	if len(rest) == 0 {
		r.Free()
		return
	}
	if len(rest) <= len(*old)/2 {
		r.moved = 0
		r.Push(rest)
		Put(old)
	}
}

func (r *Reader) fill() (int, error) {
	if r.raw == nil {
		return r.fillLayered()
	}
	if r.bufp != nil && r.start == r.end && len(*r.bufp) > r.size<<1 {
		r.Free() // a long message has been consumed
	}
	if err := r.raw.Read(r.readFn); err != nil {
		return 0, err
	}
	return max(r.transferred, 0), r.err
}

// fillLayered is fill for connections that are not plain sockets (TLS, WebSocket). It first waits
// for a single byte, so that an idle connection holds no buffer here either. The following bytes
// are then usually available at once.
func (r *Reader) fillLayered() (int, error) {
	first := 0
	if r.end == 0 {
		r.Free()
		if n, err := r.netConn.Read(r.one[:]); n == 0 {
			return 0, err
		}
		r.bufp = Get(r.size)
		(*r.bufp)[0] = r.one[0]
		first = 1
	}
	n, err := r.netConn.Read(r.space()[first:])
	if n+first > 0 {
		err = nil // the next read returns the error again
	}
	return n + first, err
}

func (r *Reader) readOnce(fd uintptr) bool {
	if r.bufp == nil {
		r.bufp = Get(r.size)
	}
	for {
		r.transferred, r.err = read(int(fd), r.space())
		switch r.err {
		case syscall.EINTR:
			continue
		case syscall.EAGAIN:
			if r.end == 0 {
				r.Free()
			}
			return false
		}
		return true
	}
}

// Push supplies bytes that were already read from the connection. They come before any further
// bytes.
func (r *Reader) Push(p []byte) {
	if len(p) == 0 {
		return
	}
	r.bufp = Get(max(r.size, len(p)))
	r.start = 0
	r.end = copy(*r.bufp, p)
}

// Free returns the buffer to the pool, and discards its content.
func (r *Reader) Free() {
	if r.bufp != nil {
		Put(r.bufp)
		r.bufp = nil
	}
	r.start = 0
	r.end = 0
	r.moved = 0
}
