package auth

import (
	"context"
	"errors"
)

// Verifier judges tokens.
type Verifier interface {
	// Verify returns the name of the token's service account. It returns ErrPass if it cannot judge
	// the token.
	Verify(ctx context.Context, token string) (account string, err error)
}

// ErrPass tells the caller of Verify to ask the next verifier.
var ErrPass = errors.New("unsupported token type")
