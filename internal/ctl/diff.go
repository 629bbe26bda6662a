package ctl

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

// difference is the diff between two tables. Its addresses have their logins masked.
type difference struct {
	From  any             `json:"from"` // a revision, or the name of a file
	To    any             `json:"to"`
	Match []string        `json:"match,omitempty"` // before and after, where they differ
	Rows  []differenceRow `json:"rows"`

	Objects []objectDifference `json:"objects,omitempty"`
}

// objectDifference is an object that was added, removed or changed.
type objectDifference struct {
	Name   string `json:"name"`
	Change string `json:"change"` // added, removed or changed
}

type differenceRow struct {
	Change string            `json:"change"` // added, removed, changed or moved
	Before *routetable.Route `json:"before,omitempty"`
	After  *routetable.Route `json:"after,omitempty"`
}

// masked returns the entry with the logins in its addresses masked.
func (x differenceRow) masked() differenceRow {
	for _, r := range []*routetable.Route{x.Before, x.After} {
		if r != nil {
			r.Address = routetable.MaskUserinfo(r.Address)
		}
	}
	return x
}

// changedLogins returns the patterns of the routes that look the same before and after because only
// their logins differ.
func (x difference) changedLogins() (patterns []string) {
	type shown struct{ pattern, address string }
	removed := map[shown]bool{}
	for _, r := range x.Rows {
		if r.Change == "removed" && routetable.IsMasked(r.Before.Address) {
			removed[shown{r.Before.Pattern, r.Before.Address}] = true
		}
	}
	for _, r := range x.Rows {
		if r.Change == "added" && removed[shown{r.After.Pattern, r.After.Address}] {
			patterns = append(patterns, r.After.Pattern)
		}
	}
	return patterns
}

func diffCommand(r *run) *cobra.Command {
	return &cobra.Command{
		Use:   "diff FILE|REV [REV]",
		Short: "compare the table with a file, or compare two revisions",
		Args:  arguments(cobra.RangeArgs(1, 2)),
		RunE:  func(c *cobra.Command, argv []string) error { return r.diff(c.Context(), argv) },
	}
}

func (r *run) diff(ctx context.Context, argv []string) error {
	var revisions []uint64
	for _, a := range argv {
		if n, err := strconv.ParseUint(a, 10, 64); err == nil && strings.Trim(a, "0123456789") == "" {
			revisions = append(revisions, n)
		}
	}
	switch {
	case len(revisions) > 0 && r.file != "":
		return usage("diff %s: a file has no revisions: use --url, or ./%s for a file of that name", argv[0], argv[0])
	case len(revisions) != len(argv) && len(argv) > 1:
		return usage("diff: give one file, or one or two revisions")
	}
	var f *routetable.File
	var text []byte
	if len(revisions) == 0 {
		err := r.checkLoadSize("diff", argv[0])
		if err != nil {
			return err
		}
		in, size, err := r.openInput(argv[0])
		if err != nil {
			return err
		}
		defer in.Close()
		if f, text, err = r.scanForRouter(argv[0], in, size); err != nil {
			if _, ok := errors.AsType[*routetable.FileError](err); ok {
				return usage("%v", err)
			}
			return err
		}
	}
	ed, err := r.editor(ctx, true)
	if err != nil {
		return err
	}
	defer ed.close()
	var x difference
	if f != nil {
		r.printNotices(argv[0], f)
		if err := keepMatchMode(ctx, ed, f); err != nil {
			return err
		}
		x, err = ed.diffFile(ctx, argv[0], f, text)
	} else {
		x, err = ed.(*remote).diff(ctx, revisions) // Revisions were refused with --file.
	}
	if err != nil {
		return err
	}
	err = r.print(x, func(p *printer) {
		p.lines("", x.text())
		if x.empty() {
			p.line("no difference")
		}
	})
	if err == nil && !x.empty() {
		return silentNo
	}
	return err
}

func (x difference) empty() bool { return len(x.Rows)+len(x.Objects) == 0 && len(x.Match) == 0 }

// text returns the diff for people to read.
func (x difference) text() string {
	var d routetable.Diff
	if len(x.Match) == 2 {
		d.MatchDiffer = true
		for i, name := range x.Match {
			d.Match[i], _ = routetable.ParseMatchMode(name)
		}
	}
	for _, r := range x.Rows {
		d.Rows = append(d.Rows, routetable.Difference{Before: r.Before, After: r.After, Moved: r.Change == "moved"})
	}
	for _, o := range x.Objects {
		change := routetable.ObjectChange{Name: o.Name, Before: "before", After: "after"}
		switch o.Change {
		case "added":
			change.Before = ""
		case "removed":
			change.After = ""
		}
		d.Objects = append(d.Objects, change)
	}
	var b bytes.Buffer
	d.WriteText(&b, false)
	for _, pattern := range x.changedLogins() {
		b.WriteString("the user or the password of " + patternCell(pattern) + " differs\n")
	}
	return b.String()
}

func (t *remote) diff(ctx context.Context, revisions []uint64) (difference, error) {
	arguments := map[string]any{"a": revisions[0]}
	if len(revisions) > 1 {
		arguments["b"] = revisions[1]
	}
	return t.readDiff(ctx, arguments)
}

func (t *remote) diffFile(ctx context.Context, name string, f *routetable.File, text []byte) (difference, error) {
	session, err := t.upload(ctx, f, loadOptions{mode: "diff", source: name, text: text})
	if err != nil {
		return difference{}, err
	}
	x, err := t.readDiff(ctx, map[string]any{"session": session})
	if err != nil {
		t.abort(ctx, session)
		return x, ofFile("diff", err, inputName(name))
	}
	return x, nil
}

// readDiff reads the pages of a DIFF.
func (t *remote) readDiff(ctx context.Context, arguments map[string]any) (difference, error) {
	x := difference{Rows: []differenceRow{}}
	for {
		a, err := t.ask(ctx, "DIFF", arguments)
		if err != nil {
			return x, err
		}
		m, _ := a.body.(map[string]any)
		x.From = plain(m["from"])
		x.To = plain(m["to"])
		if err := cmp.Or(decode(m["match"], &x.Match), decode(m["objects"], &x.Objects)); err != nil {
			return x, err
		}
		if x.Rows, err = readDifferenceRows(x.Rows, m["rows"]); err != nil {
			return x, err
		}
		if m["next"] == nil || len(plainList(m["rows"])) == 0 {
			return x, nil
		}
		arguments = map[string]any{"diff": m["diff"], "offset": m["next"]}
	}
}

// readDifferenceRows appends the diff entries of a list in an answer to rows.
func readDifferenceRows(rows []differenceRow, list any) (_ []differenceRow, err error) {
	for _, v := range plainList(list) {
		one, _ := v.(map[string]any)
		row := differenceRow{Change: fmt.Sprint(plain(one["change"]))}
		if row.Before, err = readRow(one["before"]); err == nil {
			row.After, err = readRow(one["after"])
		}
		if err != nil {
			return nil, err
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// readRow reads a route from the map of its attributes. It returns nil if v is not a map.
func readRow(v any) (*routetable.Route, error) {
	m, ok := v.(map[string]any)
	if !ok {
		return nil, nil
	}
	op := routetable.Op{Route: routetable.NewRoute("", "")}
	for name, value := range m {
		column, _ := admin.ColumnName(name)
		if name == "name" {
			column = name
		}
		if err := readColumn(&op, column, value); err != nil {
			return nil, err
		}
	}
	return &op.Route, nil
}

func (t *local) diffFile(_ context.Context, name string, f *routetable.File, _ []byte) (difference, error) {
	s := t.table.Snapshot()
	empty := routetable.New().Snapshot()
	// Treat the file's marked lines as learned routes.
	if part := empty.ConfiguredPart(t.file, routetable.OriginOperator); part != t.file {
		var err error
		if s, err = empty.After(append([]routetable.Op{part.Op(routetable.LoadReplace)}, empty.RestoreOps(t.file)...)...); err != nil {
			return difference{}, usage("%s: %v", t.name, err)
		}
	}
	d, err := s.DiffFile(s.ConfiguredPart(f, routetable.OriginOperator))
	if err != nil {
		return difference{}, usage("%s: %v", inputName(name), err)
	}
	x := difference{From: filepath.Clean(t.name), To: inputName(name), Rows: []differenceRow{}}
	if d.MatchDiffer {
		x.Match = []string{d.Match[0].String(), d.Match[1].String()}
	}
	for _, r := range d.Rows {
		row := differenceRow{Change: "changed", Before: r.Before, After: r.After}
		switch {
		case r.Before == nil:
			row.Change = "added"
		case r.After == nil:
			row.Change = "removed"
		case r.Moved:
			row.Change = "moved"
		}
		x.Rows = append(x.Rows, row.masked())
	}
	return x, nil
}
