package ctl

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/admin"
)

// pasteReader reads edits as an admin.PastedEdit, against the table that the flags name.
type pasteReader struct {
	run    *run
	editor editor // nil until open
}

// open returns the editor. It is opened only when needed, so that an invalid word is refused
// without a router.
func (p *pasteReader) open(ctx context.Context) (ed editor, err error) {
	if p.editor == nil {
		p.editor, err = p.run.editor(ctx, false)
	}
	return p.editor, err
}

func (p *pasteReader) close() {
	if p.editor != nil {
		p.editor.close()
	}
}

// read cleans up the pasted words of an edit, or refuses one.
func (p *pasteReader) read(ctx context.Context, e edit) error {
	err := e.pasted().Read(func(pattern, address string) (bool, error) { return p.hasRoute(ctx, pattern, address) })
	bad, ok := errors.AsType[*admin.PasteError](err)
	if !ok {
		return err
	}
	bad.Argument = map[string]string{
		"pattern": "the pattern", "address": "the address", "before": "--before", "after": "--after",
		"anchorAddress": "--address", "hashKey": "--hash-key", "deadLetter": "--dead-letter",
	}[bad.Argument]
	return e.wrong(bad)
}

func (e edit) pasted() admin.PastedEdit {
	return admin.PastedEdit{Operation: e.operation, Arguments: e.arguments, Quoted: e.quoted}
}

// hasRoute reports whether a route has exactly this pattern and, unless it is empty, this address.
func (p *pasteReader) hasRoute(ctx context.Context, pattern, address string) (bool, error) {
	ed, err := p.open(ctx)
	if err != nil {
		return false, err
	}
	var f filter
	f.Pattern = pattern
	f.OfPattern = true
	rows, err := ed.rows(ctx, f)
	return slices.ContainsFunc(rows, func(x row) bool { return address == "" || x.Address == address }), err
}

// warnOfPasted makes a command warn if the address of a message looks damaged by pasting.
func (r *run) warnOfPasted(c *cobra.Command) *cobra.Command {
	c.PreRun = func(_ *cobra.Command, argv []string) {
		if len(argv) == 0 {
			return
		}
		if _, isText := text(argv[0]).(string); !isText {
			return // The command itself reports this error.
		}
		if w := admin.WarnOfPasted(argv[0]); w != "" {
			fmt.Fprintln(r.env.Stderr, "warning: "+w)
		}
	}
	return c
}
