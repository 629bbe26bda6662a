package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/jwks"
	"github.com/fingerpost/fingerpost/internal/base/smallfile"
)

// claims are the claims of a service account's token.
type claims struct {
	jwks.Claims
	Kubernetes struct {
		Namespace      string `json:"namespace"`
		ServiceAccount struct {
			Name string `json:"name"`
		} `json:"serviceaccount"`
	} `json:"kubernetes.io"`
}

// KeySet verifies tokens with the public keys of a file.
type KeySet struct {
	// Namespace and Audience are what a token must name: see checkNamespace. An empty Audience accepts
	// any. A cluster signs all its tokens with the same keys. Set them before the first use.
	Namespace, Audience string

	// Ignored has one error for each key of the file that cannot verify tokens.
	Ignored []error

	keys *jwks.Set
	now  func() time.Time
}

// ReadJWKS reads a JSON Web Key Set (RFC 7517) from a file.
func ReadJWKS(file string) (*KeySet, error) {
	text, err := smallfile.ReadText(file, jwks.MaxBytes)
	if err != nil {
		return nil, err
	}
	s, err := ParseJWKS(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return s, nil
}

// ParseJWKS parses a JSON Web Key Set. It ignores keys that it cannot use (RFC 7517, 5), and fails
// if none is left.
func ParseJWKS(text []byte) (*KeySet, error) {
	keys, err := jwks.Parse(text)
	if err != nil {
		return nil, err
	}
	return &KeySet{Ignored: keys.Ignored, keys: keys, now: time.Now}, nil
}

// Verify checks a token's signature, times, namespace and audience. It returns ErrPass for a token
// whose key is not in the set, and for one without the claim "kubernetes.io". The token of a
// Kubernetes Secret is of that kind: it never expires, so only the API server can judge it.
func (s *KeySet) Verify(_ context.Context, text string) (account string, err error) {
	var c claims
	err = s.keys.Verify(text, &c)
	account = c.Kubernetes.ServiceAccount.Name
	switch {
	case errors.Is(err, jwks.ErrNotSigned), errors.Is(err, jwks.ErrUnknownKey), err == nil && account == "":
		return "", ErrPass
	case err != nil:
		return "", err
	}
	return account, s.checkClaims(&c)
}

// checkClaims checks a token's times, namespace and audience.
func (s *KeySet) checkClaims(c *claims) error {
	if err := cmp.Or(c.CheckTimes(s.now()), checkNamespace(c.Kubernetes.Namespace, s.Namespace)); err != nil {
		return err
	}
	if s.Audience != "" {
		return c.CheckAudience(s.Audience)
	}
	return nil
}

// checkNamespace refuses a token's namespace unless it is the wanted one, or that is "*". Whoever can
// create a service account in an accepted namespace can pose as any component, so there is no default.
func checkNamespace(got, wanted string) error {
	switch {
	case wanted == "":
		return fmt.Errorf("the token is of namespace %q, and none is configured: set namespace in components.jwks or components.tokenReview", got)
	case wanted != "*" && got != wanted:
		return fmt.Errorf("the token is of namespace %q, not of %q", got, wanted)
	}
	return nil
}
