package mesh

import (
	"bytes"
	"crypto/sha256"
	"testing"
	"time"
)

func TestASilentPeerIsGreetedAndLogsIn(t *testing.T) {
	t.Parallel()
	r := startRouter(t, Options{Authenticated: true, GreetingWait: time.Millisecond, ChallengeTimeout: time.Hour})
	r.m.keys.memory["alice"] = &key{secret: "s3"}
	c := r.dial("alice", "ws")
	greeting := c.next()
	challenge, _, err := readBytes(greeting.Data)
	if greeting.ID != connectionID || greeting.Status != StatusChallenge || err != nil {
		t.Fatalf("the greeting is %+v", greeting)
	}
	proof := sha256.Sum256(plainText(challenge, "s3"))
	if f := c.ask(&Frame{Type: Attestation, Name: []byte("alice"), Key: proof[:]}); f.Status != StatusOK {
		t.Errorf("the proof gets status %d", f.Status)
	}
}

func TestWhatCancelsTheGreeting(t *testing.T) {
	t.Parallel()
	long, _ := MakeID(bytes.Repeat([]byte{7}, maxID))
	for name, c := range map[string]struct {
		first   Frame
		greeted bool
	}{
		"an identity does":           {Frame{Type: Identity, ID: number(1), Name: []byte("alice")}, false},
		"an id of rembus.js does":    {Frame{Type: Request, ID: long, Name: []byte("rid"), Data: []byte{0x80}}, false},
		"an id of 8 bytes leaves it": {Frame{Type: Request, ID: number(1), Name: []byte("rid"), Data: []byte{0x80}}, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := startRouter(t, Options{Authenticated: true, GreetingWait: time.Hour, ChallengeTimeout: time.Hour})
			alice := r.dial("alice", "ws")
			alice.send(&c.first)
			if f := alice.next(); f.ID != c.first.ID {
				t.Fatalf("the first frame is %+v, want the answer", f)
			}
			r.m.mu.Lock()
			defer r.m.mu.Unlock()
			for peer := range r.m.conns {
				if pending := peer.greetTimer.Stop(); pending != c.greeted {
					t.Errorf("a greeting is pending: %v, want %v", pending, c.greeted)
				}
			}
		})
	}
}
