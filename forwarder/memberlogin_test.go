package forwarder

import (
	"bytes"
	"crypto/ed25519"
	"slices"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// exchange runs a login. change may replace the dialler's proof. It returns what crossed the connection,
// and whether each end accepted the other.
func exchange(dialler *diallerLogin, listener *membership, change func(proof []byte) []byte) (said [][]byte, listenerAccepts, diallerAccepts bool) {
	server := listener.mechanism().Start()
	_, first, _ := dialler.Choose([]wire.Symbol{memberMechanism})
	challenge, _, _, _ := server.Step(first)
	proof, _ := dialler.Respond(challenge)
	if change != nil {
		proof = change(proof)
	}
	answer, user, done, err := server.Step(proof)
	return [][]byte{first, challenge, proof, answer}, done && err == nil && user == dialler.dialler, dialler.Finish(answer) == nil
}

func TestAProofOfMembershipFitsOnlyItsOwnLogin(t *testing.T) {
	listed := map[string]*listedMember{}
	newMember := func(name string) *membership {
		public, private, _ := ed25519.GenerateKey(nil)
		listed[name] = &listedMember{key: public}
		return &membership{self: name, key: private, others: listed}
	}
	a, b, c := newMember("a"), newMember("b"), newMember("c")
	posingAs := func(name string) *membership { return &membership{self: name, key: c.key, others: listed} }
	earlier, listenerAccepts, diallerAccepts := exchange(a.loginAt("b"), b, nil)
	if !listenerAccepts || !diallerAccepts || bytes.Contains(slices.Concat(earlier...), a.key.Seed()) {
		t.Fatalf("the listener accepts: %v, the dialler: %v; they said %q", listenerAccepts, diallerAccepts, earlier)
	}
	withPublicKeyOfA := &membership{self: "a", key: append(c.key.Seed(), listed["a"].key...), others: listed}
	reflected := a.loginAt("b")
	for name, x := range map[string]struct {
		dialler  *diallerLogin
		listener *membership
		change   func([]byte) []byte
	}{
		"another member's key": {posingAs("a").loginAt("b"), b, nil},
		"only its public key":  {withPublicKeyOfA.loginAt("b"), b, nil},
		"an unlisted name":     {posingAs("d").loginAt("b"), b, nil},
		"another member":       {a.loginAt("b"), c, nil},
		"an earlier proof":     {a.loginAt("b"), b, func([]byte) []byte { return earlier[2] }},
		"the other end's role": {reflected, b, func([]byte) []byte { return reflected.proof("listener") }},
		"no proof":             {a.loginAt("b"), b, func([]byte) []byte { return nil }},
	} {
		if _, listenerAccepts, diallerAccepts := exchange(x.dialler, x.listener, x.change); listenerAccepts || diallerAccepts {
			t.Errorf("%s: the listener accepts: %v, the dialler: %v", name, listenerAccepts, diallerAccepts)
		}
	}
	if _, _, diallerAccepts := exchange(a.loginAt("b"), posingAs("b"), nil); diallerAccepts {
		t.Error("a listener with another member's key was accepted")
	}
	if said, _, _ := exchange(posingAs("d").loginAt("b"), b, nil); string(said[1]) != unlistedChallenge || said[2] != nil {
		t.Errorf("an unlisted router is not told so, or goes on: %q", said)
	}
	if a.loginAt("b").Finish(earlier[3]) == nil {
		t.Error("a listener that skips the challenge was accepted")
	}
}

func FuzzReceiversAnnotation(f *testing.F) {
	f.Add(appendWith(nil, nil, wire.CodeDeliveryAnnotations, receiversKey, receiversEntry{id: 7, retry: -1}.append([]byte{0xa0, 5, 0})), uint32(0))
	f.Fuzz(func(t *testing.T, payload []byte, format uint32) {
		m := &Message{Payload: payload, Format: format}
		if format != 0 {
			m.scanOpaque(true)
		} else if wire.ScanHead(payload, &m.scan) != nil {
			return
		}
		if !m.readReceivers() {
			return
		}
		entries, _ := parseReceivers(m.extra.receivers.Of(payload)[1:])
		var encoded []byte
		for _, e := range entries {
			encoded = e.append(encoded)
		}
		if again, ok := parseReceivers(encoded); !ok || !slices.Equal(again, entries) {
			t.Errorf("got %v, want %v", again, entries)
		}
	})
}
