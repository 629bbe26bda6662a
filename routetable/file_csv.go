package routetable

import (
	"encoding/csv"
	"errors"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// The CSV form is what a spreadsheet saves: a header that names pattern, address and any columns, and a
// route in each row below it. Lines above the header are a title. An empty cell is the default.
//
// A spreadsheet decides by itself which cells to quote, so the rules of file_field.go apply to every
// cell. In an error's position, the column is the number of the cell.

// csvHeader is the header of a CSV table.
type csvHeader struct {
	offset, line int // where it begins in the text
	separator    rune
	keys         []string // the column that each cell names: see csvKey
	// isAligned is true if the header's cells are padded with spaces. Padding in a route then gets
	// no warning.
	isAligned bool
}

// maxTitleBytes bounds the text in which a header is looked for.
const maxTitleBytes = 64 << 10

// findCSVHeader returns the header, or nil if the text has none before a line of another form.
func findCSVHeader(text string) *csvHeader {
	offset := 0
	number := 0
	for line := range strings.Lines(text[:min(len(text), maxTitleBytes)]) {
		number++
		if trimmed := trimBlanks(line); trimmed != "" && !strings.HasPrefix(trimmed, "# ") {
			if beginsRoute(trimmed) || beginsYAMLList.MatchString(trimmed) {
				return nil
			}
			if h := readCSVHeader(line); h != nil && !isArrowTitle(text[offset+len(line):]) {
				h.offset = offset
				h.line = number
				return h
			}
		}
		offset += len(line)
	}
	return nil
}

// beginsYAMLList matches the line at which the routes of the YAML form begin.
var beginsYAMLList = regexp.MustCompile(`^(routes:\s*($|[\[#])|\[\s*($|[{\]])|\{|- +(\{|[a-z-]+:))`)

// isArrowTitle reports whether the text after a line makes that line a title or a comment of another form.
func isArrowTitle(following string) bool {
	for line := range strings.Lines(following) {
		line = trimBlanks(line)
		if line != "" && line[0] != '#' && !isRule(line) {
			_, isMatch := cutMatch(line)
			return isMatch || beginsYAMLList.MatchString(line) || (beginsRoute(line) && !strings.ContainsAny(line[:strings.IndexFunc(line+" ", isBlank)], ",;"))
		}
	}
	return false
}

// readCSVHeader returns nil unless a line names pattern and address.
func readCSVHeader(line string) *csvHeader {
	for _, separator := range ",;\t" {
		cells, _ := newCSVReader(line, separator).Read() // A malformed line has too few cells.
		h := &csvHeader{separator: separator}
		for _, cell := range cells {
			h.keys = append(h.keys, csvKey(cell))
			h.isAligned = h.isAligned || trimBlanks(cell) != cell
		}
		if slices.Contains(h.keys, "pattern") && slices.Contains(h.keys, "address") {
			return h
		}
	}
	return nil
}

func newCSVReader(text string, separator rune) *csv.Reader {
	r := csv.NewReader(strings.NewReader(text))
	r.Comma = separator
	r.FieldsPerRecord = -1
	r.ReuseRecord = true
	r.TrimLeadingSpace = separator != '\t' // Trimming would also remove the tabs of empty cells.
	return r
}

// csvKey returns the column that a header cell names, however it spells it: "Dead Letter" and
// "dead_letter" are dead-letter. For any other cell it returns the text.
func csvKey(cell string) string {
	letters := func(s string) string {
		return strings.Map(func(c rune) rune {
			if isBlank(c) || isDash(c) || c == '_' || isInvisible(c, 0) {
				return -1
			}
			return unicode.ToLower(c)
		}, s)
	}
	name := letters(cell)
	if name == "pattern" || name == "address" {
		return name
	}
	for i := range columns {
		if letters(columns[i].name) == name {
			return columns[i].name
		}
	}
	return trimBlanks(cell)
}

func (h *csvHeader) check() error {
	for i, key := range h.keys {
		at := place{h.line, i + 1}
		switch {
		case key == "":
		case key != "pattern" && key != "address" && findColumn(key) == nil:
			return at.errorf("unknown column %q in the header: the columns are pattern, address, %s",
				shown(key), strings.Join(ColumnNames(), ", "))
		case slices.Index(h.keys, key) < i:
			return at.errorf("the header has %s twice", key)
		}
	}
	return nil
}

// parseCSV reads the CSV form.
func (f *File) parseCSV(text string, h *csvHeader) error {
	// The text is not retained, because an edit cannot write the CSV form back.
	f.csv = true
	f.text = ""
	if err := checkUTF8(text[h.offset:], h.line); err != nil {
		return err
	}
	if err := h.check(); err != nil {
		return err
	}
	if err := f.csvTitle(text[:h.offset], h); err != nil {
		return err
	}
	rows := newCSVReader(text[h.offset:], h.separator)
	for {
		cells, err := rows.Read()
		if err == io.EOF {
			return nil
		}
		if bad, ok := errors.AsType[*csv.ParseError](err); ok {
			return place{h.line + bad.StartLine - 1, len(cells) + 1}.errorf(
				`found a quote out of place: put the whole cell in quotes, and write "" for a quote inside it`)
		} else if err != nil {
			return err
		}
		line, _ := rows.FieldPos(0)
		if err := f.csvRow(cells, h, h.line+line-1); err != nil {
			return err
		}
	}
}

// csvTitle reads the lines above the header. It accepts a match mode, and refuses routes and
// expectations, which would be silently lost as part of the title.
func (f *File) csvTitle(title string, h *csvHeader) error {
	number := 0
	address := slices.Index(h.keys, "address")
	for line := range strings.Lines(title) {
		number++
		r := newCSVReader(line, h.separator)
		r.LazyQuotes = true
		cells, _ := r.Read()
		if len(cells) == 0 {
			continue
		}
		first := trimBlanks(cells[0])
		if word, isMatch := cutMatch(first); isMatch {
			if err := f.arrowMatch(&arrowLine{text: first, line: number}, word); err != nil {
				return err
			}
		} else if isExpect(first) {
			return place{number, 1}.errorf("a CSV table cannot have expect tests: keep them in a file of their own, for routectl test")
		} else if address < len(cells) && countFilled(cells) > 1 && looksRouteAddress(trimBlanks(cells[address])) {
			return place{number, 1}.errorf("found a route above the header, which is on line %d: move the header to the top", h.line)
		}
	}
	return nil
}

// looksRouteAddress is like looksAddress, but rejects dates and times, which may occur in a title.
func looksRouteAddress(cell string) bool {
	return looksAddress(cell) && !dateOrTime.MatchString(cell)
}

var dateOrTime = regexp.MustCompile(`^(\d+\.\d+\.\d+|\d+:\d+)$`)

func countFilled(cells []string) (n int) {
	for _, cell := range cells {
		if trimBlanks(cell) != "" {
			n++
		}
	}
	return n
}

// isRemark reports whether the only cell of a row is a comment, a rule or a code fence.
func isRemark(cell string) bool {
	text := trimBlanks(cell)
	return strings.HasPrefix(text, "#") || isRule(cell) || isFence(text)
}

// csvRow reads a route. It skips an empty row, a comment, and the header, which joined files repeat.
func (f *File) csvRow(cells []string, h *csvHeader, line int) error {
	filled := countFilled(cells)
	if filled == 0 || (filled == 1 && isRemark(cells[0])) {
		return nil
	}
	if isCSVHeader(cells) {
		if !slices.EqualFunc(cells, h.keys, func(cell, key string) bool { return csvKey(cell) == key }) {
			return place{line, 1}.errorf("found a second header, which differs from that on line %d: a table has one set of columns", h.line)
		}
		return nil
	}
	r := &f.route
	*r = fileRoute{op: Op{Route: NewRoute("", "")}}
	for i, cell := range cells {
		at := place{line, i + 1}
		cell = trimBlanks(cell)
		if cell == "" {
			continue
		}
		if i >= len(h.keys) || h.keys[i] == "" {
			return at.errorf("the cell %q has no header: name its column, or quote the cell that has a %q in it",
				shown(MaskUserinfo(cell)), h.separator)
		}
		key := h.keys[i]
		if err := f.csvCell(r, key, cell, at); err != nil {
			return err
		}
		if cell != cells[i] && !h.isAligned && (key == "pattern" || key == "address") {
			f.pending = append(f.pending, "the "+key+" begins or ends with a space, and is read without it")
		}
	}
	if strings.HasPrefix(r.op.Route.Pattern, "#") {
		f.pending = append(f.pending, "# is a part of the pattern, and does not make the route a comment")
	}
	return f.addRoute(r, place{line, 1})
}

// isCSVHeader reports whether a row names pattern and address.
func isCSVHeader(cells []string) bool {
	has := func(name string) bool {
		return slices.ContainsFunc(cells, func(cell string) bool { return strings.EqualFold(trimBlanks(cell), name) })
	}
	return has("pattern") && has("address")
}

// csvCell sets a part of a route from a cell that is not empty.
func (f *File) csvCell(r *fileRoute, key, cell string, at place) (err error) {
	if key == "when" || key == "selector" { // A long condition may be wrapped in its cell.
		_, err = f.readField(key, strings.Join(strings.Fields(cell), " "), at)
	} else {
		cell, err = f.readField(key, cell, at)
	}
	switch {
	case err != nil:
		return err
	case key == "pattern":
		r.op.Route.Pattern = cell
		r.pattern = at
		r.hasPattern = true
		return nil
	case key == "address":
		r.op.Route.Address = cell
		r.address = at
		r.hasAddress = true
		return nil
	case isFlag(key) && (strings.EqualFold(cell, "yes") || cell == "1"):
		cell = "true"
	case isFlag(key) && (strings.EqualFold(cell, "no") || cell == "0"):
		cell = "false"
	}
	return r.column(key, cell, at)
}

// formattedNumber matches a number with a fraction or an exponent, as a cell's format writes it.
var formattedNumber = regexp.MustCompile(`^(-?\d+)(?:[.,](\d+))?(?:[eE]\+?(\d\d?))?$`)

// wholeNumber undoes a cell's number format, as in 95.00 and 9.5E+01. It does not change a number
// that may have been rounded, or a fraction of three zeros, which may be a group of thousands.
func wholeNumber(cell string) string {
	m := formattedNumber.FindStringSubmatch(cell)
	if m == nil {
		return cell
	}
	shift, _ := strconv.Atoi(m[3]) // Without an exponent it is 0.
	if shift > len(m[2]) || strings.Trim(m[2][shift:], "0") != "" || (m[3] == "" && len(m[2]) == 3) {
		return cell
	}
	return m[1] + m[2][:shift]
}

// InCSV reports whether the file was read in the CSV form, which cannot be written.
//
// It serves the router itself.
func (f *File) InCSV() bool { return f.csv }
