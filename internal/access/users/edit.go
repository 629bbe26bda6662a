package users

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/base/owner"
	"github.com/fingerpost/fingerpost/internal/base/smallfile"
	"github.com/fingerpost/fingerpost/internal/base/store/atomicfile"
)

// ErrNoSuchUser is returned if the file does not have the user.
var ErrNoSuchUser = errors.New("no such user")

// Edit is a change to one user of a file. A nil field is left unchanged, or omitted for a new user.
type Edit struct {
	Name         string
	Role         *access.Role
	Send         []string
	Receive      []string
	Edit, EditTo []string
	Unscoped     bool     // removes both lists, before Edit and EditTo are set
	Verifiers    []string // each in the format of amqp.Verifier.String
}

// Put adds a user to a file, or changes the user of that name. It creates the file if necessary,
// and preserves comments.
//
// A new user with a password is stored under the name that SCRAM clients send (amqp.PrepareName). A
// user without a password keeps the name as given, because a certificate has to match it exactly.
func Put(path string, e Edit) (added bool, err error) {
	err = edit(path, func(top *yaml.Node) error {
		users := child(top, "users", yaml.SequenceNode)
		u := find(users, e.Name)
		added = u == nil
		if added {
			if len(e.Verifiers) > 0 {
				e.Name = normalise(e.Name)
			}
			u = &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map"}
			set(u, "name", scalar(e.Name))
			users.Style &^= yaml.FlowStyle
			users.Content = append(users.Content, u)
		}
		if e.Role != nil {
			set(u, "role", scalar(e.Role.String()))
		}
		if e.Send != nil {
			set(u, "send", list(e.Send, yaml.FlowStyle))
		}
		if e.Receive != nil {
			set(u, "receive", list(e.Receive, yaml.FlowStyle))
		}
		if err := e.setScope(u); err != nil {
			return err
		}
		if e.Verifiers != nil {
			u.Style &^= yaml.FlowStyle
			set(u, "verifiers", list(e.Verifiers, 0))
		}
		return nil
	})
	return added, err
}

// setScope sets a user's lists for a scoped operator. The user's role must already be set.
func (e *Edit) setScope(u *yaml.Node) error {
	if e.Unscoped {
		unset(u, "edit")
		unset(u, "edit-to")
	}
	if e.Edit != nil {
		set(u, "edit", list(e.Edit, yaml.FlowStyle))
	}
	if e.EditTo != nil {
		set(u, "edit-to", list(e.EditTo, yaml.FlowStyle))
	}
	role := ""
	if n := lookup(u, "role"); n != nil {
		role = strings.ToLower(n.Value)
	}
	switch hasEdit := lookup(u, "edit") != nil; {
	case (e.Edit != nil || e.EditTo != nil) && role != access.RoleOperator.String():
		return errors.New("--edit and --edit-to limit an operator: add --role operator")
	case e.EditTo != nil && !hasEdit:
		return errors.New("--edit-to needs --edit, which lists the names whose routes the user may edit")
	case hasEdit && role == access.RoleAdmin.String():
		return errors.New("the user has an edit list, which the role admin cannot have: add --unscoped to remove it")
	}
	return nil
}

// Remove takes a user out of a file.
func Remove(path, name string) error {
	if _, err := os.Stat(path); err != nil {
		return err
	}
	return edit(path, func(top *yaml.Node) error {
		users := child(top, "users", yaml.SequenceNode)
		i := slices.Index(users.Content, find(users, name))
		if i < 0 {
			return ErrNoSuchUser
		}
		users.Content = slices.Delete(users.Content, i, i+1)
		return nil
	})
}

// edit reads a file, changes it, checks that Parse accepts the result, and replaces the file.
func edit(path string, change func(top *yaml.Node) error) error {
	unlock, err := lock(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer unlock()
	text, err := smallfile.ReadText(path, maxBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if _, err := Parse(path, text); err != nil {
		return err
	}
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil {
		return err
	}
	if len(doc.Content) == 0 || doc.Content[0].Tag == "!!null" {
		doc = yaml.Node{
			Kind: yaml.DocumentNode, Content: []*yaml.Node{{Kind: yaml.MappingNode, Tag: "!!map"}},
			HeadComment: doc.HeadComment, FootComment: doc.FootComment,
		}
	}
	top := doc.Content[0]
	if find := lookup(top, "secret"); find == nil {
		secret := make([]byte, 32)
		rand.Read(secret)
		top.Content = append([]*yaml.Node{scalar("secret"), scalar(base64.StdEncoding.EncodeToString(secret))}, top.Content...)
	}
	if err := change(top); err != nil {
		return err
	}
	var out bytes.Buffer
	enc := yaml.NewEncoder(&out)
	enc.SetIndent(2)
	if err := enc.Encode(&doc); err != nil {
		return err
	}
	if _, err := Parse(path, out.Bytes()); err != nil {
		return fmt.Errorf("the edited file would be invalid: %w", err)
	}
	return replace(path, out.Bytes())
}

// replace replaces a file atomically. It keeps the owner, the group and the mode. A new file is
// readable only by its owner.
func replace(path string, text []byte) error {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real
	}
	dir := filepath.Dir(path)
	f, err := os.CreateTemp(dir, "."+filepath.Base(path)+"-*") // mode 0600
	if err != nil {
		return err
	}
	if err := atomicfile.Replace(path, f, func() error { return fill(f, path, text) }); err != nil {
		return err
	}
	return atomicfile.SyncDir(dir)
}

// fill writes the file f that is to replace path, and gives it its owner.
func fill(f *os.File, path string, text []byte) (err error) {
	if old, statErr := os.Stat(path); statErr == nil {
		err = owner.Keep(f, old)
	} else {
		err = owner.Inherit(f)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	_, err = f.Write(text)
	return err
}

func lookup(m *yaml.Node, key string) *yaml.Node {
	for i := 0; i+1 < len(m.Content); i += 2 {
		if m.Content[i].Value == key {
			return m.Content[i+1]
		}
	}
	return nil
}

func child(m *yaml.Node, key string, kind yaml.Kind) *yaml.Node {
	n := lookup(m, key)
	if n == nil {
		n = &yaml.Node{}
		m.Content = append(m.Content, scalar(key), n)
	}
	if n.Kind != kind {
		*n = yaml.Node{Kind: kind, HeadComment: n.HeadComment, LineComment: n.LineComment, FootComment: n.FootComment}
	}
	return n
}

// find returns the user with exactly that name, or else one whose name is the same after SASLprep.
func find(users *yaml.Node, name string) (similar *yaml.Node) {
	normalised := normalise(name)
	for _, u := range users.Content {
		if nameOf(u) == name {
			return u
		}
		if similar == nil && normalise(nameOf(u)) == normalised {
			similar = u
		}
	}
	return similar
}

// IsSameName reports whether two names refer to the same user.
func IsSameName(a, b string) bool { return normalise(a) == normalise(b) }

// normalise applies SASLprep to a name. It leaves a name that SASLprep refuses as it is.
func normalise(name string) string {
	if prepared, err := amqp.PrepareName(name); err == nil {
		return prepared
	}
	return name
}

func nameOf(u *yaml.Node) string {
	if n := lookup(u, "name"); n != nil {
		return n.Value
	}
	return ""
}

func set(m *yaml.Node, key string, v *yaml.Node) {
	if old := lookup(m, key); old != nil {
		v.HeadComment = old.HeadComment
		v.LineComment = old.LineComment
		v.FootComment = old.FootComment
		*old = *v
		return
	}
	m.Content = append(m.Content, scalar(key), v)
}

func unset(m *yaml.Node, key string) {
	if i := slices.Index(m.Content, lookup(m, key)); i > 0 {
		m.Content = slices.Delete(m.Content, i-1, i+1)
	}
}

func scalar(s string) *yaml.Node {
	n := &yaml.Node{}
	n.SetString(s)
	return n
}

func list(texts []string, style yaml.Style) *yaml.Node {
	n := &yaml.Node{Kind: yaml.SequenceNode, Tag: "!!seq", Style: style}
	for _, s := range texts {
		n.Content = append(n.Content, scalar(s))
	}
	return n
}
