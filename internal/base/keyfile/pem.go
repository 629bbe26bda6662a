package keyfile

import (
	"bytes"
	"cmp"
	"encoding/pem"
	"fmt"
	"regexp"

	"github.com/fingerpost/fingerpost/internal/base/textfile"
)

var (
	blockStart = regexp.MustCompile(`(?m)^[ \t]*-----BEGIN `)

	// A part in UTF-16 has zero bytes. Behind a first part in UTF-16, the dashes of a part in UTF-8
	// are read in pairs, as U+2D2D.
	otherEncoding = regexp.MustCompile(`\x00.?-|\x{2d2d}`)
)

// ReadPEM returns the decoded content of a file in the form that crypto/tls reads. It refuses a
// file with a part that cannot be read, which crypto/tls would skip in silence.
func ReadPEM(file string, content []byte) ([]byte, error) {
	text := []byte(textfile.ReplaceLoneCRs(string(content)))
	refuse := func(at int, problem string) ([]byte, error) {
		line := 1 + bytes.Count(text[:at], []byte("\n"))
		return nil, cmp.Or(CheckFormat(file, content), fmt.Errorf("%s: line %d: %s", file, line, problem))
	}
	if at := otherEncoding.FindIndex(text); at != nil {
		return refuse(at[0], "this part is not text in the file's encoding: save each part as PEM in UTF-8")
	}
	starts := blockStart.FindAllIndex(text, -1)
	for i, start := range starts {
		end := len(text)
		if i+1 < len(starts) {
			end = starts[i+1][0]
		}
		if block, _ := pem.Decode(text[start[0]:end]); block == nil {
			return refuse(start[0], "this part is not valid PEM: copy it again, without indentation, and with BEGIN and END on lines of their own")
		}
	}
	return text, nil
}
