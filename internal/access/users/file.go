package users

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/base/smallfile"
	"github.com/fingerpost/fingerpost/internal/base/yamlsyntax"
	"github.com/fingerpost/fingerpost/routetable"
)

// User is one entry of a users file.
type User struct {
	Name         string
	Role         access.Role
	Send         []string // patterns; empty allows nothing, and for nil see OrDefault
	Receive      []string
	Edit, EditTo []string        // see access.EditLists
	Verifiers    []amqp.Verifier // empty if the user logs in only by certificate
}

// OrDefault returns the user's send or receive list as it is in force. The edit list stands for a
// missing one. Nil allows every plain name.
func (u *User) OrDefault(list []string) []string {
	if list == nil && u.Edit != nil {
		return (&access.EditLists{Edit: u.Edit}).Names()
	}
	return list
}

// Warning returns a warning if an entry of the user's lists begins or ends with a space, or else "".
func (u *User) Warning() string {
	for _, entry := range slices.Concat(u.Send, u.Receive, u.Edit, u.EditTo) {
		if strings.TrimSpace(entry) != entry {
			return fmt.Sprintf("the entry %q of the user %q begins or ends with a space, which counts as a part of it: remove the space",
				entry, u.Name)
		}
	}
	return ""
}

// File is a users file.
type File struct {
	Secret []byte // derives SCRAM salts for unknown user names
	Users  []User

	isBlank bool // the text has only white space
}

// The bounds of a users file.
const (
	maxBytes = 16 << 20
	maxUsers = 10_000
	maxName  = 255

	maxPatterns = 1000 // the limit for each list
)

// Error says what is wrong with a users file, and where.
type Error struct {
	File         string
	Line, Column int
	What         string
}

func (e *Error) Error() string {
	if e.Line == 0 {
		return e.File + ": " + e.What
	}
	return fmt.Sprintf("%s: line %d: column %d: %s", e.File, e.Line, e.Column, e.What)
}

// Read reads a users file.
func Read(path string) (*File, error) {
	text, err := smallfile.ReadText(path, maxBytes)
	if err != nil {
		return nil, err
	}
	return Parse(path, text)
}

// Parse parses the text of a users file. name is used in errors, which are of type *Error. The text
// is YAML:
//
//	secret: BASE64               # made by routectl; makes unknown names look like known ones
//	users:
//	  - name: alice              # as it is given at a login; or the common name of a certificate
//	    role: operator           # none (default), viewer, operator, admin: at $management
//	    send: [orders, "topic:orders.#"]      # patterns of a table; left out: edit, or every plain name
//	    receive: []                           # nothing
//	    edit: ["team-a/*"]                    # limits an operator to the routes of these names
//	    edit-to: ["amqp://broker/team-a/*"]   # and to these addresses; left out: null, and route: with each of edit
//	    verifiers: [SCRAM-SHA-256$50000:SALT$KEY:KEY]   # made by routectl user add; none: by certificate only
func Parse(name string, text []byte) (*File, error) {
	p := parser{name: name}
	doc, err := p.document(text)
	if err != nil || doc == nil {
		return &File{isBlank: len(bytes.Trim(text, " \t\r\n\ufeff")) == 0}, err
	}
	f := &File{}
	err = p.fields(doc, func(key string, v *yaml.Node) error {
		switch key {
		case "secret":
			s, err := p.text(v)
			if err != nil {
				return err
			}
			if f.Secret, err = base64.StdEncoding.DecodeString(s); err != nil || len(f.Secret) < 16 || len(f.Secret) > 1024 {
				return p.at(v, "secret: expected base64 of 16 bytes or more")
			}
			return nil
		case "users":
			return p.users(f, v)
		}
		return errUnknown
	}, "secret, users")
	if err != nil {
		return nil, err
	}
	return f, nil
}

var errUnknown = errors.New("unknown key")

type parser struct{ name string }

// at returns an error about a node. A no-break space in unquoted text is the likelier cause: it
// makes a key or a value of what looks like indentation.
func (p parser) at(n *yaml.Node, format string, args ...any) error {
	if before, _, found := strings.Cut(n.Value, "\u00a0"); found && n.Style == 0 {
		return &Error{p.name, n.Line, n.Column + utf8.RuneCountInString(before), yamlsyntax.NoBreakSpace}
	}
	return &Error{p.name, n.Line, n.Column, fmt.Sprintf(format, args...)}
}

// document returns the top node of the text, or nil if the text is empty.
func (p parser) document(text []byte) (*yaml.Node, error) {
	doc, err := yamlsyntax.Decode(text)
	if err != nil {
		return nil, p.yamlError(err)
	}
	if len(doc.Content) != 1 || doc.Content[0].Tag == "!!null" {
		return nil, nil
	}
	return doc.Content[0], nil
}

// yamlError converts an error of the YAML parser to an *Error.
func (p parser) yamlError(err error) error {
	if known, ok := errors.AsType[*yamlsyntax.Error](err); ok {
		return &Error{p.name, known.Line, known.Column, known.What}
	}
	e := &Error{File: p.name, Column: 1, What: strings.TrimPrefix(err.Error(), "yaml: ")}
	if n, _ := fmt.Sscanf(e.What, "line %d: ", &e.Line); n == 1 {
		_, e.What, _ = strings.Cut(e.What, ": ")
	}
	return e
}

// fields calls take for each key of a map, and refuses duplicate keys. keys lists the valid keys,
// for errors.
func (p parser) fields(n *yaml.Node, take func(key string, v *yaml.Node) error, keys string) error {
	if n.Kind != yaml.MappingNode {
		return p.at(n, "expected a map of keys: %s", keys)
	}
	seen := map[string]bool{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		k := n.Content[i]
		v := n.Content[i+1]
		if seen[k.Value] {
			return p.at(k, "key %q occurs twice", k.Value)
		}
		seen[k.Value] = true
		switch err := take(k.Value, v); {
		case err == errUnknown:
			return p.at(k, "unknown key %q: the keys are %s", k.Value, keys)
		case err != nil:
			return err
		}
	}
	return nil
}

func (p parser) text(n *yaml.Node) (string, error) {
	if n.Kind != yaml.ScalarNode || n.Tag == "!!null" {
		return "", p.at(n, "expected a string")
	}
	return n.Value, nil
}

// texts reads a list of strings. A single string counts as a list of one.
func (p parser) texts(n *yaml.Node) ([]string, error) {
	if n.Kind == yaml.ScalarNode && n.Tag != "!!null" {
		return []string{n.Value}, nil
	}
	if n.Kind != yaml.SequenceNode {
		return nil, p.at(n, "expected a list")
	}
	list := []string{}
	for _, e := range n.Content {
		s, err := p.text(e)
		if err != nil {
			return nil, err
		}
		list = append(list, s)
	}
	return list, nil
}

func (p parser) users(f *File, n *yaml.Node) error {
	if n.Tag == "!!null" {
		return nil
	}
	if n.Kind != yaml.SequenceNode {
		return p.at(n, "users: expected a list")
	}
	if len(n.Content) > maxUsers {
		return p.at(n, "%d users: at most %d", len(n.Content), maxUsers)
	}
	seen := map[string]int{}
	for _, e := range n.Content {
		u, err := p.user(e)
		if err != nil {
			return err
		}
		if line := seen[u.Name]; line > 0 {
			return p.at(e, "user %q is on line %d already", u.Name, line)
		}
		seen[u.Name] = e.Line
		f.Users = append(f.Users, u)
	}
	return nil
}

func (p parser) user(n *yaml.Node) (u User, err error) {
	err = p.fields(n, func(key string, v *yaml.Node) (err error) {
		var s string
		switch key {
		case "name":
			if u.Name, err = p.text(v); err == nil {
				if err = CheckName(u.Name); err != nil {
					err = p.at(v, "%v", err)
				}
			}
		case "role":
			if s, err = p.text(v); err == nil {
				if u.Role, err = access.ParseRole(s); err != nil {
					err = p.at(v, "%v", err)
				}
			}
		case "send":
			u.Send, err = p.patterns(v, routetable.ValidatePattern)
		case "receive":
			u.Receive, err = p.patterns(v, routetable.ValidatePattern)
		case "edit": // Earlier releases refuse a file with a key that they do not know, so they never ignore a scope.
			u.Edit, err = p.patterns(v, access.CheckEdit)
		case "edit-to":
			u.EditTo, err = p.patterns(v, access.CheckEditTo)
		case "verifiers":
			u.Verifiers, err = p.verifiers(v)
		default:
			err = errUnknown
		}
		return err
	}, "name, role, send, receive, edit, edit-to, verifiers")
	switch {
	case err != nil:
	case u.Name == "":
		err = p.at(n, "a user without a name")
	case u.Edit == nil && u.EditTo != nil:
		err = p.at(n, "user %q has edit-to without edit: list the names whose routes it may edit", u.Name)
	case u.Edit != nil && u.Role == access.RoleAdmin:
		err = p.at(n, "user %q has an edit list, which the role admin cannot have: give it the role operator, or remove the list", u.Name)
	}
	return u, err
}

func (p parser) patterns(n *yaml.Node, check func(string) error) ([]string, error) {
	list, err := p.texts(n)
	if err != nil {
		return nil, err
	}
	if len(list) > maxPatterns {
		return nil, p.at(n, "%d patterns: at most %d", len(list), maxPatterns)
	}
	for i := range list {
		at := n
		if n.Kind == yaml.SequenceNode {
			at = n.Content[i]
		}
		if err := check(list[i]); err != nil {
			return nil, p.at(at, "%v", err)
		}
	}
	return list, nil
}

func (p parser) verifiers(n *yaml.Node) ([]amqp.Verifier, error) {
	list, err := p.texts(n)
	if err != nil {
		return nil, err
	}
	var all []amqp.Verifier
	for i, s := range list {
		at := n
		if n.Kind == yaml.SequenceNode {
			at = n.Content[i]
		}
		v, err := amqp.ParseVerifier(s)
		if err != nil {
			return nil, p.at(at, "%v", err)
		}
		for _, o := range all {
			if o.Mechanism == v.Mechanism {
				return nil, p.at(at, "a second verifier for %s", v.Mechanism)
			}
		}
		all = append(all, v)
	}
	return all, nil
}

// CheckName returns an error if a user name is invalid.
func CheckName(name string) error {
	switch {
	case name == "":
		return errors.New("the name is empty")
	case len(name) > maxName:
		return fmt.Errorf("the name is longer than %d bytes", maxName)
	case !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) }):
		return errors.New("the name has characters that cannot be printed")
	case strings.TrimSpace(name) != name:
		return errors.New("the name begins or ends with a space")
	}
	return nil
}
