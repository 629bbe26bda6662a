package wire

import (
	"encoding/binary"
	"strings"
	"unicode/utf8"
)

// reader iterates over the fields of one composite (AMQP 1.0 part 1, 1.4). The first error is
// sticky, and makes all later fields appear absent. Callers can therefore read every field and
// check for an error once, with done.
type reader struct {
	data      []byte // the input, cut at the composite's end; offsets refer to the whole input
	offset    int    // offset of the next field
	remaining int    // number of fields left
	name      string
	err       *DecodeError
	rule      textRule

	surplus int // number of nulls after data that belong to the composite
}

// readComposite starts reading the composite at offset i of b. The composite may have at most the
// given number of fields.
func readComposite(b []byte, i int, code uint64, name string, fields int) (r reader) {
	r.name = name
	got, next, bad := descriptor(b, i)
	if bad == "" && got != code {
		next = i
		bad = "wrong descriptor"
	}
	if bad == "" {
		var count, end int
		i = next
		r.offset, count, end, bad = listHead(b, i)
		if bad == "" {
			if count <= fields {
				r.data = b[:end]
				r.remaining = count
				return r
			}
			bad = "more fields than defined"
		}
		next = i
	}
	r.data = b
	r.fail(next, "", bad)
	return r
}

func (r *reader) fail(at int, field, what string) {
	if r.err == nil {
		r.err = failed(at, what)
		if field != "" {
			what = field + ": " + what
		}
		r.err.What = r.name + ": " + what
	}
	r.remaining = 0
	r.offset = len(r.data)
}

// done finishes reading. rest is what follows the composite in body.
func (r *reader) done(body []byte) (rest []byte, err error) {
	if r.err == nil && (r.offset != len(r.data) || r.remaining != 0) {
		r.fail(r.offset, "", "bytes left after the last field")
	}
	if r.err != nil {
		return nil, r.err
	}
	return body[len(r.data):], nil
}

// need makes the absence of a mandatory field an error.
func (r *reader) need(field string, present bool) {
	if !present && r.err == nil {
		r.fail(r.offset, field, "mandatory field is missing")
	}
}

// next reports whether there is a next field and it is not null.
func (r *reader) next() bool {
	if r.remaining == 0 {
		return false
	}
	r.remaining--
	if r.offset < len(r.data) && r.data[r.offset] == fmtNull {
		r.offset++
		return false
	}
	return true
}

// wrong records an error for the field at i, which is malformed or has the wrong type.
func (r *reader) wrong(field, want string) {
	if next, bad := skip(r.data, r.offset); bad != "" {
		r.fail(next, field, bad)
		return
	}
	r.fail(r.offset, field, "not a "+want)
}

func (r *reader) boolean(field string) (v, ok bool) {
	if !r.next() {
		return false, false
	}
	if b := r.data[r.offset:]; len(b) > 0 {
		switch {
		case b[0] == fmtTrue:
			r.offset++
			return true, true
		case b[0] == fmtFalse:
			r.offset++
			return false, true
		case b[0] == fmtBool && len(b) > 1 && b[1] <= 1:
			r.offset += 2
			return b[1] == 1, true
		}
	}
	r.wrong(field, "boolean")
	return false, false
}

func (r *reader) uint8(field string) (v uint8, ok bool) {
	if !r.next() {
		return 0, false
	}
	if b := r.data[r.offset:]; len(b) > 1 && b[0] == fmtUbyte {
		r.offset += 2
		return b[1], true
	}
	r.wrong(field, "ubyte")
	return 0, false
}

// choice reads a uint8 of a restricted type whose values range from 0 to most.
func (r *reader) choice(field string, most uint8) (v uint8, ok bool) {
	at := r.offset
	v, ok = r.uint8(field)
	if v > most {
		r.fail(at, field, "value is not defined")
	}
	return v, ok
}

func (r *reader) uint16(field string) (v uint16, ok bool) {
	if !r.next() {
		return 0, false
	}
	if b := r.data[r.offset:]; len(b) > 2 && b[0] == fmtUshort {
		r.offset += 3
		return binary.BigEndian.Uint16(b[1:]), true
	}
	r.wrong(field, "ushort")
	return 0, false
}

func (r *reader) uint32(field string) (v uint32, ok bool) {
	if !r.next() {
		return 0, false
	}
	if b := r.data[r.offset:]; len(b) > 0 {
		switch {
		case b[0] == fmtUint0:
			r.offset++
			return 0, true
		case b[0] == fmtSmallUint && len(b) > 1:
			r.offset += 2
			return uint32(b[1]), true
		case b[0] == fmtUint && len(b) > 4:
			r.offset += 5
			return binary.BigEndian.Uint32(b[1:]), true
		}
	}
	r.wrong(field, "uint")
	return 0, false
}

func (r *reader) uint64(field string) (v uint64, ok bool) {
	if !r.next() {
		return 0, false
	}
	if b := r.data[r.offset:]; len(b) > 0 {
		switch {
		case b[0] == fmtUlong0:
			r.offset++
			return 0, true
		case b[0] == fmtSmallUlong && len(b) > 1:
			r.offset += 2
			return uint64(b[1]), true
		case b[0] == fmtUlong && len(b) > 8:
			r.offset += 9
			return binary.BigEndian.Uint64(b[1:]), true
		}
	}
	r.wrong(field, "ulong")
	return 0, false
}

func (r *reader) timestamp(field string) (v Timestamp, ok bool) {
	if !r.next() {
		return 0, false
	}
	if b := r.data[r.offset:]; len(b) > 8 && b[0] == fmtTimestamp {
		r.offset += 9
		return Timestamp(binary.BigEndian.Uint64(b[1:])), true
	}
	r.wrong(field, "timestamp")
	return 0, false
}

// bytes returns the content of a variable-width value that has the 8-bit format code narrow or its
// 32-bit form. The result aliases the input.
func (r *reader) bytes(field string, narrow byte, want string) (v []byte, ok bool) {
	if !r.next() {
		return nil, false
	}
	v, next, ok := variable(r.data, r.offset, narrow)
	if !ok && r.rule == anyText {
		v, next, ok = text(r.data, r.offset) // A string and a symbol may stand for each other.
	}
	if !ok {
		r.wrong(field, want)
		return nil, false
	}
	r.offset = next
	return v, true
}

// variable reads a variable-width value of one type. ok is false for any other type, and for a
// truncated value.
func variable(b []byte, i int, narrow byte) (v []byte, next int, ok bool) {
	if i >= len(b) {
		return nil, i, false
	}
	switch left := len(b) - i; {
	case b[i] == narrow && left > 1 && int(b[i+1]) <= left-2:
		next = i + 2 + int(b[i+1])
		return b[i+2 : next : next], next, true
	case b[i] == narrow|0x10 && left > 4 && uint64(binary.BigEndian.Uint32(b[i+1:])) <= uint64(left-5):
		next = i + 5 + int(binary.BigEndian.Uint32(b[i+1:]))
		return b[i+5 : next : next], next, true
	}
	return nil, i, false
}

func (r *reader) binary(field string) (v []byte, ok bool) { return r.bytes(field, fmtBin8, "binary") }

// copied reads a binary field and returns a non-nil copy.
func (r *reader) copied(field string) (v []byte, ok bool) {
	v, ok = r.binary(field)
	if ok {
		v = append(make([]byte, 0, len(v)), v...)
	}
	return v, ok
}

func (r *reader) string(field string) (v string, ok bool) {
	b, ok := r.bytes(field, fmtStr8, "string")
	if ok && r.rule == checkedText && !utf8.Valid(b) {
		r.fail(r.offset-len(b), field, badUTF8)
		return "", false
	}
	return string(b), ok
}

func (r *reader) symbol(field string) (v Symbol, ok bool) {
	b, ok := r.bytes(field, fmtSym8, "symbol")
	if ok && r.rule == checkedText && !isASCII(b) {
		r.fail(r.offset-len(b), field, badASCII)
		return "", false
	}
	return Symbol(b), ok
}

// isUTF8 is like utf8.Valid, but faster for short ASCII text, which nearly all addresses are. It
// checks eight bytes at a time, and then the last eight bytes again. With utf8.Valid alone, this
// check took a third of the time of ScanHead.
func isUTF8(b []byte) bool {
	if len(b) < 8 {
		return utf8.Valid(b)
	}
	high := binary.LittleEndian.Uint64(b[len(b)-8:])
	for i := 0; i+8 <= len(b); i += 8 {
		high |= binary.LittleEndian.Uint64(b[i:])
	}
	return high&0x8080808080808080 == 0 || utf8.Valid(b)
}

func isASCII[T []byte | string](s T) bool {
	for i := 0; i < len(s); i++ {
		if s[i] >= 0x80 {
			return false
		}
	}
	return true
}

// symbols reads a field with multiple="true": null, one symbol, or an array of them (AMQP 1.0 part 1, 1.4).
func (r *reader) symbols(field string) []Symbol {
	if r.remaining == 0 || r.offset >= len(r.data) || (r.data[r.offset] != fmtArray8 && r.data[r.offset] != fmtArray32) {
		if v, ok := r.symbol(field); ok {
			return []Symbol{v}
		}
		return nil
	}
	r.remaining--
	at := r.offset
	first, count, end, bad := array(r.data, at)
	if bad != "" {
		r.fail(at, field, bad)
		return nil
	}
	code := r.data[first]
	if code != fmtSym8 && code != fmtSym32 {
		r.fail(first, field, "not an array of symbols")
		return nil
	}
	i := first + 1
	out := make([]Symbol, 0, min(count, prealloc))
	for range count {
		// An array element lacks its constructor, so prepend one to decode it.
		n := 0
		width := 1
		if code == fmtSym8 && i < end {
			n = int(r.data[i])
		} else if width = 4; code == fmtSym32 && i+4 <= end {
			n = int(min(binary.BigEndian.Uint32(r.data[i:]), maxInt))
		} else {
			r.fail(i, field, badCount)
			return nil
		}
		i += width
		if n > end-i {
			r.fail(i, field, badShort)
			return nil
		}
		v := r.data[i : i+n]
		if !isASCII(v) {
			r.fail(i, field, badASCII)
			return nil
		}
		out = append(out, Symbol(v))
		i += n
	}
	if i != end {
		r.fail(i, field, "bytes left after the last element")
		return nil
	}
	r.offset = end
	return out
}

// raw returns the field's encoded value. The result aliases the input.
func (r *reader) raw(field string) (v []byte) {
	if !r.next() {
		return nil
	}
	next, bad := skip(r.data, r.offset)
	if bad != "" {
		r.fail(next, field, bad)
		return nil
	}
	v = r.data[r.offset:next:next]
	r.offset = next
	return v
}

// state is like raw, but requires a described value.
func (r *reader) state(field string) (v []byte) {
	at := r.offset
	v = r.raw(field)
	if v != nil && v[0] != fmtDescribed {
		r.fail(at, field, "not a described value")
		return nil
	}
	return v
}

// any decodes a value of any type. It returns nil if the field is absent.
func (r *reader) any(field string) (v any) {
	if !r.next() {
		return nil
	}
	d := decoder{data: r.data, zero: maxZeroWidth, rule: r.rule}
	v, next, err := d.value(r.offset, 0)
	if err != nil {
		r.failWith(field, err)
		return nil
	}
	r.offset = next
	return v
}

func (r *reader) failWith(field string, err *DecodeError) {
	r.fail(err.Offset, field, err.What)
	r.err.Short = err.Short
}

// fields decodes a map. It returns nil if the field is absent.
func (r *reader) fields(field string) Map {
	if r.remaining > 0 && r.offset < len(r.data) {
		switch r.data[r.offset] {
		case fmtNull, fmtMap8, fmtMap32:
		default:
			r.wrong(field, "map")
			return nil
		}
	}
	m, _ := r.any(field).(Map)
	return m
}

// composite starts reading the field as a nested composite. The caller finishes it with adopt.
func (r *reader) composite(field string, code uint64, name string, fields int) (sub reader, ok bool) {
	if !r.next() {
		return sub, false
	}
	if _, bad := skip(r.data, r.offset); bad != "" {
		r.wrong(field, "")
		return sub, false
	}
	sub, ok = withoutSurplus(r.data, r.offset, code, fields)
	if ok {
		sub.name = r.name + ": " + name
		return sub, true
	}
	sub = readComposite(r.data, r.offset, code, r.name+": "+name, fields)
	return sub, true
}

// withoutSurplus starts reading a composite that has more fields than are defined, provided that
// the extra fields are null. Some peers answer with a terminus that was previously a source. ok is
// false for any other composite.
func withoutSurplus(b []byte, i int, code uint64, fields int) (sub reader, ok bool) {
	got, next, bad := descriptor(b, i)
	if bad != "" || got != code {
		return sub, false
	}
	start, count, end, bad := listHead(b, next)
	surplus := count - fields
	if bad != "" || surplus <= 0 || surplus > end-start {
		return sub, false
	}
	for _, x := range b[end-surplus : end] {
		if x != fmtNull {
			return sub, false
		}
	}
	return reader{data: b[:end-surplus], offset: start, remaining: fields, surplus: surplus}, true
}

// adopt continues reading after the nested composite sub.
func (r *reader) adopt(sub *reader) {
	if _, err := sub.done(sub.data); err != nil {
		r.err = sub.err
		r.remaining = 0
		r.offset = len(r.data)
		return
	}
	r.offset = len(sub.data) + sub.surplus
}

func (r *reader) error(field string) *Error {
	sub, ok := r.composite(field, CodeError, "error", 3)
	if !ok {
		return nil
	}
	e := &Error{}
	e.read(&sub)
	r.adopt(&sub)
	return e
}

func (e *Error) read(r *reader) {
	var ok bool
	e.Condition, ok = r.symbol("condition")
	if !ok {
		e.Condition = CondUnnamed
	}
	// Brokers quote addresses in Latin-1, or cut a text inside a character. That must not hide the condition.
	text, _ := r.bytes("description", fmtStr8, "string")
	e.Description = strings.ToValidUTF8(string(text), "\uFFFD")
	before := *r
	e.Info = r.fields("info")
	if before.err == nil && r.err != nil && strings.HasSuffix(r.err.What, badUTF8) {
		*r = before
		r.next()
		r.offset, _ = skip(r.data, r.offset) // reader.composite has checked the sizes.
	}
}
