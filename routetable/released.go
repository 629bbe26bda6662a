package routetable

import (
	"strconv"
	"strings"
	"unicode/utf8"
)

// Release 0.1.0 stored some fields without quotes that are refused today, or read otherwise (see
// field.go). Its files must still give the same rows. They carry no version, so a file counts as
// one of them if writing its rows the way that release did gives the file's own lines.

// mayBeReleased is the cheap half of isReleased: every stored file has its match mode on a line.
func mayBeReleased(text string) bool {
	for line := range strings.Lines(text) {
		if line != "\n" && line[0] != '#' {
			return line == "match: all\n" || line == "match: first\n"
		}
	}
	return false
}

// isReleased reports whether data, which f was read from verbatim, is what release 0.1.0 writes for
// f's rows. Comments and expectations may be anything, since a store carries them over.
func (f *File) isReleased(data string) bool {
	if f.text != data || !strings.HasSuffix(f.text, "\n") || strings.Contains(f.text, "\r") {
		return false
	}
	width := 0
	for i := range f.Routes {
		if n := utf8.RuneCountInString(quotePattern(f.Routes[i].Pattern, releasedField)); n <= maxAligned {
			width = max(width, n)
		}
	}
	rows := f.Routes
	for line := range strings.SplitSeq(f.text, "\n") {
		if line == "" || line == "match: "+f.Match.String() || f.yaml && line == "routes:" || isComment(line) {
			continue
		}
		if len(rows) == 0 {
			return strings.HasPrefix(line, "expect:")
		}
		r := &rows[0]
		want := ""
		if f.yaml {
			want = "  - " + yamlMapping(r, strings.TrimPrefix(yamlAddress(r.Address), verbatimTag))
		} else {
			want = arrowJoin(r, quotePattern(r.Pattern, releasedField), releasedField(r.Address), width, releasedField)
		}
		if rest, ok := strings.CutPrefix(line, want); !ok || rest != "" && !strings.HasPrefix(rest, "  #") {
			return false
		}
		rows = rows[1:]
	}
	return len(rows) == 0
}

// releasedField is arrowField as release 0.1.0 had it.
func releasedField(s string) string {
	if needsQuotes(s) {
		return strconv.Quote(s)
	}
	return s
}
