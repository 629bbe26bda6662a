package wire

import "encoding/binary"

// These are the faults that any value can have. Scanners pass them instead of errors, so that valid
// input allocates nothing.
const (
	badShort   = "value truncated"
	badCode    = "unknown format code"
	badSize    = "size too small for its content"
	badCount   = "count greater than the bytes can hold"
	badOdd     = "map with an odd count"
	badDepth   = "values nested too deeply"
	badBool    = "boolean neither 0 nor 1"
	badUTF8    = "string is not UTF-8"
	badASCII   = "symbol is not ASCII"
	badChar    = "char is not a Unicode character"
	badBudget  = "too many values"
	badEntries = "too many elements that take no bytes"
)

// failed returns the error for the fault bad at offset at.
func failed(at int, what string) *DecodeError {
	return &DecodeError{Offset: at, What: what, Short: what == badShort}
}

// SkipValue returns the bytes after the first value in b. It checks constructors, sizes and counts,
// but does not look inside lists, maps and arrays. For these types it checks only that the size
// fits the input, and that the count fits the size.
//
// Cost: 10 to 40 ns; no allocation, no recursion.
func SkipValue(b []byte) (rest []byte, err error) {
	next, bad := skip(b, 0)
	if bad != "" {
		return nil, failed(next, bad)
	}
	return b[next:], nil
}

// skip returns the offset after the value at i. If bad is not empty, next is the offset of the
// fault.
func skip(b []byte, i int) (next int, bad string) {
	if i < len(b) && b[i] != fmtDescribed {
		return skipPlain(b, i)
	}
	// A descriptor is a value too, and may be described itself: count the values still to come instead of recursing.
	for pending, described := 1, 0; pending > 0; pending-- {
		for i < len(b) && b[i] == fmtDescribed {
			described++
			if described > maxDepth {
				return i, badDepth
			}
			pending++
			i++
		}
		i, bad = skipPlain(b, i)
		if bad != "" {
			return i, bad
		}
	}
	return i, ""
}

// skipPlain is skip for a value without a descriptor.
func skipPlain(b []byte, i int) (next int, bad string) {
	if i >= len(b) {
		return i, badShort
	}
	left := len(b) - i - 1
	width := 0
	c := b[i]
	switch c {
	case fmtNull, fmtTrue, fmtFalse, fmtUint0, fmtUlong0, fmtList0:
		return i + 1, ""
	case fmtUbyte, fmtByte, fmtSmallUint, fmtSmallUlong, fmtSmallInt, fmtSmallLong, fmtBool, fmtUshort, fmtShort,
		fmtUint, fmtInt, fmtFloat, fmtChar, fmtDecimal32, fmtUlong, fmtLong, fmtDouble, fmtTimestamp, fmtDecimal64, fmtDecimal128, fmtUUID:
		width = minWidth(c)
	case fmtBin8, fmtStr8, fmtSym8:
		if left < 1 {
			return i, badShort
		}
		width = 1 + int(b[i+1])
	case fmtBin32, fmtStr32, fmtSym32:
		if left < 4 {
			return i, badShort
		}
		n := binary.BigEndian.Uint32(b[i+1:])
		if uint64(n) > uint64(left-4) {
			return i, badShort
		}
		width = 4 + int(n)
	case fmtList8, fmtList32, fmtMap8, fmtMap32:
		_, _, end, bad := compound(b, i)
		if bad != "" {
			return i, bad
		}
		return end, ""
	case fmtArray8, fmtArray32:
		_, _, end, bad := array(b, i)
		if bad != "" {
			return i, bad
		}
		return end, ""
	default:
		return i, badCode
	}
	if width > left {
		return i, badShort
	}
	return i + 1 + width, ""
}

// sized reads the size and count of a compound value or array whose constructor c is at i-1. first
// is the offset of its content.
func sized(b []byte, i int, wide bool) (first, count, end int, bad string) {
	if wide {
		if len(b)-i < 8 {
			return 0, 0, 0, badShort
		}
		size := binary.BigEndian.Uint32(b[i:])
		n := binary.BigEndian.Uint32(b[i+4:])
		switch {
		case size < 4:
			return 0, 0, 0, badSize
		case uint64(size) > uint64(len(b)-i-4):
			return 0, 0, 0, badShort
		case uint64(n) > maxInt:
			return 0, 0, 0, badCount
		}
		return i + 8, int(n), i + 4 + int(size), ""
	}
	if len(b)-i < 2 {
		return 0, 0, 0, badShort
	}
	size := int(b[i])
	switch {
	case size < 1:
		return 0, 0, 0, badSize
	case size > len(b)-i-1:
		return 0, 0, 0, badShort
	}
	return i + 2, int(b[i+1]), i + 1 + size, ""
}

const maxInt = 1<<31 - 1 // the largest count that fits a 32-bit int

// compound reads the head of the list or map at i.
func compound(b []byte, i int) (first, count, end int, bad string) {
	if i >= len(b) {
		return 0, 0, 0, badShort
	}
	c := b[i]
	first, count, end, bad = sized(b, i+1, c >= fmtList32)
	if bad != "" {
		return
	}
	if count > end-first {
		return 0, 0, 0, badCount
	}
	if c&0x0f == 1 && count%2 != 0 {
		return 0, 0, 0, badOdd
	}
	return
}

// array reads the head of the array at i. first is where its element constructor begins.
func array(b []byte, i int) (first, count, end int, bad string) {
	first, count, end, bad = sized(b, i+1, b[i] == fmtArray32)
	if bad != "" {
		return
	}
	if first >= end {
		return 0, 0, 0, badSize // too short for the constructor
	}
	if w := minWidth(b[first]); w > 0 && count > (end-first-1)/w {
		return 0, 0, 0, badCount
	}
	return
}

// minWidth returns the minimum size in bytes of an array element with the given format code. It
// returns 0 for a zero-width or unknown code.
func minWidth(c byte) int { return int(minWidths[c>>4]) }

// minWidths is indexed by the subcategory of a format code (AMQP 1.0 part 1, 1.2).
var minWidths = [16]uint8{0x5: 1, 0x6: 2, 0x7: 4, 0x8: 8, 0x9: 16, 0xa: 1, 0xb: 4, 0xc: 2, 0xd: 8, 0xe: 3, 0xf: 9}

// listHead reads the head of the list at i, of any of its three forms.
func listHead(b []byte, i int) (first, count, end int, bad string) {
	if i >= len(b) {
		return 0, 0, 0, badShort
	}
	switch b[i] {
	case fmtList8:
		if len(b)-i >= 3 {
			size := int(b[i+1])
			n := int(b[i+2])
			end = i + 2 + size
			if n < size && end <= len(b) {
				return i + 3, n, end, ""
			}
		}
		return compound(b, i)
	case fmtList32:
		return compound(b, i)
	case fmtList0:
		return i + 1, 0, i + 1, ""
	}
	return 0, 0, 0, "not a list"
}

// mapHead reads the head of the map at i.
func mapHead(b []byte, i int) (first, count, end int, bad string) {
	if i >= len(b) {
		return 0, 0, 0, badShort
	}
	if b[i] != fmtMap8 && b[i] != fmtMap32 {
		return 0, 0, 0, "not a map"
	}
	return compound(b, i)
}

// noCode represents a descriptor that is neither a ulong nor a symbol that the specification names.
const noCode = 1<<64 - 1

// descriptor reads the descriptor of the described value at i. next is where the value itself begins.
func descriptor(b []byte, i int) (code uint64, next int, bad string) {
	if code, ok := smallDescriptor(b, uint(i)); ok {
		return code, i + 3, ""
	}
	return descriptorSlow(b, i)
}

// smallDescriptor reads the descriptor at i if it has the usual form, which takes three bytes.
func smallDescriptor(b []byte, i uint) (code uint64, ok bool) {
	if size := uint(len(b)); i < size && i+2 < size && b[i] == fmtDescribed && b[i+1] == fmtSmallUlong {
		return uint64(b[i+2]), true
	}
	return 0, false
}

func descriptorSlow(b []byte, i int) (code uint64, next int, bad string) {
	if i >= len(b) {
		return 0, i, badShort
	}
	if b[i] != fmtDescribed {
		return 0, i, "not a described value"
	}
	i++
	next, bad = skip(b, i)
	if bad != "" {
		return 0, next, bad
	}
	switch b[i] {
	case fmtSmallUlong:
		return uint64(b[i+1]), next, ""
	case fmtUlong0:
		return 0, next, ""
	case fmtUlong:
		return binary.BigEndian.Uint64(b[i+1:]), next, ""
	case fmtSym8, fmtSym32:
		if code, ok := symbolicCodes[string(b[i+1+minWidth(b[i]):next])]; ok {
			return code, next, ""
		}
	}
	return noCode, next, ""
}

// PeekDescriptor returns the descriptor code of a performative, or of any described value. Symbolic
// descriptors from the specification are converted to their codes (AMQP 1.0 part 1, 1.5). rest
// begins at the list.
func PeekDescriptor(body []byte) (code uint64, rest []byte, err error) {
	code, next, bad := descriptor(body, 0)
	if bad == "" && code == noCode {
		next = 1
		bad = "unknown descriptor"
	}
	if bad != "" {
		return 0, nil, failed(next, bad)
	}
	return code, body[next:], nil
}

// IsTransfer reports whether the body of a frame is a transfer.
func IsTransfer(body []byte) bool {
	code, ok := smallDescriptor(body, 0)
	if !ok {
		code, _, _ = descriptorSlow(body, 0)
	}
	return code == CodeTransfer
}
