package wire

import (
	"encoding/binary"
	"math"
	"slices"
	"strconv"
	"unicode/utf8"
	"uuid"
)

// mapSection reads the head of a map that may be described: a section, or a bare map.
func mapSection(section []byte) (first, count, end int, err error) {
	i := 0
	bad := ""
	if len(section) > 0 && section[0] == fmtDescribed {
		_, i, bad = descriptor(section, 0)
		if bad != "" {
			return 0, 0, 0, failed(i, bad)
		}
	}
	first, count, end, bad = mapHead(section, i)
	if bad != "" {
		return 0, 0, 0, failed(i, bad)
	}
	return first, count, end, nil
}

// findEntry returns the offsets of the value of the first entry whose key is key, as a symbol or
// string. at is 0 if there is no such entry.
func findEntry(b []byte, i, count, end int, key string) (at, next int, err error) {
	b = b[:end]
	for range count / 2 {
		k, v, ok := text(b, i)
		hit := ok && string(k) == key
		bad := ""
		if !ok {
			v, bad = skip(b, i)
			if bad != "" {
				return 0, 0, failed(v, inList(bad))
			}
		}
		i, bad = skip(b, v)
		if bad != "" {
			return 0, 0, failed(i, inList(bad))
		}
		if hit {
			return v, i, nil
		}
	}
	if i != end {
		return 0, 0, failed(i, "bytes left after the last entry")
	}
	return 0, 0, nil
}

// text returns the content of the symbol or string at i.
func text(b []byte, i int) (v []byte, next int, ok bool) {
	v, next, ok = variable(b, i, fmtSym8)
	if !ok {
		v, next, ok = variable(b, i, fmtStr8)
	}
	return v, next, ok
}

// LookupAnnotation returns the encoded value of the first entry whose key is the symbol (or string)
// key. section is a whole annotations section or just its map. An empty section has no entries. raw
// aliases section.
//
// It costs 10 to 20 ns for each skipped entry, and does not allocate.
func LookupAnnotation(section []byte, key string) (raw []byte, ok bool, err error) {
	if len(section) == 0 {
		return nil, false, nil
	}
	i, count, end, err := mapSection(section)
	if err != nil {
		return nil, false, err
	}
	at, next, err := findEntry(section, i, count, end, key)
	if err != nil || at == 0 {
		return nil, false, err
	}
	return section[at:next:next], true, nil
}

// AppendMapWithEntry appends a copy of an annotations section in which the symbol key has the
// encoded value raw. If the key exists, its first entry gets the new value in place; otherwise an
// entry is added at the end. If raw is nil, the key's first entry is removed, and nothing is
// appended if no entry remains. The descriptor and all other entries are preserved byte for byte
// and in order. The map uses the 8-bit form if it fits.
//
// If section is empty, a new section with the descriptor code is created. An error leaves dst
// unchanged.
func AppendMapWithEntry(dst, section []byte, code uint64, key string, raw []byte) ([]byte, error) {
	first := 0
	count := 0
	end := 0
	desc := 0
	if len(section) > 0 {
		var err error
		if first, count, end, err = mapSection(section); err != nil {
			return dst, err
		}
		if section[0] == fmtDescribed {
			_, desc, _ = descriptor(section, 0)
		}
	}
	at, next, err := findEntry(section, first, count, end, key)
	if err != nil {
		return dst, err
	}
	before := section[first:end]
	after := []byte(nil)
	keyAt := 0
	if at != 0 {
		if keyAt, err = entryBefore(section[:end], first, at); err != nil {
			return dst, err
		}
		before = section[first:at]
		after = section[next:end]
	}
	switch {
	case at != 0 && raw == nil:
		before = section[first:keyAt]
		count -= 2
	case at == 0 && raw != nil:
		count += 2
	}
	if count == 0 {
		return dst, nil
	}
	out := dst
	if len(section) == 0 {
		out = append(out, fmtDescribed)
		out = appendUlong(out, code)
	}
	out = append(out, section[:desc]...)
	list := len(out)
	out = append(out, 0, 0, 0)
	out = append(out, before...)
	if at == 0 && raw != nil {
		out = appendVariable(out, fmtSym8, key)
	}
	out = append(out, raw...)
	out = append(out, after...)
	return closeNarrow(out, list, count, fmtMap8), nil
}

// entryBefore returns the offset of the key whose value is at the offset at.
func entryBefore(b []byte, i, at int) (int, error) {
	for {
		v, bad := skip(b, i)
		if bad == "" && v == at {
			return i, nil
		}
		if bad == "" {
			i, bad = skip(b, v)
		}
		if bad != "" {
			return 0, failed(i, bad)
		}
	}
}

// ApplicationProperty returns the canonical text of an application property. That is the content of
// a string, symbol or binary, true or false for a boolean, the shortest decimal form of a number,
// the milliseconds of a timestamp, the 8-4-4-4-12 form of a uuid, or a char itself. ok is false for
// a property that is absent, null, a decimal or not a scalar.
func ApplicationProperty(section []byte, key string) (text string, ok bool, err error) {
	var buf [64]byte
	b, ok, err := AppendApplicationProperty(buf[:0], section, key)
	return string(b), ok, err
}

// AppendApplicationProperty appends the text of ApplicationProperty to dst. It does not allocate if
// dst has enough capacity.
func AppendApplicationProperty(dst, section []byte, key string) (out []byte, ok bool, err error) {
	raw, ok, err := LookupAnnotation(section, key)
	if !ok || err != nil {
		return dst, false, err
	}
	out, ok = AppendText(dst, raw)
	return out, ok, nil
}

// AppendText appends the canonical text (see ApplicationProperty) of the encoded scalar raw. ok is
// false if raw is not a scalar that has a text.
func AppendText(dst, raw []byte) (out []byte, ok bool) {
	if next, bad := skip(raw, 0); bad != "" || next != len(raw) {
		return dst, false
	}
	b := raw[1:]
	switch raw[0] {
	case fmtTrue:
		return append(dst, "true"...), true
	case fmtFalse:
		return append(dst, "false"...), true
	case fmtBool:
		return strconv.AppendBool(dst, b[0] != 0), true
	case fmtUint0, fmtUlong0:
		return append(dst, '0'), true
	case fmtUbyte, fmtSmallUint, fmtSmallUlong:
		return strconv.AppendUint(dst, uint64(b[0]), 10), true
	case fmtUshort:
		return strconv.AppendUint(dst, uint64(binary.BigEndian.Uint16(b)), 10), true
	case fmtUint:
		return strconv.AppendUint(dst, uint64(binary.BigEndian.Uint32(b)), 10), true
	case fmtUlong:
		return strconv.AppendUint(dst, binary.BigEndian.Uint64(b), 10), true
	case fmtByte, fmtSmallInt, fmtSmallLong:
		return strconv.AppendInt(dst, int64(int8(b[0])), 10), true
	case fmtShort:
		return strconv.AppendInt(dst, int64(int16(binary.BigEndian.Uint16(b))), 10), true
	case fmtInt:
		return strconv.AppendInt(dst, int64(int32(binary.BigEndian.Uint32(b))), 10), true
	case fmtLong, fmtTimestamp:
		return strconv.AppendInt(dst, int64(binary.BigEndian.Uint64(b)), 10), true
	case fmtFloat:
		return strconv.AppendFloat(dst, float64(math.Float32frombits(binary.BigEndian.Uint32(b))), 'g', -1, 32), true
	case fmtDouble:
		return strconv.AppendFloat(dst, math.Float64frombits(binary.BigEndian.Uint64(b)), 'g', -1, 64), true
	case fmtChar:
		return utf8.AppendRune(dst, rune(binary.BigEndian.Uint32(b))), true
	case fmtUUID:
		text, err := uuid.UUID(b).AppendText(dst)
		return text, err == nil
	case fmtBin8, fmtStr8, fmtSym8:
		return append(dst, b[1:]...), true
	case fmtBin32, fmtStr32, fmtSym32:
		return append(dst, b[4:]...), true
	}
	return dst, false
}

// propertyNames has the names of the properties in their order (AMQP 1.0 part 3, 3.2.4).
var propertyNames = []string{
	"message-id", "user-id", "to", "subject", "reply-to", "correlation-id", "content-type", "content-encoding",
	"absolute-expiry-time", "creation-time", "group-id", "group-sequence", "reply-to-group-id",
}

// LookupProperty returns the encoded value of a standard property by its name in the specification,
// such as "subject". section is a properties section or just its list. An empty section has no
// properties. ok is false for an absent or null property and for an unknown name. raw aliases
// section.
//
// It costs 10 to 20 ns for each skipped property, and does not allocate.
func LookupProperty(section []byte, name string) (raw []byte, ok bool, err error) {
	x, err := findProperty(section, name)
	if x.value.End == 0 {
		return nil, false, err
	}
	raw = x.value.Of(section)
	return raw, raw[0] != fmtNull, nil
}

// propertyPlace is where a property lies in its section. value is absent if the list ends before it.
type propertyPlace struct {
	value, fields Span
	count         int // of the fields
}

func findProperty(section []byte, name string) (x propertyPlace, err error) {
	index := slices.Index(propertyNames, name)
	if len(section) == 0 || index < 0 {
		return x, nil
	}
	i := 0
	bad := ""
	if section[0] == fmtDescribed {
		_, i, bad = descriptor(section, 0)
		if bad != "" {
			return x, failed(i, bad)
		}
	}
	at := i
	first, count, end, bad := listHead(section, i)
	if bad != "" {
		return x, failed(at, bad)
	}
	if index >= count {
		return x, nil
	}
	for i, in := first, section[:end]; ; index-- {
		next, bad := skip(in, i)
		if bad != "" {
			return x, failed(next, inList(bad))
		}
		if index == 0 {
			return propertyPlace{span(i, next), span(first, end), count}, nil
		}
		i = next
	}
}

// AppendWithProperty appends a properties section in which a property has a new text. The other properties
// keep their bytes. A section that lacks the property is appended unchanged.
func AppendWithProperty(dst, section []byte, name, text string) []byte {
	x, _ := findProperty(section, name)
	if !x.value.Present() {
		return append(dst, section...)
	}
	dst, start := BeginSection(dst, CodeProperties)
	dst = append(dst, section[x.fields.Start:x.value.Start]...)
	dst = append(AppendStringHead(dst, len(text)), text...)
	dst = append(dst, section[x.value.End:x.fields.End]...)
	return closeNarrow(dst, start+3, x.count, fmtList8)
}

// StandardProperty returns the canonical text (see ApplicationProperty) of a standard property by
// its name in the specification.
func StandardProperty(section []byte, name string) (text string, ok bool, err error) {
	raw, ok, err := LookupProperty(section, name)
	if !ok || err != nil {
		return "", false, err
	}
	var buf [64]byte
	b, ok := AppendText(buf[:0], raw)
	return string(b), ok, nil
}

// AppendString appends text, which must be valid UTF-8, as an encoded string.
func AppendString(dst, text []byte) []byte { return appendVariable(dst, fmtStr8, text) }

// AppendListWithString appends an encoded list with one more string at its end. Anything but a
// well-formed list counts as an empty one.
func AppendListWithString(dst, list []byte, last string) []byte {
	start := len(dst)
	kept := 0
	dst = append(dst, 0, 0, 0)
	if len(list) > 0 {
		first, count, end, bad := listHead(list, 0)
		at := first
		for i := 0; i < count && bad == ""; i++ {
			at, bad = skip(list[:end], at)
		}
		if bad == "" {
			dst = append(dst, list[first:at]...)
			kept = count
		}
	}
	return closeNarrow(appendVariable(dst, fmtStr8, last), start, kept+1, fmtList8)
}
