package routetable

import (
	"cmp"
	"slices"

	"github.com/fingerpost/fingerpost/internal/base/dedup"
	"github.com/fingerpost/fingerpost/routetable/internal/tabletext"
)

// edited returns the text of the file that was passed to Keep, with minimal changes so that it
// holds the table of f, and that text parsed. ok is false if the text cannot be split into routes, or
// if the result would not parse back to f. The caller must then write the whole file anew.
func (f *File) edited(yaml bool) (text string, back *File, ok bool) {
	old := f.old
	if old == nil || old.text == "" {
		return "", nil, false
	}
	isEditable := !old.verbatim && !old.listing
	if !isEditable || len(f.live) > 0 || !sameExpects(f.Expect, old.Expect) {
		return "", nil, false
	}
	for i := range f.Routes {
		if Learned(f.Routes[i].Origin) {
			return "", nil, false // a learned route needs a comment with its origin
		}
	}
	if yaml && !old.yaml {
		return "", nil, false
	}
	doc := tabletext.Document{Text: old.text, IsYAML: yaml, Tree: old.doc, Match: old.Match.String()}
	doc.Rows = make([]tabletext.Row, len(old.Routes))
	for i := range old.Routes {
		doc.Rows[i] = textRow(&old.Routes[i])
	}
	rows := make([]tabletext.Row, 0, len(f.Routes))
	for _, r := range tableOrder(f.Routes) {
		rows = append(rows, textRow(r))
	}
	text, ok = tabletext.Rewrite(doc, f.Match.String(), rows, fileSyntax{})
	if !ok {
		return "", nil, false
	}
	back, err := parseEdited(text)
	if err == nil && !f.sameMarks(back) {
		text = f.correctMarks(text, back)
		if back, err = parseEdited(text); err == nil && !f.sameMarks(back) {
			return "", nil, false
		}
	}
	if err != nil || back.verbatim {
		return "", nil, false
	}
	changesForm := back.yaml != old.yaml && len(back.Routes)+len(back.Expect) > 0 && len(old.Routes)+len(old.Expect) > 0
	hasSameContent := back.Match == f.Match && sameExpects(back.Expect, f.Expect) && sameTables(back.Routes, f.Routes)
	if changesForm || !hasSameContent {
		return "", nil, false
	}
	return text, back, true
}

// parseEdited is ParseFile for a text that is only compared. It takes the cheaper way of a packed file.
func parseEdited(text string) (*File, error) {
	f, err := parseFile("", text, true)
	if err == nil {
		f.Routes = f.unpacked()
		f.records = nil
	}
	return f, err
}

// sameMarks reports whether every route of other has the "# from" comment that f would give it.
// other must not be packed.
func (f *File) sameMarks(other *File) bool {
	return !slices.ContainsFunc(other.Routes, func(r Route) bool { return f.markDiffers(other, &r) })
}

func sameExpects(a, b []Expect) bool {
	return slices.EqualFunc(a, b, func(a, b Expect) bool {
		if a.Address != b.Address || a.Target != b.Target || !slices.Equal(a.Hops, b.Hops) || len(a.Properties) != len(b.Properties) {
			return false
		}
		for k, v := range a.Properties {
			if w, ok := b.Properties[k]; !ok || v != w {
				return false
			}
		}
		return true
	})
}

// sameText reports whether two routes are the same to a reader of the file.
func sameText(a, b *Route) bool {
	return a.Pattern == b.Pattern && a.Address == b.Address && sameColumns(a, b)
}

// sameTables reports whether two lists of routes make the same table.
func sameTables(a, b []Route) bool {
	return slices.EqualFunc(tableOrder(a), tableOrder(b), sameText)
}

// tableOrder returns the routes as a table would hold them: without duplicates, and sorted by
// order.
func tableOrder(routes []Route) []*Route {
	list := make([]*Route, len(routes))
	for i := range routes {
		list[i] = &routes[i]
	}
	list = dedup.By(list, keyOf)
	slices.SortStableFunc(list, func(a, b *Route) int { return cmp.Compare(a.Order, b.Order) })
	return list
}

// textRow converts a route for package tabletext.
func textRow(r *Route) tabletext.Row {
	row := tabletext.Row{Pattern: r.Pattern, Address: r.Address, Key: keyOf(r).key, Order: r.Order, Line: r.line}
	for _, kv := range FormatColumns(r) {
		row.Cells = append(row.Cells, tabletext.Cell{Name: kv.Key, Text: kv.Value})
	}
	return row
}

// fileSyntax gives package tabletext access to the lexer and the formatters of table files.
type fileSyntax struct{}

func (fileSyntax) Columns() []tabletext.Column {
	list := make([]tabletext.Column, len(columns))
	defaults := NewRoute("", "")
	for i, c := range columns {
		list[i] = tabletext.Column{
			Name:     c.name,
			Default:  c.format(&defaults),
			IsFlag:   c.kind == flagColumn,
			IsNumber: c.kind == numberColumn,
		}
		if c.set == ColRetry {
			list[i].Default = "none"
		}
	}
	return list
}

func (fileSyntax) ArrowValue(name, text string) string {
	switch name {
	case "pattern":
		return arrowPattern(text)
	case "address":
		return arrowAddress(text)
	}
	return arrowField(text)
}

func (fileSyntax) YAMLValue(name, text, like string) string { return yamlValue(name, text, like) }

func (fileSyntax) YAMLScalar(text string) string { return yamlScalar(text) }

func (fileSyntax) CutMatch(line string) (rest string, ok bool) { return cutMatch(line) }

func (fileSyntax) SplitArrow(line string) (spans []tabletext.Span, ok bool) {
	l := &arrowLine{text: line}
	if _, err := l.pattern(); err != nil {
		return nil, false
	}
	spans = append(spans, tabletext.Span{Name: "pattern", End: l.at})
	address := tabletext.Span{Name: "address", Key: l.at + blankLen(line[l.at:])}
	if l.arrow() != nil {
		return nil, false
	}
	address.Value = l.at
	if _, err := l.address(); err != nil {
		return nil, false
	}
	address.End = l.at
	spans = append(spans, address)
	for l.blank(); !l.end(); l.blank() {
		column, ok := l.columnSpan()
		if !ok {
			return nil, false
		}
		spans = append(spans, column)
	}
	return spans, true
}

// columnSpan reads ";" key [ "=" value ].
func (l *arrowLine) columnSpan() (span tabletext.Span, ok bool) {
	if !l.take(";") {
		return span, false
	}
	l.blank()
	span.Key = l.at
	var err error
	if span.Name, err = l.field("", true); err != nil {
		return span, false
	}
	span.Value = l.at
	span.End = l.at
	l.blank()
	if l.take("=") {
		l.blank()
		span.Value = l.at
		_, err = l.field("", false)
		span.End = l.at
	}
	return span, err == nil
}
