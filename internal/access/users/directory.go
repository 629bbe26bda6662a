package users

import (
	"strings"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp"
)

// Directory is a users file, indexed for logins. It is immutable.
type Directory struct {
	logins    *amqp.Logins
	accounts  map[string]*access.Account
	hasScoped bool
	isBlank   bool
}

// Directory builds the file's Directory.
func (f *File) Directory() (*Directory, error) {
	d := &Directory{accounts: map[string]*access.Account{}, isBlank: f.isBlank}
	verifiers := map[string][]amqp.Verifier{}
	lists := map[string]*access.Grants{} // users with the same list share it
	grants := func(patterns []string) (*access.Grants, error) {
		if patterns == nil {
			return nil, nil
		}
		key := strings.Join(patterns, "\n")
		g, ok := lists[key]
		if !ok {
			var err error
			if g, err = access.NewGrants(patterns); err != nil {
				return nil, err
			}
			lists[key] = g
		}
		return g, nil
	}
	for _, u := range f.Users {
		a := &access.Account{Name: u.Name, Role: u.Role}
		if u.Edit != nil {
			a.Edits = &access.EditLists{Edit: u.Edit, EditTo: u.EditTo}
			d.hasScoped = true
		}
		var err error
		if a.Send, err = grants(u.OrDefault(u.Send)); err != nil {
			return nil, err
		}
		if a.Receive, err = grants(u.OrDefault(u.Receive)); err != nil {
			return nil, err
		}
		d.accounts[u.Name] = a
		verifiers[u.Name] = u.Verifiers
	}
	d.logins = amqp.NewLogins(f.Secret, verifiers)
	return d, nil
}

// Account returns a user's rights, or nil if there is no such user.
func (d *Directory) Account(name string) *access.Account { return d.accounts[name] }

// Logins returns the checker of the users' passwords.
func (d *Directory) Logins() *amqp.Logins { return d.logins }

// HasScopedOperators reports whether any user has an edit list.
func (d *Directory) HasScopedOperators() bool { return d.hasScoped }

// Len returns the number of users.
func (d *Directory) Len() int { return len(d.accounts) }

// IsBlank reports whether the file had nothing but white space.
func (d *Directory) IsBlank() bool { return d.isBlank }
