package ctl

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/admin"
)

// revision is one entry of the table's history.
type revision struct {
	Revision uint64 `json:"revision"`
	At       string `json:"at"` // RFC 3339, UTC
	User     string `json:"user"`
	From     string `json:"from"`
	Command  string `json:"command"`
	Added    int    `json:"added"`
	Removed  int    `json:"removed"`
	Updated  int    `json:"updated"`
	Objects  int    `json:"objects,omitempty"` // the number of changed objects
	Gone     bool   `json:"gone,omitempty"`    // the revision can no longer be rolled back to

	// In the history of one pattern, these are its first differences and the number of all.
	Rows  []differenceRow `json:"rows,omitempty"`
	Total int             `json:"total,omitempty"`

	summary string // the change of that pattern in roles
}

// who returns the user and the source of a change. A change by the router itself has neither.
func (x revision) who() string {
	switch {
	case x.User != "" && x.From != "":
		return x.User + " at " + x.From
	case x.User == "" && x.From == "":
		return "the router"
	}
	return x.User + x.From
}

// changes returns the counts of added, removed and updated routes, and of changed objects.
func (x revision) changes() string {
	rows := fmt.Sprintf("+%d -%d ~%d", x.Added, x.Removed, x.Updated)
	switch {
	case x.Objects == 0:
		return rows
	case x.Added+x.Removed+x.Updated == 0:
		return plural(x.Objects, "object")
	}
	return rows + ", " + plural(x.Objects, "object")
}

func historyCommand(r *run) *cobra.Command {
	limit := 50
	c := &cobra.Command{
		Use:   "history [PATTERN]",
		Short: "list the changes of the table or of one pattern, newest first",
		Args:  arguments(cobra.MaximumNArgs(1)),
		RunE: func(c *cobra.Command, argv []string) error {
			if limit < 1 || limit > 10_000 {
				return usage("--limit %d: a number from 1 to 10000", limit)
			}
			if r.file != "" {
				return errNeedsRouter()
			}
			if len(argv) > 0 {
				return r.patternHistory(c.Context(), argv[0], limit)
			}
			ed, err := r.editor(c.Context(), true)
			if err != nil {
				return err
			}
			defer ed.close()
			list, err := ed.history(c.Context(), limit)
			if err != nil {
				return err
			}
			return r.print(list, func(p *printer) { drawHistory(p, list) })
		},
	}
	c.Flags().IntVar(&limit, "limit", limit, "list at most `N` changes")
	return c
}

// patternHistory prints the recent changes of one pattern, each with the differences of its routes.
func (r *run) patternHistory(ctx context.Context, pattern string, limit int) error {
	p := &pasteReader{run: r}
	defer p.close()
	t, request, err := p.openPattern(ctx, "HISTORY", pattern)
	if err != nil {
		return err
	}
	request["limit"] = int32(limit)
	a, err := t.ask(ctx, "HISTORY", request)
	if err != nil {
		return err
	}
	list := []revision{}
	for _, v := range plainList(a.body) {
		m, _ := v.(map[string]any)
		x := readRevision(m)
		x.Total = int(wholeOr(m["total"], 0))
		for _, v := range plainList(m["summaries"]) {
			summary, _ := v.(map[string]any)
			x.summary = stringOf(summary, "text")
		}
		if x.Rows, err = readDifferenceRows(nil, m["rows"]); err != nil {
			return err
		}
		list = append(list, x)
	}
	return r.print(list, func(p *printer) { drawPatternHistory(p, list) })
}

func drawPatternHistory(p *printer, list []revision) {
	if len(list) == 0 {
		p.line("no recent changes of this pattern")
	}
	for _, x := range list {
		p.line(fmt.Sprintf("revision %d  %s  %s  %s", x.Revision, x.when(p), x.who(), x.Command))
		if x.summary != "" {
			p.line("  " + cell(x.summary))
		}
		for line := range strings.Lines(difference{Rows: x.Rows}.text()) {
			p.line("  " + strings.TrimSuffix(line, "\n"))
		}
		if more := x.Total - len(x.Rows); more > 0 {
			p.line(fmt.Sprintf("  and %d more", more))
		}
	}
}

// when returns the time of a change, to the second unless the output is wide.
func (x revision) when(p *printer) string {
	if t, err := time.Parse(time.RFC3339Nano, x.At); err == nil && !p.wide {
		return admin.TimeText(t)
	}
	return x.At
}

func drawHistory(p *printer, list []revision) {
	if len(list) == 0 {
		p.line("no changes")
		return
	}
	p.columns("REVISION", "AT", "WHO", "CHANGES", "COMMAND")
	gone := false
	for _, x := range list {
		number := strconv.FormatUint(x.Revision, 10)
		if x.Gone {
			number += " x"
			gone = true
		}
		p.columns(number, x.when(p), x.who(), x.changes(), x.Command)
	}
	if gone {
		p.line("x: too old to roll back to")
	}
}

func (t *remote) history(ctx context.Context, limit int) ([]revision, error) {
	list := []revision{}
	arguments := map[string]any{"limit": int32(limit)}
	for {
		a, err := t.ask(ctx, "HISTORY", arguments)
		if err != nil {
			return nil, err
		}
		page := plainList(a.body)
		for _, v := range page {
			m, _ := v.(map[string]any)
			list = append(list, readRevision(m))
		}
		next, more := whole(a.properties["next"])
		limit -= len(page)
		if !more || limit <= 0 || len(page) == 0 {
			return list, nil
		}
		arguments = map[string]any{"limit": int32(limit), "before": next}
	}
}

func readRevision(m map[string]any) revision {
	str := func(name string) string {
		if m[name] == nil {
			return ""
		}
		return fmt.Sprint(plain(m[name]))
	}
	gone, _ := m["gone"].(bool)
	return revision{
		Gone: gone, Revision: uint64(wholeOr(m["revision"], 0)), At: str("at"), User: str("user"), From: str("from"), Command: str("command"),
		Added: int(wholeOr(m["added"], 0)), Removed: int(wholeOr(m["removed"], 0)), Updated: int(wholeOr(m["updated"], 0)),
		Objects: int(wholeOr(m["objects"], 0)),
	}
}

func (t *local) history(context.Context, int) ([]revision, error) {
	return nil, errNeedsRouter()
}

func rollbackCommand(r *run) *cobra.Command {
	var dryRun, force bool
	c := &cobra.Command{
		Use:   "rollback REV",
		Short: "restore an earlier revision of the table",
		Args:  arguments(cobra.ExactArgs(1)),
		RunE: func(c *cobra.Command, argv []string) error {
			to, err := strconv.ParseUint(argv[0], 10, 64)
			if err != nil {
				return usage("rollback %q: give the number of a revision: routectl history lists them", argv[0])
			}
			if r.file != "" {
				return errNeedsRouter()
			}
			ed, err := r.editor(c.Context(), true)
			if err != nil {
				return err
			}
			defer ed.close()
			x, err := ed.rollback(c.Context(), to, applyOptions{ifRevision: wantedRevision(c), dryRun: dryRun, force: force})
			if err != nil {
				return explainUndoneMove(c, err)
			}
			return r.printResult(x)
		},
	}
	addIfRevision(c)
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show what would change, and change nothing")
	c.Flags().BoolVar(&force, "force", false, forceUsage)
	return c
}

func (t *remote) rollback(ctx context.Context, to uint64, o applyOptions) (result, error) {
	arguments := map[string]any{"revision": to, "force": o.force}
	if o.ifRevision != nil {
		arguments["ifRevision"] = *o.ifRevision
	}
	if o.dryRun {
		arguments["dryRun"] = true
	}
	a, err := t.ask(ctx, "ROLLBACK", arguments)
	if err != nil {
		return result{}, err
	}
	x, err := readResult(a)
	x.DryRun = o.dryRun
	return x, err
}

func (t *local) rollback(context.Context, uint64, applyOptions) (result, error) {
	return result{}, errNeedsRouter()
}
