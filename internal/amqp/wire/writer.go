package wire

import (
	"encoding/binary"
	"strings"
	"unicode/utf8"
)

// writer appends one composite: trailing nulls are left out and the shortest form of the list is used.
type writer struct {
	data    []byte
	list    int // offset of the list's constructor
	written int // number of fields written
	keepN   int // number of fields up to the last non-null field
	keepAt  int // offset at which the last non-null field ends
}

// listRoom is the size of the head of a list32, map32 or array32. listHead32 is a placeholder for
// such a head, which closeCompound fills in.
const (
	listRoom   = 9
	listHead32 = "\xd0\x00\x00\x00\x00\x00\x00\x00\x00"
)

// appendDescriptor appends the constructor of a described value. Codes of the specification fit a smallulong.
func appendDescriptor(dst []byte, code byte) []byte {
	return append(dst, fmtDescribed, fmtSmallUlong, code)
}

func writeComposite(dst []byte, code byte) writer {
	b := appendDescriptor(dst, code)
	w := writer{data: append(b, listHead32...), list: len(b)}
	w.keepAt = len(w.data)
	return w
}

// done finishes the composite and returns the output.
func (w *writer) done() []byte {
	w.data = w.data[:w.keepAt]
	if w.keepN == 0 {
		return append(w.data[:w.list], fmtList0)
	}
	return closeCompound(w.data, w.list, w.keepN, fmtList8)
}

// closeCompound finishes the list, map or array at offset at, for whose head listRoom bytes were
// reserved. It uses the 8-bit form, with the format code narrow, if the size and count fit.
func closeCompound(b []byte, at, count int, narrow byte) []byte {
	size := len(b) - at - listRoom
	if size+1 <= 255 && count <= 255 {
		b[at] = narrow
		b[at+1] = byte(size + 1)
		b[at+2] = byte(count)
		copy(b[at+3:], b[at+listRoom:])
		return b[:at+3+size]
	}
	b[at] = narrow | 0x10
	binary.BigEndian.PutUint32(b[at+1:], uint32(size+4))
	binary.BigEndian.PutUint32(b[at+5:], uint32(count))
	return b
}

// wrote records b as the output, which now contains one more field.
func (w *writer) wrote(b []byte) {
	w.data = b
	w.written++
	w.keepN = w.written
	w.keepAt = len(b)
}

func (w *writer) null() {
	w.data = append(w.data, fmtNull)
	w.written++
}

func (w *writer) boolean(v, present bool) {
	if !present {
		w.null()
		return
	}
	w.wrote(appendBool(w.data, v))
}

func (w *writer) uint8(v uint8, present bool) {
	if !present {
		w.null()
		return
	}
	w.wrote(append(w.data, fmtUbyte, v))
}

func (w *writer) uint16(v uint16, present bool) {
	if !present {
		w.null()
		return
	}
	w.wrote(append(w.data, fmtUshort, byte(v>>8), byte(v)))
}

func (w *writer) uint32(v uint32, present bool) {
	if !present {
		w.null()
		return
	}
	w.wrote(appendUint(w.data, v))
}

func (w *writer) uint64(v uint64, present bool) {
	if !present {
		w.null()
		return
	}
	w.wrote(appendUlong(w.data, v))
}

func (w *writer) timestamp(v Timestamp, present bool) {
	if !present {
		w.null()
		return
	}
	w.wrote(binary.BigEndian.AppendUint64(append(w.data, fmtTimestamp), uint64(v)))
}

func (w *writer) string(v string, present bool) {
	if !present {
		w.null()
		return
	}
	if !utf8.ValidString(v) {
		v = strings.ToValidUTF8(v, "\uFFFD") // A peer would close the connection otherwise.
	}
	w.wrote(appendVariable(w.data, fmtStr8, v))
}

func (w *writer) symbol(v Symbol, present bool) {
	if !present {
		w.null()
		return
	}
	w.wrote(appendSymbol(w.data, v))
}

func (w *writer) binary(v []byte, present bool) {
	if !present {
		w.null()
		return
	}
	w.wrote(appendVariable(w.data, fmtBin8, v))
}

// symbols writes null for none, and an array otherwise.
func (w *writer) symbols(v []Symbol) {
	if len(v) == 0 {
		w.null()
		return
	}
	w.wrote(appendSymbols(w.data, v))
}

func (w *writer) raw(v []byte) {
	if len(v) == 0 {
		w.null()
		return
	}
	w.wrote(append(w.data, v...))
}

// any writes a value. A value that AppendValue refuses is written as null.
func (w *writer) any(v any) {
	if v == nil {
		w.null()
		return
	}
	b, err := AppendValue(w.data, v)
	if err != nil {
		w.null()
		return
	}
	w.wrote(b)
}

func (w *writer) fields(m Map) {
	if m == nil {
		w.null()
		return
	}
	w.any(m)
}

func (w *writer) error(e *Error) {
	if e == nil {
		w.null()
		return
	}
	w.wrote(e.Append(w.data))
}

func appendBool(dst []byte, v bool) []byte {
	if v {
		return append(dst, fmtTrue)
	}
	return append(dst, fmtFalse)
}

func appendUint(dst []byte, v uint32) []byte {
	switch {
	case v == 0:
		return append(dst, fmtUint0)
	case v < 256:
		return append(dst, fmtSmallUint, byte(v))
	}
	return append(dst, fmtUint, byte(v>>24), byte(v>>16), byte(v>>8), byte(v))
}

func appendUlong(dst []byte, v uint64) []byte {
	switch {
	case v == 0:
		return append(dst, fmtUlong0)
	case v < 256:
		return append(dst, fmtSmallUlong, byte(v))
	}
	return binary.BigEndian.AppendUint64(append(dst, fmtUlong), v)
}

// appendVariable appends a variable-width value in the shortest form that fits, given the 8-bit
// format code of its type.
func appendVariable[T string | Symbol | []byte](dst []byte, narrow byte, v T) []byte {
	if len(v) < 256 {
		return append(append(dst, narrow, byte(len(v))), v...)
	}
	dst = binary.BigEndian.AppendUint32(append(dst, narrow|0x10), uint32(len(v)))
	return append(dst, v...)
}

// appendSymbol appends a symbol, writing '?' for anything that is not ASCII.
func appendSymbol(dst []byte, v Symbol) []byte {
	return appendVariable(dst, fmtSym8, asciiOnly(v))
}

func asciiOnly(v Symbol) Symbol {
	if isASCII(string(v)) {
		return v
	}
	b := []byte(v)
	for i, c := range b {
		if c >= 0x80 {
			b[i] = '?'
		}
	}
	return Symbol(b)
}

func appendSymbols(dst []byte, v []Symbol) []byte {
	at := len(dst)
	narrow := byte(fmtSym8)
	for _, s := range v {
		if len(s) > 255 {
			narrow = fmtSym32
		}
	}
	dst = append(dst, listHead32...)
	dst = append(dst, narrow)
	for _, s := range v {
		s = asciiOnly(s)
		if narrow == fmtSym8 {
			dst = append(dst, byte(len(s)))
		} else {
			dst = binary.BigEndian.AppendUint32(dst, uint32(len(s)))
		}
		dst = append(dst, s...)
	}
	return closeCompound(dst, at, len(v), fmtArray8)
}
