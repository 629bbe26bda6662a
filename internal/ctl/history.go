package ctl

import (
	"context"
	"fmt"
	"strconv"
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
			t, err := r.router(c.Context())
			if err != nil {
				return err
			}
			defer t.close()
			list, err := t.history(c.Context(), limit)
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
		var x revision
		if x.Rows, err = readDifferenceRows(nil, m["rows"]); err != nil {
			return err
		}
		for _, summary := range plainList(m["summaries"]) {
			x.summary = stringOf(summary, "text")
		}
		if err := decode(without(m, "rows"), &x); err != nil {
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
		p.lines("  ", difference{Rows: x.Rows}.text())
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

// history lists at most limit changes, newest first.
func (t *remote) history(ctx context.Context, limit int) ([]revision, error) {
	list := []revision{}
	arguments := map[string]any{"limit": int32(limit)}
	for {
		a, err := t.ask(ctx, "HISTORY", arguments)
		if err != nil {
			return nil, err
		}
		var page []revision
		if err := decode(a.body, &page); err != nil {
			return nil, err
		}
		list = append(list, page...)
		next, more := whole(a.properties["next"])
		limit -= len(page)
		if !more || limit <= 0 || len(page) == 0 {
			return list, nil
		}
		arguments = map[string]any{"limit": int32(limit), "before": next}
	}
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
			t, err := r.router(c.Context())
			if err != nil {
				return err
			}
			defer t.close()
			x, err := t.change(c.Context(), "ROLLBACK", map[string]any{"revision": to, "force": force, "dryRun": dryRun, "ifRevision": wantedRevision(c)})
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
