package ctl

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

func loadCommand(r *run) *cobra.Command {
	var o loadOptions
	c := &cobra.Command{
		Use:   "load FILE",
		Short: "replace the configured routes with those of a file",
		Args:  arguments(cobra.ExactArgs(1)),
		RunE: func(c *cobra.Command, argv []string) error {
			o.ifRevision = wantedRevision(c)
			if o.ifRevision != nil && r.file != "" {
				return errNoRevisions()
			}
			return explainUndoneMove(c, r.load(c.Context(), argv[0], o))
		},
	}
	c.Flags().BoolVar(&o.merge, "merge", false, "add to the existing routes instead of replacing them")
	c.Flags().BoolVar(&o.dryRun, "dry-run", false, "show what would change, and change nothing")
	c.Flags().BoolVar(&o.strict, "strict", false, "refuse the file if one of its expect tests fails")
	c.Flags().BoolVar(&o.force, "force", false, forceUsage)
	addIfRevision(c)
	return c
}

func (r *run) load(ctx context.Context, name string, o loadOptions) error {
	o.source = name
	o.progress = r.progress.set
	o.say = func(text string) { fmt.Fprintln(r.env.Stderr, "load: "+text) }
	if err := r.checkLoadSize("load", name); err != nil {
		return err
	}
	var ed editor
	in, size, err := r.openInput(name)
	if err != nil {
		return err
	}
	defer in.Close()
	if r.file == "" && size > chunkBytes {
		if ed, err = r.editor(ctx, false); err != nil {
			return err
		}
		defer ed.close()
		if t, ok := ed.(*remote); ok {
			if x, err := t.loadText(ctx, in, size, o); err == nil {
				return r.printResult(x)
			} else if !errors.Is(err, errNeedsRows) {
				return err
			}
		}
	}
	f, text, err := r.scanForRouter(name, in, size)
	o.text = text
	if _, ok := errors.AsType[*routetable.FileError](err); ok {
		return failure("load: %v", err)
	}
	if err != nil {
		return err
	}
	if f.Empty() && !o.merge {
		return failure("load: %s has no route, so the table stays as it is: to delete all routes, use routectl clear", inputName(name))
	}
	if ed == nil {
		if ed, err = r.editor(ctx, false); err != nil {
			return err
		}
		defer ed.close()
	}
	if err := keepMatchMode(ctx, ed, f); err != nil {
		return err
	}
	x, err := ed.load(ctx, f, o)
	if err != nil {
		return ofFile("load", err, inputName(name))
	}
	return r.printResult(x)
}

// scanForRouter is scanInput, and also returns the text if a router is to get it.
func (r *run) scanForRouter(name string, in io.Reader, size int64) (*routetable.File, []byte, error) {
	var text bytes.Buffer
	if r.file == "" {
		text.Grow(int(size))
		in = io.TeeReader(in, &text)
	}
	f, err := r.scanInput(name, in, size)
	return f, text.Bytes(), err
}

// keepMatchMode gives a listing the table's match mode, which list does not print.
func keepMatchMode(ctx context.Context, ed editor, f *routetable.File) (err error) {
	if f.Listing() {
		f.Match, err = ed.matchMode(ctx)
		f.HasMatch = true
	}
	return err
}

// ofFile adds the file's name to a refusal of its content. Such an error is found only when the file
// is applied to the table.
func ofFile(verb string, err error, name string) error {
	isOfContent := hasStatus(err, admin.StatusBadRequest) || admin.IsBadRequest(err)
	if f, ok := errors.AsType[*fault](err); ok && isOfContent {
		return &fault{status: f.status, text: verb + ": " + name + ": " + f.text, err: err}
	}
	return err
}

func inputName(arg string) string {
	if arg == "-" {
		return "standard input"
	}
	return arg
}

// checkLoadSize refuses a file that is too large to send to a router, without reading it.
func (r *run) checkLoadSize(command, name string) error {
	info, err := os.Stat(name)
	if r.file != "" || name == "-" || err != nil || info.Size() <= admin.MaxLoadBytes {
		return nil // Opening the file reports any error.
	}
	return failure("%s: %s is over %d MiB, which is the most that a running router takes at once: start the router with --table instead",
		command, name, admin.MaxLoadBytes>>20)
}
