package tokenlogin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/base/jwks"
	"github.com/fingerpost/fingerpost/internal/base/shownurl"
)

// Options say which tokens are accepted.
type Options struct {
	Issuer   string // the value of the claim iss
	Audience string // a value of the claim aud
	JWKS     string // the file or URL of the keys; if empty, the issuer's discovery document names it

	Claims  []string      // the paths of the claims that hold scopes; if empty, scope
	Refresh time.Duration // how often the keys are read; if zero, defaultRefresh
}

// Verifier verifies the tokens of one issuer. Its methods may be called from any goroutine.
type Verifier struct {
	options Options
	keys    *keyCache
	grants  grantCache
	log     *slog.Logger

	mu     sync.Mutex      // guards warned; a leaf
	warned map[string]bool // the subjects that warnOfRole has named
}

// Start returns a verifier, which loads the keys in the background until Close. The options must have passed Check.
func Start(o Options, log *slog.Logger) *Verifier {
	log = log.With("issuer", shownurl.Of(o.Issuer))
	keys := startKeyCache(newKeySource(o).load, cmp.Or(o.Refresh, defaultRefresh), log)
	return &Verifier{options: o, keys: keys, log: log, warned: map[string]bool{}}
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
	Type    any    `json:"typ"` // Keycloak's token type
	Key     any    `json:"cnf"` // the key that the token's holder must prove to have (RFC 7800)
}

// checkKind returns an error unless a token is a bearer's access token (RFC 8725, 3.11). Few issuers
// write the at+jwt of RFC 9068, so a header that says nothing more than JWT passes too.
func (c *claims) checkKind(headerType string) error {
	switch {
	case !slices.Contains([]string{"", "jwt", "jose", "at+jwt"}, headerType):
		return fmt.Errorf("the token's typ is %.100q: log in with an access token", headerType)
	case slices.Contains([]any{"ID", "Refresh", "Offline", "Logout"}, c.Type):
		return fmt.Errorf("the token's typ is %q: log in with an access token", c.Type)
	case c.Key != nil:
		return errors.New("the token is bound to a key (cnf), which the router cannot check: ask the issuer for a bearer token")
	}
	return nil
}

// maxSubject is the bound of OpenID Connect Core 1.0, 2.
const maxSubject = 255

// Verify returns the account that a token proves. If no known key fits, it waits some seconds for the issuer's
// current keys, or until ctx ends. The error does not hold the token, and may be shown to the client.
func (v *Verifier) Verify(ctx context.Context, token string) (*access.Account, error) {
	var c claims
	var all map[string]any
	err := v.keys.current().Verify(token, &c, &all)
	if errors.Is(err, jwks.ErrUnknownKey) || errors.Is(err, jwks.ErrSignature) { // A new key may have no id, or an old one.
		v.keys.refresh(ctx)
		err = v.keys.current().Verify(token, &c, &all)
	}
	if errors.Is(err, jwks.ErrUnknownKey) && v.keys.isFailing.Load() {
		return nil, fmt.Errorf("%w, and the router cannot load the issuer's keys", err)
	} else if err != nil {
		return nil, err
	}
	if err := c.checkKind(jwks.TypeOf(token)); err != nil {
		return nil, err
	}
	if c.Subject == "" || len(c.Subject) > maxSubject || strings.ContainsFunc(c.Subject, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return nil, fmt.Errorf("the token's sub must have 1 to %d bytes of printable text", maxSubject)
	}
	account, err := v.accountOf(&c, all)
	if err != nil {
		return nil, fmt.Errorf("sub %q: %w", c.Subject, err)
	}
	return account, nil
}

// accountOf checks the claims of a token whose signature is good.
func (v *Verifier) accountOf(c *claims, all map[string]any) (*access.Account, error) {
	if c.Issuer != v.options.Issuer {
		return nil, fmt.Errorf("the token's issuer is %.200q, not %q", c.Issuer, shownurl.Of(v.options.Issuer))
	}
	if err := c.CheckAudience(v.options.Audience); err != nil {
		return nil, err
	}
	if err := c.CheckTimes(time.Now()); err != nil {
		return nil, err
	}
	r, err := v.rightsOf(all)
	if err != nil {
		return nil, err
	}
	if r.isScoped() && r.namesRole && r.role == access.RoleOperator {
		v.warnOfRole(c.Subject)
	}
	account := &access.Account{Name: c.Subject, Role: r.role, Expires: c.Expiry.Time()}
	if r.isScoped() {
		account.Edits = &access.EditLists{Edit: r.edit, EditTo: r.editTo}
	}
	if account.Send, err = v.grants.of(r.send); err != nil {
		return nil, err
	}
	if account.Receive, err = v.grants.of(r.receive); err != nil {
		return nil, err
	}
	return account, nil
}

// rightsOf adds up the scopes in the configured claims.
func (v *Verifier) rightsOf(all map[string]any) (rights, error) {
	paths := v.options.Claims
	if len(paths) == 0 {
		paths = []string{"scope"}
	}
	values := make([]any, len(paths))
	for i, path := range paths {
		values[i] = findClaim(all, path)
	}
	r, err := parseScopes(values...)
	if errors.Is(err, errNoScope) {
		err = fmt.Errorf("%w, in the claims that oauth.claims names: %s", err, strings.Join(paths, ", "))
	}
	return r, err
}

// maxWarned bounds Verifier.warned, which is emptied when it is full.
const maxWarned = 1024

// warnOfRole logs one warning for each subject whose role is limited by other scopes. A client
// chooses which of its scopes to ask for (RFC 6749, 3.3), so it may be able to leave the limit out.
func (v *Verifier) warnOfRole(subject string) {
	v.mu.Lock()
	if len(v.warned) >= maxWarned {
		clear(v.warned)
	}
	isNew := !v.warned[subject]
	v.warned[subject] = true
	v.mu.Unlock()
	if isNew {
		v.log.Warn("a token has both fingerpost.role: and fingerpost.edit: scopes: a client that asks for the role alone can edit every route",
			"sub", subject, "do", "withdraw the role at the issuer: fingerpost.edit: is enough")
	}
}
