package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/net/socket"
)

// maxKeptBuffer is the largest buffer that stays with a pooled delivery.
const maxKeptBuffer = 8 << 10

// getBig gives an empty buffer with room for n bytes, for a payload that comes in parts or has more than maxKeptBuffer. They are used again, by size.
func getBig(n int) []byte { return (*socket.Get(n))[:0] }

// appendBig is append to such a buffer, or to nil.
func appendBig(b, p []byte) []byte {
	if n := len(b) + len(p); n > cap(b) {
		old := b
		b = append(getBig(n), old...)
		putBig(old)
	}
	return append(b, p...)
}

// putBig takes one back.
func putBig(b []byte) {
	if cap(b) > 0 {
		whole := b[:cap(b)]
		socket.Put(&whole)
	}
}
