package jsonsyntax

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// Explain returns the line and the cause of the first syntax error in text, or nil if it has none.
// The error quotes nothing of the text, which may hold secrets.
func Explain(text []byte) error {
	// The added space tells an error at the last byte from the end of the text.
	text = append(text[:len(text):len(text)], ' ')
	syntax, isInvalid := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(json.RawMessage)))
	if !isInvalid {
		return nil
	}
	found, size := utf8.DecodeLastRune(text[:syntax.Offset])
	at := int(syntax.Offset) - size
	before := bytes.TrimRight(text[:at], " \t\r\n")
	cause := "look for a missing comma, colon, quote or bracket"
	switch {
	case at == len(text)-1:
		at = len(before)
		cause = "the text ends too early"
	case (found == '}' || found == ']') && bytes.HasSuffix(before, []byte(",")):
		at = len(before)
		cause = fmt.Sprintf("a trailing comma before %c: remove it", found)
	case found == '/' || found == '#':
		cause = "a comment: remove it"
	case strings.ContainsRune("'‘’“”„", found):
		cause = `single or curly quotes: write straight double ones (")`
	case json.Valid(before):
		cause = "more than one value: text follows the first"
	case found == '\u00a0':
		cause = "a no-break space: write an ordinary one"
	}
	return fmt.Errorf("line %d: invalid JSON: %s", Line(text, at), cause)
}

// Line returns the number of the line that holds the byte at an offset, counted from 1.
func Line(text []byte, offset int) int { return 1 + bytes.Count(text[:offset], []byte("\n")) }
