package dataplane

import (
	"context"
	"errors"
	"reflect"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/routetable"
)

// The node compares outlets and token verifiers, which panics for a function, or for a struct with a
// slice. Such a value is therefore put behind a pointer.

type boxedOutlet struct {
	Outlet
	hopKey string
}

func (b *boxedOutlet) IsAsked() bool { return prefersFirst(b.Outlet) }

// comparableOutlet returns a scheme's outlet in a form that can be a map key. If it needs a box, and
// a planned outlet is one for the same hop, it returns that. The hop then gets one copy.
func comparableOutlet(o Outlet, hop *routetable.Hop, planned map[Outlet]*planTarget) Outlet {
	if o == nil || isTypedNil(o) {
		return nil
	}
	if reflect.ValueOf(o).Comparable() {
		return o
	}
	for other := range planned {
		if box, ok := other.(*boxedOutlet); ok && box.hopKey == hop.Key {
			return box
		}
	}
	return &boxedOutlet{o, hop.Key}
}

// checkedTokens refuses a token for which the verifier returns neither an account nor an error.
type checkedTokens struct{ verifier Tokens }

func (t checkedTokens) Verify(ctx context.Context, token string) (*access.Account, error) {
	account, err := t.verifier.Verify(ctx, token)
	if account == nil && err == nil {
		return nil, errors.New("the token has no account")
	}
	return account, err
}

func comparableTokens(t Tokens) Tokens {
	switch {
	case t == nil:
		return nil
	case reflect.ValueOf(t).Comparable():
		return checkedTokens{t}
	}
	return &checkedTokens{t}
}
