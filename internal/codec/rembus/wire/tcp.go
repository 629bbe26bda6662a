package wire

import (
	"encoding/binary"
	"fmt"
)

// Over TCP, each message follows one of these bytes and a big-endian length of 1, 2 or 4 bytes.
const (
	TCPShort = 0x81
	tcpTwo   = 0x8d
	tcpFour  = 0x8f
)

// ParseTCPHeader returns the size of the header at the start of b and the length of its message. If
// the header is incomplete, ok is false and size is the number of bytes needed.
func ParseTCPHeader(b []byte, limit int) (size, message int, ok bool, err error) {
	if len(b) == 0 {
		return 1, 0, false, nil
	}
	switch b[0] {
	case TCPShort:
		size = 2
	case tcpTwo:
		size = 3
	case tcpFour:
		size = 5
	default:
		return 0, 0, false, fmt.Errorf("rembus: invalid initial byte %#02x", b[0])
	}
	if len(b) < size {
		return size, 0, false, nil
	}
	var n uint32
	switch size {
	case 2:
		n = uint32(b[1])
	case 3:
		n = uint32(binary.BigEndian.Uint16(b[1:]))
	default:
		n = binary.BigEndian.Uint32(b[1:])
	}
	if uint64(n) > uint64(limit) {
		return 0, 0, false, fmt.Errorf("rembus: a message of %d bytes is too long", n)
	}
	return size, int(n), true, nil
}

// AppendTCPHeader appends the header of a message of n bytes.
func AppendTCPHeader(b []byte, n int) []byte {
	switch {
	case n < 1<<8:
		return append(b, TCPShort, byte(n))
	case n < 1<<16:
		return binary.BigEndian.AppendUint16(append(b, tcpTwo), uint16(n))
	}
	return binary.BigEndian.AppendUint32(append(b, tcpFour), uint32(n))
}
