package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/admin/backup"
	"github.com/fingerpost/fingerpost/internal/base/owner"
)

func backupCommand(r *run) *cobra.Command {
	return &cobra.Command{
		Use:   "backup FILE",
		Short: "write a running router's state to a file",
		Args:  arguments(cobra.ExactArgs(1)),
		RunE:  func(c *cobra.Command, argv []string) error { return r.backup(c.Context(), argv[0]) },
	}
}

func (r *run) backup(ctx context.Context, name string) error {
	switch {
	case r.file != "":
		return errNeedsRouter()
	case name == "":
		return usage("backup: the name of the file is empty")
	case name == "-" && r.env.Screen:
		return usage("backup: standard output is a terminal: name a file, or redirect it")
	}
	if err := checkBackupTarget(name); err != nil {
		return err
	}
	m, err := r.caller(ctx)
	if err != nil {
		return err
	}
	defer m.close()
	d := &download{ctx: ctx, router: remote{caller: m}, progress: r.progress}
	if err := d.begin(); err != nil {
		return err
	}
	defer d.abort()
	var size int64
	write := func(w io.Writer) (err error) {
		size, err = backup.Copy(w, d)
		return err
	}
	if name == "-" {
		err = write(r.env.Stdout)
	} else {
		err = replaceFile(name, 0o600, write)
	}
	if f, ok := errors.AsType[*fault](err); ok {
		return f
	} else if err != nil {
		return failure("backup: %v", err)
	} else if name == "-" {
		return nil
	}
	return r.print(map[string]any{"file": name, "bytes": size}, func(p *printer) {
		p.line(fmt.Sprintf("wrote a backup of %d bytes to %s", size, name))
	})
}

// checkBackupTarget refuses a file whose content is not a backup.
func checkBackupTarget(name string) error {
	if name == "-" || !isRegular(name) {
		return nil
	}
	switch isBackup, err := backup.IsBackup(name); {
	case err != nil:
		return failure("backup: %v: only a backup is replaced, so name a new file", err)
	case !isBackup:
		return failure("backup: %s is not a backup, so it was left as it is: the argument is the file to write, so name a new one", name)
	}
	return nil
}

// download reads a backup from a router, a chunk at a time.
type download struct {
	ctx      context.Context
	router   remote
	progress *progress

	session  string // empty after the last chunk
	unread   string
	received int64
}

func (d *download) call(ctx context.Context, operation string) (reply, error) {
	return d.router.do(ctx, call{operation: operation, kind: backup.EntityType, body: map[string]any{"session": d.session}})
}

func (d *download) begin() error {
	a, err := d.call(d.ctx, backup.OpBegin)
	if hasStatus(err, admin.StatusNotImplemented) {
		return failure("backup: this router offers no backups: upgrade it, or save its routes with routectl store")
	}
	d.session = stringOf(a.body, "session")
	return err
}

func (d *download) Read(b []byte) (int, error) {
	if d.unread == "" {
		if d.session == "" {
			return 0, io.EOF
		}
		a, err := d.call(d.ctx, backup.OpNext)
		if err != nil {
			d.session = ""
			return 0, err
		}
		body, _ := a.body.(map[string]any)
		d.unread = stringOf(body, "data")
		if body["more"] != true {
			d.session = ""
		}
		d.received += int64(len(d.unread))
		d.progress.set(fmt.Sprintf("received %d MiB", d.received>>20))
	}
	n := copy(b, d.unread)
	d.unread = d.unread[n:]
	return n, nil
}

// abort frees the session's memory at the router, without waiting for its timeout.
func (d *download) abort() {
	if d.session != "" {
		d.call(context.WithoutCancel(d.ctx), backup.OpAbort)
	}
}

func restoreCommand(r *run) *cobra.Command {
	var dir string
	var keepID bool
	c := &cobra.Command{
		Use:   "restore FILE --state DIR",
		Short: "make a state directory from a backup",
		Args:  arguments(cobra.ExactArgs(1)),
		RunE:  func(_ *cobra.Command, argv []string) error { return r.restore(argv[0], dir, keepID) },
	}
	c.Flags().StringVar(&dir, "state", "", "the state directory to make; `DIR` must be empty or not exist")
	c.Flags().BoolVar(&keepID, "keep-node-id", false, "give the copy the node id of the original, which must not run again")
	return c
}

func (r *run) restore(name, dir string, keepID bool) error {
	if dir == "" || r.file != "" {
		return usage("restore: give the backup as an argument, and the directory to make as --state DIR")
	}
	file := r.env.Stdin
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return usage("restore: %v", err)
		}
		defer f.Close()
		file = f
	}
	which := "new"
	if keepID {
		which = "the original's"
	}
	var x *backup.Restored
	err := owner.Within(dir, func() (err error) {
		x, err = backup.Restore(file, dir, keepID)
		return err
	})
	if err != nil {
		return failure("restore %s: %v", name, err)
	}
	return r.print(x, func(p *printer) {
		p.line(fmt.Sprintf("restored %s and %s at revision %d to %s",
			plural(x.Routes, "route"), plural(x.Objects, "object"), x.Revision, dir))
		p.line(fmt.Sprintf("from the backup of %s at %s; node id %s (%s)",
			cell(x.Backup.Router), x.Backup.At.Format(time.RFC3339), x.NodeID, which))
	})
}
