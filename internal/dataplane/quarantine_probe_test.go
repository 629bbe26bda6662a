package dataplane_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
)

// briefTokens is a TokenSource whose tokens are due after 2 s.
type briefTokens struct{}

func (briefTokens) Token(context.Context, time.Time) (amqp.Token, error) {
	return amqp.Token{Password: "token", RenewAt: time.Now().Add(2 * time.Second), Expiry: time.Now().Add(4 * time.Second)}, nil
}

func (briefTokens) Discard(amqp.Token) {}

func TestMessagesInDoubtAreNotSentWithATokenThatIsDue(t *testing.T) {
	if rerunSimulated(t, TestMessagesInDoubtAreNotSentWithATokenThatIsDue) {
		return
	}
	anyLogin := amqp.Plain(func(_, _ string) bool { return true })
	b := startBroker(t, brokerScript{mute: true, config: engine.Config{Mechanisms: []engine.Mechanism{anyLogin}}})
	hop := dataplane.Hop{User: "router", Tokens: briefTokens{}, AllowInsecurePlain: true}
	s := start(t, b.settings(hop), "JOBS --> "+b.url+"/q").send("JOBS")
	sent := s.putAll(3)
	poll.Eventually(t, "the broker has all messages", func() bool { return len(b.bodies()) == 3 })
	b.steer(func(l *engine.Link) { endsLink(wire.CondInternalError)(nil, l) })
	poll.Eventually(t, "the first is sent again", func() bool { return len(b.bodies()) == 4 })

	pass(3 * time.Second)
	b.do(func() { b.script.mute = false })
	b.steer(func(*engine.Link) {})
	for i, x := range sent {
		if got := s.outcome(x); got != "accepted" {
			t.Errorf("message %d: got %s", i, got)
		}
	}
	var ids []string
	b.do(func() { ids = slices.Clone(b.ids) })
	probes := slices.DeleteFunc(ids, func(id string) bool { return !strings.Contains(id, "/probe/") })
	if len(probes) != 2 || len(b.bodies()) != 6 {
		t.Errorf("%q have sent %q, want a second connection and each message twice", probes, b.bodies())
	}
}
