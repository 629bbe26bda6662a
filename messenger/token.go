package messenger

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/base/wake"
)

type (
	// Token is a password that expires. Its field Password is the secret, and Expiry is zero if it
	// does not expire. A connection renews it at RenewAt, or by default after half of its life.
	Token = amqp.Token

	// TokenSource is the interface that [OAuth2] implements. Any goroutine may call its methods:
	//
	//   - Token(ctx, expiresAfter) returns a [Token] that outlasts the given time, which may be zero.
	//   - Discard(token) reports that a peer has refused a token.
	TokenSource = amqp.TokenSource
)

// OAuth2 adapts a token source of golang.org/x/oauth2 for [Hop.Tokens]. If the source caches its
// token, it is asked again until it has a newer one.
//
// T is oauth2.Token, or any struct with its fields AccessToken and Expiry. It is a type parameter so
// that programs without tokens do not depend on that module.
func OAuth2[T any](source interface{ Token() (*T, error) }) TokenSource {
	next := func() (Token, error) {
		token, err := source.Token()
		if err != nil {
			return Token{}, err
		}
		password, _ := fieldOf(token, "AccessToken").(string)
		expiry, hasExpiry := fieldOf(token, "Expiry").(time.Time)
		if password == "" || !hasExpiry {
			return Token{}, fmt.Errorf("the %T lacks AccessToken or Expiry", token)
		}
		return Token{Password: password, Expiry: expiry, RenewAt: halfwayTo(expiry)}, nil
	}
	return &oauth2Tokens{next: next, turn: make(chan struct{}, 1)}
}

// fieldOf returns an exported field of the struct that a pointer leads to, or nil.
func fieldOf(pointer any, name string) any {
	if value := reflect.ValueOf(pointer).Elem(); value.Kind() == reflect.Struct && value.FieldByName(name).IsValid() {
		return value.FieldByName(name).Interface()
	}
	return nil
}

type oauth2Tokens struct {
	next func() (Token, error)
	turn chan struct{} // a semaphore, so that an issuer which hangs holds only one goroutine
}

var errNoNewerToken = errors.New("the token source has no newer token")

func (s *oauth2Tokens) Token(ctx context.Context, expiresAfter time.Time) (Token, error) {
	token, err := s.fetch(ctx)
	if err != nil {
		return Token{}, fmt.Errorf("fetch a token: %w", err)
	}
	if !token.Expiry.IsZero() && !token.Expiry.After(expiresAfter) {
		return Token{}, errNoNewerToken
	}
	return token, nil
}

// fetch asks the source, which cannot be cancelled, and waits until ctx ends at most.
func (s *oauth2Tokens) fetch(ctx context.Context) (Token, error) {
	select {
	case s.turn <- struct{}{}:
	case <-ctx.Done():
		return Token{}, ctx.Err()
	}
	var token Token
	var err error
	done := make(chan struct{})
	go func() {
		token, err = s.next()
		<-s.turn
		close(done)
	}()
	select {
	case <-done:
		return token, err
	case <-ctx.Done():
		return Token{}, ctx.Err()
	}
}

// Discard does nothing, since an oauth2.TokenSource cannot be told to drop its token.
func (s *oauth2Tokens) Discard(Token) {}

func halfwayTo(expiry time.Time) time.Time {
	if expiry.IsZero() {
		return expiry
	}
	return time.Now().Add(time.Until(expiry) / 2)
}

// minRenewalPause keeps a source whose tokens are always due from being asked without pause.
const minRenewalPause = 250 * time.Millisecond

// renewTokens gives a connection each new token, until ctx ends or a token does not expire.
func (ep *endpoint) renewTokens(ctx context.Context, c *amqp.Conn) {
	var err error
	for token := c.Token(); !token.Expiry.IsZero(); token = c.Token() {
		pause := time.Until(token.RenewAt)
		if err != nil {
			pause = token.RetryDelay()
		} else if token.RenewAt.IsZero() {
			pause = time.Until(halfwayTo(token.Expiry))
		}
		if !wake.After(ctx.Done(), max(pause, minRenewalPause)) {
			return
		}
		err = c.RenewToken(ctx)
		if err != nil && err != errNoNewerToken && ctx.Err() == nil {
			ep.messenger.log.Warn("failed to renew a token; retrying", "hop", ep.text, "tokenExpiry", token.Expiry, "error", err)
			c.Do(func() { ep.status.LastError = err })
		}
	}
}
