package tokenlogin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"
	"unicode"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/jwks"
)

// Options say which tokens are accepted.
type Options struct {
	Issuer   string // the value of the claim iss
	Audience string // a value of the claim aud
	JWKS     string // the file or URL of the keys; if empty, the issuer's discovery document names it
}

// Verifier verifies the tokens of one issuer. Its methods may be called from any goroutine.
type Verifier struct {
	options Options
	keys    *keyCache
	grants  grantCache
}

// Start returns a verifier, which loads the keys in the background until Close. The options must have passed Check.
func Start(o Options, log *slog.Logger) *Verifier {
	return &Verifier{options: o, keys: startKeyCache(newKeySource(o).load, log.With("issuer", o.Issuer))}
}

// Options returns what the verifier was started with.
func (v *Verifier) Options() Options { return v.options }

// IsFailing reports whether the latest attempt to load the keys has failed.
func (v *Verifier) IsFailing() bool { return v.keys.isFailing.Load() }

// Close stops loading keys.
func (v *Verifier) Close() { v.keys.close() }

type claims struct {
	jwks.Claims
	Issuer  string `json:"iss"`
	Subject string `json:"sub"`
	Scope   any    `json:"scope"` // words in one string (RFC 8693, 4.2), or a list as some issuers write it
}

// maxSubject is the bound of OpenID Connect Core 1.0, 2.
const maxSubject = 255

// Verify returns the account that a token proves. If no known key fits, it waits some seconds for the issuer's
// current keys, or until ctx ends. The error does not hold the token, and may be shown to the client.
func (v *Verifier) Verify(ctx context.Context, token string) (*admin.Account, error) {
	var c claims
	err := v.keys.current().Verify(token, &c)
	if errors.Is(err, jwks.ErrUnknownKey) || errors.Is(err, jwks.ErrSignature) { // A new key may have no id, or an old one.
		v.keys.refresh(ctx)
		err = v.keys.current().Verify(token, &c)
	}
	if errors.Is(err, jwks.ErrUnknownKey) && v.keys.isFailing.Load() {
		return nil, fmt.Errorf("%w, and the router cannot load the issuer's keys", err)
	} else if err != nil {
		return nil, err
	}
	if c.Subject == "" || len(c.Subject) > maxSubject || strings.ContainsFunc(c.Subject, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return nil, fmt.Errorf("the token's sub must have 1 to %d bytes of printable text", maxSubject)
	}
	account, err := v.accountOf(&c)
	if err != nil {
		return nil, fmt.Errorf("sub %q: %w", c.Subject, err)
	}
	return account, nil
}

// accountOf checks the claims of a token whose signature is good.
func (v *Verifier) accountOf(c *claims) (*admin.Account, error) {
	if c.Issuer != v.options.Issuer {
		return nil, fmt.Errorf("the token's issuer is %.200q, not %q", c.Issuer, v.options.Issuer)
	}
	if err := c.CheckAudience(v.options.Audience); err != nil {
		return nil, err
	}
	if err := c.CheckTimes(time.Now()); err != nil {
		return nil, err
	}
	r, err := parseScopes(c.Scope)
	if err != nil {
		return nil, err
	}
	account := &admin.Account{Name: c.Subject, Role: r.role, Expires: c.Expiry.Time()}
	if r.isScoped() {
		account.Edits = &admin.EditLists{Edit: r.edit, EditTo: r.editTo}
	}
	if account.Send, err = v.grants.of(r.send); err != nil {
		return nil, err
	}
	if account.Receive, err = v.grants.of(r.receive); err != nil {
		return nil, err
	}
	return account, nil
}
