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
	c := &Conn{tokens: tokens}
	if err := c.awaitVerdict(t.Context(), Token{Expiry: time.Now()}, Token{}); err != nil {
		t.Errorf("on an open connection: %v", err)
	}
	c.cause = &engine.ConnectionError{Condition: wire.CondUnauthorizedAccess, Remote: true}
	c.done.Set()
	if err := c.awaitVerdict(t.Context(), Token{Expiry: time.Now().Add(time.Hour)}, Token{}); err == nil || tokens.refusals != 1 {
		t.Errorf("after a close: got %v and %d refusals", err, tokens.refusals)
	}
}

func TestATokenGoesByPlainOrElseByXOAuth2(t *testing.T) {
	const bearer = "user=router\x01auth=Bearer t1\x01\x01"
	for _, test := range []struct {
		address string
		only    []string
		offered []wire.Symbol
		want    string
	}{
		{"localhost:1", nil, []wire.Symbol{"SCRAM-SHA-256", mechXOAuth2, mechPlain}, "\x00router\x00t1"},
		{"localhost:1", nil, []wire.Symbol{"SCRAM-SHA-256", mechXOAuth2, mechAnonymous}, bearer},
		{"localhost:1", []string{"XOAUTH2"}, []wire.Symbol{mechPlain, mechXOAuth2}, bearer},
		{"localhost:1", []string{"PLAIN"}, []wire.Symbol{mechXOAuth2}, ""},
		{"without-tls.invalid:1", nil, []wire.Symbol{mechXOAuth2}, ""},
	} {
		o := DialOptions{Address: test.address, User: "router", Tokens: &oneToken{}, Mechanisms: test.only}
		o.useToken(t.Context())
		if _, got, _ := newClientSASL(&o).Choose(test.offered); string(got) != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}
