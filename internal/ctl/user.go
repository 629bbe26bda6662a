package ctl

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/access/users"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/base/textfile"
	"github.com/fingerpost/fingerpost/routetable"
)

// defaultUsers is the default name of the users file.
const defaultUsers = "users.yaml"

// maxPassword bounds what is read as a password.
const maxPassword = 1024

// userFlags are the flags of user add.
type userFlags struct {
	role          string
	send, receive []string
	edit, editTo  []string
	unscoped      bool
	noSend        bool
	noReceive     bool
	noPassword    bool
	iterations    int
}

func userCommand(r *run) *cobra.Command {
	var file string
	c := &cobra.Command{
		Use:   "user add|remove|list",
		Short: "manage a router's users file",
		Args:  arguments(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			return usage("user: give add NAME, remove NAME or list")
		},
	}
	c.PersistentFlags().StringVar(&file, "users", defaultUsers, "the users `FILE`")
	var f userFlags
	add := &cobra.Command{
		Use:   "add NAME",
		Short: "add a user, or change one",
		Args:  arguments(cobra.ExactArgs(1)),
		RunE:  func(c *cobra.Command, argv []string) error { return r.userAdd(c, file, argv[0], &f) },
	}
	fl := add.Flags()
	fl.StringVar(&f.role, "role", "none", "management `ROLE`: none, viewer (reads), operator (edits routes) or admin")
	fl.StringArrayVar(&f.send, "send", nil, "allow sending to the addresses that match `PATTERN`; may be repeated")
	fl.StringArrayVar(&f.receive, "receive", nil, "allow receiving from the addresses that match `PATTERN`; may be repeated")
	fl.StringArrayVar(&f.edit, "edit", nil, "limit an operator to the routes of `NAME`, or of PREFIX*; may be repeated")
	fl.StringArrayVar(&f.editTo, "edit-to", nil, "let those routes lead only to `ADDRESS`, or to PREFIX*; may be repeated")
	fl.BoolVar(&f.unscoped, "unscoped", false, "remove the lists of --edit and --edit-to")
	fl.BoolVar(&f.noSend, "no-send", false, "allow no sending")
	fl.BoolVar(&f.noReceive, "no-receive", false, "allow no receiving")
	fl.BoolVar(&f.noPassword, "no-password", false, "do not set or change the password")
	fl.IntVar(&f.iterations, "iterations", amqp.DefaultIterations, "`NUMBER` of SCRAM hash iterations")
	c.AddCommand(add,
		&cobra.Command{
			Use: "remove NAME", Short: "remove a user", Args: arguments(cobra.ExactArgs(1)),
			RunE: func(_ *cobra.Command, argv []string) error { return r.userRemove(file, argv[0]) },
		},
		&cobra.Command{
			Use: "list", Short: "list the users", Args: arguments(cobra.NoArgs),
			RunE: func(*cobra.Command, []string) error { return r.userList(file) },
		},
	)
	return c
}

func (r *run) userAdd(c *cobra.Command, file, name string, f *userFlags) error {
	if err := r.noTable(); err != nil {
		return err
	}
	if err := users.CheckName(name); err != nil {
		return usage("user add: %v", err)
	}
	if (len(f.send) > 0 && f.noSend) || (len(f.receive) > 0 && f.noReceive) {
		return usage("user add: --send and --no-send, or --receive and --no-receive: give one of them")
	}
	if f.iterations < amqp.MinIterations || f.iterations > amqp.MaxIterations {
		return usage("--iterations %d: a number from %d to %d", f.iterations, amqp.MinIterations, amqp.MaxIterations)
	}
	e := users.Edit{Name: name, Send: f.send, Receive: f.receive, Edit: f.edit, EditTo: f.editTo, Unscoped: f.unscoped}
	if f.noSend {
		e.Send = []string{}
	}
	if f.noReceive {
		e.Receive = []string{}
	}
	role, err := access.ParseRole(f.role)
	if err != nil {
		return usage("--role: %v", err)
	}
	if c.Flags().Changed("role") {
		e.Role = &role
	}
	for _, list := range [][]string{f.send, f.receive} {
		if _, err := access.NewGrants(list); err != nil {
			return usage("user add: %v", err)
		}
	}
	if err := f.checkScope(); err != nil {
		return err
	}
	if !f.noPassword {
		password, err := r.password(c.Context(), "password of "+name)
		if err != nil {
			return err
		}
		made, err := amqp.MakeVerifiers(name, password, f.iterations)
		if err != nil {
			return usage("user add: %v", err)
		}
		for _, v := range made {
			e.Verifiers = append(e.Verifiers, v.String())
		}
	}
	added, err := users.Put(file, e)
	if err != nil {
		return failure("user add: %v", err)
	}
	r.warnOfUser(file, name)
	did := "changed"
	if added {
		did = "added"
	}
	return r.print(map[string]string{"user": name, "done": did}, func(p *printer) { p.line("user " + name + " " + did + " in " + file) })
}

// warnOfUser reads the user back, because a change keeps the lists that it does not name.
func (r *run) warnOfUser(file, name string) {
	f, err := users.Read(file)
	if err != nil {
		return
	}
	for _, u := range f.Users {
		if text := u.Warning(); text != "" && users.IsSameName(u.Name, name) {
			fmt.Fprintln(r.env.Stderr, "warning: "+text)
		}
	}
}

func (f *userFlags) checkScope() error {
	for _, entry := range f.edit {
		if err := access.CheckEdit(entry); err != nil {
			return usage("--edit %q: %v", entry, err)
		}
	}
	for _, entry := range f.editTo {
		if err := access.CheckEditTo(entry); err != nil {
			return usage("--edit-to %q: %v", routetable.MaskUserinfo(entry), err)
		}
	}
	return nil
}

func (r *run) userRemove(file, name string) error {
	if err := r.noTable(); err != nil {
		return err
	}
	done := "removed"
	switch err := users.Remove(file, name); {
	case errors.Is(err, users.ErrNoSuchUser):
		done = "was not there"
	case err != nil:
		return failure("user remove: %v", err)
	}
	return r.print(map[string]string{"user": name, "done": done}, func(p *printer) { p.line("user " + name + " " + done) })
}

// userView is a user as it is printed.
type userView struct {
	Name     string   `json:"name"`
	Role     string   `json:"role"`
	Send     []string `json:"send"` // null allows every plain name
	Receive  []string `json:"receive"`
	Password bool     `json:"password"`
	Edit     []string `json:"edit,omitzero"` // absent if the user is not scoped
	EditTo   []string `json:"editTo,omitzero"`
}

func (r *run) userList(file string) error {
	if err := r.noTable(); err != nil {
		return err
	}
	f, err := users.Read(file)
	if errors.Is(err, fs.ErrNotExist) {
		return usage("%s: no such file: routectl user add makes it (--users FILE)", file)
	}
	if err != nil {
		return failure("%v", err)
	}
	views := []userView{}
	for _, u := range f.Users {
		editTo := slices.Clone(u.EditTo)
		for i := range editTo {
			editTo[i] = routetable.MaskUserinfo(editTo[i])
		}
		views = append(views, userView{u.Name, u.Role.String(), u.OrDefault(u.Send), u.OrDefault(u.Receive), len(u.Verifiers) > 0, u.Edit, editTo})
	}
	return r.print(views, func(p *printer) {
		header := []string{"NAME", "ROLE", "PASSWORD", "SEND", "RECEIVE"}
		if slices.ContainsFunc(views, func(v userView) bool { return v.Edit != nil }) {
			header = append(header, "EDIT", "EDIT-TO")
		}
		p.columns(header...)
		for _, v := range views {
			password := "no"
			if v.Password {
				password = "yes"
			}
			edit := "-"
			editTo := "-"
			if v.Edit != nil {
				edit = patternList(v.Edit, "")
				editTo = patternList(v.EditTo, "(null and its own names)")
			}
			cells := []string{v.Name, v.Role, password, patternList(v.Send, "(plain names)"), patternList(v.Receive, "(plain names)"), edit, editTo}
			p.columns(cells[:len(header)]...)
		}
	})
}

func patternList(list []string, absent string) string {
	switch {
	case list == nil:
		return absent
	case len(list) == 0:
		return "(nothing)"
	}
	return strings.Join(list, " ")
}

func (r *run) noTable() error {
	if r.file != "" {
		return usage("user: --file is a table file; the users file is --users")
	}
	return nil
}

// password asks twice for a new password on a terminal, or else reads a line of standard input.
func (r *run) password(ctx context.Context, what string) (string, error) {
	password, err := r.askSecret(ctx, what, maxPassword)
	if _, isTyped := r.keyboard(); err != nil || !isTyped {
		return password, err
	}
	again, err := r.askSecret(ctx, "again", maxPassword)
	if err == nil && again != password {
		err = usage("the passwords differ")
	}
	return password, err
}

// keyboard returns the descriptor of standard input, and reports whether that is a terminal.
func (r *run) keyboard() (fd int, isTerminal bool) {
	f, isFile := r.env.Stdin.(*os.File)
	if !isFile {
		return 0, false
	}
	return int(f.Fd()), term.IsTerminal(int(f.Fd()))
}

// askSecret reads a secret from standard input. On a terminal it prompts, and hides what is typed.
func (r *run) askSecret(ctx context.Context, prompt string, limit int) (string, error) {
	fd, isTyped := r.keyboard()
	if !isTyped {
		return readLine(r.env.Stdin, limit)
	}
	echoing, err := term.GetState(fd)
	if err != nil {
		return "", failure("password: %v", err)
	}
	fmt.Fprint(r.env.Stderr, prompt+": ")
	defer fmt.Fprintln(r.env.Stderr)
	// A read of a terminal cannot be interrupted. After Ctrl-C, this goroutine ends with the process.
	var typed []byte
	done := make(chan error, 1)
	go func() {
		var err error
		typed, err = term.ReadPassword(fd)
		done <- err
	}()
	select {
	case <-ctx.Done():
		term.Restore(fd, echoing)
		return "", silentNo
	case err := <-done:
		if err != nil {
			return "", failure("password: %v", err)
		}
		return readLine(bytes.NewReader(typed), limit)
	}
}

// readLine reads a secret of at most limit bytes.
func readLine(from io.Reader, limit int) (string, error) {
	line, err := firstLine(from, limit)
	if err != nil {
		return "", failure("password: %v", err)
	}
	switch {
	case line == "":
		return "", usage("no password: give it on standard input")
	case len(line) > limit:
		return "", usage("the password is longer than %d bytes", limit)
	}
	return line, nil
}

// firstLine reads a line and converts it to UTF-8. It may cut a line that exceeds limit bytes, but the
// result then exceeds it too.
func firstLine(from io.Reader, limit int) (string, error) {
	most := int64(2*limit + 8) // UTF-16, with its mark and a line break
	line, err := bufio.NewReader(textfile.NewReader(io.LimitReader(from, most))).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return "", err
	}
	return strings.TrimRight(line, "\r\n"), nil
}
