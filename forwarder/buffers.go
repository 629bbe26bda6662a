package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/net/socket"
)

// maxKeptBuffer is the largest buffer that stays with a pooled delivery.
const maxKeptBuffer = 8 << 10

// getBig returns an empty pooled buffer with a capacity of at least n bytes. It is for payloads that
// arrive in parts or exceed maxKeptBuffer.
func getBig(n int) []byte { return (*socket.Get(n))[:0] }

// appendBig appends to a buffer from getBig, or to nil.
func appendBig(b, p []byte) []byte {
	if n := len(b) + len(p); n > cap(b) {
		old := b
		b = append(getBig(max(n, len(old)+len(old)/4)), old...)
		putBig(old)
	}
	return append(b, p...)
}

// putBig returns a buffer to the pool.
func putBig(b []byte) {
	if cap(b) > 0 {
		whole := b[:cap(b)]
		socket.Put(&whole)
	}
}
