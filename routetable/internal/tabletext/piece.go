package tabletext

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"
)

// splice is an edit of an item: it replaces item[from:to] with text.
type splice struct {
	from, to int
	text     string
}

// replaced applies the splices to item. ok is false if two splices overlap.
func replaced(item string, splices []splice) (text string, ok bool) {
	slices.SortStableFunc(splices, func(a, b splice) int { return cmp.Or(a.from-b.from, a.to-b.to) })
	var b strings.Builder
	at := 0
	for _, c := range splices {
		if c.from < at || c.to < c.from || c.to > len(item) {
			return "", false
		}
		b.WriteString(item[at:c.from])
		b.WriteString(c.text)
		at = c.to
	}
	b.WriteString(item[at:])
	return b.String(), true
}

func (p *piece) field(name string) *field {
	for i := range p.fields {
		if p.fields[i].name == name {
			return &p.fields[i]
		}
	}
	return nil
}

// changed returns a copy of the piece that holds r instead of its own route. Unchanged fields keep
// their spelling. A column that now has its default value is removed, unless it has a comment.
func (p *piece) changed(r *Row, n *notation) (piece, bool) {
	q := *p
	q.route = r
	set := map[string]bool{}
	gone := map[string]bool{}
	if p.route.Pattern != r.Pattern {
		set["pattern"] = true
	}
	if p.route.Address != r.Address {
		set["address"] = true
	}
	for _, c := range slices.Concat(p.route.Cells, r.Cells) { // All other columns have their default.
		text := n.textOf(r, c.Name)
		if text == n.textOf(p.route, c.Name) {
			continue
		}
		f := p.field(c.Name)
		switch {
		case text != n.column(c.Name).Default || (f != nil && p.commented(f)):
			set[c.Name] = true
		case f == nil:
			return q, false
		default:
			gone[c.Name] = true
		}
	}
	var splices []splice
	only := true // every field so far has been removed
	for i := range p.fields {
		f := &p.fields[i]
		switch {
		case !gone[f.name]:
			only = false
			if set[f.name] {
				splices = append(splices, splice{f.value, f.end, p.value(f, r, n)})
				delete(set, f.name)
			}
		case only && i+1 < len(p.fields):
			splices = append(splices, splice{f.key, p.fields[i+1].key, ""})
		case p.shape == blockRoute:
			splices = append(splices, splice{f.lineFrom, f.lineTo, ""})
		default:
			splices = append(splices, splice{f.from, f.end, ""})
		}
	}
	for _, c := range n.columns { // new fields, in canonical order
		name := c.Name
		if !set[name] {
			continue
		}
		behind := -1
		for k := range p.fields {
			if f := &p.fields[k]; !gone[f.name] && n.rank(f.name) < n.rank(name) {
				behind = k
			}
		}
		if behind < 0 {
			return q, false
		}
		f := &p.fields[behind]
		text := p.added(name, r, n)
		at := f.end
		if p.shape == blockRoute {
			at = f.lineTo
		}
		splices = append(splices, splice{at, at, text})
	}
	var ok bool
	q.item, ok = replaced(p.item, splices)
	if !ok {
		return q, false
	}
	q.fields = nil
	q.align(p.item)
	return q, true
}

// align keeps a trailing comment in its column after the item has changed from was.
func (p *piece) align(was string) {
	rest := strings.TrimPrefix(p.post, ",")
	blanks := len(rest) - len(strings.TrimLeft(rest, " "))
	if blanks < 3 || !strings.HasPrefix(rest[blanks:], "#") || strings.Contains(was+p.item, "\n") {
		return
	}
	grown := utf8.RuneCountInString(p.item) - utf8.RuneCountInString(was)
	p.post = p.post[:len(p.post)-len(rest)] + strings.Repeat(" ", max(2, blanks-grown)) + rest[blanks:]
}

// commented reports whether removing a field would also remove a comment.
func (p *piece) commented(f *field) bool {
	switch p.shape {
	case flowRoute:
		end := f.end
		if f.from == p.open { // the first field
			end = p.fields[min(1, len(p.fields)-1)].key
		}
		return strings.Contains(p.item[f.from:f.value], "#") || strings.Contains(p.item[f.end:max(end, f.end)], "#")
	case blockRoute:
		end := f.lineTo
		if f.from == 0 {
			end = p.fields[1].key
		}
		if strings.Contains(p.item[f.keyEnd:f.value], "#") || strings.Contains(p.item[f.end:max(f.end, end)], "#") {
			return true
		}
		before := p.item[:f.lineFrom]
		line := ""
		if before != "" {
			line = strings.TrimLeft(before[lineStart(before, len(before)):], " \t")
		}
		return strings.HasPrefix(line, "#")
	}
	return false
}

// value formats the new value of a field, in the quoting style of the old value.
func (p *piece) value(f *field, r *Row, n *notation) string {
	text := n.textOf(r, f.name)
	old := p.item[f.value:f.end]
	if p.shape == arrowRoute {
		switch {
		case n.column(f.name).IsFlag && old == "" && text == "true":
			return ""
		case n.column(f.name).IsFlag && old == "":
			return "=" + text
		}
		return n.ArrowValue(f.name, text)
	}
	value := n.YAMLValue(f.name, text, old)
	if old == "" {
		value = " " + value
	}
	return value
}

// added formats a field that the item does not have yet, with the separator before it.
func (p *piece) added(name string, r *Row, n *notation) string {
	text := n.textOf(r, name)
	switch p.shape {
	case arrowRoute:
		sep := " ; "
		for i, f := range p.fields[min(2, len(p.fields)):] {
			if s := p.item[f.from:f.key]; i == 0 || len(s) < len(sep) {
				sep = s
			}
		}
		if n.column(name).IsFlag {
			return sep + name
		}
		return sep + name + "=" + n.ArrowValue(name, text)
	case flowRoute:
		key, like := p.keyLike(name, n)
		return p.separator() + key + ": " + n.YAMLValue(name, text, like)
	}
	indent := ""
	for _, f := range p.fields[1:] {
		indent = p.item[f.lineFrom:f.key]
		if strings.Trim(indent, " ") == "" {
			break
		}
	}
	key, like := p.keyLike(name, n)
	return indent + key + ": " + n.YAMLValue(name, text, like) + n.eol
}

// separator returns the text that separates two fields of a flow mapping.
func (p *piece) separator() string {
	for _, f := range p.fields[1:] {
		if sep := p.item[f.from:f.key]; !strings.Contains(sep, "#") && (strings.Contains(sep, "\n") || len(sep) <= 2) {
			return sep
		}
	}
	return ", "
}

// keyLike returns a key in the route's quoting style, and a sample value whose quoting to copy.
// like is empty for the default style.
func (p *piece) keyLike(name string, n *notation) (key, like string) {
	for _, f := range p.fields {
		if p.item[f.key] != '"' {
			return name, ""
		}
	}
	if c := n.column(name); !c.IsFlag && !c.IsNumber {
		like = `"`
	}
	return `"` + name + `"`, like
}

// likeOf is keyLike for a new route in the style of p. If the value in p is quoted only because it
// must be, its quotes are not copied to a value that needs none.
func (p *piece) likeOf(name, text string, n *notation) (key, like string) {
	key, like = p.keyLike(name, n)
	f := p.field(name)
	if like != "" || f == nil {
		return key, like
	}
	value := n.textOf(p.route, name)
	if isQuoted(p.item[f.value:f.end]) && isQuoted(n.YAMLScalar(value)) && !isQuoted(n.YAMLScalar(text)) {
		return key, ""
	}
	return key, p.item[f.value:f.end]
}

func isQuoted(scalar string) bool { return scalar != "" && (scalar[0] == '"' || scalar[0] == '\'') }

// addressColumn returns the column, counted from the brace, at which the author has aligned the
// addresses with blanks. It returns 0 unless there are at least two one-line routes and all of them
// are aligned.
func (s *sheet) addressColumn() int {
	column := 0
	padded := false
	routes := 0
	for i := range s.pieces {
		p := &s.pieces[i]
		if p.route == nil {
			continue
		}
		if p.shape != flowRoute || p.fields[0].name != "pattern" || p.fields[1].name != "address" {
			return 0
		}
		f := &p.fields[1]
		gap := p.item[f.from:f.key]
		n := utf8.RuneCountInString(p.item[:f.key])
		if strings.TrimRight(gap, " ") != "," || (routes > 0 && n != column) {
			return 0
		}
		column = n
		padded = padded || len(gap) > 2
		routes++
	}
	if routes < 2 || !padded {
		return 0
	}
	return column
}

// fresh returns a piece for a new route, in the style of p.
func (p *piece) fresh(r *Row, column int, n *notation) piece {
	q := piece{route: r, pre: p.pre, post: n.eol, shape: p.shape}
	if strings.Trim(q.pre, " \t-") != "" { // a comment, an anchor, a line break
		indent := q.pre[:len(q.pre)-len(strings.TrimLeft(q.pre, " "))]
		q.pre = indent
		if strings.HasPrefix(p.pre[len(indent):], "-") {
			q.pre += "- "
		}
	}
	switch p.shape {
	case arrowRoute:
		q.item = p.freshArrow(r, n)
	case flowRoute:
		q.item = p.freshFlow(r, column, n)
	default:
		q.item = p.freshBlock(r, strings.Repeat(" ", utf8.RuneCountInString(q.pre)), n)
		q.post = ""
	}
	return q
}

func (p *piece) freshArrow(r *Row, n *notation) string {
	if len(p.fields) == 0 {
		text := n.ArrowValue("pattern", r.Pattern) + " " + arrow + " " + n.ArrowValue("address", r.Address)
		for _, c := range r.Cells {
			text += p.added(c.Name, r, n)
		}
		return text
	}
	pattern := &p.fields[0]
	address := &p.fields[1]
	at := address.key
	blanks := at - pattern.end
	text := n.ArrowValue("pattern", r.Pattern)
	if pad := utf8.RuneCountInString(p.item[:at]) - utf8.RuneCountInString(text); blanks > 0 {
		text += strings.Repeat(" ", max(1, pad))
	}
	text += p.item[at:address.value] + n.ArrowValue("address", r.Address)
	for i, c := range r.Cells {
		column := p.added(c.Name, r, n)
		if i == 0 && len(p.fields) > 2 {
			column = strings.TrimLeft(column, " \t")
			if sep := p.item[p.fields[2].from:p.fields[2].key]; strings.TrimLeft(sep, " \t") != sep {
				column = sep[:len(sep)-len(strings.TrimLeft(sep, " \t"))] + column
			}
		}
		text += column
	}
	return text
}

func (p *piece) freshFlow(r *Row, column int, n *notation) string {
	if len(p.fields) == 0 {
		var pairs []string
		for _, c := range r.fields() {
			pairs = append(pairs, c.Name+": "+n.YAMLValue(c.Name, c.Text, ""))
		}
		return "{" + strings.Join(pairs, ", ") + "}"
	}
	open := p.item[:p.open]
	shut := p.item[p.close:]
	first := &p.fields[0]
	last := &p.fields[len(p.fields)-1]
	inner := p.item[p.open:first.key]
	outer := p.item[last.end:p.close]
	if strings.Contains(inner, "#") {
		inner = ""
	}
	if strings.Contains(outer, "#") {
		outer = ""
	}
	if open != "{" {
		open = "{" // an anchor or a tag
	}
	text := open + inner
	for i, c := range r.fields() {
		if i > 0 {
			sep := p.separator()
			if i == 1 && column > 0 {
				sep = "," + strings.Repeat(" ", max(1, column-utf8.RuneCountInString(text)-1))
			}
			text += sep
		}
		key, like := p.likeOf(c.Name, c.Text, n)
		colon := ": "
		if f := p.field(c.Name); f != nil && f.value < f.end {
			if was := p.item[f.keyEnd:f.value]; strings.HasSuffix(was, " ") && strings.Trim(was, " :") == "" {
				colon = was
			}
		}
		text += key + colon + n.YAMLValue(c.Name, c.Text, like)
	}
	return text + outer + shut
}

func (p *piece) freshBlock(r *Row, indent string, n *notation) string {
	text := ""
	for i, c := range r.fields() {
		if i > 0 {
			text += indent
		}
		key, like := p.likeOf(c.Name, c.Text, n)
		text += key + ": " + n.YAMLValue(c.Name, c.Text, like) + n.eol
	}
	return text
}
