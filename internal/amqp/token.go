package amqp

import (
	"context"
	"errors"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Token is a password that expires. A broker may close a connection when its token does.
type Token struct {
	Password string
	RenewAt  time.Time // when a connection is due to be replaced; zero if the token does not expire
	Expiry   time.Time // zero if the token does not expire

	isOutlived bool // the broker is known to keep a connection beyond Expiry
}

// TokenSource provides the tokens of one login. Its methods may be called from any goroutine.
type TokenSource interface {
	// Token returns a valid token that expires after a time, which may be zero. Its error holds no secret.
	Token(ctx context.Context, expiresAfter time.Time) (Token, error)

	// Discard is told of a token that a broker has refused.
	Discard(Token)
}

// ForLoginOnly returns the tokens of s for a broker that checks them only at the login. They have no Expiry, so no
// connection is renewed. s still gives each new connection a valid one.
func ForLoginOnly(s TokenSource) TokenSource { return loginOnly{s} }

type loginOnly struct{ TokenSource }

func (s loginOnly) Token(ctx context.Context, expiresAfter time.Time) (Token, error) {
	t, err := s.TokenSource.Token(ctx, expiresAfter)
	return Token{Password: t.Password}, err
}

// IsDue reports whether the token is old enough to be replaced, or has expired.
func (t Token) IsDue() bool { return !t.RenewAt.IsZero() && !time.Now().Before(t.RenewAt) }

// lastResort leaves time for several rounds of tries, and for a broker's clock that is ahead.
const lastResort = 2 * time.Minute

// IsLate reports whether the token is due, and expires so soon that a subscription is read ahead.
func (t Token) IsLate() bool { return t.IsDue() && time.Until(t.Expiry) < lastResort }

// LastCall returns when a receiver stops waiting for an exact proof or for its consumer, because staying would cost
// more. That leaves a third of the time in which the token is late. It is zero if the token does not expire.
func (t Token) LastCall() time.Time {
	return t.Expiry.Add(-min(t.Expiry.Sub(t.RenewAt), lastResort) / 3)
}

// IsPastLastCall reports whether LastCall has come.
func (t Token) IsPastLastCall() bool { return t.IsDue() && !time.Now().Before(t.LastCall()) }

// SafeFrom returns when a connection is taken to have outlived its token. It allows for a broker's clock that is behind.
func (t Token) SafeFrom() time.Time { return t.Expiry.Add(10 * time.Second) }

// IsExpiring reports whether a broker that ends logins may do so at any moment.
func (t Token) IsExpiring() bool { return t.IsPastLastCall() && time.Now().Before(t.SafeFrom()) }

// RetryDelay returns how long to wait after a connection with this token could not be replaced. Attempts
// come closer together towards the expiry, and further apart if the connection outlives it.
func (t Token) RetryDelay() time.Duration {
	return max(time.Until(t.Expiry).Abs()/4, 250*time.Millisecond)
}

// Token returns the token that a dialled connection has logged in with, without its password. It is zero
// for any other login. The caller holds the lock, or is the one that calls RenewToken.
func (c *Conn) Token() Token { return c.token }

// dialWithToken is Dial for options that have Tokens.
func dialWithToken(ctx context.Context, o DialOptions, newOwner func(*Conn) Owner) (*Conn, error) {
	token, err := o.useToken(ctx)
	if err != nil {
		return nil, err
	}
	c, err := dialOnce(ctx, o, true, func(c *Conn) Owner {
		c.tokens, c.unread, c.token = o.Tokens, new(unreadLimit), Token{RenewAt: token.RenewAt, Expiry: token.Expiry}
		return newOwner(c)
	})
	if refusesLogin(err) {
		o.Tokens.Discard(token)
	} else if err == nil {
		c.Do(func() { c.token.isOutlived = c.isProduct("activemq") })
	}
	return c, err
}

// useToken makes a token the password. It is sent as PLAIN, since SCRAM would not show it to the broker.
func (o *DialOptions) useToken(ctx context.Context) (Token, error) {
	token, err := o.Tokens.Token(ctx, o.Replaces.Expiry)
	o.Password, o.PLAIN, o.Mechanisms = token.Password, true, []string{string(mechPlain)}
	return token, err
}

// refusesLogin reports whether a dial has failed in a way that another token might mend.
func refusesLogin(err error) bool {
	if e, ok := errors.AsType[*engine.ConnectionError](err); ok {
		return e.Condition == wire.CondUnauthorizedAccess
	}
	_, isRefused := errors.AsType[*engine.LoginError](err)
	return isRefused || errors.Is(err, ErrHungUpAfterLogin)
}
