package routetable

import (
	"crypto/rand"
	"io"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/routetable/internal/tabletext"
)

// Editing a file while preserving its text (file_rewrite.go) needs a few kilobytes of memory for each
// route. For a packed file the edit therefore works on an excerpt, in which each long run of
// untouched routes is replaced by a comment. The runs are put back when the result is written.

// contextRoutes is the number of routes that stay in the excerpt on either side of a change of their
// sequence, and at the ends of the file. They show the file's spacing, and let a short run move whole.
const contextRoutes = 4

// excerpt compares a packed file with the table that it is to hold.
type excerpt struct {
	old     *File
	table   *finder
	slots   []uint32           // the slot of each route of old, if the table has it unchanged
	indexes []int32            // for each slot, the index in old, plus 1, of the route whose place it takes
	removed map[string][]int32 // by pattern, such indexes of the routes that the table lacks
	shown   []bool             // whether each route of old is in the excerpt
	runs    []hiddenRun
	marker  string // the comment that replaces a run in the excerpt
}

// hiddenRun is a range of the old file's routes that the excerpt omits, with the lines that hold
// them.
type hiddenRun struct {
	from, to int
	text     string
}

// editedParts is like edited, but also handles packed files. It returns the text in parts, which
// the caller concatenates.
func (f *File) editedParts(yaml bool) (parts []string, ok bool) {
	old := f.old
	hasText := old != nil && old.text != "" && !old.listing
	changesForm := hasText && old.yaml != yaml && old.Len() > 0
	if !hasText || changesForm || len(f.live) > 0 {
		return nil, false
	}
	if old.records != nil {
		parts, ok = f.editedExcerpt(yaml)
		if ok {
			return parts, true
		}
		var err error
		if old, err = parseFile("", old.text, false); err != nil {
			return nil, false
		}
	}
	whole := *f
	whole.old = old
	whole.Routes = f.unpacked()
	text, _, ok := whole.edited(yaml)
	return []string{text}, ok
}

// editedExcerpt implements editedParts with an excerpt. It fails for unusual layouts, such as
// several routes on one line.
func (f *File) editedExcerpt(yaml bool) (parts []string, ok bool) {
	if f.snapshot == nil {
		return nil, false
	}
	// The marker contains an arrow, so that it is not treated as a comment about the next route.
	x := &excerpt{old: f.old, table: newFinder(f.snapshot), marker: "# " + arrow + " " + rand.Text()}
	x.findUnchanged(f)
	x.pairReplaced(f.records)
	x.showChanges(f.records)
	small := *f
	var err error
	if small.old, err = parseExcerpt(x.cutText(), f.old.yaml); err != nil || !x.shows(small.old.Routes) {
		return nil, false
	}
	small.Routes = make([]Route, 0, len(small.old.Routes))
	for i, rec := range f.records {
		if at := x.indexes[rec.slot()]; at == 0 || x.shown[at-1] {
			small.Routes = append(small.Routes, Route{})
			f.at(i, &small.Routes[len(small.Routes)-1])
		}
	}
	text, edited, ok := small.edited(yaml)
	if !ok {
		return nil, false
	}
	return x.restore(text, edited.Routes)
}

// parseExcerpt parses a part of a file that has been checked as a whole.
func parseExcerpt(text string, yaml bool) (f *File, err error) {
	f = newFile(text, false)
	f.yaml = yaml
	if yaml {
		err = f.parseYAML(text, true)
	} else {
		err = f.parseArrow(text)
	}
	f.compiled = nil // An edit needs only the text, and these take half of the memory.
	return f, err
}

// shows reports whether routes are exactly the routes that the excerpt should contain.
func (x *excerpt) shows(routes []Route) bool {
	var r Route
	for i, shown := range x.shown {
		if !shown {
			continue
		}
		x.old.at(i, &r)
		if len(routes) == 0 || !sameText(&routes[0], &r) {
			return false
		}
		routes = routes[1:]
	}
	return len(routes) == 0
}

// findUnchanged finds the routes of the old file that the table holds unchanged, and puts the other
// routes into the excerpt. f supplies the origin marks that the routes should have.
func (x *excerpt) findUnchanged(f *File) {
	records := x.old.records
	x.slots = make([]uint32, len(records))
	x.shown = make([]bool, len(records))
	x.indexes = make([]int32, x.table.snapshot.slots.Len())
	x.removed = map[string][]int32{}
	var a, b Route
	for i, rec := range records {
		now := x.table.findRecord(rec.pattern(), rec.address(), rec.keyHash(), OriginOperator)
		switch {
		case now == nil:
			x.show(i, 0)
			x.removed[rec.pattern()] = append(x.removed[rec.pattern()], int32(i+1))
		case x.indexes[now.slot()] != 0: // The file has the route twice.
			x.show(int(x.indexes[now.slot()])-1, contextRoutes)
			x.show(i, contextRoutes)
		default:
			x.slots[i] = now.slot()
			x.indexes[now.slot()] = int32(i + 1)
			if !rec.decode(&a) || !now.decode(&b) || !sameRoute(&a, &b) || f.markDiffers(x.old, &a) {
				x.show(i, 0)
			}
		}
	}
}

// pairReplaced gives each new route the place of a removed one with its pattern, as the edit will.
func (x *excerpt) pairReplaced(table []record) {
	for _, rec := range table {
		if x.indexes[rec.slot()] != 0 {
			continue
		}
		if left := x.removed[rec.pattern()]; len(left) > 0 {
			x.indexes[rec.slot()] = left[0]
			x.removed[rec.pattern()] = left[1:]
		}
	}
}

// showChanges puts the route before each new one into the excerpt. It does the same for two routes that
// follow each other in the table, but not among the file's routes with the same value of the column
// order. That includes the first and the last route of each such value.
func (x *excerpt) showChanges(table []record) {
	isGone := make([]bool, len(x.old.records))
	for _, left := range x.removed {
		for _, at := range left {
			isGone[at-1] = true
		}
	}
	previous := make([]int32, len(x.old.records))
	last := map[int]int32{}
	for i, rec := range x.old.records {
		if !isGone[i] {
			previous[i] = last[rec.order()]
			last[rec.order()] = int32(i + 1)
		}
	}
	before := 0
	order := 0 // of the route before
	for _, rec := range table {
		at := int(x.indexes[rec.slot()])
		switch {
		case at == 0:
			x.show(before-1, 0)
			continue
		case before == 0 || int(previous[at-1]) != before || rec.order() != order:
			x.show(before-1, contextRoutes)
			x.show(at-1, contextRoutes)
		}
		before = at
		order = rec.order()
	}
	x.show(before-1, contextRoutes)
	x.show(0, contextRoutes)
	x.show(len(x.shown)-1, contextRoutes)
}

// show puts route i of the old file into the excerpt, with some routes on either side. It ignores -1.
func (x *excerpt) show(i, context int) {
	for j := max(0, i-context); i >= 0 && j < min(len(x.shown), i+context+1); j++ {
		x.shown[j] = true
	}
}

// cutText returns the text of the excerpt and notes the runs that it leaves out. A run takes whole
// lines, from its first route up to the next route that is shown.
func (x *excerpt) cutText() string {
	var b strings.Builder
	rest := x.old.text
	line := 1
	var r Route
	// takeUpTo cuts off the text before the line of route i.
	takeUpTo := func(i int) (text string) {
		n := 0
		for x.old.at(i, &r); line < r.line; line++ {
			n += strings.IndexByte(rest[n:], '\n') + 1
		}
		text = rest[:n]
		rest = rest[n:]
		return text
	}
	for to := 0; ; {
		from := slices.Index(x.shown[to:], false)
		if from < 0 {
			return b.String() + rest
		}
		from += to
		to = from + slices.Index(x.shown[from:], true)
		b.WriteString(takeUpTo(from))
		run := hiddenRun{from, to, takeUpTo(to)}
		// The comments above the next route go where it goes, and new routes copy the spacing.
		var gap string
		run.text, gap = tabletext.CutGap(run.text, rest)
		b.WriteString(x.markerLine(run) + gap)
		x.runs = append(x.runs, run)
	}
}

// markerLine returns the line that replaces a run in the excerpt. It is indented like the run.
func (x *excerpt) markerLine(run hiddenRun) string {
	indent := run.text[:len(run.text)-len(strings.TrimLeft(run.text, " "))]
	return indent + x.marker + tabletext.LineBreak(run.text)
}

// restore puts the runs back into the edited excerpt, given its text and its routes. It reports false if
// routes with the same value of the column order would be listed in another sequence than in the table.
func (x *excerpt) restore(text string, routes []Route) (parts []string, ok bool) {
	last := map[int]int64{}
	seen := map[uint32]bool{}
	ok = true
	follow := func(rec record) {
		pos, begun := last[rec.order()]
		ok = ok && (!begun || pos < rec.pos())
		last[rec.order()] = rec.pos()
	}
	line := 1
	// followUpTo follows the routes of the excerpt before a line.
	followUpTo := func(line int) {
		for ; len(routes) > 0 && routes[0].line < line; routes = routes[1:] {
			r := &routes[0]
			if rec := x.table.findRecord(r.Pattern, r.Address, keyHash32(keyOf(r).key), OriginOperator); rec == nil {
				ok = false
			} else if !seen[rec.slot()] {
				seen[rec.slot()] = true
				follow(rec)
			}
		}
	}
	for _, run := range x.runs {
		before, after, found := strings.Cut(text, x.markerLine(run))
		if !found {
			return nil, false
		}
		line += strings.Count(before, "\n") + 1
		followUpTo(line - 1)
		for _, slot := range x.slots[run.from:run.to] {
			follow(x.table.snapshot.record(slot))
		}
		parts = append(parts, before, run.text)
		text = after
	}
	followUpTo(line + strings.Count(text, "\n") + 1)
	return append(parts, text), ok
}

func writeParts(w io.Writer, parts []string) error {
	for _, part := range parts {
		if _, err := io.WriteString(w, part); err != nil {
			return err
		}
	}
	return nil
}
