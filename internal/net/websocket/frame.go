package websocket

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"unicode/utf8"

	"github.com/gobwas/ws"
)

// Codes of a close (RFC 6455, 7.4.1).
const (
	Normal       = 1000
	GoingAway    = 1001
	BadProtocol  = 1002
	BadKind      = 1003 // an unacceptable data type, such as text instead of binary
	NoCode       = 1005 // never sent; means that the close frame had no code
	BadText      = 1007 // text that is not UTF-8
	BadPolicy    = 1008
	TooBig       = 1009
	InternalFail = 1011
)

// maxControl bounds the payload of a control frame (RFC 6455, 5.5).
const maxControl = 125

// CloseError says why a WebSocket ended. Either the peer sent a close frame, or this end closes,
// usually because the peer violated the protocol.
type CloseError struct {
	Code   int
	Text   string
	Remote bool // the peer sent it
}

func (e *CloseError) Error() string {
	if e.Remote {
		return fmt.Sprintf("websocket: the peer closed with %d %q", e.Code, e.Text)
	}
	return "websocket: " + e.Text
}

func bad(text string) error { return &CloseError{Code: BadProtocol, Text: text} }

// parseHeader parses the frame header at the start of b, and returns its size. If b does not hold
// the whole header, ok is false and size is the number of bytes needed for the next step. It does
// not allocate. A huge payload length is capped at 1<<62.
func parseHeader(b []byte, h *ws.Header) (size int, ok bool) {
	if len(b) < 2 {
		return 2, false
	}
	h.Fin = b[0]&0x80 != 0
	h.Rsv = b[0] >> 4 & 7
	h.OpCode = ws.OpCode(b[0] & 0x0f)
	h.Masked = b[1]&0x80 != 0
	h.Length = int64(b[1] & 0x7f)
	size = 2
	switch h.Length {
	case 126:
		size += 2
	case 127:
		size += 8
	}
	mask := size
	if h.Masked {
		size += 4
	}
	if len(b) < size {
		return size, false
	}
	switch h.Length {
	case 126:
		h.Length = int64(binary.BigEndian.Uint16(b[2:]))
	case 127:
		h.Length = int64(min(binary.BigEndian.Uint64(b[2:]), 1<<62))
	}
	if h.Masked {
		h.Mask = [4]byte(b[mask:])
	}
	return size, true
}

// checkHeader validates a frame header (RFC 6455, 5.1 to 5.5). client says whether this end is the
// client. fragmented says whether a fragmented message is in progress.
func checkHeader(h *ws.Header, client, fragmented bool) error {
	switch {
	case h.Rsv != 0:
		return bad("reserved bits are set")
	case h.Masked == client:
		return bad("client frames must be masked, and server frames must not be")
	case h.OpCode.IsControl() && (!h.Fin || h.Length > maxControl):
		return bad("a control frame is fragmented, or longer than 125 bytes")
	case h.OpCode == ws.OpClose, h.OpCode == ws.OpPing, h.OpCode == ws.OpPong:
		return nil
	case h.OpCode == ws.OpContinuation:
		if !fragmented {
			return bad("unexpected continuation frame")
		}
	case h.OpCode != ws.OpText && h.OpCode != ws.OpBinary:
		return bad("unknown opcode")
	case fragmented:
		return bad("a message begins inside another")
	}
	return nil
}

// parseClose parses the payload of a close (RFC 6455, 5.5.1 and 7.4).
func parseClose(p []byte) *CloseError {
	if len(p) == 0 {
		return &CloseError{Code: NoCode, Remote: true}
	}
	if len(p) == 1 {
		return &CloseError{Code: BadProtocol, Text: "a close frame has a truncated code"}
	}
	code := int(binary.BigEndian.Uint16(p))
	switch {
	case !mayClose(code):
		return &CloseError{Code: BadProtocol, Text: fmt.Sprintf("a close frame has the reserved code %d", code)}
	case !utf8.Valid(p[2:]):
		return &CloseError{Code: BadText, Text: "the reason of a close frame is not UTF-8"}
	}
	return &CloseError{Code: code, Text: string(p[2:]), Remote: true}
}

// mayClose reports whether a close code is allowed on the wire.
func mayClose(code int) bool {
	isReserved := code == 1004 || code == NoCode || code == 1006
	isOfProtocol := 1000 <= code && code < 1015
	isOfApplication := 3000 <= code && code < 5000
	return (isOfProtocol && !isReserved) || isOfApplication
}

// appendHeader writes the header of a final frame of n bytes, without the mask.
func appendHeader(b []byte, op ws.OpCode, n int, masked bool) []byte {
	bit := byte(0)
	if masked {
		bit = 0x80
	}
	b = append(b, 0x80|byte(op))
	switch {
	case n < 126:
		return append(b, bit|byte(n))
	case n < 1<<16:
		return binary.BigEndian.AppendUint16(append(b, bit|126), uint16(n))
	}
	return binary.BigEndian.AppendUint64(append(b, bit|127), uint64(n))
}

// appendFrame writes a final frame; payload may not overlap b.
func appendFrame(b []byte, op ws.OpCode, payload []byte, masked bool) []byte {
	b = appendHeader(b, op, len(payload), masked)
	if !masked {
		return append(b, payload...)
	}
	mask := newMask()
	b = append(b, mask[:]...)
	at := len(b)
	b = append(b, payload...)
	ws.Cipher(b[at:], mask, 0)
	return b
}

// newMask returns a mask that the peer cannot predict (RFC 6455, 5.3). The runtime's generator is
// ChaCha8, seeded by the system.
func newMask() (m [4]byte) {
	binary.LittleEndian.PutUint32(m[:], rand.Uint32())
	return m
}
