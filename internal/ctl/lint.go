package ctl

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/move/guard"
	"github.com/fingerpost/fingerpost/routetable"
)

func lintCommand(r *run) *cobra.Command {
	return &cobra.Command{
		Use:   "lint [FILE | FILE=URL...]",
		Short: "warn of likely mistakes in a table",
		RunE: func(c *cobra.Command, argv []string) error {
			if namesNetwork(argv) {
				return r.lintNetwork(c.Context(), argv)
			}
			found, err := r.lint(c.Context(), argv)
			if err != nil {
				return err
			}
			warnings := append(found.Warnings, found.Advice...)
			err = r.print(warnings, func(p *printer) {
				for _, w := range found.Warnings {
					p.line(w.String())
				}
				for _, w := range found.Advice {
					p.line(guard.WholeText(w))
				}
				if len(warnings) == 0 {
					p.line("no warnings")
				}
			})
			if found.More > 0 {
				fmt.Fprintf(r.env.Stderr, "lint: and %d more: to see all, run routectl store FILE and then routectl lint FILE\n", found.More)
			}
			if err == nil && len(found.Warnings) > 0 {
				return silentNo
			}
			return err
		},
	}
}

// findings is the result of a lint.
type findings struct {
	Warnings []routetable.Warning
	More     int                  // how many more warnings the router has left out
	Advice   []routetable.Warning // warnings that leave the exit status as it is
}

// lintFile checks a table file. A file cannot know at which names receivers will attach, so a name
// without a route is only advice.
func lintFile(f *routetable.File, table *routetable.Snapshot) findings {
	found := findings{Warnings: []routetable.Warning{}, Advice: append(guard.MissingStandbys(table, nil), admin.MixedPicks(table)...)}
	for _, w := range routetable.JoinWarnings(f.Warnings, table.Lint()) {
		if w.IsUnroutedName() {
			w.What += ": receivers must attach there"
			found.Advice = append(found.Advice, w)
		} else {
			found.Warnings = append(found.Warnings, w)
		}
	}
	return found
}

func (r *run) lint(ctx context.Context, argv []string) (findings, error) {
	if len(argv) == 0 {
		ed, err := r.editor(ctx, true)
		if err != nil {
			return findings{}, err
		}
		defer ed.close()
		return ed.lint(ctx)
	}
	if r.file != "" {
		return findings{}, usage("lint: give FILE or --file, not both")
	}
	f, t, err := r.openTable(argv[0])
	if err != nil {
		return findings{}, err
	}
	return lintFile(f, t.Snapshot()), nil
}

func (t *local) lint(context.Context) (findings, error) {
	return lintFile(t.file, t.table.Snapshot()), nil
}

func (t *remote) lint(ctx context.Context) (findings, error) {
	a, err := t.ask(ctx, "LINT", nil)
	if err != nil {
		return findings{}, err
	}
	found := findings{Warnings: []routetable.Warning{}}
	err = decode(a.body, &found)
	return found, err
}
