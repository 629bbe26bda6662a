package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/hex"
	"strings"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/wire"
)

// Login is how far a connection has come in saying who is at its other end (rembus.md, 3). It is pure: what it needs to know it is given.
//
//	nobody --identity, no key--> named
//	nobody --identity, a key--> challenged --attestation--> named and attested
//	challenged (a router that takes nobody without) --attestation--> named and attested
type Login struct {
	Name       string // who it is; empty: nobody yet
	Attested   bool   // it has proven that
	strict     bool   // the router takes nobody who has not
	challenge  []byte // that is to be answered
	challenged string // who is to answer it; empty: anybody
}

// Result is the answer to a step of the login.
type Result struct {
	Status    wire.Status
	Reason    string // of a refusal
	Challenge []byte // of a challenge: what is to be signed
	Close     bool   // the connection ends behind the answer
	LoggedIn  bool   // it has its name now
}

func refusal(reason string) Result {
	return Result{Status: wire.StatusError, Reason: reason}
}

// Identify takes a name that is said. key is the name's, nil where it has none; nonce is a challenge that nobody has seen.
func (l *Login) Identify(name string, key *Key, keyErr error) Result {
	switch bad := wire.NameProblem(name); {
	case name == "":
		return refusal("empty cid")
	case bad != "":
		return refusal("bad cid: " + bad)
	case l.Name != "":
		r := refusal("already identified")
		r.Close = true
		return r
	case keyErr != nil:
		return refusal("authentication failed")
	}
	if key == nil && !l.strict {
		l.Name, l.challenge = name, nil
		return Result{LoggedIn: true}
	}
	l.challenged = name
	return Result{Status: wire.StatusChallenge, Challenge: l.issueChallenge()}
}

// Attest takes the answer to a challenge.
func (l *Login) Attest(name string, key *Key, keyErr error, proof []byte) Result {
	challenge, asked := l.challenge, l.challenged
	if challenge == nil || l.Name != "" {
		return refusal("no challenge was sent")
	}
	l.challenge, l.challenged = nil, "" // it is answered once
	switch {
	case wire.NameProblem(name) != "" || asked != "" && asked != name || keyErr != nil || key == nil || !key.verify(challenge, name, proof):
		r := refusal("authentication failed")
		r.Close = true
		return r
	}
	l.Name, l.Attested = name, true
	return Result{LoggedIn: true}
}

// Require makes a proof mandatory and returns the challenge that the router sends unasked.
func (l *Login) Require() []byte {
	l.strict = true
	return l.issueChallenge()
}

// issueChallenge returns the open challenge, or draws one: four random bytes, as in Rembus.
func (l *Login) issueChallenge() []byte {
	if l.challenge == nil {
		l.challenge = make([]byte, 4)
		rand.Read(l.challenge)
	}
	return l.challenge
}

// MayRegister says whether a name may be given a key, and why not. known tells that its tenant has a pin, shown that the peer has it, taken that the name has a key.
func (l *Login) MayRegister(name string, known, shown, taken bool) (status wire.Status, reason string) {
	switch {
	case l.Name != "":
		return wire.StatusError, "invalid operation"
	case wire.NameProblem(name) != "" || !wire.IsNamed(name):
		return wire.StatusError, "bad cid"
	case !known:
		return wire.StatusError, "tenant [" + wire.TenantOf(name) + "] not enabled"
	case !shown:
		return wire.StatusError, "wrong tenant/pin"
	case taken:
		return wire.StatusNameTaken, "name " + name + " not available for registration"
	}
	return wire.StatusOK, ""
}

// ParseBasic reads an Authorization header:
//
//	["Basic"] base64(NAME [":" SECRET])
//
// An empty secret is none.
func ParseBasic(header string) (name, secret string, ok bool) {
	reason := strings.Fields(header)
	if len(reason) == 2 && strings.EqualFold(reason[0], "Basic") {
		reason = reason[1:]
	}
	if len(reason) != 1 {
		return "", "", false
	}
	text, err := base64.StdEncoding.DecodeString(reason[0])
	if err != nil {
		return "", "", false
	}
	name, secret, _ = strings.Cut(string(text), ":")
	return name, secret, true
}

// HasPIN tells whether a register shows the pin of its tenant: as it is, hashed with the name (rembus.python 0.9), or backwards in the first four bytes of its id
// (rembus.js).
func HasPIN(f *wire.Frame, pin string) bool {
	same := func(a, b []byte) bool { return subtle.ConstantTimeCompare(a, b) == 1 }
	hashed := sha256.Sum256(wire.AppendText(wire.AppendText([]byte{wire.MajorArray<<5 | 2}, pin), f.Name))
	digits, err := hex.DecodeString(pin)
	id := f.ID.Bytes()
	inID := err == nil && f.ID.Len() == wire.MaxIDSize && same(digits, []byte{id[3], id[2], id[1], id[0]})
	return pin != "" && (same(f.Pin, []byte(pin)) || same(f.Pin, hashed[:]) || inID)
}
