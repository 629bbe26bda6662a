package mesh

import (
	"bytes"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/auth"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

func TestASilentPeerIsGreetedAndLogsIn(t *testing.T) {
	t.Parallel()
	r := startRouter(t, Options{Authenticated: true, GreetingWait: time.Millisecond, ChallengeTimeout: time.Hour, Keys: writeKeys(t, map[string]string{"alice": "s3"})})
	c := r.dial("alice", "ws")
	greeting := c.next()
	challenge, _, err := wire.ReadBytes(greeting.Data)
	if greeting.ID != connectionID || greeting.Status != wire.StatusChallenge || err != nil {
		t.Fatalf("the greeting is %+v", greeting)
	}
	proof, _ := auth.Prove(challenge, "alice", nil, "s3")
	if f := c.ask(&wire.Frame{Type: wire.Attestation, Name: []byte("alice"), Key: proof}); f.Status != wire.StatusOK {
		t.Errorf("the proof gets status %d", f.Status)
	}
}

func TestWhatCancelsTheGreeting(t *testing.T) {
	t.Parallel()
	long, _ := wire.MakeID(bytes.Repeat([]byte{7}, wire.MaxIDSize))
	for name, c := range map[string]struct {
		first   wire.Frame
		greeted bool
	}{
		"an identity does":           {wire.Frame{Type: wire.Identity, ID: number(1), Name: []byte("alice")}, false},
		"an id of rembus.js does":    {wire.Frame{Type: wire.Request, ID: long, Name: []byte("rid"), Data: []byte{0x80}}, false},
		"an id of 8 bytes leaves it": {wire.Frame{Type: wire.Request, ID: number(1), Name: []byte("rid"), Data: []byte{0x80}}, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := startRouter(t, Options{Authenticated: true, GreetingWait: time.Hour, ChallengeTimeout: time.Hour})
			alice := r.dial("alice", "ws")
			alice.send(&c.first)
			if f := alice.next(); f.ID != c.first.ID {
				t.Fatalf("the first frame is %+v, want the answer", f)
			}
			r.mesh.mu.Lock()
			defer r.mesh.mu.Unlock()
			for peer := range r.mesh.conns {
				if pending := peer.greetTimer.Stop(); pending != c.greeted {
					t.Errorf("a greeting is pending: %v, want %v", pending, c.greeted)
				}
			}
		})
	}
}
