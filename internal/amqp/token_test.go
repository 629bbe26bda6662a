package amqp

import (
	"context"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// oneToken is a TokenSource that counts refusals.
type oneToken struct{ refusals int }

func (*oneToken) Token(context.Context, time.Time) (Token, error) { return Token{Password: "t1"}, nil }
func (s *oneToken) Discard(Token)                                 { s.refusals++ }

func TestACloseAfterRabbitMQsAnswerRefusesTheToken(t *testing.T) {
	tokens := &oneToken{}
	c := &Conn{tokens: tokens, done: make(chan struct{})}
	if err := c.awaitVerdict(t.Context(), Token{Expiry: time.Now()}, Token{}); err != nil {
		t.Errorf("on an open connection: %v", err)
	}
	c.cause = &engine.ConnectionError{Condition: wire.CondUnauthorizedAccess, Remote: true}
	close(c.done)
	if err := c.awaitVerdict(t.Context(), Token{Expiry: time.Now().Add(time.Hour)}, Token{}); err == nil || tokens.refusals != 1 {
		t.Errorf("after a close: got %v and %d refusals", err, tokens.refusals)
	}
}
