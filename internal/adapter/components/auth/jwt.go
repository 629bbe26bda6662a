package auth

import (
	"context"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/fingerpost/fingerpost/internal/smallfile"
)

const (
	// maxToken is the length in bytes of the longest token that is parsed.
	maxToken = 16 << 10

	// minRSABits is the smallest RSA key that RFC 7518, 3.3 allows.
	minRSABits = 2048
)

// claims are the claims of a service account's token.
type claims struct {
	Expiry     *jwt.NumericDate `json:"exp"`
	NotBefore  *jwt.NumericDate `json:"nbf"`
	Audience   any              `json:"aud"` // a string or a list; entries of other types are ignored
	Kubernetes struct {
		Namespace      string `json:"namespace"`
		ServiceAccount struct {
			Name string `json:"name"`
		} `json:"serviceaccount"`
	} `json:"kubernetes.io"`
}

// errCritical refuses a token that depends on an extension of JWS (RFC 7515, 4.1.11).
var errCritical = errors.New(`the token has a "crit" header, and the router supports no extensions`)

// parseToken parses a JWT without verifying it. It returns ErrPass unless the text is a JWT with a
// public-key signature.
func parseToken(text string) (*jwt.JSONWebToken, error) {
	if len(text) > maxToken {
		return nil, ErrPass
	}
	t, err := jwt.ParseSigned(text, []jose.SignatureAlgorithm{
		jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
	})
	if err != nil {
		return nil, ErrPass
	}
	if _, ok := t.Headers[0].ExtraHeaders["crit"]; ok {
		return nil, errCritical
	}
	return t, nil
}

// KeySet verifies tokens with the public keys of a file.
type KeySet struct {
	// Namespace and Audience are what a token must name; empty accepts any. A cluster signs the
	// tokens of all namespaces and audiences with the same keys. Set them before the first use.
	Namespace, Audience string

	// Ignored has one error for each key of the file that cannot verify tokens.
	Ignored []error

	keys []jose.JSONWebKey
	now  func() time.Time
}

// ReadJWKS reads a JSON Web Key Set (RFC 7517) from a file.
func ReadJWKS(file string) (*KeySet, error) {
	text, err := smallfile.Read(file, 1<<20)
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
	var file struct{ Keys []json.RawMessage }
	if err := json.Unmarshal(text, &file); err != nil {
		return nil, err
	}
	s := &KeySet{now: time.Now}
	for i, raw := range file.Keys {
		if k, err := parseKey(raw); err != nil {
			s.Ignored = append(s.Ignored, fmt.Errorf("keys[%d]: %w", i, err))
		} else {
			s.keys = append(s.keys, k)
		}
	}
	switch {
	case len(file.Keys) == 0:
		return nil, errors.New("no key in the file")
	case len(s.keys) == 0:
		return nil, fmt.Errorf("no key in the file can verify a signature: %w", s.Ignored[0])
	}
	return s, nil
}

// parseKey returns the public part of a key that is meant for signatures.
func parseKey(text []byte) (k jose.JSONWebKey, err error) {
	var purpose struct {
		Operations []string `json:"key_ops"`
	}
	if err := json.Unmarshal(text, &purpose); err != nil {
		return k, err
	}
	if err := k.UnmarshalJSON(text); err != nil {
		return k, err
	}
	k = k.Public()
	rsaKey, isRSA := k.Key.(*rsa.PublicKey)
	switch {
	case !k.Valid():
		return k, errors.New("not a public key of type RSA, EC or OKP")
	case k.Use != "" && k.Use != "sig":
		return k, fmt.Errorf(`its use is %q, not "sig"`, k.Use)
	case purpose.Operations != nil && !slices.Contains(purpose.Operations, "verify"):
		return k, errors.New(`its key_ops lack "verify"`)
	case isRSA && rsaKey.N.BitLen() < minRSABits:
		return k, fmt.Errorf("an RSA key of less than %d bits", minRSABits)
	}
	return k, nil
}

// Verify checks a token's signature, times, namespace and audience. It returns ErrPass for a token
// whose key is not in the set, and for one without the claim "kubernetes.io". The token of a
// Kubernetes Secret is of that kind: it never expires, so only the API server can judge it.
func (s *KeySet) Verify(_ context.Context, text string) (account string, err error) {
	t, err := parseToken(text)
	if err != nil {
		return "", err
	}
	header, refusal := t.Headers[0], ErrPass
	for _, k := range s.keys {
		if differ(k.KeyID, header.KeyID) || differ(k.Algorithm, header.Algorithm) {
			continue
		}
		var c claims
		if err := t.Claims(k.Key, &c); err != nil {
			refusal = fmt.Errorf("the token's signature or claims are wrong: %s", strings.TrimPrefix(err.Error(), "go-jose/go-jose: "))
			continue
		}
		if account = c.Kubernetes.ServiceAccount.Name; account == "" {
			return "", ErrPass
		}
		return account, s.checkClaims(&c)
	}
	return "", refusal
}

// differ reports whether two optional values are both set and unequal.
func differ(a, b string) bool { return a != "" && b != "" && a != b }

// checkClaims checks a token's times, namespace and audience. Kubernetes sets nbf to the time of
// issue, so nbf gets the leeway for clock skew that Kubernetes gives it.
func (s *KeySet) checkClaims(c *claims) error {
	audiences, ok := c.Audience.([]any)
	if !ok {
		audiences = []any{c.Audience}
	}
	switch now := s.now(); {
	case c.Expiry == nil || !now.Before(c.Expiry.Time()):
		return errors.New("the token has expired, or never does")
	case c.NotBefore != nil && now.Add(jwt.DefaultLeeway).Before(c.NotBefore.Time()):
		return errors.New("the token is not valid yet")
	case s.Namespace != "" && c.Kubernetes.Namespace != s.Namespace:
		return fmt.Errorf("the token is of namespace %q, not of %q", c.Kubernetes.Namespace, s.Namespace)
	case s.Audience != "" && !slices.Contains(audiences, any(s.Audience)):
		return fmt.Errorf("the token is not for the audience %q", s.Audience)
	}
	return nil
}
