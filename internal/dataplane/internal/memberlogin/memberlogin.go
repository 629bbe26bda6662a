package memberlogin

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Mechanism is the name of the mechanism.
const Mechanism = wire.Symbol("X-FINGERPOST-MEMBER")

const nonceBytes = 32

// unlistedChallenge tells the dialler that the listener has no member with that name and key. The
// dialler then closes the connection. A joining router is unlisted for a moment, and must not count as a
// failed login, which would slow down the clients at its address.
const unlistedChallenge = "unlisted"

// ErrUnlisted ends the login of a dialler that the listener does not know.
var ErrUnlisted = errors.New("the peer does not have this router on its list of members")

// Keys is what a member needs at either end of a login.
type Keys struct {
	Self    string
	Private ed25519.PrivateKey
	Others  map[string]ed25519.PublicKey // keyed by name
}

// exchange is one login, at either end.
type exchange struct {
	keys                        *Keys
	dialler, listener           string
	diallerNonce, listenerNonce []byte
}

// transcript returns what the end with that role signs.
func (x *exchange) transcript(role string) (b []byte) {
	for _, part := range []string{string(Mechanism), role, x.dialler, x.listener, string(x.diallerNonce), string(x.listenerNonce)} {
		b = append(binary.AppendUvarint(b, uint64(len(part))), part...)
	}
	return b
}

func (x *exchange) proof(role string) []byte {
	return ed25519.Sign(x.keys.Private, x.transcript(role))
}

// verify reports whether the listed member of that name has made the proof.
func (x *exchange) verify(name, role string, proof []byte) bool {
	key := x.keys.Others[name]
	return key != nil && ed25519.Verify(key, x.transcript(role), proof)
}

func newNonce() []byte {
	b := make([]byte, nonceBytes)
	rand.Read(b)
	return b
}

// Dialler is the dialling member's side of a login.
type Dialler struct{ exchange }

// Dial begins a login at the member of that name.
func (k *Keys) Dial(name string) *Dialler {
	return &Dialler{exchange{keys: k, dialler: k.Self, listener: name}}
}

// Choose begins the exchange, if the other end is in a cluster.
func (x *Dialler) Choose(offered []wire.Symbol) (wire.Symbol, []byte, bool) {
	x.diallerNonce = newNonce()
	key := x.keys.Private.Public().(ed25519.PublicKey)
	return Mechanism, slices.Concat(x.diallerNonce, key, []byte(x.dialler)), slices.Contains(offered, Mechanism)
}

// Respond answers the listener's nonce.
func (x *Dialler) Respond(challenge []byte) ([]byte, error) {
	if string(challenge) == unlistedChallenge {
		return nil, ErrUnlisted
	}
	if len(challenge) != nonceBytes || x.listenerNonce != nil {
		return nil, errors.New("the challenge is malformed")
	}
	x.listenerNonce = slices.Clone(challenge)
	return x.proof("dialler"), nil
}

// Finish checks the listener's proof.
func (x *Dialler) Finish(additional []byte) error {
	if x.listenerNonce == nil || !x.verify(x.listener, "listener", additional) {
		return fmt.Errorf("the other end has not proven to be the member %q", x.listener)
	}
	return nil
}

// Listener is the dialled member's side of a login.
type Listener struct{ exchange }

// Listen begins the login of a router that has dialled this router.
func (k *Keys) Listen() *Listener { return &Listener{exchange{keys: k, listener: k.Self}} }

// Step handles the dialler's nonce on the first call, and its proof on the second.
func (x *Listener) Step(response []byte) (challenge []byte, user string, done bool, err error) {
	const nameAt = nonceBytes + ed25519.PublicKeySize
	switch {
	case x.listenerNonce == nil && len(response) <= nameAt:
		return nil, "", false, errors.New("a member's login lacks its nonce, its key or its name")
	case x.listenerNonce == nil:
		x.diallerNonce = slices.Clone(response[:nonceBytes])
		x.dialler = string(response[nameAt:])
		x.listenerNonce = newNonce()
		if !bytes.Equal(x.keys.Others[x.dialler], response[nonceBytes:nameAt]) {
			return []byte(unlistedChallenge), "", false, nil
		}
		return x.listenerNonce, "", false, nil
	case !x.verify(x.dialler, "dialler", response):
		return nil, "", false, fmt.Errorf("%.100q lacks the key of such a member, or meant to dial another member than %q",
			x.dialler, x.listener)
	}
	return x.proof("listener"), x.dialler, true, nil
}
