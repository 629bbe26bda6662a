package wire

import (
	"encoding/binary"
	"slices"
)

// Entries reads the entries of an annotations section in order, without decoding their values. The zero value
// has none.
type Entries struct {
	data        []byte // the input, cut at the end of the map
	left, count int
	isBad       bool

	start, key, value, end int // the offsets of the current entry in data
}

// Reset starts reading a section or a bare map. An empty input has no entries.
func (e *Entries) Reset(section []byte) {
	if len(section) > 5 && section[0] == fmtDescribed && section[1] == fmtSmallUlong {
		if end := shortSection(CodeMessageAnnotations, section, 3); end > 0 {
			e.data = section[:end]
			e.end = 6
			e.left = int(section[5] / 2)
			e.count = int(section[5] / 2)
			e.isBad = false
			return
		}
	}
	*e = Entries{}
	if len(section) == 0 {
		return
	}
	first, count, end, err := mapSection(section)
	e.isBad = err != nil
	if !e.isBad {
		e.data = section[:end]
		e.end = first
		e.left = count / 2
		e.count = count / 2
	}
}

// Len returns the number of entries that the section says it has.
func (e *Entries) Len() int { return e.count }

// Next moves to the next entry. It returns false after the last entry, and at a malformed entry.
func (e *Entries) Next() bool {
	if e.left == 0 {
		e.isBad = e.isBad || e.end != len(e.data)
		return false
	}
	return e.read()
}

func (e *Entries) read() bool {
	b := e.data
	start := e.end
	e.start = start
	e.left--
	if start+1 < len(b) && b[start] == fmtSym8 { // The usual value is a short text, binary or list.
		if at := start + 2 + int(b[start+1]); at+1 < len(b) && (b[at] == fmtStr8 || b[at] == fmtBin8 || (b[at] == fmtList8 && b[at+1] > 0)) {
			if end := at + 2 + int(b[at+1]); end <= len(b) {
				e.key = start + 2
				e.value = at
				e.end = end
				return true
			}
		}
	}
	key, at, isText := text(b, start)
	bad := ""
	if !isText {
		key = nil
		at, bad = skip(b, start)
	}
	if bad == "" {
		e.key = at - len(key)
		e.value = at
		e.end, bad = skip(b, at)
	}
	if bad != "" {
		e.left = 0
		e.isBad = true
	}
	return bad == ""
}

// Entry returns the entry as encoded. Like Key and Value, it aliases the section.
func (e *Entries) Entry() []byte { return e.data[e.start:e.end] }

// Key returns the entry's key. It returns an empty key unless the key is a symbol or a string.
func (e *Entries) Key() []byte { return e.data[e.key:e.value] }

// Value returns the entry's encoded value.
func (e *Entries) Value() []byte { return e.data[e.value:e.end:e.end] }

// IsMalformed reports whether Next has stopped at a malformed entry.
func (e *Entries) IsMalformed() bool { return e.isBad }

// narrowRoom is the size of the head of a list8 or a map8.
const narrowRoom = 3

// BeginSection appends the beginning of an annotations section. The caller appends the entries, and
// then passes start to EndSection.
func BeginSection(dst []byte, code uint8) (out []byte, start int) {
	return append(dst, fmtDescribed, fmtSmallUlong, code, 0, 0, 0), len(dst)
}

// AppendKey appends the key of an entry, which must be ASCII and shorter than 256 bytes.
func AppendKey(dst []byte, key string) []byte {
	return append(append(dst, fmtSym8, byte(len(key))), key...)
}

// AppendStringHead appends the format code and length that precede the bytes of a string.
func AppendStringHead(dst []byte, size int) []byte {
	if size < 256 {
		return append(dst, fmtStr8, byte(size))
	}
	return binary.BigEndian.AppendUint32(append(dst, fmtStr32), uint32(size))
}

// EndSection finishes a section. A section without entries is removed.
func EndSection(dst []byte, start, entries int) []byte {
	if entries == 0 {
		return dst[:start]
	}
	return closeNarrow(dst, start+3, 2*entries, fmtMap8)
}

// closeNarrow finishes the list or map at offset at, for whose head narrowRoom bytes were reserved.
// It is like closeCompound, but for values that are nearly always small.
func closeNarrow(b []byte, at, count int, narrow byte) []byte {
	if size := len(b) - at - narrowRoom; size < 255 && count <= 255 {
		b[at] = narrow
		b[at+1] = byte(size + 1)
		b[at+2] = byte(count)
		return b
	}
	return closeCompound(slices.Insert(b, at, make([]byte, listRoom-narrowRoom)...), at, count, narrow)
}
