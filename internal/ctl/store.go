package ctl

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/base/owner"
	"github.com/fingerpost/fingerpost/internal/base/store/atomicfile"
	"github.com/fingerpost/fingerpost/routetable"
)

func storeCommand(r *run) *cobra.Command {
	var all bool
	c := &cobra.Command{
		Use:     "store FILE",
		Aliases: []string{"save"},
		Short:   "write the table to a file",
		Args:    arguments(cobra.ExactArgs(1)),
		RunE:    func(c *cobra.Command, argv []string) error { return r.store(c.Context(), argv[0], all) },
	}
	c.Flags().BoolVar(&all, "all", false, "also write the routes of live connections, as comments")
	return c
}

func (r *run) store(ctx context.Context, name string, all bool) error {
	ed, err := r.editor(ctx, true)
	if err != nil {
		return err
	}
	defer ed.close()
	f, err := ed.store(ctx, all)
	if err != nil {
		return err
	}
	if t, ok := ed.(*remote); ok {
		warnings, err := t.checkWatched(ctx, name)
		if err != nil {
			return err
		}
		for _, sentence := range append(warnings, t.omitted...) {
			fmt.Fprintln(r.env.Stderr, "warning: "+cell(sentence))
		}
	}
	r.progress.set("writing " + plural(f.Len(), "route"))
	if err := r.writeTable(name, f, all); err != nil || name == "-" {
		return err
	}
	x := stored{File: name, Rows: f.Len()}
	return r.print(x, func(p *printer) { p.line("stored " + plural(x.Rows, "route") + " in " + x.File) })
}

// writeTable writes a table to a file, or to standard output for "-". It updates an existing table
// file, unless replaces is set.
func (r *run) writeTable(name string, f *routetable.File, replaces bool) (err error) {
	if name != "-" {
		old, err := r.updatable(name, replaces)
		if err != nil {
			return err
		}
		if old != nil && !needsNewJSON(name, old, f) {
			return r.updateFile(name, old, f)
		}
	}
	write := f.WriteArrow
	if name == "-" || isYAML(name) || (f.Len() == 0 && !isJSON(name)) { // Only YAML can say that a table has no route.
		var text bytes.Buffer
		if err := writeYAMLTable(&text, f); err != nil {
			return failure("store: %v", err)
		}
		write = writerOf(text.Bytes())
	} else if isJSON(name) {
		text, err := r.encodeJSON(name, f)
		if err != nil {
			return failure("store: %v", err)
		}
		write = writerOf(text)
	} else if strings.EqualFold(filepath.Ext(name), ".csv") {
		fmt.Fprintln(r.env.Stderr, "warning: the file is not CSV, which routectl does not write: it has lines of PATTERN --> ADDRESS")
	}
	if name == "-" {
		err = write(r.env.Stdout)
	} else {
		err = replaceFile(name, modeOfTable(name, f), write)
	}
	if err != nil {
		return failure("store: %v", err)
	}
	return nil
}

type stored struct {
	File string `json:"file"`
	Rows int    `json:"rows"`
}

func isYAML(name string) bool {
	switch strings.ToLower(filepath.Ext(name)) {
	case ".yaml", ".yml":
		return true
	}
	return false
}

// staysYAML reports whether an edit writes a file as YAML. A table without routes is stored as YAML, so
// a file that is named for the arrow form returns to that with its first route.
func staysYAML(name string, f *routetable.File) bool {
	switch strings.ToLower(filepath.Ext(name)) {
	case ".routes", ".arrow":
		return f.Len() > 0 && f.InYAML(false)
	}
	return f.InYAML(isYAML(name))
}

func isJSON(name string) bool { return strings.EqualFold(filepath.Ext(name), ".json") }

// writeListing writes a table as list -o json does. It refuses what that form cannot hold.
func writeListing(w *bytes.Buffer, f *routetable.File) error {
	rows := make([]row, 0, f.Len())
	for r := range f.All() {
		listed := *r
		listed.Origin = f.Owner(r)
		rows = append(rows, row{Route: &listed})
	}
	if err := writeJSON(w, rows, "  "); err != nil {
		return err
	}
	_, err := routetable.ParseFile("", w.Bytes())
	if err != nil || f.Match != routetable.MatchAll || len(f.Expect) > 0 {
		return errors.New("a JSON list cannot hold this table: store it as a table file first, and edit that")
	}
	return nil
}

// writeYAMLTable writes a table as YAML. It refuses a table that is too large to be read back.
func writeYAMLTable(w *bytes.Buffer, f *routetable.File) error {
	if f.Len() > routetable.MaxYAMLRows {
		return fmt.Errorf("a YAML table has at most %d routes: use the arrow form", routetable.MaxYAMLRows)
	}
	if err := f.WriteYAML(w); err != nil {
		return err
	}
	if w.Len() > routetable.MaxYAMLBytes {
		return fmt.Errorf("a YAML table is at most %d MiB: use the arrow form", routetable.MaxYAMLBytes>>20)
	}
	return nil
}

// writerOf returns a function that writes content.
func writerOf(content []byte) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	}
}

// isRegular reports whether a name leads to an existing regular file. replaceFile replaces no other.
func isRegular(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.Mode().IsRegular()
}

// replaceFile replaces a file with the output of write, or leaves it unchanged. For a symbolic link
// it replaces the target. The file keeps its owner and group, and its mode if mode is 0. The error
// names the file.
func replaceFile(name string, mode fs.FileMode, write func(io.Writer) error) error {
	fail := func(err error) error {
		if p, ok := errors.AsType[*fs.PathError](err); ok {
			err = p.Err
		} else if l, ok := errors.AsType[*os.LinkError](err); ok {
			err = l.Err
		}
		return &fs.PathError{Op: "write", Path: name, Err: err}
	}
	file, err := followLinks(name)
	if err != nil {
		return fail(err)
	}
	old, _ := os.Stat(file)
	if old != nil && !old.Mode().IsRegular() {
		return fail(errors.New("not a regular file"))
	}
	tmp, err := createBeside(file, mode != 0 || old != nil)
	if err != nil {
		return fail(err)
	}
	err = atomicfile.Replace(file, tmp, func() error {
		if err := setAccess(tmp, old, mode); err != nil {
			return err
		}
		return write(tmp)
	})
	if err != nil {
		return fail(err)
	}
	// The file is replaced; a directory that cannot be opened or synced (some file systems) does not undo that.
	err = atomicfile.SyncDir(filepath.Dir(file))
	if err == nil || errors.Is(err, fs.ErrPermission) || errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINVAL) {
		return nil
	}
	return fail(err)
}

// setAccess gives a file the owner, the group and the mode of the old one, which may be nil. Unless mode
// is 0, the file gets that mode.
func setAccess(f *os.File, old fs.FileInfo, mode fs.FileMode) error {
	switch {
	case old == nil && mode == 0:
		return nil
	case old == nil:
		return f.Chmod(mode)
	case mode == 0:
		return owner.Keep(f, old)
	}
	return cmp.Or(owner.Give(f, old), f.Chmod(mode))
}

// followLinks returns the file that a name leads to through symbolic links, even if that file does
// not exist yet.
func followLinks(name string) (string, error) {
	if file, err := filepath.EvalSymlinks(name); err == nil || !errors.Is(err, fs.ErrNotExist) {
		return file, err
	}
	for range 40 {
		to, err := os.Readlink(name)
		if err != nil {
			return name, nil // It does not exist, or is not a link.
		}
		if !filepath.IsAbs(to) {
			to = filepath.Join(filepath.Dir(name), to)
		}
		name = to
	}
	return "", errors.New("too many links")
}

// createBeside creates a temporary file in the same directory as file. If private is set, only its
// owner can access it. Otherwise it has the usual mode of a new file.
func createBeside(file string, private bool) (*os.File, error) {
	dir, base := filepath.Split(file)
	if len(base) > 200 {
		base = base[:200] // File names have a maximum length.
	}
	perm := fs.FileMode(0o600)
	if !private {
		perm = 0o666
	}
	for try := 0; ; try++ {
		f, err := os.OpenFile(dir+"."+base+"."+rand.Text()[:8], os.O_RDWR|os.O_CREATE|os.O_EXCL, perm)
		if err == nil || !errors.Is(err, fs.ErrExist) || try == 100 {
			return f, err
		}
	}
}
