package ctl

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/problem"
)

// nameMatchingPatterns helps with a list that has found no rows, because its argument is an address
// and not a pattern. It writes to standard error, so that the listing can still be loaded.
func (r *run) nameMatchingPatterns(ctx context.Context, ed editor, f filter, rows []row) {
	if len(rows) > 0 || !f.OfPattern {
		return
	}
	x, _ := ed.explain(ctx, question{address: f.Pattern}) // A hint is not worth an error.
	var patterns []string
	for _, m := range x.Matches {
		if m.Pattern == f.Pattern { // Another filter has hidden its routes.
			return
		}
		if shown := cell(m.Pattern); !slices.Contains(patterns, shown) {
			patterns = append(patterns, shown)
		}
	}
	if len(patterns) > 0 {
		fmt.Fprintf(r.env.Stderr, "%s is no pattern of the table, but is matched by %s: routectl explain shows where it goes\n",
			patternCell(cell(f.Pattern)), problem.ListSome(patterns))
	} else if prefix, hasStar := strings.CutSuffix(f.Pattern, "*"); hasStar && prefix != "" {
		r.namePatternsBeginningWith(ctx, ed, prefix)
	}
}

// namePatternsBeginningWith helps with a list whose argument was meant as a search.
func (r *run) namePatternsBeginningWith(ctx context.Context, ed editor, prefix string) {
	rows, _ := ed.rows(ctx, filter{isBrief: true, prefix: prefix})
	var patterns []string
	for _, x := range rows {
		if strings.HasPrefix(x.Pattern, prefix) {
			patterns = append(patterns, cell(x.Pattern))
		}
	}
	if len(patterns) > 0 {
		fmt.Fprintf(r.env.Stderr, "%s* is no pattern of the table, but these begin with %[1]s: %s\n", cell(prefix), problem.ListSome(patterns))
	}
}
