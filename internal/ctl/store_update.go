package ctl

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/fingerpost/fingerpost/internal/admin/backup"
	"github.com/fingerpost/fingerpost/internal/base/smallfile"
	"github.com/fingerpost/fingerpost/routetable"
)

// updatable returns the table file that a store updates, or nil if the store writes a new one. It
// refuses a file of another kind, even if replaces is set. It warns of a damaged table, which may
// have only a typing mistake.
func (r *run) updatable(name string, replaces bool) (*routetable.File, error) {
	if !isRegular(name) {
		return nil, nil
	}
	old, err := routetable.ScanFile(name)
	if _, isMalformed := errors.AsType[*routetable.FileError](err); isMalformed {
		if why := whyNoTable(name); why != "" {
			return nil, failure("store: %s is not a table, so it was left as it is: %s; store the table in another file", name, why)
		}
		fmt.Fprintln(r.env.Stderr, "warning: the file is no table, so it is replaced, with any comments and tests: "+cell(err.Error()))
	} else if err != nil {
		return nil, failure("store: %v: only a table is replaced, so store it in another file", err)
	}
	if err != nil || replaces || old.InCSV() || old.Listing() {
		return nil, nil
	}
	return old, nil
}

// whyNoTable says why a file that cannot be read as a table is not even a damaged one, or returns "".
func whyNoTable(name string) string {
	if isBackup, _ := backup.IsBackup(name); isBackup {
		return "it is a backup"
	}
	extensions := []string{".routes", ".arrow", ".yaml", ".yml", ".json", ".csv"}
	file, _ := followLinks(name)
	if !slices.Contains(extensions, strings.ToLower(filepath.Ext(file))) {
		return "it cannot be read as one, and its extension is none of " + strings.Join(extensions, " ")
	}
	if key := foreignKey(name); key != "" {
		return fmt.Sprintf("it has the key %q, as a configuration or a users file may", key)
	}
	return ""
}

// foreignKey returns a top-level key of a YAML or JSON file that no table has, or "". A configuration
// may have a syntax error, so it also takes the keys that begin a line or the outermost object.
func foreignKey(name string) string {
	text, _ := smallfile.ReadText(name, routetable.MaxYAMLBytes) // A larger file is no configuration.
	var document map[string]yaml.Node
	_ = yaml.Unmarshal(text, &document)
	keys := slices.Sorted(maps.Keys(document))
	var tokens []struct{ Token string } // The file of events.tokens is a list.
	if yaml.Unmarshal(text, &tokens) == nil && len(tokens) > 0 && tokens[0].Token != "" {
		return "token"
	}
	for _, found := range regexp.MustCompile(`(?m)(?:^|\A\s*\{\s*)"?(\w+)(?:":|:\s)`).FindAllSubmatch(text, -1) {
		keys = append(keys, string(found[1]))
	}
	for _, key := range keys {
		isRoute := strings.Contains(key, " ") // YAML reads a line of the arrow form as a key if it has a colon.
		if !isRoute && !slices.Contains([]string{"match", "routes", "expect"}, strings.ToLower(key)) {
			return key
		}
	}
	return ""
}

// updateFile gives the file old the routes of f, as an edit with --file does. It warns of the tests
// that then fail.
func (r *run) updateFile(name string, old, f *routetable.File) error {
	t := &local{name: name, csv: old.InCSV(), yaml: staysYAML(name, old), table: routetable.New()}
	if _, err := t.table.LoadFile(f, routetable.LoadReplace); err != nil {
		return failure("store: %v", err)
	}
	t.file = keeping(f, old)
	if len(old.Expect) == 0 {
		t.file.Expect = f.Expect
	}
	if err := t.save(); err != nil {
		return err
	}
	if len(t.file.Expect) == 0 {
		return nil
	}
	written, err := routetable.ScanFile(name) // The tests may be on other lines now.
	if err != nil {
		return failure("store: read the file again: %v", err)
	}
	failures, err := written.Test(nil)
	if err != nil {
		return failure("store: run the tests of %s: %v", name, err)
	}
	for _, x := range failures {
		fmt.Fprintf(r.env.Stderr, "warning: %s: %s\n", name, x)
	}
	return nil
}

// keeping returns the routes of f with the text, the comments and the tests of old.
func keeping(f, old *routetable.File) *routetable.File {
	kept := *f
	kept.Keep(old)
	return &kept
}

// modeOfTable returns 0600 for a table with a login that is to be written to a new file. Otherwise it
// returns 0, which leaves the mode to replaceFile.
func modeOfTable(name string, f *routetable.File) fs.FileMode {
	if _, err := os.Stat(name); !errors.Is(err, fs.ErrNotExist) {
		return 0
	}
	for r := range f.All() {
		if routetable.MaskUserinfo(r.Address) != r.Address {
			return 0o600
		}
	}
	return 0
}

// checkWatched judges a store in a file that the router watches. In a cluster it refuses that,
// because the file would lose its own routes, which are left out, and get duplicates of the shared
// ones. Elsewhere it returns a warning if the file would get the routes of other watched files.
func (t *remote) checkWatched(ctx context.Context, name string) (warnings []string, err error) {
	target, err := os.Stat(name)
	if err != nil {
		return nil, nil // The router does not watch a file that is not there.
	}
	files, _ := queryEntities(ctx, t.caller, "file") // A router without table files may refuse this.
	isTarget := func(file entity) bool {
		watched, err := os.Stat(file.text("path"))
		return err == nil && os.SameFile(target, watched)
	}
	if !slices.ContainsFunc(files, isTarget) {
		return nil, nil
	}
	if a, err := t.ask(ctx, "CALLER", map[string]any{}); err == nil && stringOf(a.body, "member") != "" {
		return nil, failure("store: this member of a cluster watches %s, which would lose its routes: store the table in another file", name)
	}
	if len(files) > 1 {
		warnings = append(warnings, name+" also gets the routes of the router's other watched files: "+
			"remove them from it, or they stay in force when those files change")
	}
	return warnings, nil
}
