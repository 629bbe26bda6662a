package routetable

import (
	"fmt"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/fingerpost/fingerpost/internal/base/textfile"
)

const bom = textfile.Mark

// DecodeText returns the text of a file that a person saved, as [ParseFile] reads it. The file is
// in UTF-8, or in UTF-16 with a byte order mark. The result is UTF-8 without marks at the start of
// lines, and every line break in it is LF or CR LF. The error is a *FileError with name in it.
//
// It serves the router itself.
func DecodeText(name string, data []byte) (string, error) {
	text, _, err := decode(string(data))
	text = strings.TrimPrefix(text, bom)
	if err == nil {
		err = checkUTF8(text, 1)
	}
	if err != nil {
		return "", inFile(name, err)
	}
	return text, nil
}

// decode is like DecodeText, with two differences. It keeps a byte order mark at the very start, so
// that an edit can write the mark back. It leaves checkUTF8 to the caller, because the comments of
// an arrow file may hold any bytes.
func decode(data string) (text string, order textfile.ByteOrder, err error) {
	text, order, err = textfile.Decode(data)
	if err != nil {
		return "", nil, placeAfter(text, 1).errorf("%v", err)
	}
	return textfile.RemoveInnerMarks(textfile.ReplaceLoneCRs(text)), order, nil
}

// Encode converts UTF-8 text to the encoding that f was read in, so that an edited file can be
// written back.
func (f *File) Encode(text []byte) []byte {
	if f.order == nil {
		return text
	}
	data := make([]byte, 0, 2*len(text)+2)
	for _, unit := range utf16.Encode([]rune(bom + strings.TrimPrefix(string(text), bom))) {
		data = f.order.AppendUint16(data, unit)
	}
	return data
}

// checkUTF8 refuses the first byte that is not UTF-8, in a text that begins on the given line.
func checkUTF8(text string, line int) error {
	if utf8.ValidString(text) {
		return nil
	}
	at := 0
	for {
		c, size := utf8.DecodeRuneInString(text[at:])
		if c == utf8.RuneError && size == 1 {
			return placeAfter(text[:at], line).errorf("%s: %s", notUTF8(text[at]), textfile.SaveAsUTF8)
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
