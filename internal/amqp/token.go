package amqp

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Token is a password that expires. A broker may close a connection when the connection's token
// expires.
type Token struct {
	Password string
	RenewAt  time.Time // when a connection is due to be replaced; zero if the token does not expire
	Expiry   time.Time // zero if the token does not expire

	keepsLinks bool // see ForLoginOnly
}

// TokenSource provides the tokens of one login. Its methods may be called from any goroutine.
type TokenSource interface {
	// Token returns a valid token that expires later than expiresAfter, which may be zero. Its
	// error holds no secret.
	Token(ctx context.Context, expiresAfter time.Time) (Token, error)

	// Discard reports that a broker has refused a token.
	Discard(Token)
}

// ForLoginOnly wraps s for a broker that checks a token only at login. Links are then not moved to
// a new connection when their token is due for renewal.
func ForLoginOnly(s TokenSource) TokenSource { return loginOnly{s} }

type loginOnly struct{ TokenSource }

func (s loginOnly) Token(ctx context.Context, expiresAfter time.Time) (Token, error) {
	t, err := s.TokenSource.Token(ctx, expiresAfter)
	t.keepsLinks = true
	return t, err
}

// KeepsLinks reports whether links stay on the token's connection when the token is due.
func (t Token) KeepsLinks() bool { return t.keepsLinks }

// maxClockSkew is how far a broker's clock may be ahead of ours.
const maxClockSkew = 30 * time.Second

// HasExpired reports whether a broker may consider the token expired. It allows for clock skew of a
// tenth of the token's life, or maxClockSkew if that is less.
func (t Token) HasExpired() bool {
	return !t.Expiry.IsZero() && time.Until(t.Expiry) <= min(t.Expiry.Sub(t.RenewAt)/5, maxClockSkew)
}

// withoutPassword returns what a connection keeps of the token.
func (t Token) withoutPassword() Token {
	t.Password = ""
	return t
}

// RetryDelay returns how long to wait after a failed attempt to replace a connection that uses this
// token. The delay shrinks as the expiry approaches, and grows again after the expiry.
func (t Token) RetryDelay() time.Duration {
	return max(time.Until(t.Expiry).Abs()/4, 250*time.Millisecond)
}

// Token returns the token that a dialled connection has logged in with, without its password. It is
// zero for any other login. The caller must hold the lock, or be the goroutine that calls
// RenewToken.
func (c *Conn) Token() Token { return c.token }

// dialWithToken is Dial for options that have Tokens.
func dialWithToken(ctx context.Context, o DialOptions, newOwner func(*Conn) Owner) (*Conn, error) {
	token, err := o.useToken(ctx)
	if err != nil {
		return nil, err
	}
	var conn *Conn
	o.Engine.HasLoginExpired = func() bool { return conn.token.HasExpired() }
	c, err := dialOnce(ctx, o, true, func(c *Conn) Owner {
		conn = c
		c.tokens = o.Tokens
		c.token = token.withoutPassword()
		return newOwner(c)
	})
	if refusesLogin(err) {
		o.Tokens.Discard(token)
	}
	return c, err
}

// useToken fetches a token and makes it the password. SCRAM would not reveal it to the broker, so
// it is sent as PLAIN, or else as XOAUTH2.
func (o *DialOptions) useToken(ctx context.Context) (Token, error) {
	token, err := o.Tokens.Token(ctx, o.Replaces.Expiry)
	o.Password = token.Password
	o.PLAIN = true
	if err != nil {
		return token, tokenError{err}
	}
	return token, nil
}

// tokenError marks the error of a TokenSource, which says nothing about the peer.
type tokenError struct{ error }

func (e tokenError) Unwrap() error { return e.error }

// refusesLogin reports whether a dial has failed in a way that another token might fix.
func refusesLogin(err error) bool {
	if e, ok := errors.AsType[*engine.ConnectionError](err); ok {
		return e.Condition == wire.CondUnauthorizedAccess
	}
	_, isRefused := errors.AsType[*engine.LoginError](err)
	return isRefused || errors.Is(err, ErrHungUpAfterLogin)
}

// NamesQueue reports whether a source is declared to be a queue, by its capability or by RabbitMQ's
// form of address. Only at a queue does a new link continue where an old link ended. The
// distribution mode "move" proves nothing, since Artemis echoes it for a topic.
func NamesQueue(s *wire.Source) bool {
	isDeclared := slices.Contains(s.Capabilities, "queue") || strings.HasPrefix(s.Address, "/queues/")
	return isDeclared && !ReadsInPlace(s)
}

// ReadsInPlace reports whether a source, which may be nil, keeps the messages that it sends, as a
// stream or a browsed queue does.
func ReadsInPlace(s *wire.Source) bool { return s != nil && s.DistributionMode == "copy" }
