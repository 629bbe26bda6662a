package routetable

import (
	"cmp"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/fingerpost/fingerpost/internal/base/textfile"
)

// DecodeText returns the text of a file that a person saved, as [ParseFile] reads it. The file is
// in UTF-8, or in UTF-16 with a byte order mark. The result is UTF-8 without marks at the start of
// lines, and every line break in it is LF or CR LF. The error is a *FileError with name in it.
//
// It serves the router itself.
func DecodeText(name string, data []byte) (string, error) {
	text := decode(string(data))
	if err := cmp.Or(checkZeroBytes(text), checkUTF8(text, 1)); err != nil {
		return "", inFile(name, err)
	}
	return text, nil
}

// decode is DecodeText without its checks, because the comments of an arrow file may hold any bytes.
func decode(data string) string { return textfile.ReplaceLoneCRs(textfile.Decode(data)) }

// checkZeroBytes refuses the first zero byte.
func checkZeroBytes(text string) error {
	if before, _, found := strings.Cut(text, "\x00"); found {
		return placeAfter(before, 1).errorf("found a zero byte, as in UTF-16 without a byte order mark, or in UTF-32: %s", saveAsUTF8)
	}
	return nil
}

const saveAsUTF8 = "save the file as UTF-8"

// checkUTF8 refuses the first byte that is not UTF-8, in a text that begins on the given line.
func checkUTF8(text string, line int) error {
	if utf8.ValidString(text) {
		return nil
	}
	at := 0
	for {
		c, size := utf8.DecodeRuneInString(text[at:])
		if c == utf8.RuneError && size == 1 {
			return placeAfter(text[:at], line).errorf("%s: %s", notUTF8(text[at]), saveAsUTF8)
		}
		at += size
	}
}

func notUTF8(b byte) string { return fmt.Sprintf("not UTF-8: found the byte 0x%02X", b) }

// placeAfter returns the position just after a text that begins on the given line.
func placeAfter(text string, line int) place {
	last := text[strings.LastIndexByte(text, '\n')+1:]
	return place{line + strings.Count(text, "\n"), utf8.RuneCountInString(last) + 1}
}
