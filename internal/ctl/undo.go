package ctl

import (
	"context"

	"github.com/spf13/cobra"
)

func undoCommand(r *run) *cobra.Command {
	var dryRun bool
	c := &cobra.Command{
		Use:   "undo PATTERN",
		Short: "take back the last change of one pattern",
		Args:  arguments(cobra.ExactArgs(1)),
		RunE: func(c *cobra.Command, argv []string) error {
			if r.file != "" {
				return errNeedsRouter()
			}
			p := &pasteReader{run: r}
			defer p.close()
			t, request, err := p.openPattern(c.Context(), "UNDO", argv[0])
			if err != nil {
				return err
			}
			request["dryRun"] = dryRun
			request["ifRevision"] = wantedRevision(c)
			a, err := t.ask(c.Context(), "UNDO", request)
			if err != nil {
				return explainUndoneMove(c, err)
			}
			x, err := readResult(a, dryRun)
			if err != nil {
				return err
			}
			x.moved = countMoved(a.body)
			return r.printResult(x)
		},
	}
	addIfRevision(c)
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show what would change, and change nothing")
	return c
}

// countMoved counts the routes that an undo has removed and added again, which is how it gives a route
// its old place. The answer lists the removed routes first.
func countMoved(body any) (moved int) {
	answer, _ := body.(map[string]any)
	removed := map[string]int{} // by address
	for _, row := range plainList(answer["rows"]) {
		switch address, change := stringOf(row, "address"), stringOf(row, "change"); {
		case change == "removed":
			removed[address]++
		case change == "added" && removed[address] > 0:
			removed[address]--
			moved++
		}
	}
	return moved
}

// openPattern returns the router, and the arguments of an operation on one pasted pattern.
func (p *pasteReader) openPattern(ctx context.Context, operation, pattern string) (*remote, map[string]any, error) {
	e := edit{operation: operation, arguments: map[string]any{"pattern": text(pattern)}}
	if err := p.read(ctx, e); err != nil {
		return nil, nil, err
	}
	ed, err := p.open(ctx)
	if err != nil {
		return nil, nil, err
	}
	t, ok := ed.(*remote)
	if !ok {
		return nil, nil, errNeedsRouter()
	}
	return t, e.arguments, nil
}
