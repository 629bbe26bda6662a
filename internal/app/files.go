package app

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

// tableFiles keeps the table in step with its table files. Each file owns the routes of the origin
// file:NAME. Start-up, SIGHUP and the file watcher all go through it.
//
// A file is loaded whole or not at all. If a file is invalid or gone, its previous routes stay in
// force.
type tableFiles struct {
	// Set at construction, never changed.
	core   *admin.Core
	table  *routetable.Table
	log    *slog.Logger
	timing timing

	renamed chan struct{} // tells watch that the list of files has changed

	// loading is held while files are read and their routes applied. It is taken before the table's
	// own lock.
	loading sync.Mutex
	// files lists the files in the order of the configuration. A change replaces the slice, under
	// loading.
	files atomic.Pointer[[]tableFile]

	lookedAt uint64 // the table's revision at the latest check; guarded by loading
}

// tableFile is what is known of one file.
type tableFile struct {
	name string // the last element of path; the routes' origin is file:name
	path string

	// These describe the content that is in force.
	hash     []byte               // nil if nothing was loaded
	loaded   time.Time            // zero if it was loaded before this process began
	rows     int                  // how many routes the file had in the table after the load
	named    *routetable.Snapshot // a table with the file's routes; nil if the content is not known
	shadowed bool                 // another file had some of its routes, so it is reloaded with any other file
	match    *routetable.MatchMode
	failures string // the failures of its expect tests; empty if all pass

	// These describe the last check of the file.
	seen   os.FileInfo // the file as it was last read; nil if it was not read
	seenAt time.Time
	err    error
	told   string // the last refusal that was logged
	errors uint64 // how often it was refused

	// conflict means that the table refused the file at revision conflictAt because of other
	// routes. A later revision may accept it.
	conflict   bool
	conflictAt uint64
}

func (f *tableFile) origin() string { return fileOrigin + f.name }

const fileOrigin = "file:"

// loadOp returns the op that replaces the routes of f's origin with the routes in file.
func (f *tableFile) loadOp(file *routetable.File) routetable.Op {
	op := file.Op(routetable.LoadReplace)
	op.Origin = f.origin()
	op.SetMatch = false
	op.TakeOver = true
	op.Packed = true
	return op
}

func newTableFiles(core *admin.Core, log *slog.Logger) *tableFiles {
	files := &tableFiles{core: core, table: core.Table(), log: log, timing: defaultTiming, renamed: make(chan struct{}, 1)}
	files.files.Store(new([]tableFile))
	return files
}

// list returns the current files. The slice is shared, and must not be changed.
func (t *tableFiles) list() []tableFile { return *t.files.Load() }

// publish stores files as the current list, and tells the table which routes each file has.
func (t *tableFiles) publish(files []tableFile) {
	named := map[string]*routetable.Snapshot{}
	for _, f := range files {
		named[f.origin()] = f.named
		if f.named == nil {
			named[f.origin()] = noRoutes()
		}
	}
	t.table.SetWatchedFiles(named)
	t.files.Store(&files)
}

// candidate is a file with content to load.
type candidate struct {
	at   int // the file's index in the list
	hash []byte
	file *routetable.File

	failures string // the failures of its expect tests
}

// use makes paths the table files. It loads them all in one change of the table, which also
// withdraws the routes of files that are no longer listed. If one file is invalid, nothing changes.
func (t *tableFiles) use(paths []string) error {
	t.loading.Lock()
	defer t.loading.Unlock()
	old := t.list()
	next, err := listFiles(paths, old)
	if err != nil {
		return err
	}
	load, _, err := t.read(next, func(*tableFile) bool { return true })
	if err == nil {
		err = t.apply(next, load)
	}
	if err != nil {
		for _, c := range load {
			next[c.at].seen = nil // This file may be loaded later, without the other files.
		}
		if samePaths(old, next) {
			t.publish(next) // Publish the files' errors.
		}
		return err
	}
	t.publish(next)
	select {
	case t.renamed <- struct{}{}:
	default:
	}
	return nil
}

// listFiles returns a tableFile for each path, with what old knows of the file of that name.
func listFiles(paths []string, old []tableFile) ([]tableFile, error) {
	next := make([]tableFile, 0, len(paths))
	for i, path := range paths {
		if strings.TrimSpace(path) == "" {
			return nil, &namedError{i, errors.New("the name of a table file is empty: name a file, or remove the entry")}
		}
		f := tableFile{name: filepath.Base(path)}
		if slices.ContainsFunc(next, func(o tableFile) bool { return o.name == f.name }) {
			return nil, &namedError{i, fmt.Errorf("%s: two table files have this name", f.name)}
		}
		if i := slices.IndexFunc(old, func(o tableFile) bool { return o.name == f.name }); i >= 0 {
			f = old[i]
		}
		f.path = path
		next = append(next, f)
	}
	return next, nil
}

// namedError is an error in a file's entry in the configuration, such as a missing file, and not in
// its content.
type namedError struct {
	at  int // the index in the list of files
	err error
}

func (e *namedError) Error() string { return e.err.Error() }
func (e *namedError) Unwrap() error { return e.err }

// ofTable adds to a namedError the position of the file's entry in the configuration.
func (c *Config) ofTable(err error) error {
	var n *namedError
	if !errors.As(err, &n) {
		return err
	}
	path := fmt.Sprintf("tables[%d]", n.at)
	if _, ok := c.where[path]; !ok && c.flags["tables"] == "" {
		return err
	}
	return c.at(path, err)
}

func samePaths(a, b []tableFile) bool {
	return slices.EqualFunc(a, b, func(x, y tableFile) bool { return x.path == y.path })
}

// look reads the files that named selects, and the files whose metadata has changed, and loads any
// new content. If the files cannot be loaded together, it loads each alone. unsettled means that a
// file changed while it was read, so the caller must check again.
func (t *tableFiles) look(named func(*tableFile) bool) (unsettled bool) {
	t.loading.Lock()
	defer t.loading.Unlock()
	next := slices.Clone(t.list())
	load, unsettled, _ := t.read(next, func(f *tableFile) bool {
		return named(f) || f.looksChanged() || (f.conflict && f.conflictAt != t.table.Revision())
	})
	defer t.publish(next)
	revision := t.table.Revision()
	if len(load) == 0 && revision == t.lookedAt { // apply would read every route to find nothing to do.
		return unsettled
	}
	t.lookedAt = revision
	if len(load) == 1 || t.apply(next, load) != nil {
		for _, c := range load {
			t.applyAlone(next, c)
		}
	}
	return unsettled
}

// applyAlone loads one file. If the table refuses it, it is tried again when the table has changed.
func (t *tableFiles) applyAlone(files []tableFile, c candidate) {
	if err := t.apply(files, []candidate{c}); err != nil {
		f := &files[c.at]
		t.refused(f, c.hash, err)
		f.conflict = true
		f.conflictAt = t.table.Revision()
	}
}

// racy is how long after its modification time a file may still change without getting a new one.
// Two seconds is the resolution of the coarsest file system.
const racy = 2 * time.Second

// looksChanged reports whether a file may have changed since it was last read, judging by its
// metadata.
func (f *tableFile) looksChanged() bool {
	now, err := statReadable(f.path)
	if err != nil || f.seen == nil {
		return f.seen != nil || f.err == nil || !errors.Is(err, fs.ErrNotExist)
	}
	return !os.SameFile(now, f.seen) || now.Size() != f.seen.Size() || !now.ModTime().Equal(f.seen.ModTime()) ||
		f.seenAt.Sub(f.seen.ModTime()).Abs() < racy
}

// read reads the wanted files, and returns the ones whose content is not in force. It records the
// error of each invalid file, and returns the first.
func (t *tableFiles) read(files []tableFile, wanted func(*tableFile) bool) (load []candidate, unsettled bool, first error) {
	for i := range files {
		f := &files[i]
		if !wanted(f) {
			continue
		}
		c, err := readContent(f.path)
		if err != nil {
			err = &namedError{i, err}
		}
		if err == nil && !c.settled && f.hash != nil {
			f.seen = nil
			unsettled = true
			continue
		}
		f.seen = c.info
		f.seenAt = c.at
		var file *routetable.File
		switch {
		case err != nil:
			if f.hash != nil && errors.Is(err, fs.ErrNotExist) {
				err = &namedError{i, fmt.Errorf("%s: the file no longer exists", f.path)}
			}
		case t.inForce(f, c):
			t.good(f)
			continue
		case f.rows > 0 && isBlank(c.text):
			err = fmt.Errorf("%s: the file is empty (for a table without routes, write routes: [])", f.path)
		default:
			file, err = routetable.ScanTable(f.path, bytes.NewReader(c.text), int64(len(c.text)))
		}
		if err != nil {
			t.refused(f, c.hash, err)
			if first == nil {
				first = err
			}
			continue
		}
		load = append(load, candidate{at: i, hash: c.hash, file: file, failures: failuresOf(file)})
	}
	return load, unsettled, first
}

// apply replaces the routes of the candidates' files with their new content, and withdraws the
// routes of files that are not in the list. That is one change of the table.
func (t *tableFiles) apply(files []tableFile, load []candidate) error {
	before := countRows(t.table.Snapshot())
	var gone []string
	for origin := range before {
		if !slices.ContainsFunc(files, func(f tableFile) bool { return f.origin() == origin }) {
			gone = append(gone, origin)
		}
	}
	for _, f := range t.list() {
		if !slices.ContainsFunc(files, func(o tableFile) bool { return o.name == f.name }) && !slices.Contains(gone, f.origin()) {
			gone = append(gone, f.origin())
		}
	}
	slices.Sort(gone)
	oldMatch := rememberedMatch(t.table.Snapshot())
	if len(load) > 0 || len(gone) > 0 {
		load = t.withShadowed(files, load)
	} else if decideMatch(files, nil) == oldMatch {
		return nil
	}
	load, restored := t.withoutLearned(files, load)
	match := decideMatch(files, load)

	var ops []routetable.Op
	for _, origin := range gone {
		ops = append(ops, routetable.Op{Verb: routetable.VerbWithdraw, Origin: origin})
	}
	// A route that moves from one file to another is free in the second pass.
	passes := min(len(load), 2)
	for range passes {
		for _, c := range load {
			ops = append(ops, files[c.at].loadOp(c.file))
		}
	}
	ops = append(ops, restored...)
	ops = append(ops, matchOps(oldMatch, match, files, load)...)
	caller, cmd := loadCommand(files, load, gone, ops)
	cmd.Marks[matchMark] = match.mark()
	change, err := t.core.Do(caller, cmd)
	if err != nil {
		who := names(files, load)
		switch len(load) {
		case 0:
			who = cmd.Text
		case 1:
			who = files[load[0].at].path
		}
		if of, ok := errors.AsType[*routetable.OpError](err); ok {
			if i := of.Op - len(gone); i >= 0 && i < passes*len(load) {
				who = files[load[i%len(load)].at].path
				err = of.Err
			}
		}
		return fmt.Errorf("%s: %w", who, err)
	}
	changed := change.Lists()
	t.log.Info("table files loaded", "files", names(files, load), "added", changed.Added.Len(), "removed", changed.Removed.Len(),
		"updated", changed.Updated.Len(), "withdrawn", strings.Join(gone, " "), "revision", change.Revision)

	after := t.table.Snapshot()
	now := countRows(after)
	for _, c := range load {
		f := &files[c.at]
		f.named = after
		// The snapshot may include a later edit of the file's routes.
		if after.Generation() != change.Generation {
			f.named = t.rehearseLoad(f, c.file)
		}
		f.hash = c.hash
		f.loaded = time.Now()
		f.rows = now[f.origin()]
		f.match = matchOf(c.file)
		f.shadowed = f.rows < c.file.Len()
		if f.shadowed {
			t.log.Warn("duplicate routes in a table file ignored: another file or another line already has them",
				"file", f.path, "rows", c.file.Len(), "own", f.rows)
		}
		logNotices(t.log, f.path, c.file)
		t.noteFailures(f, c.failures)
		t.good(f)
	}
	return nil
}

// isBlank reports whether a file has nothing but white space, as an editor saves an empty one.
func isBlank(data []byte) bool {
	const most = 1 << 10 // This limit avoids decoding a large file twice.
	if len(data) > most {
		return len(bytes.TrimSpace(data)) == 0
	}
	text, err := routetable.DecodeText("", data)
	return err == nil && strings.TrimSpace(text) == ""
}

// maxNotices bounds the lines that one load of a file adds to the log.
const maxNotices = 20

// logNotices warns of an empty file, and logs the parser's warnings about the file.
func logNotices(log *slog.Logger, path string, f *routetable.File) {
	if f.Empty() {
		log.Warn("the table file is empty (for a table without routes, write routes: [])", "file", path)
	}
	warnOfCostlyWhens(log, f)
	notices := f.Notices()
	for _, w := range notices[:min(len(notices), maxNotices)] {
		log.Warn("likely mistake in a route of a table file", "file", path, "warning", w.String())
	}
	if len(notices) > maxNotices {
		log.Warn("the table file has more warnings: routectl lint lists them", "file", path, "more", len(notices)-maxNotices)
	}
}

// warnOfCostlyWhens logs the first route whose when an edit would refuse.
func warnOfCostlyWhens(log *slog.Logger, f *routetable.File) {
	empty := noRoutes()
	for r := range f.WithWhen {
		if err := empty.CheckWhen(r); err != nil {
			log.Warn("a route's when is too costly, so each message may take seconds: routectl lint lists all such routes", "pattern", r.Pattern, "reason", err)
			return
		}
	}
}

// warnOfTables logs the warnings that a start would log about the table files, which Check has passed.
func warnOfTables(c Config, log *slog.Logger) {
	for _, path := range c.Tables {
		if f, err := routetable.ScanFile(path); err == nil {
			logNotices(log, path, f)
		}
	}
}

// withShadowed adds to load the files that had routes shadowed by another file, which may no longer
// have them.
func (t *tableFiles) withShadowed(files []tableFile, load []candidate) []candidate {
	for i := range files {
		f := &files[i]
		if !f.shadowed || slices.ContainsFunc(load, func(c candidate) bool { return c.at == i }) {
			continue
		}
		c, err := readContent(f.path)
		if err != nil || !bytes.Equal(c.hash, f.hash) {
			continue // A changed file is loaded by its own check.
		}
		if file, err := routetable.ScanTable(f.path, bytes.NewReader(c.text), int64(len(c.text))); err == nil {
			load = append(load, candidate{at: i, hash: c.hash, file: file, failures: f.failures})
		}
	}
	slices.SortFunc(load, func(a, b candidate) int { return a.at - b.at })
	return load
}

// loadCommand wraps the ops with what the history records and with the checksum of each file.
func loadCommand(files []tableFile, load []candidate, gone []string, ops []routetable.Op) (admin.Caller, admin.LoadFiles) {
	cmd := admin.LoadFiles{Ops: ops, Marks: map[string]string{}}
	for _, origin := range gone {
		cmd.Marks[origin] = ""
	}
	if len(load) == 0 && len(gone) == 0 {
		cmd.Text = "take the match mode from the table files"
		return admin.Caller{}, cmd
	}
	if len(load) == 0 {
		cmd.Text = "withdraw " + strings.Join(gone, " ")
		return admin.Caller{Via: strings.Join(gone, ", ")}, cmd
	}
	from := make([]string, len(load))
	for i, c := range load {
		from[i] = files[c.at].origin()
		cmd.Marks[from[i]] = hex.EncodeToString(c.hash)
	}
	cmd.Text = "load " + names(files, load)
	return admin.Caller{Via: strings.Join(from, ", ")}, cmd
}

func names(files []tableFile, load []candidate) string {
	list := make([]string, len(load))
	for i, c := range load {
		list[i] = files[c.at].name
	}
	return strings.Join(list, " ")
}

// countRows counts the routes of each file's origin.
func countRows(s *routetable.Snapshot) map[string]int {
	n := s.Origins()
	maps.DeleteFunc(n, func(origin string, _ int) bool { return !strings.HasPrefix(origin, fileOrigin) })
	return n
}

// refused records a file's error, and logs it once for each content. It does not log the error of a
// file that has never been loaded, because the caller reports that.
func (t *tableFiles) refused(f *tableFile, hash []byte, err error) {
	f.err = err
	f.conflict = false
	if told := fmt.Sprintf("%x %s", hash, err); f.told != told {
		f.told = told
		f.errors++
		if f.hash == nil {
			return
		}
		t.log.Error("table file refused: keeping its previous routes", "file", f.name, "error", err)
	}
}

// good notes that the content of a file is in force.
func (t *tableFiles) good(f *tableFile) {
	if f.err != nil {
		t.log.Info("table file is valid again", "file", f.name)
	}
	f.err = nil
	f.told = ""
	f.conflict = false
}
