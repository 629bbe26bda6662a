package tabletext

import (
	"slices"
	"strings"
)

// write puts the text together.
func (s *sheet) write(slots []slot, n *notation) (string, bool) {
	routes, ok := s.place(slots, n)
	if !ok {
		return "", false
	}
	if s.inline {
		text := s.writeInline(slots, routes)
		if s.cut {
			text = strings.TrimSuffix(text, s.eol)
		}
		return text, true
	}
	if s.commas {
		for j := range routes {
			routes[j].setComma(j < len(routes)-1 || s.lastComma)
		}
	}
	kept := make(map[int]bool)
	for _, sl := range slots {
		if sl.stay {
			kept[sl.was] = true
		}
	}
	w := &lineWriter{spaced: s.spaced(), eol: s.eol}
	j := 0
	// others writes the slots up to the next slot that stays.
	others := func() {
		for ; j < len(slots) && !slots[j].stay; j++ {
			w.route(&routes[j], true)
		}
	}
	last := -1
	for i := range s.pieces {
		if s.pieces[i].route != nil {
			last = i
		}
	}
	begun := false
	for i := range s.pieces {
		p := &s.pieces[i]
		if p.route == nil {
			if last < 0 && i == s.hole {
				others()
			}
			w.between(p.text, i < last)
			continue
		}
		if !begun {
			begun = true
			others()
		}
		if !kept[i] {
			w.went = true
			continue
		}
		w.route(&routes[j], false)
		j++
		others()
	}
	if last < 0 && s.hole >= len(s.pieces) {
		others()
	}
	text := w.end()
	if s.cut {
		text = strings.TrimSuffix(text, s.eol)
	}
	return text, j == len(slots)
}

// spaced reports whether the sheet has at least three routes, with a blank line between each pair.
func (s *sheet) spaced() bool {
	pairs := 0
	blank := false
	begun := false
	for i := range s.pieces {
		p := &s.pieces[i]
		if p.route == nil {
			blank = blank || startsBlank(p.text) || endsBlank(p.text)
			continue
		}
		if begun {
			if !blank {
				return false
			}
			pairs++
		}
		begun = true
		blank = false
	}
	return pairs > 1
}

// lineWriter joins pieces of whole lines. When a route is removed, it also removes the blank lines
// on one side of it.
type lineWriter struct {
	builder strings.Builder
	spaced  bool
	eol     string
	routes  int
	hold    string // trailing blank lines that are not written yet
	went    bool   // a route was just removed
}

func (w *lineWriter) put(text string) {
	if text == "" {
		return
	}
	w.builder.WriteString(w.hold)
	w.hold = ""
	n := len(text)
	for n > 0 {
		at := lineStart(text, n)
		if strings.Trim(text[at:n], " \t\r\n") != "" {
			break
		}
		n = at
	}
	w.builder.WriteString(text[:n])
	w.hold = text[n:]
}

// lineStart returns the start of the line that ends at offset n.
func lineStart(text string, n int) int {
	return strings.LastIndexByte(text[:max(0, n-1)], '\n') + 1
}

func (w *lineWriter) route(p *piece, isNew bool) {
	if isNew && w.spaced && w.routes > 0 && w.hold == "" {
		w.put(w.eol)
	}
	w.went = false
	w.routes++
	w.put(p.lead + p.pre + p.item + p.post)
	if isNew && w.spaced && w.routes == 1 {
		w.put(w.eol)
	}
}

// between writes the text between or after routes. more says whether a route follows.
func (w *lineWriter) between(text string, more bool) {
	isBlankNeedless := w.hold != "" || (more && w.routes == 0)
	if w.went && startsBlank(text) && isBlankNeedless {
		for startsBlank(text) {
			_, text, _ = strings.Cut(text, "\n")
		}
	}
	w.went = w.went && text == ""
	w.put(text)
}

func (w *lineWriter) end() string {
	if !w.went {
		w.builder.WriteString(w.hold)
	}
	return w.builder.String()
}

func startsBlank(text string) bool {
	line, _, ok := strings.Cut(text, "\n")
	return ok && strings.Trim(line, " \t\r") == ""
}

func endsBlank(text string) bool {
	return text != "" && strings.Trim(text[lineStart(text, len(text)):], " \t\r\n") == ""
}

// CutGap splits off the blank lines and comments that lie between a text and the following one. A comment
// that is indented further than the following text stays, since it may be part of a block scalar.
func CutGap(text, following string) (rest, gap string) {
	indentOf := func(text string) int { return len(text) - len(strings.TrimLeft(text, " \t")) }
	end := len(text)
	for end > 0 {
		line := text[lineStart(text, end):end]
		if !startsBlank(line) && (!IsComment(line) || indentOf(line) > indentOf(following)) {
			break
		}
		end -= len(line)
	}
	return text[:end], text[end:]
}

// writeInline joins the items of an inline list in brackets.
func (s *sheet) writeInline(slots []slot, routes []piece) string {
	n := len(s.pieces) - 2 // items; the pieces are the text before, the items, the text after
	clean := ", "
	for _, sep := range s.seps {
		if !strings.Contains(sep, "#") {
			clean = sep
			break
		}
	}
	var b strings.Builder
	b.WriteString(s.pieces[0].text)
	tail := s.pieces[n+1].text
	for j := range routes {
		b.WriteString(routes[j].item)
		was := -1
		if slots[j].stay {
			was = slots[j].was - 1
		}
		behind := "" // the separator after the route, if it holds a comment
		if was >= 0 && was < n-1 && strings.Contains(s.seps[was], "#") {
			behind = s.seps[was]
		}
		if j == len(routes)-1 {
			if behind != "" {
				b.WriteString(behind)
				if before, after, ok := strings.Cut(tail, ","); ok && strings.Trim(before, " \t\r\n") == "" {
					tail = after
				}
			}
			break
		}
		next := -1
		if slots[j+1].stay {
			next = slots[j+1].was - 1
		}
		switch {
		case behind != "":
			b.WriteString(behind)
		case next > 0 && (was == next-1 || !strings.Contains(s.seps[next-1], "#")):
			b.WriteString(s.seps[next-1])
		case was >= 0 && was < n-1:
			b.WriteString(s.seps[was])
		default:
			b.WriteString(clean)
		}
	}
	b.WriteString(tail)
	return b.String()
}

// setComma adds or removes the comma after the item.
func (p *piece) setComma(comma bool) {
	rest := strings.TrimLeft(p.post, " \t")
	has := strings.HasPrefix(rest, ",")
	switch {
	case comma && !has:
		p.post = "," + p.post
	case !comma && has:
		p.post = p.post[:len(p.post)-len(rest)] + rest[1:]
	}
}

// setMatch changes the match mode, or writes one before the routes.
func (s *sheet) setMatch(mode string) bool {
	if s.match != nil {
		p := &s.pieces[s.match.piece]
		p.text = p.text[:s.match.from] + mode + p.text[s.match.to:]
		return true
	}
	if s.first < 0 {
		return false
	}
	line := piece{text: "match: " + mode + s.eol}
	s.pieces = slices.Insert(s.pieces, s.first, line)
	if s.hole >= s.first {
		s.hole++
	}
	return true
}
