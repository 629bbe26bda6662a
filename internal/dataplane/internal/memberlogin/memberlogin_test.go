package memberlogin

import (
	"bytes"
	"crypto/ed25519"
	"slices"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// logIn runs a login. change may replace the dialler's proof. It returns what crossed the connection,
// and whether each end accepted the other.
func logIn(dialler *Dialler, listener *Keys, change func(proof []byte) []byte) (said [][]byte, listenerAccepts, diallerAccepts bool) {
	server := listener.Listen()
	_, first, _ := dialler.Choose([]wire.Symbol{Mechanism})
	challenge, _, _, _ := server.Step(first)
	proof, _ := dialler.Respond(challenge)
	if change != nil {
		proof = change(proof)
	}
	answer, user, done, err := server.Step(proof)
	return [][]byte{first, challenge, proof, answer}, done && err == nil && user == dialler.dialler, dialler.Finish(answer) == nil
}

func TestAProofOfMembershipFitsOnlyItsOwnLogin(t *testing.T) {
	listed := map[string]ed25519.PublicKey{}
	newMember := func(name string) *Keys {
		public, private, _ := ed25519.GenerateKey(nil)
		listed[name] = public
		return &Keys{Self: name, Private: private, Others: listed}
	}
	a, b, c := newMember("a"), newMember("b"), newMember("c")
	posingAs := func(name string) *Keys { return &Keys{Self: name, Private: c.Private, Others: listed} }
	earlier, listenerAccepts, diallerAccepts := logIn(a.Dial("b"), b, nil)
	if !listenerAccepts || !diallerAccepts || bytes.Contains(slices.Concat(earlier...), a.Private.Seed()) {
		t.Fatalf("the listener accepts: %v, the dialler: %v; they said %q", listenerAccepts, diallerAccepts, earlier)
	}
	withPublicKeyOfA := &Keys{Self: "a", Private: append(c.Private.Seed(), listed["a"]...), Others: listed}
	reflected := a.Dial("b")
	for name, x := range map[string]struct {
		dialler  *Dialler
		listener *Keys
		change   func([]byte) []byte
	}{
		"another member's key": {posingAs("a").Dial("b"), b, nil},
		"only its public key":  {withPublicKeyOfA.Dial("b"), b, nil},
		"an unlisted name":     {posingAs("d").Dial("b"), b, nil},
		"another member":       {a.Dial("b"), c, nil},
		"an earlier proof":     {a.Dial("b"), b, func([]byte) []byte { return earlier[2] }},
		"the other end's role": {reflected, b, func([]byte) []byte { return reflected.proof("listener") }},
		"no proof":             {a.Dial("b"), b, func([]byte) []byte { return nil }},
	} {
		if _, listenerAccepts, diallerAccepts := logIn(x.dialler, x.listener, x.change); listenerAccepts || diallerAccepts {
			t.Errorf("%s: the listener accepts: %v, the dialler: %v", name, listenerAccepts, diallerAccepts)
		}
	}
	if _, _, diallerAccepts := logIn(a.Dial("b"), posingAs("b"), nil); diallerAccepts {
		t.Error("a listener with another member's key was accepted")
	}
	if said, _, _ := logIn(posingAs("d").Dial("b"), b, nil); string(said[1]) != unlistedChallenge || said[2] != nil {
		t.Errorf("an unlisted router is not told so, or goes on: %q", said)
	}
	if a.Dial("b").Finish(earlier[3]) == nil {
		t.Error("a listener that skips the challenge was accepted")
	}
}
