package tabletext

import (
	"strings"
	"unicode"
)

const arrow = "-->"

// arrowSheet splits a document in the arrow form into pieces.
func (d *Document) arrowSheet(syntax Syntax) (*sheet, bool) {
	s := newSheet(d.Text)
	y := sourceOf(s.pieces[0].text)
	s.pieces = make([]piece, 0, len(y.lines))
	routes := 0
	at := 0 // the first line that is in no piece yet
	matchFrom := -1
	matchTo := -1
	begin := -1
	for n := range len(y.lines) - 1 {
		line := y.lineText(n)
		text := strings.TrimSuffix(strings.TrimSuffix(line, "\n"), "\r")
		rest := strings.TrimLeftFunc(text, func(c rune) bool { return c == '\t' || unicode.Is(unicode.Zs, c) })
		if rest == "" || rest[0] == '#' {
			continue
		}
		if word, ok := syntax.CutMatch(rest); ok {
			matchFrom = y.lines[n] + strings.LastIndex(text, word)
			matchTo = matchFrom + len(d.Match)
			if matchTo > len(y.text) || !strings.EqualFold(y.text[matchFrom:matchTo], d.Match) {
				return nil, false
			}
			continue
		}
		if begin < 0 {
			begin = y.lines[n]
		}
		if routes == len(d.Rows) || d.Rows[routes].Line != n+1 {
			continue // An expectation, a title or a rule.
		}
		spans, ok := syntax.SplitArrow(rest)
		if !ok {
			return nil, false
		}
		p := arrowPiece(rest, spans)
		p.pre = text[:len(text)-len(rest)]
		p.route = &d.Rows[routes]
		routes++
		lead := y.aboutRoute(n, at)
		s.between(y, at, lead)
		p.lead = y.text[y.lines[lead]:y.lines[n]]
		p.post += line[len(text):]
		s.pieces = append(s.pieces, p)
		at = n + 1
	}
	if routes != len(d.Rows) {
		return nil, false
	}
	s.between(y, at, len(y.lines)-1)
	if routes == 0 {
		s.holeStyle = &piece{shape: arrowRoute}
		s.hole = len(s.pieces) // after everything
	}
	switch {
	case matchFrom >= 0:
		s.findWord(matchFrom, matchTo)
	case begin < 0:
		s.first = len(s.pieces)
	case routes == 0:
		s.splitAt(begin)
	default:
		for i := range s.pieces {
			if s.pieces[i].route != nil || strings.Contains(s.pieces[i].text, "expect:") {
				s.first = i
				break
			}
		}
	}
	return s, true
}

// arrowPiece returns the piece for a line that begins with a route.
func arrowPiece(line string, spans []Span) (p piece) {
	end := 0
	for _, s := range spans {
		p.fields = append(p.fields, field{name: s.Name, from: end, key: s.Key, value: s.Value, end: s.End})
		end = s.End
	}
	p.item = line[:end]
	p.post = line[end:]
	return p
}
