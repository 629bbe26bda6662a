package routetable

import (
	"bufio"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxAligned is the length of the longest pattern that the others are padded to.
const maxAligned = 32

// arrowField returns s as a field of the arrow form, quoted if necessary.
func arrowField(s string) string {
	if needsQuotes(s) || CheckField(s) != nil {
		return strconv.Quote(s)
	}
	return s
}

// arrowAddress returns s as an address of the arrow form, quoted if necessary.
func arrowAddress(s string) string {
	if isOddAddress(s) {
		return strconv.Quote(s)
	}
	return arrowField(s)
}

// arrowPattern returns s as the first field of a line. It quotes a pattern that would be read as
// YAML or as another kind of line.
func arrowPattern(s string) string { return quotePattern(s, arrowField) }

func quotePattern(s string, field func(string) string) string {
	for _, word := range [...]string{"match:", "routes:", "expect:", "%YAML", "-", "[", "{", "&", "!"} {
		if strings.HasPrefix(s, word) {
			return strconv.Quote(s)
		}
	}
	return field(s)
}

// needsQuotes reports whether the grammar cannot hold s without quotes. isReleased depends on it.
func needsQuotes(s string) bool {
	if s == "" || strings.Contains(s, arrow) {
		return true
	}
	ascii := true
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case c <= ' ', c == ';', c == '#', c == '"', c == '\'', c == '`', c == '\\', c == 0x7f:
			return true
		case c > 0x7f:
			ascii = false
		}
	}
	if ascii {
		return false
	}
	if !utf8.ValidString(s) {
		return true
	}
	return strings.ContainsFunc(s, func(c rune) bool { return !unicode.IsPrint(c) || c == 0xfeff })
}

// WriteRows writes the parts of f that a load uses, in the arrow form. It writes the match mode, if
// f has one, and then one route on each line. A learned route has a "# from" comment. Other
// comments and expectations are omitted.
//
// It serves the router itself.
func (f *File) WriteRows(w io.Writer) error {
	b := bufio.NewWriter(w)
	if f.HasMatch {
		b.WriteString("match: " + f.Match.String() + "\n")
	}
	for r := range f.All() {
		if _, err := b.WriteString(arrowText(r, 0)); err != nil {
			return err
		}
		if origin := f.Owner(r); origin != "" {
			b.WriteString("  " + clean(fromPrefix+origin))
		}
		b.WriteByte('\n')
	}
	return b.Flush()
}

// WriteArrow writes the arrow form.
func (f *File) WriteArrow(w io.Writer) error {
	if parts, ok := f.editedParts(false); ok {
		return writeParts(w, parts)
	}
	b := bufio.NewWriter(w)
	lines := func(lines []string) {
		for _, line := range lines {
			b.WriteString(line + "\n")
		}
	}
	lines(f.comments.head)
	if f.HasMatch {
		b.WriteString("match: " + f.Match.String() + "\n")
	}
	lines(f.comments.routes)
	width := 0
	for r := range f.All() {
		if n := utf8.RuneCountInString(arrowPattern(r.Pattern)); n <= maxAligned {
			width = max(width, n)
		}
	}
	for r := range f.All() {
		lines(f.leading(r))
		b.WriteString(arrowText(r, width))
		if c := f.trailing(r); c != "" {
			b.WriteString("  " + c)
		}
		b.WriteByte('\n')
	}
	for i := range f.live {
		b.WriteString("# " + arrowText(&f.live[i], width) + "  " + f.trailing(&f.live[i]) + "\n")
	}
	lines(f.comments.expect)
	for i := range f.Expect {
		b.WriteString(arrowExpectText(&f.Expect[i]) + "\n")
	}
	lines(f.comments.tail)
	return b.Flush()
}

// arrowText formats a route as a line, with the pattern padded to width.
func arrowText(r *Route, width int) string {
	return arrowJoin(r, arrowPattern(r.Pattern), arrowAddress(r.Address), width, arrowField)
}

// arrowJoin joins the already formatted pattern and address with the route's columns, which it
// formats with field.
func arrowJoin(r *Route, pattern, address string, width int, field func(string) string) string {
	if n := width - utf8.RuneCountInString(pattern); n > 0 {
		pattern += strings.Repeat(" ", n)
	}
	line := pattern + " " + arrow + " " + address
	for _, kv := range FormatColumns(r) {
		line += " ; " + kv.Key
		if !isFlag(kv.Key) {
			line += "=" + field(kv.Value)
		}
	}
	return line
}

func arrowExpectText(e *Expect) string {
	line := "expect: " + arrowField(e.Address) + " " + arrow
	for _, hop := range e.Hops {
		if strings.HasPrefix(hop, ",") || strings.HasSuffix(hop, ",") { // That comma would separate two hops.
			line += " " + strconv.Quote(hop)
		} else {
			line += " " + arrowAddress(hop)
		}
	}
	if e.Target != "" {
		line += " ; target=" + arrowField(e.Target)
	}
	for _, k := range slices.Sorted(maps.Keys(e.Properties)) {
		line += " ; property=" + strconv.Quote(k+"="+e.Properties[k])
	}
	return line
}
