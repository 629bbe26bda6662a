package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/hex"
	"strings"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// Login is the authentication state of one connection. It does no I/O.
//
//	anonymous --identity, name has no key--> named
//	anonymous --identity, name has a key--> challenged --attestation--> named and attested
//	challenged (by Require) --attestation--> named and attested
type Login struct {
	Name       string // empty until the peer has logged in
	Attested   bool   // the peer has proven Name
	strict     bool   // every peer must prove its name
	challenge  []byte // the challenge that was sent and is not yet answered
	challenged string // the name that must answer; empty allows any
}

// Result is the outcome of one step of a login.
type Result struct {
	Status    wire.Status
	Reason    string // explains a refusal
	Challenge []byte // what the peer must sign
	Close     bool   // the connection ends after the response
	LoggedIn  bool   // Login.Name is now set
}

func refusal(reason string) Result {
	return Result{Status: wire.StatusError, Reason: reason}
}

// Identify handles an identity frame. key and keyErr are the results of Keyring.Find.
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
		l.Name = name
		l.challenge = nil
		return Result{LoggedIn: true}
	}
	l.challenged = name
	return Result{Status: wire.StatusChallenge, Challenge: l.issueChallenge()}
}

// Attest handles the answer to a challenge.
func (l *Login) Attest(name string, key *Key, keyErr error, proof []byte) Result {
	challenge := l.challenge
	asked := l.challenged
	if challenge == nil || l.Name != "" {
		return refusal("no challenge was sent")
	}
	// A challenge allows one attempt.
	l.challenge = nil
	l.challenged = ""
	isExpectedName := wire.NameProblem(name) == "" && (asked == "" || asked == name)
	hasKey := keyErr == nil && key != nil
	if !isExpectedName || !hasKey || !key.verify(challenge, name, proof) {
		r := refusal("authentication failed")
		r.Close = true
		return r
	}
	l.Name = name
	l.Attested = true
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

// MayRegister decides whether a name may register a key. known means that its tenant has a PIN,
// shown that the peer has presented the PIN, and taken that the name already has a key.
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

// ParseBasic parses an Authorization header of the form ["Basic"] base64(NAME [":" SECRET]).
func ParseBasic(header string) (name, secret string, ok bool) {
	fields := strings.Fields(header)
	if len(fields) == 2 && strings.EqualFold(fields[0], "Basic") {
		fields = fields[1:]
	}
	if len(fields) != 1 {
		return "", "", false
	}
	text, err := base64.StdEncoding.DecodeString(fields[0])
	if err != nil {
		return "", "", false
	}
	name, secret, _ = strings.Cut(string(text), ":")
	return name, secret, true
}

// HasPIN reports whether a register frame carries the PIN: in clear, hashed with the name
// (rembus.python 0.9), or reversed in the first four bytes of its id (rembus.js).
func HasPIN(f *wire.Frame, pin string) bool {
	same := func(a, b []byte) bool { return subtle.ConstantTimeCompare(a, b) == 1 }
	hashed := sha256.Sum256(wire.AppendText(wire.AppendText([]byte{wire.MajorArray<<5 | 2}, pin), f.Name))
	digits, err := hex.DecodeString(pin)
	id := f.ID.Bytes()
	inID := err == nil && f.ID.Len() == wire.MaxIDSize && same(digits, []byte{id[3], id[2], id[1], id[0]})
	return pin != "" && (same(f.Pin, []byte(pin)) || same(f.Pin, hashed[:]) || inID)
}
