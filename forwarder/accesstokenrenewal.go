package forwarder

import (
	"errors"
	"reflect"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Another router replaces the token of its open connection by a link: see amqp.TokenRenewal.

// takesNewTokens reports whether the client is offered that. One that a broker has let in talks to that broker.
func (c *conn) takesNewTokens(a *access) bool { return a.Tokens != nil && !c.client.isDelegated }

// claimTokenLink takes a link that brings a new token, and reports whether it is one. The caller holds the lock.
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
	t.isRenewing = c.n.start(func() {
		account, err := t.verifier.Verify(c.n.ctx, token) // The issuer may have to be asked.
		if err != nil {
			c.n.reportFailedLogin(c.c.RemoteAddr(), err)
		}
		c.c.Do(func() {
			if t.isRenewing = false; err == nil {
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

// replaceToken lets the connection live until a new token expires. Its links have been checked against the old
// one, so the rights must be the same. The caller holds the lock.
func (c *conn) replaceToken(account *admin.Account) error {
	old := c.client.token.account.Load()
	if account.Name != old.Name || !sendAlike(old, account) || account.Receive != old.Receive || !reflect.DeepEqual(account.Edits, old.Edits) {
		return errors.New("the new token has another subject or other scopes: connect again with it")
	}
	if !c.c.Engine.IsOpen() || !c.expiry.Stop() {
		return errTokenExpired
	}
	c.client.token.account.Store(account)
	c.closeAtExpiry()
	return nil
}
