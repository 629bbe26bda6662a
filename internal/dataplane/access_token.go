package dataplane

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Tokens verifies the JWTs that clients log in with. It is not asked about other passwords, such as
// API keys. When [Node.SetAccess] is given a different value, the connections that logged in with a
// token are closed. A value that cannot be compared, such as a function, always counts as different.
type Tokens interface {
	// Verify returns the account that a token proves, with Name and Expires set. It may wait until
	// ctx ends. The error is logged and shown to the client, so it must not contain the token.
	Verify(ctx context.Context, token string) (*access.Account, error)
}

// tokenLogin is the state of a client that has logged in with a token. Its account comes from the
// token alone, and is never looked up by name. The token itself is not stored, so it cannot reach a
// broker.
type tokenLogin struct {
	// account comes from the latest token. The client's DialSelf connection also reads it.
	account    atomic.Pointer[access.Account]
	verifier   Tokens
	isRenewing bool // a new token is being verified; guarded by the connection's lock
}

var (
	errTokenExpired  = errors.New("the token has expired: connect again with a new one")
	errIssuerChanged = errors.New("the router's settings for tokens have changed: connect again")
)

// accountUnder returns the account, or an error if the login is no longer valid under a.
func (t *tokenLogin) accountUnder(a *accessRules) (*access.Account, error) {
	account := t.account.Load()
	switch {
	case a.Tokens != t.verifier:
		return nil, errIssuerChanged
	case !time.Now().Before(account.Expires):
		return nil, errTokenExpired
	}
	return account.WithDefaults(), nil
}

// hasLogins reports whether a client could log in with a password or a token.
func (a *accessRules) hasLogins() bool { return a.Users != nil || a.Tokens != nil }

// logins returns the checker of passwords. a.Users must not be nil.
func (a *accessRules) logins() *amqp.Logins { return cmp.Or(a.Users.Logins(), a.noLogins) }

// plain returns the PLAIN mechanism for a client. a.hasLogins() must be true.
func (c *conn) plain(a *accessRules) engine.Mechanism {
	var logins *amqp.Logins
	if a.Users != nil {
		logins = a.logins()
	}
	if a.Tokens == nil {
		return logins.Plain()
	}
	return amqp.PlainWithTokens(logins, func(token string) (user string, err error) {
		// Release the lock, since Verify may have to contact the token's issuer.
		c.transport.Pause()
		account, err := a.Tokens.Verify(c.node.ctx, token)
		c.transport.Lock()
		if err != nil {
			return "", fmt.Errorf("%w: %w", engine.ErrAuthentication, err)
		}
		c.client.token = &tokenLogin{verifier: a.Tokens}
		c.client.token.account.Store(account)
		return account.Name, nil
	})
}

// closeAtExpiry starts a timer that closes the connection when its token expires. The caller holds
// the lock.
func (c *conn) closeAtExpiry() {
	if t := c.client.token; t != nil && c.client.front == nil { // A connection of DialSelf ends with its client.
		c.expiry = time.AfterFunc(time.Until(t.account.Load().Expires), func() {
			c.transport.Do(func() {
				if c.transport.Engine.IsOpen() {
					c.revoke(errTokenExpired)
				}
			})
		})
	}
}

// sendAlike reports whether two accounts may send to the same addresses. Each token has its own
// account, but tokens with the same send list share one Grants value. a may be nil.
func sendAlike(a, b *access.Account) bool {
	if a == b {
		return true
	}
	bothHaveTokens := a != nil && a.HasToken() && b.HasToken()
	return bothHaveTokens && a.Send == b.Send && a.Role == b.Role
}

// Another router renews the token of its open connection by attaching a special link: see
// amqp.TokenRenewal.

// takesNewTokens reports whether the client is offered token renewal. A client whose login was
// checked by a broker renews its token with that broker.
func (c *conn) takesNewTokens(a *accessRules) bool { return a.Tokens != nil && !c.client.isDelegated }

// claimTokenLink reports whether l is a token renewal link, and handles it if so. The caller holds
// the lock.
func (c *conn) claimTokenLink(l *engine.Link) bool {
	value, ok := l.Remote().Properties.Get(amqp.TokenRenewal)
	if !ok || c.client.isDelegated {
		return false
	}
	l.SetRelay(amqp.IdleRelay{})
	answer := func(err error) {
		var refusal *wire.Error
		if err != nil {
			refusal = &wire.Error{Condition: wire.CondUnauthorizedAccess, Description: err.Error()}
		}
		l.SendDetach(true, refusal)
	}
	token, _ := value.(string)
	t := c.client.token
	if t == nil || t.isRenewing {
		answer(errors.New("this connection has not logged in with a token, or is renewing it already"))
		return true
	}
	t.isRenewing = c.node.start(func() {
		// Verify may have to contact the token's issuer.
		account, err := t.verifier.Verify(c.node.ctx, token)
		if err != nil {
			c.node.listeners.reportFailedLogin(c.transport.RemoteAddr(), err)
		}
		c.transport.Do(func() {
			t.isRenewing = false
			if err == nil {
				err = c.replaceToken(account)
			}
			answer(err)
		})
	})
	if !t.isRenewing {
		answer(errors.New("the router is shutting down"))
	}
	return true
}

// replaceToken extends the connection's life until a new token expires. Its links were checked
// against the old token, so the rights must be the same. The caller holds the lock.
func (c *conn) replaceToken(account *access.Account) error {
	old := c.client.token.account.Load()
	if account.Name != old.Name || !sendAlike(old, account) || account.Receive != old.Receive || !reflect.DeepEqual(account.Edits, old.Edits) {
		return errors.New("the new token has another subject or other scopes: connect again with it")
	}
	if !c.transport.Engine.IsOpen() || !c.expiry.Stop() {
		return errTokenExpired
	}
	c.client.token.account.Store(account)
	c.closeAtExpiry()
	return nil
}
