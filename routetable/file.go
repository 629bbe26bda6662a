package routetable

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/fingerpost/fingerpost/internal/base/regularfile"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable/internal/index"
)

// Limits of table files.
const (
	// MaxFileBytes is the largest size of a table file in any form, in bytes.
	MaxFileBytes = 512 << 20
	// MaxYAMLBytes is the largest size of a table file in YAML, in bytes.
	MaxYAMLBytes = 16 << 20
	// MaxYAMLRows is the largest number of routes in a YAML file.
	MaxYAMLRows = 100_000
)

// File is the content of a table file in any form: arrow, YAML or CSV.
type File struct {
	// Match is the file's match mode.
	Match MatchMode
	// HasMatch reports whether the file states a match mode.
	HasMatch bool
	// Routes holds the routes in file order. It is empty for a packed file; see [ScanFile].
	Routes []Route
	// Expect holds the file's expectations.
	Expect []Expect
	// Warnings holds the warnings that were found when the file was parsed.
	Warnings []Warning

	compiled []*compiled // parallel to Routes, as they were read
	once     bool        // Routes had no duplicates when it was read

	// The next five fields belong to a packed file, whose Routes is empty: see file_packed.go.
	records  []record
	distinct []record    // records without duplicates
	chunks   *fileChunks // the memory of records, if the file was read
	snapshot *Snapshot   // set by PackedFile: the table whose memory holds records
	// packer is set while the file is read. Routes then holds only the last two routes.
	packer *packer
	route  fileRoute // the route that is being read
	masked bool      // see Mask

	live     []Route // routes of live connections, written as comments
	comments comments
	// owners holds the origins from the "# from" comments. It is nil unless the file was parsed or
	// Keep was called: see file_learned.go.
	owners map[routeKey]string

	text string     // the decoded text that ParseFile read
	yaml bool       // the file is in the YAML form
	csv  bool       // the file is in the CSV form
	list bool       // the file has a key that only the YAML form has
	doc  *yaml.Node // the parsed YAML document, or nil
	old  *File      // set by Keep: the file whose text is preserved

	hasRoutes bool // the file has a YAML list of routes, which may be empty
	listing   bool // the list of routes is the whole document

	verbatim bool      // unquoted fields are read literally: see file_legacy.go
	doubted  bool      // some field would be read differently with verbatim
	pending  []string  // notices about the route that is being read
	notices  []Warning // see Notices
}

// comments holds the comments of a file. Each line includes its leading "#", or is empty.
type comments struct {
	head   []string              // before everything
	tail   []string              // after everything
	routes []string              // before the routes, in YAML
	expect []string              // before the expect list
	before map[routeKey][]string // lines before a route
	after  map[routeKey]string   // the comment at the end of a route's line
}

// routeKey identifies a route in the same way as the table does.
type routeKey struct{ pattern, key string }

func keyOf(r *Route) routeKey { return routeKey{r.Pattern, keyFor(r.Mode, key(r.Address))} }

// FileError says where in a file something is wrong.
type FileError struct {
	// Name is the file's name, as it was given to ParseFile.
	Name string
	// Line and Column count from 1. Column counts characters, or cells in a CSV file.
	Line, Column int
	// Msg says what is wrong.
	Msg string

	isOfCurlyQuotes bool
}

func (e *FileError) Error() string {
	where := fmt.Sprintf("line %d, column %d: ", e.Line, e.Column)
	if e.Name != "" {
		where = e.Name + ": " + where
	}
	return where + e.Msg
}

// ReadFile reads and parses the named table file, as [ParseFile] does. It refuses a file that
// exceeds a size limit before reading all of it. An error in the content is a *FileError. Any other
// error comes from the system, or says that the file is not a regular file; opening a pipe could
// block for ever.
func ReadFile(name string) (*File, error) {
	r, size, err := regularfile.Open(name, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return readFile(name, r, size, MaxFileBytes)
}

// ReadTable is like [ReadFile], but reads from r until the end or until a size limit is exceeded.
func ReadTable(name string, r io.Reader) (*File, error) { return readFile(name, r, 0, MaxFileBytes) }

// readFile reads a table of about size bytes, and refuses more than limit bytes.
func readFile(name string, r io.Reader, size, limit int64) (*File, error) {
	data, err := readLimited(name, r, size, limit)
	if err != nil {
		return nil, err
	}
	return ParseFile(name, data)
}

// readLimited reads the bytes for readFile.
func readLimited(name string, r io.Reader, size, limit int64) ([]byte, error) {
	tooLong := &FileError{Name: name, Line: 1, Column: 1, Msg: fmt.Sprintf("a table file is at most %d MiB", limit>>20)}
	if size > limit {
		return nil, tooLong
	}
	var b bytes.Buffer
	b.Grow(int(min(size, MaxYAMLBytes)) + bytes.MinRead)
	if _, err := b.ReadFrom(io.LimitReader(r, min(limit, MaxYAMLBytes)+1)); err != nil {
		return nil, err
	}
	if err := CheckFileSize(name, b.Bytes(), max(size, int64(b.Len()))); err != nil {
		return nil, err
	}
	if rest := size - int64(b.Len()); rest > 0 {
		b.Grow(int(rest) + bytes.MinRead)
	}
	if _, err := b.ReadFrom(io.LimitReader(r, limit+1-int64(b.Len()))); err != nil {
		return nil, err
	}
	if int64(b.Len()) > limit {
		return nil, tooLong
	}
	return b.Bytes(), nil
}

// ParseFile parses a table file. It detects the arrow form, YAML or CSV from the content, and
// refuses everything that a load would refuse. It decodes data as [DecodeText] does, and checks
// unquoted fields with [CheckField] and [ReadAddress]. The error is a *FileError that contains
// name.
func ParseFile(name string, data []byte) (*File, error) {
	if len(data) > MaxFileBytes {
		return nil, &FileError{Name: name, Line: 1, Column: 1, Msg: "a table file is at most 512 MiB"}
	}
	return parseFile(name, string(data), false)
}

// parseFile implements ParseFile, and ScanFile if pack is true.
func parseFile(name, data string, pack bool) (*File, error) {
	text := decode(data)
	f, err := parseText(text, false, pack)
	if f.doubted && !f.csv && mayBeReleased(text) {
		if stored, storedErr := parseText(text, true, false); storedErr == nil && stored.isReleased(data) {
			f = stored
			err = nil
		}
	}
	if err == nil {
		err = f.check()
	}
	if err != nil {
		// A zero byte in the first character is the likelier cause.
		return nil, inFile(name, cmp.Or(checkZeroBytes(text[:min(len(text), 4)]), err))
	}
	return f, nil
}

// parseText reads the routes of a decoded file. It returns a File even with an error.
func parseText(text string, verbatim, pack bool) (*File, error) {
	f := newFile(text, verbatim)
	if pack {
		f.packer = newPacker(text)
	}
	if header := findCSVHeader(text); header != nil {
		return f, f.parseCSV(text, header)
	}
	f.yaml = looksYAML(text)
	if f.yaml {
		err := f.parseYAML(text, pack)
		if errors.Is(err, errPieces) {
			f = newFile(text, verbatim)
			f.yaml = true
			f.packer = newPacker(text)
			err = f.parseYAML(text, false)
		}
		return f, err
	}
	return f, f.parseArrow(text)
}

// inFile returns err as a *FileError with the given file name.
func inFile(name string, err error) error {
	fe, ok := errors.AsType[*FileError](err)
	if !ok {
		fe = &FileError{Line: 1, Column: 1, Msg: err.Error()}
	}
	fe.Name = name
	return fe
}

func newFile(text string, verbatim bool) *File {
	return &File{
		text: text, verbatim: verbatim, owners: map[routeKey]string{},
		comments: comments{before: map[routeKey][]string{}, after: map[routeKey]string{}},
	}
}

// fileRoute is a route that is being parsed, with the positions of its parts in the file.
type fileRoute struct {
	op                     Op
	pattern, address       place
	hasPattern, hasAddress bool
}

// place is a line and a column, from 1.
type place struct{ line, column int }

func (p place) errorf(format string, args ...any) error {
	return &FileError{Line: p.line, Column: p.column, Msg: fmt.Sprintf(format, args...)}
}

// column sets a column of the route.
func (r *fileRoute) column(name, value string, at place) error {
	if c := findColumn(name); c != nil && r.op.Columns&c.set != 0 {
		return at.errorf("%s is listed twice", name)
	}
	if kindOfKey(name) == numberColumn {
		value = wholeNumber(value) // Programs such as pandas write 95 as 95.0.
	}
	if err := SetColumn(&r.op, name, value); err != nil {
		return at.errorf("%s", err)
	}
	if err := CheckPredicate(name, value); err != nil {
		return at.errorf("%s", err)
	}
	return nil
}

// addRoute appends a parsed route, which begins at the position at.
func (f *File) addRoute(r *fileRoute, at place) error {
	if !r.hasPattern {
		return at.errorf("the route has no pattern")
	}
	if !r.hasAddress {
		return at.errorf("the route has no address (a route that discards has the address null)")
	}
	route := &r.op.Route
	route.line = at.line
	route.column = at.column
	if r.op.Columns&ColWeight != 0 && route.Weight == 0 {
		f.pending = append(f.pending, ZeroWeightWarning)
	}
	if k := f.packer; k != nil {
		k.compiled = compiled{}
		if err := r.compile(&k.compiled, k.compilePattern, at); err != nil {
			return err
		}
		k.add(route)
		f.Routes = append(append(f.Routes[:0], f.Routes[max(0, len(f.Routes)-1):]...), *route)
	} else {
		c := new(compiled)
		if err := r.compile(c, pattern.Compile, at); err != nil {
			return err
		}
		f.Routes = append(f.Routes, *route)
		f.compiled = append(f.compiled, c)
	}
	f.noteRoute()
	return nil
}

// compile checks the route, which begins at place at, and compiles it into c.
func (r *fileRoute) compile(c *compiled, compilePattern func(string) (*pattern.Pattern, error), at place) error {
	p, err := compilePattern(r.op.Route.Pattern)
	if err != nil {
		return r.pattern.errorf("%s", err)
	}
	if err := c.compile(&r.op.Route, p); err != nil {
		return r.address.errorf("%s", err)
	}
	if err := checkColumns(&r.op.Route); err != nil {
		return at.errorf("%s", err)
	}
	return nil
}

// manyFileBytes is the size from which ScanFile packs a file.
const manyFileBytes = 1 << 20

// manyFileRoutes is the number of routes above which check takes a shortcut. It then loads only the
// routes that can form a cycle or send a link to several hops, and gives fewer warnings about
// likely mistakes.
const manyFileRoutes = 10_000

// check loads the file into a scratch table, to find the errors and warnings that involve several
// routes.
func (f *File) check() error {
	t := New()
	e := newEdit(t, t.Snapshot())
	op := f.Op(LoadReplace)
	var err error
	if f.packer != nil {
		op.Routes = nil
		op.records, err = f.checkPacked(e)
	} else if len(f.Routes) > manyFileRoutes {
		op.Routes, op.compiled, err = e.namesOf(f)
	}
	var routes RouteList
	if err == nil {
		routes, err = e.loadList(&op)
	}
	var s *Snapshot
	if err == nil {
		err = e.newLoading(routes, OriginOperator).replace()
	}
	if err == nil {
		s, _, err = e.finish()
	}
	if err != nil {
		at := place{1, 1}
		if re, ok := errors.AsType[*RefusedError](err); ok {
			if n, _ := fmt.Sscanf(re.Where, "line %d, column %d", &at.line, &at.column); n == 2 {
				return at.errorf("%s", (&RefusedError{What: re.What, Hint: re.Hint}).Error())
			}
		}
		return at.errorf("%s", err)
	}
	f.Warnings = append(e.warn, f.notices...)
	unindexed := f.unindexedRoutes()
	var r Route
	for i := range f.Routes {
		r = f.Routes[i]
		r.compiled = f.compiled[i]
		f.Warnings = s.warnRoute(f.Warnings, &r)
		if unindexed > manyUnindexed {
			f.Warnings = warnUnindexed(f.Warnings, &r)
		}
	}
	if len(f.Routes) <= manyFileRoutes {
		f.Warnings = s.warnLonePicksOfFile(f.Warnings, f.Routes)
	}
	sortWarnings(f.Warnings)
	return nil
}

// unindexedRoutes counts the routes whose pattern must be tested against every address.
func (f *File) unindexedRoutes() int {
	n := 0
	for _, c := range f.compiled {
		if !c.pattern.IsPlain() && index.IsUnindexed(c.pattern) {
			n++
		}
	}
	return n
}

// namesOf checks that the file repeats no route with different columns. It returns the link routes
// and the routes that lead to names.
func (e *edit) namesOf(f *File) (names []Route, compiled []*compiled, err error) {
	seen := newSeen(len(f.Routes))
	f.once = true
	for i := range f.Routes {
		r := &f.Routes[i]
		hash := routeHash(r.Pattern, f.compiled[i].key)
		if o := seen.putRoute(f.Routes, f.compiled, i, hash); o >= 0 {
			if err := e.twice(&f.Routes[o], r); err != nil {
				return nil, nil, err
			}
			f.once = false
			continue
		}
		if h := f.compiled[i].match[0].Hop; (h != nil && h.IsName()) || r.Mode != ModeMessage {
			names = append(names, *r)
			compiled = append(compiled, f.compiled[i])
		}
	}
	return names, compiled, nil
}

// Keep copies from old the parts of a file that a table does not hold: the expectations and the
// original text. old must not change afterwards.
//
// If f is then written in the form that old was read in, unchanged routes, comments and all other
// lines are written exactly as they were. A changed route keeps its position, its comments, and the
// spelling of its unchanged parts. In another form, or if the text cannot be preserved, only the
// expectations and the comments of the remaining routes are preserved.
func (f *File) Keep(old *File) {
	f.Expect = old.Expect
	f.comments = old.comments
	f.keepOwners(old)
	f.old = old.old
	if f.old == nil {
		f.old = old
	}
}

// InYAML reports whether the file was read in the YAML form. A file that has neither routes nor a
// list of routes could be in either form. For such a file InYAML returns its argument.
//
// It serves the router itself.
func (f *File) InYAML(otherwise bool) bool {
	if f.yaml && !f.list {
		return otherwise
	}
	return f.yaml
}

// File returns the table as a file, with the content that [Table.Store] writes: the configured
// routes and the named learned routes. If all is true, the routes of live connections are included
// as comments. The file omits the routes that other routers advertise, and a learned route that
// equals a configured route.
func (s *Snapshot) File(all bool) *File {
	f := &File{Match: s.match, HasMatch: true, hasRoutes: true}
	known := newFinder(s)
	for rec := range s.records {
		if known.stores(rec) {
			f.Routes = append(f.Routes, plain(rec))
		} else if all && isLive(rec.origin()) {
			f.live = append(f.live, plain(rec))
		}
	}
	return f
}

// plain decodes a record into a Route that has no id, position or compiled form.
func plain(rec record) Route {
	var r Route
	append(record(nil), rec...).decode(&r)
	r.ID = 0
	r.pos = 0
	return r
}

// fromPrefix begins the comment that gives a route's origin. Each store writes that comment anew.
const fromPrefix = "# from "

// trailing returns the comment at the end of a route's line.
func (f *File) trailing(r *Route) string {
	comment := ""
	if len(f.comments.after) > 0 {
		comment = f.comments.after[keyOf(r)]
	}
	if origin := f.Owner(r); origin != "" {
		return strings.TrimLeft(comment+"  "+clean(fromPrefix+origin), " ")
	}
	return comment
}

// leading returns the comment lines before a route.
func (f *File) leading(r *Route) []string {
	if len(f.comments.before) == 0 {
		return nil
	}
	return f.comments.before[keyOf(r)]
}

// clean replaces unprintable characters with "?", so that the comment fits on one line in any form.
func clean(comment string) string {
	return strings.Map(func(c rune) rune {
		if c == '\t' || (c != utf8.RuneError && c != 0xfeff && unicode.IsPrint(c)) {
			return c
		}
		return '?'
	}, comment)
}
