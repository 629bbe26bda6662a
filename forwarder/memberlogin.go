package forwarder

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// memberMechanism is the SASL mechanism by which members log in to each other:
//
//	dialler → its nonce, its public key and its name
//	        ← the listener's nonce, or unlistedChallenge
//	dialler → its proof
//	        ← the listener's proof, with the outcome
//
// A proof is an Ed25519 signature of the prover's role, both names and both nonces. It is therefore
// of no use on another connection, in the other direction, or at a third member.
const memberMechanism = wire.Symbol("X-FINGERPOST-MEMBER")

const nonceBytes = 32

// unlistedChallenge tells the dialler that the listener has no member with that name and key. The
// dialler then closes the connection. A newcomer is unlisted for a moment, and must not count as a failed
// login, which would slow down the clients at its address.
const unlistedChallenge = "unlisted"

var errUnlisted = errors.New("what listens there does not have this router on its list of members")

// memberLogin is one exchange of memberMechanism, at either end.
type memberLogin struct {
	members                     *membership
	dialler, listener           string
	diallerNonce, listenerNonce []byte
}

// transcript returns what the end with that role signs.
func (x *memberLogin) transcript(role string) (b []byte) {
	for _, part := range []string{string(memberMechanism), role, x.dialler, x.listener, string(x.diallerNonce), string(x.listenerNonce)} {
		b = append(binary.AppendUvarint(b, uint64(len(part))), part...)
	}
	return b
}

func (x *memberLogin) proof(role string) []byte {
	return ed25519.Sign(x.members.key, x.transcript(role))
}

// verify reports whether the listed member of that name has made the proof.
func (x *memberLogin) verify(name, role string, proof []byte) bool {
	other := x.members.others[name]
	return other != nil && ed25519.Verify(other.key, x.transcript(role), proof)
}

func newNonce() []byte {
	b := make([]byte, nonceBytes)
	rand.Read(b)
	return b
}

// diallerLogin is the end of the member that dials.
type diallerLogin struct{ memberLogin }

func (m *membership) loginAt(name string) *diallerLogin {
	return &diallerLogin{memberLogin{members: m, dialler: m.self, listener: name}}
}

// Choose begins the exchange, if the other end is in a cluster.
func (x *diallerLogin) Choose(offered []wire.Symbol) (wire.Symbol, []byte, bool) {
	x.diallerNonce = newNonce()
	key := x.members.key.Public().(ed25519.PublicKey)
	return memberMechanism, slices.Concat(x.diallerNonce, key, []byte(x.dialler)), slices.Contains(offered, memberMechanism)
}

// Respond answers the listener's nonce.
func (x *diallerLogin) Respond(challenge []byte) ([]byte, error) {
	if string(challenge) == unlistedChallenge {
		return nil, errUnlisted
	}
	if len(challenge) != nonceBytes || x.listenerNonce != nil {
		return nil, errors.New("the challenge is malformed")
	}
	x.listenerNonce = slices.Clone(challenge)
	return x.proof("dialler"), nil
}

// Finish checks the listener's proof.
func (x *diallerLogin) Finish(additional []byte) error {
	if x.listenerNonce == nil || !x.verify(x.listener, "listener", additional) {
		return fmt.Errorf("the other end has not proven to be the member %q", x.listener)
	}
	return nil
}

// listenerLogin is the end of the member that is dialled.
type listenerLogin struct{ memberLogin }

// mechanism returns what a listener offers to other members, whatever it offers to clients.
func (m *membership) mechanism() engine.Mechanism {
	return engine.Mechanism{Name: memberMechanism, IdleTimeout: memberIdleTimeout, Start: func() engine.Exchange {
		return &listenerLogin{memberLogin{members: m, listener: m.self}}
	}}
}

// Step takes the dialler's nonce, and then its proof.
func (x *listenerLogin) Step(response []byte) (challenge []byte, user string, done bool, err error) {
	const nameAt = nonceBytes + ed25519.PublicKeySize
	switch {
	case x.listenerNonce == nil && len(response) <= nameAt:
		return nil, "", false, errors.New("a member's login lacks its nonce, its key or its name")
	case x.listenerNonce == nil:
		x.diallerNonce, x.dialler, x.listenerNonce = slices.Clone(response[:nonceBytes]), string(response[nameAt:]), newNonce()
		if listed := x.members.others[x.dialler]; listed == nil || !bytes.Equal(listed.key, response[nonceBytes:nameAt]) {
			return []byte(unlistedChallenge), "", false, nil
		}
		return x.listenerNonce, "", false, nil
	case !x.verify(x.dialler, "dialler", response):
		return nil, "", false, fmt.Errorf("%.100q lacks the key of such a member, or meant to dial another member than %q", x.dialler, x.listener)
	}
	return x.proof("listener"), x.dialler, true, nil
}

// admitMember sets up a connection whose client has logged in as a member. Senders were authorised
// where their messages entered, so its account only has to cover the reply link. The caller holds the
// lock.
func (c *conn) admitMember() {
	c.member = &fromMember{name: c.caller.User}
	c.caller.User = memberOrigin(c.member.name)
	c.account = &admin.Account{Name: c.caller.User, Send: nobody()}
	if c.checkMembership() {
		c.n.cluster.wakeMember(c.member.name) // It may have just started.
	}
}

// checkMembership closes the connection of a member that is no longer on the list with the key of its
// login, and reports whether it still is. The caller holds the lock.
func (c *conn) checkMembership() bool {
	if c.n.cluster.membership.Load().keeps(c.client.members, c.member.name) {
		return true
	}
	c.c.CloseLocked(&engine.ConnectionError{Condition: wire.CondUnauthorizedAccess, Text: fmt.Sprintf("%.100q is not on this router's list of members", c.member.name)})
	return false
}
