package jwks

import (
	"cmp"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/go-jose/go-jose/v4"

	"github.com/fingerpost/fingerpost/internal/base/jsonsyntax"
)

const (
	// MaxBytes is the size of the largest key set that is read.
	MaxBytes = 1 << 20

	// minRSABits is the smallest RSA key that RFC 7518, 3.3 allows.
	minRSABits = 2048
)

// Set is a set of public keys. It is immutable, and its zero value has no key.
type Set struct {
	// Ignored has one error for each key that cannot verify tokens.
	Ignored []error

	keys []jose.JSONWebKey
}

// Parse parses a JSON Web Key Set. It ignores keys that it cannot use (RFC 7517, 5), and fails if none is left.
// The error is ErrEmpty if the text is a set without keys.
func Parse(text []byte) (*Set, error) {
	var file struct{ Keys []json.RawMessage }
	if err := json.Unmarshal(text, &file); err != nil {
		return nil, fmt.Errorf(`it is no JWK set, which is JSON such as {"keys": [...]}: %w`, cmp.Or(jsonsyntax.Explain(text), err))
	}
	s := &Set{}
	for i, raw := range file.Keys {
		if k, err := parseKey(raw); err != nil {
			s.Ignored = append(s.Ignored, fmt.Errorf("keys[%d]: %w", i, err))
		} else {
			s.keys = append(s.keys, k)
		}
	}
	switch {
	case file.Keys == nil:
		return nil, errors.New(`no key in the file: it lacks the list "keys"`)
	case len(file.Keys) == 0:
		return nil, ErrEmpty
	case len(s.keys) == 0:
		return nil, fmt.Errorf("%w can verify a signature: %w", ErrEmpty, s.Ignored[0])
	}
	return s, nil
}

// ErrEmpty says that a well-formed set has no usable key.
var ErrEmpty = errors.New("no key in the file")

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
