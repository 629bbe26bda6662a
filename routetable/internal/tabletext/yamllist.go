package tabletext

import (
	"strings"
)

// A route that is moved or removed takes its lines with it, and the comment directly above them. What
// its lines are depends on the layout of the list:
//
//	dashLines           commaLines            beside
//	routes:             routes: [             routes: [{…}, {…}]
//	  # about a           # about a
//	  - {pattern: a…}     {pattern: a…},
//	  - pattern: b        {pattern: b…}
//	    address: …      ]
//
// Each function reports whether the text has its layout.

// dashLines splits a block list whose dashes are at column dash.
func (s *sheet) dashLines(y *yamlSource, routes []placedRoute, dash int) bool {
	at := 0 // the first line that is not in a piece yet
	for i, r := range routes {
		first := y.line(r.begin)
		for first >= at && !hasDashAt(y.lineText(first), dash) {
			first--
		}
		if first < at || (i > 0 && !y.onlyComments(at, first)) {
			return false
		}
		last := y.line(r.end - 1)
		lead := y.aboutRoute(first, at)
		s.between(y, at, lead)
		r.lead = y.text[y.lines[lead]:y.lines[first]]
		r.pre = y.text[y.lines[first]:r.begin]
		tail := y.text[r.end:y.lines[last+1]]
		if !isBlankOrComment(tail) {
			return false
		}
		if r.shape == blockRoute {
			r.item += tail
		} else {
			r.post = tail
		}
		s.pieces = append(s.pieces, r.piece)
		at = last + 1
	}
	s.between(y, at, len(y.lines)-1)
	return true
}

func hasDashAt(line string, column int) bool {
	rest := strings.TrimLeft(line, " ")
	return strings.HasPrefix(rest, "-") && len(line)-len(rest) == column
}

// commaLines splits a list in brackets whose items are on lines of their own.
func (s *sheet) commaLines(y *yamlSource, routes []placedRoute) bool {
	at := 0
	var pieces []piece
	for i, p := range routes {
		first := y.line(p.begin)
		last := y.line(p.end - 1)
		p.pre = y.text[y.lines[first]:p.begin]
		p.post = y.text[p.end:y.lines[last+1]]
		rest := strings.TrimLeft(p.post, " \t")
		comma := strings.HasPrefix(rest, ",")
		if comma {
			rest = strings.TrimLeft(rest[1:], " \t")
		}
		rest = strings.TrimRight(rest, "\r\n")
		beginsLine := first >= at && strings.Trim(p.pre, " \t") == ""
		isAloneOnLine := beginsLine && isBlankOrComment(rest)
		lacksComma := !comma && i < len(routes)-1
		if !isAloneOnLine || lacksComma || (i > 0 && !y.onlyComments(at, first)) {
			return false
		}
		lead := y.aboutRoute(first, at)
		if at < lead {
			pieces = append(pieces, piece{text: y.text[y.lines[at]:y.lines[lead]]})
		}
		p.lead = y.text[y.lines[lead]:y.lines[first]]
		pieces = append(pieces, p.piece)
		at = last + 1
		s.lastComma = comma
	}
	s.commas = true
	s.pieces = pieces
	s.between(y, at, len(y.lines)-1)
	return true
}

// beside splits a list in brackets whose items share lines.
func (s *sheet) beside(y *yamlSource, routes []placedRoute) bool {
	s.inline = true
	s.first = -1
	s.pieces = append(s.pieces, piece{text: y.text[:routes[0].begin]})
	for i, r := range routes {
		if i > 0 {
			previousEnd := routes[i-1].end
			if at := y.space(previousEnd); at >= r.begin || y.text[at] != ',' {
				return false
			}
			s.seps = append(s.seps, y.text[previousEnd:r.begin])
		}
		s.pieces = append(s.pieces, r.piece)
	}
	s.pieces = append(s.pieces, piece{text: y.text[routes[len(routes)-1].end:]})
	return true
}

// between appends the lines in the range [from, to) as a piece that is not a route.
func (s *sheet) between(y *yamlSource, from, to int) {
	if from < to {
		s.pieces = append(s.pieces, piece{text: y.text[y.lines[from]:y.lines[to]]})
	}
}

// aboutRoute returns the first line of the comment that is directly above line n and describes the
// route there. It excludes a comment at the top of the file, and routes that are commented out.
func (y *yamlSource) aboutRoute(n, low int) int {
	first := n
	for first > low && IsComment(y.lineText(first-1)) {
		text := strings.TrimLeft(strings.TrimLeft(y.lineText(first-1), " \t"), "# \t")
		if strings.HasPrefix(text, "- ") || strings.HasPrefix(text, "{") || strings.Contains(text, arrow) {
			break
		}
		first--
	}
	if first == 0 {
		return n
	}
	return first
}

// onlyComments reports whether the lines in the range [from, to) are blank or comments.
func (y *yamlSource) onlyComments(from, to int) bool {
	for n := from; n < to; n++ {
		if line := y.lineText(n); !IsComment(line) && strings.Trim(line, " \t\r\n") != "" {
			return false
		}
	}
	return true
}
