package amqp

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

func tokenThatExpiresIn(left time.Duration) Token {
	expiry := time.Now().Add(left)
	return Token{RenewAt: expiry.Add(-30 * time.Minute), Expiry: expiry}
}

func encoded(t *testing.T, m wire.Message) []byte {
	payload, err := m.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	return payload
}

func TestWhatEndsTheWaitForCommits(t *testing.T) {
	small, expires := [][]byte{[]byte("on")}, &wire.Header{TTL: 1000, HasTTL: true}
	cases := map[string]struct {
		message wire.Message
		count   int
		awaits  bool
	}{
		"some messages":              {wire.Message{Data: small}, maxWaitMessages - 1, true},
		"many messages":              {wire.Message{Data: small}, maxWaitMessages, false},
		"many bytes":                 {wire.Message{Data: [][]byte{make([]byte, maxWaitBytes/4)}}, 4, false},
		"a ttl with a message-id":    {wire.Message{Header: expires, Properties: &wire.Properties{MessageID: "1"}, Data: small}, 1, true},
		"a ttl without a message-id": {wire.Message{Header: expires, Data: small}, 1, false},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			o, _ := AwaitCommits(nil, tokenThatExpiresIn(30*time.Minute))
			payload := encoded(t, c.message)
			for range c.count {
				o.Note(payload)
			}
			if awaits, _ := o.AwaitsCommits(); awaits != c.awaits {
				t.Errorf("it waits: %v, want %v", awaits, c.awaits)
			}
			for i := range c.count + 1 {
				if isRepeat := o.Repeats(payload); isRepeat != (i < c.count) {
					t.Fatalf("message %d of the new link is a repeat: %v", i, isRepeat)
				}
			}
		})
	}
}

func TestASubscriptionWaitsForCommitsOnceAndBeforeTheLastCall(t *testing.T) {
	token := tokenThatExpiresIn(30 * time.Minute)
	o, hasBegun := AwaitCommits(nil, token)
	if _, again := AwaitCommits(o, token); !hasBegun || again {
		t.Errorf("the first wait begins: %v, and the second: %v", hasBegun, again)
	}
	if _, hasBegun := AwaitCommits(nil, tokenThatExpiresIn(39*time.Second)); hasBegun {
		t.Error("a wait begins after the last call")
	}
}
