package ctl

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/fingerpost/fingerpost/routetable"
)

// print writes one value in the form of -o. The forms table and wide call draw, and the others
// encode value.
func (r *run) print(value any, draw func(p *printer)) (err error) {
	switch r.output {
	case "json":
		err = writeJSON(r.env.Stdout, value, "  ")
	case "yaml":
		err = writeYAML(r.env.Stdout, value)
	default:
		p := &printer{wide: r.output == "wide"}
		draw(p)
		_, err = r.env.Stdout.Write(p.bytes())
	}
	return printFailed(err)
}

// printFailed gives a write error the exit status 1, since it is not a usage error.
func printFailed(err error) error {
	if err != nil {
		return failure("print: %v", err)
	}
	return nil
}

// printer collects what a table form prints: free lines, and columns that are aligned up to the next free line.
type printer struct {
	wide bool
	out  bytes.Buffer
	rows [][]string // rows whose columns have yet to be aligned
}

func (p *printer) line(s string) {
	p.flush()
	p.out.WriteString(strings.TrimRight(s, " "))
	p.out.WriteByte('\n')
}

// lines prints each line of a text after an indent.
func (p *printer) lines(indent, text string) {
	for line := range strings.Lines(text) {
		p.line(indent + strings.TrimSuffix(line, "\n"))
	}
}

func (p *printer) columns(cells ...string) {
	cells = slices.Clone(cells)
	for i, c := range cells {
		cells[i] = cell(c)
	}
	p.rows = append(p.rows, cells)
}

// maxColumn bounds the width of a column. A longer cell shifts the rest of its own row, and does
// not widen the column.
const maxColumn = 80

// cell escapes control characters and invalid UTF-8, which would break a line or a column.
func cell(s string) string {
	if !utf8.ValidString(s) || strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) {
		quoted := strconv.Quote(s)
		return quoted[1 : len(quoted)-1]
	}
	return s
}

func (p *printer) flush() {
	var width []int
	for _, cells := range p.rows {
		for i, c := range cells {
			if i == len(width) {
				width = append(width, 0)
			}
			if n := utf8.RuneCountInString(c); n <= maxColumn {
				width[i] = max(width[i], n)
			}
		}
	}
	for _, cells := range p.rows {
		for i, c := range cells {
			cells[i] += strings.Repeat(" ", max(0, width[i]-utf8.RuneCountInString(c)))
		}
		p.out.WriteString(strings.TrimRight(strings.Join(cells, "  "), " ") + "\n")
	}
	p.rows = nil
}

func (p *printer) bytes() []byte {
	p.flush()
	return p.out.Bytes()
}

// stream returns a writer of items as they arrive. Each item is a line of text, a line of JSON, or
// a YAML document.
func (r *run) stream() *stream { return &stream{form: r.output, writer: r.env.Stdout} }

type stream struct {
	form   string
	writer io.Writer
}

func (s *stream) item(value any, text string) (err error) {
	switch s.form {
	case "json":
		err = writeJSON(s.writer, value, "")
	case "yaml":
		if _, err = io.WriteString(s.writer, "---\n"); err == nil {
			err = writeYAML(s.writer, value)
		}
	default:
		_, err = fmt.Fprintln(s.writer, text)
	}
	return printFailed(err)
}

func writeJSON(w io.Writer, value any, indent string) error {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	e.SetIndent("", indent)
	return e.Encode(value)
}

// writeYAML writes what writeJSON would, as YAML: the same names in the same order.
func writeYAML(w io.Writer, value any) error {
	var text bytes.Buffer
	if err := writeJSON(&text, value, ""); err != nil {
		return err
	}
	var n yaml.Node
	if err := yaml.Unmarshal(text.Bytes(), &n); err != nil { // JSON is YAML
		return err
	}
	blockStyle(&n)
	e := yaml.NewEncoder(w)
	e.SetIndent(2)
	if err := e.Encode(&n); err != nil {
		return err
	}
	return e.Close()
}

// blockStyle removes JSON's brackets and quotes where YAML does not need them. Text keeps its
// quotes if a table file needs them, so that the output of list can be loaded.
func blockStyle(n *yaml.Node) {
	if (n.Kind == yaml.ScalarNode && routetable.CheckField(strings.ReplaceAll(n.Value, "\n", "")) == nil) || len(n.Content) > 0 {
		n.Style = 0
	}
	for i, c := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 1 && n.Content[i-1].Value == "address" {
			if read, err := routetable.ReadAddress(c.Value); err != nil || read != c.Value {
				continue
			}
		}
		blockStyle(c)
	}
}

func plural(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}
