package textfile

import (
	"io"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode returns the text of a file without byte order marks. It converts UTF-16 that begins with
// a mark. Other bytes pass unchanged, since a password or a key in DER may hold any.
func Decode[T string | []byte](data T) T {
	text, _, _ := transform.String(unicode.BOMOverride(transform.Nop), string(data)) // It cannot fail.
	return T(removeInnerMarks(text))
}

// NewReader decodes a stream that holds one file.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
}

// removeInnerMarks removes byte order marks at the start of lines. Joined files have one for each part.
func removeInnerMarks(text string) string {
	const mark = "\ufeff"
	if !strings.Contains(text, mark) {
		return text
	}
	var b strings.Builder
	for line := range strings.Lines(text) {
		b.WriteString(strings.TrimLeft(line, mark))
	}
	return b.String()
}

// ReplaceLoneCRs makes every line break LF or CR LF. It also removes a byte order mark behind a
// lone CR, which Decode does not take for the start of a line.
func ReplaceLoneCRs(text string) string {
	if n := strings.Count(text, "\r"); n == 0 || n == strings.Count(text, "\r\n") {
		return text
	}
	return removeInnerMarks(strings.NewReplacer("\r\n", "\r\n", "\r", "\n").Replace(text))
}
