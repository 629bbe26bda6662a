package wire

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"math"
	"math/big"
	"strconv"
	"unicode/utf8"
)

// AppendItemJSON appends a well-formed CBOR item as JSON. Byte strings become base64. Undefined,
// NaN and the infinities become null. A data frame becomes an array of rows, and a big integer a
// number; other tags are dropped. Map keys become strings.
func AppendItemJSON(b, item []byte) ([]byte, error) {
	b, _, err := transcode(b, item, 0)
	return b, err
}

// maxJSON bounds the output for one message, since data frames expand.
const maxJSON = 2 * maxFrameJSON

var errNotJSON = errors.New("it cannot be encoded as JSON")

// transcode appends the first item as JSON and returns its length in CBOR.
func transcode(b, item []byte, depth int) ([]byte, int, error) {
	h, err := ReadHead(item)
	if err != nil {
		return b, 0, err
	}
	if depth > maxDepth {
		return b, 0, errDepth
	}
	if len(b) > maxJSON {
		return b, 0, errNotJSON
	}
	switch h.Major {
	case MajorUint:
		return strconv.AppendUint(b, h.Arg, 10), h.Size, nil
	case MajorNegInt:
		return appendNegative(b, h.Arg), h.Size, nil
	case MajorBytes, MajorText:
		return transcodeString(b, item, h)
	case MajorArray, MajorMap:
		return transcodeItems(b, item, h, depth)
	case MajorTag:
		return transcodeTag(b, item, h, depth)
	}
	return appendSimple(b, h), h.Size, nil
}

func appendNegative(b []byte, arg uint64) []byte {
	if arg <= math.MaxInt64 {
		return strconv.AppendInt(b, -1-int64(arg), 10)
	}
	n := new(big.Int).SetUint64(arg)
	return n.Not(n).Append(b, 10)
}

func appendSimple(b []byte, h Head) []byte {
	switch h.info {
	case 20:
		return append(b, "false"...)
	case 21:
		return append(b, "true"...)
	}
	f, ok := h.Float()
	if !ok || math.IsNaN(f) || math.IsInf(f, 0) {
		return append(b, "null"...)
	}
	return strconv.AppendFloat(b, f, 'g', -1, 64)
}

// Float returns the value of an item of MajorOther, if that is a float.
func (h Head) Float() (f float64, ok bool) {
	switch h.info {
	case 25:
		return halfFloat(uint16(h.Arg)), true
	case 26:
		return float64(math.Float32frombits(uint32(h.Arg))), true
	case 27:
		return math.Float64frombits(h.Arg), true
	}
	return 0, false
}

// halfFloat is IEEE 754 binary16 (RFC 8949, appendix D).
func halfFloat(h uint16) float64 {
	exp := int(h >> 10 & 0x1f)
	mant := float64(h & 0x3ff)
	var f float64
	switch exp {
	case 0:
		f = math.Ldexp(mant, -24)
	case 31:
		f = math.Inf(1)
		if mant != 0 {
			f = math.NaN()
		}
	default:
		f = math.Ldexp(mant+1024, exp-25)
	}
	if h&0x8000 != 0 {
		f = -f
	}
	return f
}

// StringOf returns the content of a string, with its chunks joined, and the length of the item.
func StringOf(item []byte, h Head) (content []byte, n int) {
	if !h.Indefinite() {
		n = h.Size + int(h.Arg)
		return item[h.Size:n], n
	}
	at := h.Size
	for item[at] != cborBreak {
		p, _ := ReadHead(item[at:])
		content = append(content, item[at+p.Size:at+p.Size+int(p.Arg)]...)
		at += p.Size + int(p.Arg)
	}
	return content, at + 1
}

func transcodeString(b, item []byte, h Head) ([]byte, int, error) {
	s, n := StringOf(item, h)
	if h.Major == MajorText {
		return AppendJSONText(b, s), n, nil
	}
	return append(base64.StdEncoding.AppendEncode(append(b, '"'), s), '"'), n, nil
}

func transcodeItems(b, item []byte, h Head, depth int) ([]byte, int, error) {
	isMap := h.Major == MajorMap
	open := byte('[')
	end := byte(']')
	if isMap {
		open = '{'
		end = '}'
	}
	b = append(b, open)
	at := h.Size
	for i := uint64(0); h.Indefinite() || i < h.Arg; i++ {
		if h.Indefinite() && item[at] == cborBreak {
			at++
			break
		}
		if i > 0 {
			b = append(b, ',')
		}
		var n int
		var err error
		if isMap {
			if b, n, err = transcodeKey(b, item[at:], depth); err != nil {
				return b, 0, err
			}
			at += n
			b = append(b, ':')
		}
		if b, n, err = transcode(b, item[at:], depth+1); err != nil {
			return b, 0, err
		}
		at += n
	}
	return append(b, end), at, nil
}

// maxKeyGrowth bounds the JSON of a map's key, as a multiple of its CBOR. A key that is itself a map
// is quoted, so each further level of keys within keys would double the number of backslashes.
const maxKeyGrowth = 32

func transcodeKey(b, item []byte, depth int) ([]byte, int, error) {
	h, err := ReadHead(item)
	if err != nil {
		return b, 0, err
	}
	if h.Major == MajorText || h.Major == MajorBytes {
		return transcodeString(b, item, h)
	}
	key, n, err := transcode(nil, item, depth+1)
	if err != nil {
		return b, 0, err
	}
	if len(key) > min(maxKeyGrowth*n, maxJSON) {
		return b, 0, errNotJSON
	}
	return AppendJSONText(b, key), n, nil
}

// maxBigBytes bounds a big integer, whose conversion takes quadratic time.
const maxBigBytes = 256

func transcodeTag(b, item []byte, h Head, depth int) ([]byte, int, error) {
	rest := item[h.Size:]
	if s, err := ReadHead(rest); err == nil && s.Major == MajorBytes {
		switch h.Arg {
		case 2, 3: // a big integer, positive or negative
			digits, n := StringOf(rest, s)
			if len(digits) > maxBigBytes {
				return b, 0, errNotJSON
			}
			v := new(big.Int).SetBytes(digits)
			if h.Arg == 3 {
				v.Not(v)
			}
			return v.Append(b, 10), h.Size + n, nil
		case tagFrame:
			stream, n := StringOf(rest, s)
			if rows, err := appendRows(b, stream); err == nil {
				return rows, h.Size + n, nil
			}
		}
	}
	b, n, err := transcode(b, rest, depth+1)
	return b, h.Size + n, err
}

// tagFrame is the CBOR tag that Rembus gives to a data frame.
const tagFrame = 80

// AppendJSONText appends a quoted string, and replaces invalid UTF-8.
func AppendJSONText[T ~string | ~[]byte](b []byte, s T) []byte {
	const hexDigits = "0123456789abcdef"
	b = append(b, '"')
	for i := 0; i < len(s); {
		c := s[i]
		switch {
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
		case c < 0x20 || c == 0x7f:
			b = append(b, '\\', 'u', '0', '0', hexDigits[c>>4], hexDigits[c&15])
		case c < utf8.RuneSelf:
			b = append(b, c)
		default:
			r, n := utf8.DecodeRune([]byte(s[i:min(len(s), i+utf8.UTFMax)]))
			b = utf8.AppendRune(b, r)
			i += n
			continue
		}
		i++
	}
	return append(b, '"')
}

// appendJSONID appends an id. An eight-byte CBOR id becomes a number, which is quoted unless
// numbers is set, because JavaScript would round it. Other lengths become "x:" and hexadecimal.
func appendJSONID(b []byte, id ID, numbers bool) []byte {
	if id.Form == IDText {
		return AppendJSONText(b, id.Bytes())
	}
	if id.length != 8 {
		b = append(b, `"x:`...)
		return append(hex.AppendEncode(b, id.Bytes()), '"')
	}
	v := binary.LittleEndian.Uint64(id.Bytes())
	if id.Form == IDNumber || (id.Form == IDBytes && numbers) {
		return strconv.AppendUint(b, v, 10)
	}
	return append(strconv.AppendUint(append(b, '"'), v, 10), '"')
}

// AppendJSON appends a message as a JSON object that both Rembus.jl and rembus.python can read.
func AppendJSON(b []byte, f *Frame, numbers bool) ([]byte, error) {
	data := f.Data
	if data == nil {
		data = nullItem
	}
	b = append(b, `{"jsonrpc":"2.0"`...)
	if f.Type != Publish || f.Flags != 0 {
		b = appendJSONID(append(b, `,"id":`...), f.ID, numbers)
	}
	kind := func(n uint64) {
		b = strconv.AppendUint(append(b, `{"__type__":`...), n, 10)
		b = strconv.AppendUint(append(b, `,"type":`...), n, 10)
	}
	method := func(name []byte) {
		b = append(AppendJSONText(append(b, `,"method":`...), name), `,"params":`...)
	}
	var err error
	switch f.Type {
	case Publish, Request:
		name := f.Name
		if f.Target != nil {
			name = append(append(append([]byte{}, f.Target...), '/'), f.Name...)
		}
		method(name)
		if f.Flags != 0 {
			kind(uint64(f.Flags))
			b = append(b, `,"data":`...)
		}
		start := len(b)
		if b, err = AppendItemJSON(b, data); err != nil {
			return b, err
		}
		arguments := b[start:]
		if f.Flags != 0 {
			b = append(b, '}')
		}
		if f.Type == Publish { // rembus.python reads the arguments of a publish here, not in params
			b = append(append(b, `,"data":`...), arguments...)
		}
	case Admin:
		method(f.Name)
		kind(uint64(Admin))
		b, err = AppendItemJSON(append(b, `,"data":`...), data)
		b = append(b, '}')
	case Response:
		what := `,"error":`
		if f.Status == StatusOK || f.Status == StatusChallenge {
			what = `,"result":`
		}
		b = append(b, what...)
		kind(uint64(Response))
		b = strconv.AppendUint(append(b, `,"sts":`...), uint64(f.Status), 10)
		b, err = AppendItemJSON(append(b, `,"data":`...), data)
		b = append(b, '}')
	case Ack, Ack2:
		b = append(b, `,"result":`...)
		kind(uint64(f.Type))
		b = append(b, '}')
	default:
		return b, errNotJSON // a router sends no other types
	}
	return append(b, '}'), err
}
