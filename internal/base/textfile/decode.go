package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"
)

// Mark is the byte order mark in UTF-8.
const Mark = "\ufeff"

// SaveAsUTF8 is the remedy for a file that cannot be decoded.
const SaveAsUTF8 = "save the file as UTF-8"

// ByteOrder is the byte order of a UTF-16 file. It is nil for a UTF-8 file.
type ByteOrder interface {
	binary.ByteOrder
	binary.AppendByteOrder
}

// ToUTF8 converts UTF-16 with a byte order mark, and removes the marks at the start of lines.
//
// A password or a key in DER may hold any bytes. So data that is not text is returned as it is, and
// only in PEM does a lone CR end a line. The error is for text in an encoding that is not supported.
func ToUTF8(data []byte) ([]byte, error) {
	text, _, err := Decode(string(data))
	if err != nil {
		isWideText := bytes.Count(data, []byte{0}) > len(data)/3
		if isWideText {
			return nil, err
		}
		return data, nil
	}
	if strings.Contains(text, "-----BEGIN ") {
		text = ReplaceLoneCRs(narrowPEM.Replace(text))
	}
	return []byte(strings.TrimPrefix(RemoveInnerMarks(text), Mark)), nil
}

// FileToUTF8 is like ToUTF8, but its error names the file that the data came from.
func FileToUTF8(name string, data []byte) ([]byte, error) {
	text, err := ToUTF8(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return text, nil
}

// narrowPEM converts the parts of a bundle that are in UTF-16. PEM has only ASCII characters.
var narrowPEM = strings.NewReplacer("\x00", "", "\xff\xfe", "", "\xfe\xff", "")

// Decode converts data if it is UTF-16 with a byte order mark, and keeps that mark. With an error,
// text is what precedes the fault.
func Decode(data string) (text string, order ByteOrder, err error) {
	switch head := data[:min(len(data), 4)]; {
	case head == "\xff\xfe\x00\x00", head == "\x00\x00\xfe\xff":
		return "", nil, errors.New("the file is in UTF-32: " + SaveAsUTF8)
	case strings.HasPrefix(head, "\xff\xfe"):
		order = binary.LittleEndian
	case strings.HasPrefix(head, "\xfe\xff"):
		order = binary.BigEndian
	case strings.Contains(head, "\x00"):
		return "", nil, errors.New("not UTF-8: found zero bytes, as in UTF-16 without a byte order mark: " + SaveAsUTF8)
	default:
		return data, nil, nil
	}
	text, err = decodeUTF16([]byte(data), order)
	return text, order, err
}

func decodeUTF16(data []byte, order ByteOrder) (string, error) {
	var b strings.Builder
	b.Grow(len(data) / 2)
	for len(data) >= 2 {
		c := rune(order.Uint16(data))
		size := 2
		if utf16.IsSurrogate(c) {
			if len(data) < 4 {
				break
			}
			c = utf16.DecodeRune(c, rune(order.Uint16(data[2:])))
			size = 4
			if c == unicode.ReplacementChar {
				break
			}
		}
		b.WriteRune(c)
		data = data[size:]
	}
	if len(data) > 0 {
		return b.String(), errors.New("the file begins as UTF-16, but has half a character here: " + SaveAsUTF8)
	}
	return b.String(), nil
}

// ReplaceLoneCRs makes every line break LF or CR LF.
func ReplaceLoneCRs(text string) string {
	if n := strings.Count(text, "\r"); n == 0 || n == strings.Count(text, "\r\n") {
		return text
	}
	return strings.NewReplacer("\r\n", "\r\n", "\r", "\n").Replace(text)
}

// RemoveInnerMarks removes the byte order marks at the start of lines, except one at the very start.
// Concatenated files contain a mark for each part, even for an empty part.
func RemoveInnerMarks(text string) string {
	if !strings.Contains(strings.TrimPrefix(text, Mark), Mark) {
		return text
	}
	var b strings.Builder
	if strings.HasPrefix(text, Mark) {
		b.WriteString(Mark)
	}
	for line := range strings.Lines(text) {
		b.WriteString(strings.TrimLeft(line, Mark))
	}
	return b.String()
}
