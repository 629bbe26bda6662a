package tabletext

import (
	"slices"

	"gopkg.in/yaml.v3"
)

// Document is a table file as it was read.
type Document struct {
	Text   string // without a byte order mark
	IsYAML bool
	Tree   *yaml.Node // the parsed YAML document, or nil
	Match  string     // the match mode
	Rows   []Row      // ordered as in the text
}

// Row is a route as a file shows it.
type Row struct {
	Pattern, Address string
	Key              string // Pattern and Key together identify the route in the table
	Order            int
	Line             int    // the line in a Document, counted from 1
	Cells            []Cell // the columns that are not at their default, in canonical order
}

// Cell is the name and the text of a column.
type Cell struct{ Name, Text string }

// Syntax reads and writes the values of a table file. A name is "pattern", "address" or a column's.
type Syntax interface {
	// Columns lists the columns in canonical order.
	Columns() []Column
	// CutMatch returns what follows the colon, if a line of the arrow form sets the match mode.
	CutMatch(line string) (rest string, ok bool)
	// SplitArrow returns the pattern, the address and the columns of a line that begins with a route.
	SplitArrow(line string) (spans []Span, ok bool)
	// ArrowValue writes a value in the arrow form.
	ArrowValue(name, text string) string
	// YAMLValue formats a value in YAML, in the quoting style of the value like. If like is empty,
	// it uses the default style.
	YAMLValue(name, text, like string) string
	// YAMLScalar writes any text in YAML, with quotes only if it needs them.
	YAMLScalar(text string) string
}

// Column describes a column.
type Column struct {
	Name, Default    string
	IsFlag, IsNumber bool
}

// Span gives the byte offsets of a field in a line of the arrow form. The key of the address is the
// arrow. Value equals End if the field has no value.
type Span struct {
	Name            string
	Key, Value, End int
}

// Rewrite returns the text of old with another match mode and other routes, which must be distinct
// and in table order. ok is false if the text cannot be split into routes. The caller must parse
// the result to verify it, because an unusual layout can give it another meaning.
func Rewrite(old Document, match string, rows []Row, syntax Syntax) (text string, ok bool) {
	var s *sheet
	if old.IsYAML {
		s, ok = old.yamlSheet(len(rows) > 0)
	} else {
		s, ok = old.arrowSheet(syntax)
	}
	if !ok {
		return "", false
	}
	if len(rows) == 0 && s.routes > 0 {
		s.insert(s.routes, " []")
	}
	if match != old.Match && !s.setMatch(match) {
		return "", false
	}
	return s.write(s.plan(rows), &notation{syntax, syntax.Columns(), s.eol})
}

// rowKey identifies a route in the same way as the table does.
type rowKey struct{ pattern, key string }

func keyOf(r *Row) rowKey { return rowKey{r.Pattern, r.Key} }

// sameText reports whether two routes are the same to a reader of the file.
func sameText(a, b *Row) bool {
	return a.Pattern == b.Pattern && a.Address == b.Address && slices.Equal(a.Cells, b.Cells)
}

// fields returns the pattern, the address and the cells.
func (r *Row) fields() []Cell {
	return append([]Cell{{"pattern", r.Pattern}, {"address", r.Address}}, r.Cells...)
}

// notation is how the routes of one text are written.
type notation struct {
	Syntax
	columns []Column
	eol     string
}

// rank orders the fields of a route as the writers do.
func (n *notation) rank(name string) int {
	switch name {
	case "pattern":
		return -2
	case "address":
		return -1
	}
	return slices.IndexFunc(n.columns, func(c Column) bool { return c.Name == name })
}

// column returns the column of a name. Pattern and address have the zero Column.
func (n *notation) column(name string) Column {
	if i := n.rank(name); i >= 0 {
		return n.columns[i]
	}
	return Column{}
}

// textOf returns the text of a route's field, or the column's default if the route does not set it.
func (n *notation) textOf(r *Row, name string) string {
	switch name {
	case "pattern":
		return r.Pattern
	case "address":
		return r.Address
	}
	for _, c := range r.Cells {
		if c.Name == name {
			return c.Text
		}
	}
	return n.column(name).Default
}
