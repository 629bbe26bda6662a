package ctl

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/base/shellword"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/route/predicate"
	"github.com/fingerpost/fingerpost/routetable"
)

// local is a table file that is edited without a router. Each change rewrites the whole file at
// once.
type local struct {
	name string
	// file supplies the comments and the expect list for the next save.
	file  *routetable.File
	yaml  bool // the form of the file, which an edit keeps
	table *routetable.Table

	csv  bool // the file is in CSV, which cannot be written
	json bool // the file is a listing in JSON
}

// openLocal reads a table file. A missing file is an empty table, unless mustExist is set.
func (r *run) openLocal(name string, mustExist bool) (editor, error) {
	defer limitGarbage(name)()
	r.progress.set("reading " + name)
	f, err := routetable.ScanFile(name)
	if errors.Is(err, fs.ErrNotExist) && !mustExist {
		return &local{name: name, file: &routetable.File{}, yaml: isYAML(name), table: routetable.New()}, nil
	}
	if err != nil {
		return nil, usage("--file: %v", err)
	}
	r.progress.set("indexing " + plural(f.Len(), "route"))
	t := routetable.New()
	if _, err := t.LoadFile(f, routetable.LoadReplace); err != nil {
		return nil, usage("--file: %s: %v", name, err)
	}
	r.printNotices(name, f)
	r.progress.set("working on " + plural(f.Len(), "route"))
	return &local{name: name, file: f, csv: f.InCSV(), yaml: staysYAML(name, f), json: f.Listing() && isJSON(name), table: t}, nil
}

// limitGarbage keeps the heap small while a table file is read or written, until stop is called. It
// does nothing for a file that is small enough to be YAML, because YAML's tree of pointers makes
// collections slow.
func limitGarbage(name string) (stop func()) {
	if info, err := os.Stat(name); err != nil || info.Size() <= routetable.MaxYAMLBytes {
		return func() {}
	}
	return memory.CollectOften()
}

// printNotices prints the parser's warnings about a file on standard error.
func (r *run) printNotices(name string, f *routetable.File) {
	for _, w := range f.Notices() {
		fmt.Fprintf(r.env.Stderr, "warning: %s: %s\n", inputName(name), w)
	}
}

func (t *local) matchMode(context.Context) (routetable.MatchMode, error) {
	return t.table.Snapshot().Match(), nil
}

func (t *local) close() {}

func (t *local) apply(_ context.Context, edits []edit, o applyOptions) (result, error) {
	if o.ifRevision != nil {
		return result{}, errNoRevisions()
	}
	cmd := admin.Apply{}
	for _, e := range edits {
		c, err := admin.ParseCommand(e.operation, e.arguments)
		if err != nil {
			return result{}, usage("%v", err)
		}
		cmd.Commands = append(cmd.Commands, c)
	}
	return t.do(cmd, o.dryRun)
}

func errNoRevisions() error { return usage("--if-revision: a file has no revisions: use --url") }

// do runs a command on the table, and writes the file if the table has changed.
func (t *local) do(cmd admin.Command, dryRun bool) (result, error) {
	if err := admin.CheckWhens(cmd, t.table.Snapshot()); err != nil {
		return result{}, failureOf(err)
	}
	ops, err := admin.Plan(cmd, t.table.Snapshot())
	if err != nil {
		return result{}, failureOf(err)
	}
	if len(ops) == 0 {
		return result{Note: "nothing to do"}, nil
	}
	ch, err := t.table.Apply(ops...)
	if err != nil {
		return result{}, failureOf(err)
	}
	x := resultOf(ch)
	x.Warnings = append(x.Warnings, admin.EditWarnings(cmd, ch, t.table.Snapshot())...)
	x.DryRun = dryRun
	if dryRun {
		return x, nil
	}
	if _, err := os.Stat(t.name); err == nil && !ch.Changed() {
		return x, nil
	}
	return x, t.save()
}

func resultOf(ch routetable.Change) result {
	l := ch.Lists()
	x := result{Note: admin.ShortNote(ch.Note), Added: l.Added.Len(), Removed: l.Removed.Len(), Updated: l.Updated.Len()}
	for _, w := range ch.Warnings {
		x.Warnings = append(x.Warnings, w.String())
	}
	return x
}

// save writes the table back in the file's own format. The lines of unchanged routes stay as they
// are.
func (t *local) save() error {
	if t.csv {
		return failure("%s: routectl does not write CSV, so nothing was changed: edit it in a spreadsheet, or convert it with routectl --file %s store FILE", t.name, shellword.Quote(t.name))
	}
	defer limitGarbage(t.name)()
	f := t.table.Snapshot().PackedFile(false)
	f.Keep(t.file)
	write := f.WriteArrow
	// The arrow form is written straight to the disk.
	if t.json || t.yaml || f.Len() == 0 { // Only YAML can say that a table has no route.
		var text bytes.Buffer
		var err error
		if t.json {
			err = writeListing(&text, f)
		} else {
			err = writeYAMLTable(&text, f)
		}
		if err != nil {
			return failure("%s: %v", t.name, err)
		}
		write = writerOf(text.Bytes())
	}
	if err := replaceFile(t.name, modeOfTable(t.name, f), write); err != nil {
		return failure("%v", err)
	}
	t.file = f
	return nil
}

func (t *local) load(_ context.Context, f *routetable.File, o loadOptions) (result, error) {
	cmd := admin.Load{File: f, Verbatim: true}
	if o.merge {
		cmd.Mode = routetable.LoadMerge
	}
	failures, err := admin.TestLoad(cmd, t.table.Snapshot(), o.strict)
	if err != nil {
		return result{}, failureOf(err)
	}
	if !o.dryRun && !o.merge {
		t.file = t.loaded(f)
	} else if !o.dryRun {
		// The merged routes keep their "# from" comments.
		t.file = keeping(f, t.file)
	}
	x, err := t.do(cmd, o.dryRun)
	x.Warnings = append(failures, x.Warnings...)
	said := map[string]bool{}
	for _, text := range x.Warnings {
		said[text] = true
	}
	for _, w := range f.Warnings {
		if text := w.String(); !said[text] {
			said[text] = true
			x.Warnings = append(x.Warnings, text)
		}
	}
	return x, err
}

// loaded returns the file to keep when f replaces the routes. It has the comments of the existing
// file, and the expect tests of f or, if f has none, of the existing file.
func (t *local) loaded(f *routetable.File) *routetable.File {
	if t.file.Len()+len(t.file.Expect) == 0 {
		return f
	}
	kept := keeping(f, t.file)
	if len(f.Expect) > 0 {
		kept.Expect = f.Expect
	}
	return kept
}

// readTable reads a table file, or standard input for "-". A fault in its content is a
// *routetable.FileError.
func (r *run) readTable(name string) (*routetable.File, error) {
	in, size, err := r.openInput(name)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	return r.scanInput(name, in, size)
}

// openInput opens a file, or standard input for "-". The size of standard input is not known, so
// size is then a lower bound. It exceeds chunkBytes if the real size does.
func (r *run) openInput(name string) (in io.ReadCloser, size int64, err error) {
	r.progress.set("reading " + inputName(name))
	if name == "-" {
		head, err := io.ReadAll(io.LimitReader(r.env.Stdin, chunkBytes+1))
		if err != nil {
			return nil, 0, failure("read standard input: %v", err)
		}
		var all io.Reader = bytes.NewReader(head)
		// A shorter input has already ended. Reading it again would make a terminal wait for a
		// second EOF.
		if len(head) > chunkBytes {
			all = io.MultiReader(all, r.env.Stdin)
		}
		return io.NopCloser(all), int64(len(head)), nil
	}
	if err := checkRegular(name); err != nil {
		return nil, 0, usage("%v", err)
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, 0, usage("%v", err)
	}
	if info, err := f.Stat(); err == nil {
		size = info.Size()
	}
	return f, size, nil
}

// scanInput parses a table from an input that openInput has opened. Its errors are those of
// readTable.
func (r *run) scanInput(name string, in io.Reader, size int64) (*routetable.File, error) {
	defer r.progress.set("working")
	f, err := routetable.ScanTable(inputName(name), in, size)
	if _, ok := errors.AsType[*routetable.FileError](err); ok || err == nil {
		return f, err
	}
	if name == "-" {
		return nil, failure("read standard input: %v", err)
	}
	return nil, usage("%v", err)
}

func (t *local) explain(_ context.Context, q question) (explanation, error) {
	x := t.table.Snapshot().Explain(q.address, q.target, predicate.PropertiesOf(q.properties))
	return explanationOf(x), nil
}

func (t *local) rows(_ context.Context, f filter) ([]row, error) {
	var rows []row
	table := t.table.Snapshot()
	roles := pick.NewRoles(table, nil)
	for r := range table.Routes() {
		if !f.takes(r) {
			continue
		}
		x := row{Route: r}
		if f.hasRoles {
			x.standing = admin.StandingOf(roles.Of(r))
		}
		rows = append(rows, x)
	}
	return rows, nil
}

func (t *local) store(_ context.Context, all bool) (*routetable.File, error) {
	f := t.table.Snapshot().PackedFile(all)
	f.Keep(t.file)
	return f, nil
}
